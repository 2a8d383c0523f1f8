/**
 * Builds the services and checks of configuration files into the definitions that the agent registers at startup and on
 * each reload. They are validated here, so that a broken file is rejected before anything changes. Source:
 * agent/config/builder.go (serviceVal, checkVal), agent/structs/service_definition.go.
 */

import { quoteGo } from '../../../base/go/quote.ts'
import type { ConnectProxyConfig, NodeService, ServiceKind, Upstream } from '../../../model/catalog/catalog.ts'
import { checkSettings } from '../../../model/catalog/check-settings.ts'
import {
  type ConditionalTag,
  conditionalTag,
  conditionalTagsError,
  declaredTags,
  PROBE_SETTINGS,
} from '../../../model/catalog/conditional-tags.ts'
import { serviceMetaError, weightsError } from '../../../model/catalog/registration-rules.ts'
import { NO_SERVICE, SERVICE_SETTINGS } from '../../../model/catalog/service.ts'
import { serviceError } from '../../../model/catalog/service-rules.ts'
import { connectProxyConfig, upstream } from '../../../model/mesh/proxy.ts'
import { expandSidecar } from '../../../model/mesh/sidecar.ts'
import type { CheckDefinition, ServiceDefinition } from '../../../serve/http/decode/definitions.ts'
import type { Setting, Settings } from '../input/settings.ts'
import { fromSettings } from './fields.ts'

export interface ConfiguredCheck extends CheckDefinition {
  token: string
}

export interface Definitions {
  services: ServiceDefinition[]
  checks: ConfiguredCheck[]
}

/**
 * Errors are appended to `problems`.
 * @param implied services that other settings call for
 */
export function buildDefinitions(settings: Settings, problems: string[], implied: Settings[] = []): Definitions {
  return {
    checks: listOf(settings.checks).map((check) => buildCheck(check, problems)),
    services: [...listOf(settings.services), ...implied].map((service) => buildService(service, problems)),
  }
}

/** Consul starts with an invalid sidecar in a file, and its service works, so this is no error. */
export function sidecarWarnings(services: readonly ServiceDefinition[]): string[] {
  return services.flatMap(({ service, sidecar }) => {
    const anyPort = { min: 1, max: 1 }
    const expanded = sidecar && expandSidecar(service, { service: sidecar.service, checks: [] }, [], anyPort)
    const error = typeof expanded === 'object' ? serviceError(expanded.service) : undefined
    if (error === undefined) return []
    return [`the catalog will refuse the sidecar of service ${quoteGo(service.Service)}: ${error.trim()}`]
  })
}

/** Default maximum size of a check's output. Source: agent/checks/check.go (DefaultBufSize). */
const OUTPUT_MAX_SIZE = 4096

function buildCheck(block: Settings, problems: string[]): ConfiguredCheck {
  const id = text(block.id)
  const run = fromSettings(
    checkSettings.fields,
    { output_max_size: OUTPUT_MAX_SIZE, ...block },
    { path: `check[${id}]`, problems },
  )
  return {
    id,
    name: text(block.name),
    notes: text(block.notes),
    status: text(block.status),
    serviceId: text(block.service_id),
    token: text(block.token),
    run,
    empty: false,
  }
}

const KINDS = new Set(['connect-proxy', 'mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])

function buildService(block: Settings, problems: string[]): ServiceDefinition {
  const Service = text(block.name)
  const Kind = KINDS.has(text(block.kind)) ? (text(block.kind) as ServiceKind) : ''
  const checks = [...listOf(block.checks), ...(block.check === undefined ? [] : [block.check as Settings])]
  const built = checks.map((check) => buildCheck(check, problems))
  const Meta = (block.meta as Record<string, string> | undefined) ?? null
  const badMeta = serviceMetaError({ Kind, Meta })
  if (badMeta !== undefined) problems.push(`invalid meta for service ${Service}: ${badMeta}`)
  const weights = { passing: 1, warning: 1, ...(block.weights as Settings | undefined) }
  const Weights = { Passing: integer(weights.passing), Warning: integer(weights.warning) }
  const badWeights = weightsError(Weights)
  if (badWeights !== undefined) {
    problems.push(`Invalid weight definition for service ${Service}: ${badWeights}`)
  }
  if (block.socket_path !== undefined && (block.port ?? block.address) !== undefined)
    problems.push(`service ${Service} cannot have both socket path ${text(block.socket_path)} and address/port`)
  const proxy = buildProxy((block.proxy ?? {}) as Settings, problems)
  const connect = block.connect as Settings | undefined
  const sidecar = buildSidecar(connect?.sidecar_service as Settings | undefined, problems)
  const settings = fromSettings(
    SERVICE_SETTINGS,
    block,
    { path: `service[${Service}]`, problems },
    {
      Kind,
      ID: text(block.id) || Service,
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
  if (!service.Locality?.Region && !service.Locality?.Zone) delete service.Locality
  const conditionalTags = buildConditionalTags(service, block.conditional_tags, problems)
  return { service, checks: built, conditionalTags, token: text(block.token), sidecar }
}

function buildConditionalTags(
  service: NodeService,
  setting: Setting | undefined,
  problems: string[],
): ConditionalTag[] | undefined {
  if (setting === undefined) return undefined
  const report = { path: `service[${service.Service}].conditional_tags`, problems }
  const tags = listOf(setting).map((block) =>
    conditionalTag(text(block.tag), fromSettings(PROBE_SETTINGS, block, report)),
  )
  const overlaps = declaredTags(service.Tags, tags)?.length !== service.Tags?.length
  const error = overlaps ? 'a tag cannot be in both tags and conditional_tags' : conditionalTagsError(service, tags)
  if (error !== undefined) problems.push(`service ${quoteGo(service.Service)}: ${error}`)
  return tags
}

function buildSidecar(block: Settings | undefined, problems: string[]): ServiceDefinition | undefined {
  if (block === undefined) return undefined
  if (text(block.id) !== '') problems.push("sidecar_service can't specify an ID")
  const inner = block.connect as Settings | undefined
  if (inner?.sidecar_service !== undefined) problems.push("sidecar_service can't have a nested sidecar_service")
  return buildService({ ...block, id: '', connect: { ...inner, sidecar_service: undefined as never } }, problems)
}

function buildProxy(block: Settings, problems: string[]): ConnectProxyConfig {
  return fromSettings(
    connectProxyConfig.fields,
    block,
    { path: 'proxy', problems },
    {
      Upstreams:
        block.upstreams === undefined ? null : listOf(block.upstreams).map((one) => buildUpstream(one, problems)),
      MeshGateway: { Mode: meshGatewayMode(block.mesh_gateway, problems) },
      Mode: proxyMode(block.mode, problems),
    },
  )
}

function buildUpstream(block: Settings, problems: string[]): Upstream {
  return fromSettings(
    upstream.fields,
    block,
    { path: 'proxy.upstreams', problems },
    {
      DestinationType: text(block.destination_type) || 'service',
      MeshGateway: { Mode: meshGatewayMode(block.mesh_gateway, problems) },
      LocalBindSocketMode: socketMode(block.local_bind_socket_mode, problems),
    },
  )
}

function proxyMode(block: Setting | undefined, problems: string[]): string {
  const mode = text(block)
  if (['', 'direct', 'transparent'].includes(mode)) return mode
  problems.push(`invalid proxy mode: ${quoteGo(mode)}`)
  return ''
}

function socketMode(block: Setting | undefined, problems: string[]): string {
  const mode = text(block)
  if (/^[0-7]*$/.test(mode)) return mode
  problems.push(`local_bind_socket_mode: invalid mode: ${mode}`)
  return ''
}

const MODES = new Set(['', 'none', 'local', 'remote'])

function meshGatewayMode(block: Setting | undefined, problems: string[]): string {
  const mode = text((block as Settings | undefined)?.mode)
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

function integer(setting: Setting | undefined): number {
  return typeof setting === 'number' ? setting : 0
}
