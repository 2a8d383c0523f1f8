/**
 * Services and checks as configuration files define them, from settings of the right shape to definitions that the agent
 * registers at start and at each reload. Their faults are found here, so that a broken file is refused before anything
 * changes. Source: agent/config/builder.go (serviceVal, checkVal), agent/structs/service_definition.go.
 */

import { quoteGo } from '../../base/go-quote.ts'
import type { ConnectProxyConfig, NodeService, ServiceKind, Upstream } from '../../model/catalog.ts'
import { checkRun } from '../../model/check-run.ts'
import { connectProxyConfig, upstream } from '../../model/proxy.ts'
import { metaFault, weightsFault } from '../../model/registration-rules.ts'
import { NO_SERVICE, SERVICE_SETTINGS } from '../../model/service.ts'
import type { CheckDefinition, ServiceDefinition } from '../../serve/http/decode/definitions.ts'
import type { Setting, Settings } from './decode.ts'
import { fromSettings } from './definition-fields.ts'

export interface ConfiguredCheck extends CheckDefinition {
  token: string
}

export interface Definitions {
  services: ServiceDefinition[]
  checks: ConfiguredCheck[]
}

/** What is wrong goes to `problems`. */
export function buildDefinitions(settings: Settings, problems: string[]): Definitions {
  return {
    checks: listOf(settings.checks).map((check) => buildCheck(check, problems)),
    services: listOf(settings.services).map((service) => buildService(service, problems)),
  }
}

/** Bytes of a check's output that are kept when it says nothing. Source: agent/checks/check.go (DefaultBufSize). */
const OUTPUT_MAX_SIZE = 4096

function buildCheck(given: Settings, problems: string[]): ConfiguredCheck {
  const id = text(given.id)
  const run = fromSettings(
    checkRun.fields,
    { output_max_size: OUTPUT_MAX_SIZE, ...given },
    { path: `check[${id}]`, problems },
  )
  return {
    id,
    name: text(given.name),
    notes: text(given.notes),
    status: text(given.status),
    serviceId: text(given.service_id),
    token: text(given.token),
    run,
    empty: false,
  }
}

const KINDS = new Set(['connect-proxy', 'mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])

function buildService(given: Settings, problems: string[]): ServiceDefinition {
  const Service = text(given.name)
  const Kind = KINDS.has(text(given.kind)) ? (text(given.kind) as ServiceKind) : ''
  const checks = [...listOf(given.checks), ...(given.check === undefined ? [] : [given.check as Settings])]
  const built = checks.map((check) => buildCheck(check, problems))
  const Meta = (given.meta as Record<string, string> | undefined) ?? null
  const badMeta = metaFault({ Kind, Meta })
  if (badMeta !== undefined) problems.push(`invalid meta for service ${Service}: ${badMeta}`)
  const weights = { passing: 1, warning: 1, ...(given.weights as Settings | undefined) }
  const Weights = { Passing: whole(weights.passing), Warning: whole(weights.warning) }
  const badWeights = weightsFault(Weights)
  if (badWeights !== undefined) {
    problems.push(`Invalid weight definition for service ${Service}: ${badWeights}`)
  }
  const proxy = buildProxy((given.proxy ?? {}) as Settings, problems)
  const connect = given.connect as Settings | undefined
  const sidecar = buildSidecar(connect?.sidecar_service as Settings | undefined, problems)
  const settings = fromSettings(
    SERVICE_SETTINGS,
    given,
    { path: `service[${Service}]`, problems },
    {
      Kind,
      ID: text(given.id) || Service,
      Service,
      Meta: badMeta === undefined ? Meta : {},
      Weights,
      Proxy: proxy,
      // Only marks that there is a sidecar; its definition is returned separately.
      Connect: { Native: connect?.native === true, SidecarService: sidecar === undefined ? null : {} },
    },
  )
  const service: NodeService = { ...NO_SERVICE, ...settings }
  if (Object.keys(service.TaggedAddresses ?? {}).length === 0) service.TaggedAddresses = null
  return { service, checks: built, token: text(given.token), sidecar }
}

function buildSidecar(given: Settings | undefined, problems: string[]): ServiceDefinition | undefined {
  if (given === undefined) return undefined
  if (text(given.id) !== '') problems.push("sidecar_service can't specify an ID")
  const inner = given.connect as Settings | undefined
  if (inner?.sidecar_service !== undefined) problems.push("sidecar_service can't have a nested sidecar_service")
  return buildService({ ...given, id: '', connect: { ...inner, sidecar_service: undefined as never } }, problems)
}

function buildProxy(given: Settings, problems: string[]): ConnectProxyConfig {
  return fromSettings(
    connectProxyConfig.fields,
    given,
    { path: 'proxy', problems },
    {
      Upstreams:
        given.upstreams === undefined ? null : listOf(given.upstreams).map((one) => buildUpstream(one, problems)),
      MeshGateway: { Mode: meshGatewayMode(given.mesh_gateway, problems) },
      Mode: proxyMode(given.mode, problems),
    },
  )
}

function buildUpstream(given: Settings, problems: string[]): Upstream {
  return fromSettings(
    upstream.fields,
    given,
    { path: 'proxy.upstreams', problems },
    {
      DestinationType: text(given.destination_type) || 'service',
      MeshGateway: { Mode: meshGatewayMode(given.mesh_gateway, problems) },
      LocalBindSocketMode: socketMode(given.local_bind_socket_mode, problems),
    },
  )
}

function proxyMode(given: Setting | undefined, problems: string[]): string {
  const mode = text(given)
  if (['', 'direct', 'transparent'].includes(mode)) return mode
  problems.push(`invalid proxy mode: ${quoteGo(mode)}`)
  return ''
}

function socketMode(given: Setting | undefined, problems: string[]): string {
  const mode = text(given)
  if (/^[0-7]*$/.test(mode)) return mode
  problems.push(`local_bind_socket_mode: invalid mode: ${mode}`)
  return ''
}

const MODES = new Set(['', 'none', 'local', 'remote'])

function meshGatewayMode(given: Setting | undefined, problems: string[]): string {
  const mode = text((given as Settings | undefined)?.mode)
  if (MODES.has(mode)) return mode
  problems.push(`Invalid Mesh Gateway Mode: ${quoteGo(mode)}`)
  return ''
}

function listOf(setting: Setting | undefined): Settings[] {
  return (setting as Settings[] | undefined) ?? []
}

function text(setting: Setting | undefined): string {
  return typeof setting === 'string' ? setting : ''
}

function whole(setting: Setting | undefined): number {
  return typeof setting === 'number' ? setting : 0
}
