/**
 * The agent's service and check definitions: decodes all spellings that Consul accepts
 * (agent/structs/{service,check}_definition.go, check_type.go), validates them with Consul's messages, and converts
 * them to registrations. Proxy and gateway rules are in model/catalog/service-rules.ts.
 */

import { formatGoDuration } from '../../../base/go/duration.ts'
import { NO_SERVICE, type NodeService, type ServiceConnect } from '../../../model/catalog/catalog.ts'
import { type CheckSettings, checkSettings } from '../../../model/catalog/check-settings.ts'
import {
  type ConditionalTag,
  conditionalTag,
  conditionalTagsError,
  PROBE_SETTINGS,
} from '../../../model/catalog/conditional-tags.ts'
import { type HealthCheck, NO_CHECK } from '../../../model/catalog/health.ts'
import {
  checkRunError,
  serviceMetaError,
  taggedAddressError,
  weightsError,
} from '../../../model/catalog/registration-rules.ts'
import { SERVICE_SETTINGS } from '../../../model/catalog/service.ts'
import { portsError } from '../../../model/catalog/service-ports.ts'
import { serviceError } from '../../../model/catalog/service-rules.ts'
import { omit } from '../../../model/field-tables.ts'
import type { Values } from '../../../model/fields.ts'
import { expandSidecar, type PortRange } from '../../../model/mesh/sidecar.ts'
import { bool, type Decode, type Fields, list, struct, text, textOf, texts } from '../../../wire/json/decode.ts'
import { type Decoding, decodingOf } from '../../../wire/json/decode-fields.ts'
import type { CheckRegistration, ServiceRegistration } from '../../backend.ts'
import { HttpError } from '../framework/errors.ts'
import { proxy } from './proxy-bodies.ts'

/** The fields that embedded and standalone checks have in common. */
interface CheckFields extends CheckSettings {
  Name: string
  Notes: string
  Status: string
  ServiceID: string
  args: string[] | null
  script_args: string[] | null
  service_id: string
}

const SNAKE_CASE = [
  'DeregisterCriticalServiceAfter',
  'DockerContainerID',
  'TLSServerName',
  'TLSSkipVerify',
  'TCPUseTLS',
  'GRPCUseTLS',
  'H2PingUseTLS',
] as const
const embeddedRun = decodingOf(checkSettings.fields, { snakeCase: SNAKE_CASE })
const standaloneRun = decodingOf(checkSettings.fields, { snakeCase: [...SNAKE_CASE, 'DisableRedirects'] })

function checkFields({ decoders }: Decoding<CheckSettings>): Fields<CheckFields> {
  return {
    Name: text,
    Notes: text,
    Status: text,
    ...decoders,
    ServiceID: text,
    args: texts,
    script_args: texts,
    service_id: text,
  }
}

/** A check embedded in a service definition. */
const checkOfService = struct<CheckFields & { CheckID: string; ProxyHTTP: string; ProxyGRPC: string }>(
  { ...checkFields(embeddedRun), CheckID: textOf('types.CheckID'), ProxyHTTP: text, ProxyGRPC: text },
  { type: 'structs.CheckType', customUnmarshaler: true },
)

/** A standalone check. */
const standaloneCheck = struct<CheckFields & { ID: string; Token: string }>(
  { ...checkFields(standaloneRun), ID: textOf('types.CheckID'), Token: text },
  { type: 'structs.CheckDefinition', customUnmarshaler: true },
)

export interface CheckDefinition {
  id: string
  name: string
  notes: string
  /** "" if not set. */
  status: string
  serviceId: string
  run: CheckSettings
  /** True if no field of the definition is set. */
  empty: boolean
}

function checkDefinition(
  decoded: Partial<CheckFields>,
  id: string,
  { build }: Decoding<CheckSettings>,
): CheckDefinition {
  const run = build(decoded)
  run.ScriptArgs = [decoded.ScriptArgs, decoded.args, decoded.script_args].find((args) => args?.length) ?? null
  return {
    id,
    name: decoded.Name ?? '',
    notes: decoded.Notes ?? '',
    status: decoded.Status ?? '',
    serviceId: decoded.ServiceID || decoded.service_id || '',
    run,
    empty: id === '' && isZero(decoded),
  }
}

/** Whether all fields except the service ID have Go's zero values. */
function isZero(decoded: Partial<CheckFields>): boolean {
  return Object.entries(decoded).every(
    ([name, value]) =>
      name === 'ServiceID' || name === 'service_id' || value === null || value === '' || value === 0 || value === false,
  )
}

export const checkDefinitionBody: Decode<CheckDefinition & { token: string }> = (value, at) => {
  const decoded = standaloneCheck(value, at) ?? {}
  return { ...checkDefinition(decoded, decoded.ID ?? '', standaloneRun), token: decoded.Token ?? '' }
}

const serviceCheck: Decode<CheckDefinition> = (value, at) => {
  const decoded = checkOfService(value, at)
  return decoded === undefined ? undefined : checkDefinition(decoded, decoded.CheckID ?? '', embeddedRun)
}

const probeRun = decodingOf(PROBE_SETTINGS, {
  snakeCase: SNAKE_CASE.filter((name) => name !== 'DeregisterCriticalServiceAfter'),
})
const tagFields = struct<Values<typeof PROBE_SETTINGS> & { Tag: string; Args: string[] | null }>(
  { Tag: text, ...probeRun.decoders, Args: texts },
  { type: 'structs.ConditionalTag' },
)
const conditionalTagList = list<ConditionalTag>((value, at) => {
  const decoded = tagFields(value, at) ?? {}
  const ScriptArgs = [decoded.ScriptArgs, decoded.Args].find((args) => args?.length) ?? null
  return conditionalTag(decoded.Tag ?? '', { ...probeRun.build(decoded), ScriptArgs })
}, '[]structs.ConditionalTag')

const SETTINGS = omit(SERVICE_SETTINGS, 'Service', 'Connect')
const settings = decodingOf(SETTINGS, { snakeCase: ['EnableTagOverride', 'SocketPath'], overrides: { Proxy: proxy } })

interface ServiceFields extends Values<typeof SETTINGS> {
  Name: string
  Check: CheckDefinition
  Checks: CheckDefinition[] | null
  ConditionalTags: ConditionalTag[] | null
  conditional_tags: ConditionalTag[] | null
  Token: string
  Connect: { Native?: boolean; SidecarService?: ServiceDefinition; sidecar_service?: ServiceDefinition }
  tagged_addresses: NodeService['TaggedAddresses']
}

const serviceFields = struct<ServiceFields>(
  {
    Name: text,
    ...settings.decoders,
    Check: serviceCheck,
    Checks: list(serviceCheck, 'structs.CheckTypes'),
    ConditionalTags: conditionalTagList,
    conditional_tags: conditionalTagList,
    Token: text,
    Connect: (value, at) => connectBlock(value, at),
    tagged_addresses: settings.decoders.TaggedAddresses,
  },
  { type: 'structs.ServiceDefinition', customUnmarshaler: true },
)

export interface ServiceDefinition {
  service: NodeService
  checks: CheckDefinition[]
  /** Undefined if the definition omits them, which differs from an empty list. */
  conditionalTags: ConditionalTag[] | undefined
  /** The service's own token; "" to use the caller's. */
  token: string
  /** The embedded sidecar definition. */
  sidecar?: ServiceDefinition
}

/** The agent's `connect` block. The catalog stores only `Native`. */
const connectBlock = struct<{ Native: boolean; SidecarService: ServiceDefinition; sidecar_service: ServiceDefinition }>(
  {
    Native: bool,
    SidecarService: (value, at) => sidecarDefinition(value, at),
    sidecar_service: (value, at) => sidecarDefinition(value, at),
  },
  { type: 'structs.ServiceConnect', customUnmarshaler: true, ignoreUnknown: true },
)

const sidecarDefinition: Decode<ServiceDefinition> = (value, at) =>
  value === null ? undefined : serviceDefinitionBody(value, at)

export const serviceDefinitionBody: Decode<ServiceDefinition> = (value, at) => {
  const decoded = serviceFields(value, at) ?? {}
  const Name = decoded.Name ?? ''
  const addresses = decoded.TaggedAddresses
  const service: NodeService = {
    ...NO_SERVICE,
    ...settings.build(decoded),
    ID: decoded.ID || Name,
    Service: Name,
    TaggedAddresses:
      addresses && Object.keys(addresses).length > 0 ? addresses : (decoded.tagged_addresses ?? addresses ?? null),
  }
  const sidecar = decoded.Connect?.SidecarService ?? decoded.Connect?.sidecar_service
  if (decoded.Connect !== undefined) {
    service.Connect = {
      Native: decoded.Connect.Native ?? false,
      SidecarService: sidecar === undefined ? null : nested(sidecar),
    }
  }
  if (service.Proxy.Upstreams !== null) {
    const Upstreams = service.Proxy.Upstreams.map((each) => ({
      ...each,
      DestinationType: each.DestinationType || 'service',
    }))
    service.Proxy = { ...service.Proxy, Upstreams }
  }
  const checks = [
    ...(decoded.Check === undefined || decoded.Check.empty ? [] : [decoded.Check]),
    ...(decoded.Checks ?? []),
  ]
  const conditionalTags = decoded.ConditionalTags ?? decoded.conditional_tags ?? undefined
  return { service, checks, conditionalTags, token: decoded.Token ?? '', sidecar }
}

/** The parts of a sidecar definition that service validation needs. */
function nested({ service }: ServiceDefinition): ServiceConnect['SidecarService'] {
  return { ID: service.Service === service.ID ? '' : service.ID, Connect: service.Connect }
}

export interface RegistrationOptions {
  replaceExistingChecks: boolean
  scriptsAllowed: boolean
  /** The agent's registered services, whose ports a sidecar must avoid. */
  services: Iterable<NodeService>
  sidecarPorts: PortRange
}

/**
 * Validates a definition and returns the registrations for the service and its sidecar.
 * @throws HttpError with Consul's message for the first problem
 */
export function serviceRegistrations(
  definition: ServiceDefinition,
  token: string,
  options: RegistrationOptions,
): ServiceRegistration[] {
  const { service, checks, sidecar } = definition
  if (service.Service === '') throw new HttpError(400, 'Missing service name')
  if (service.Address === '0.0.0.0' || service.Address === '::' || service.Address === '[::]') {
    throw new HttpError(400, 'Invalid service address')
  }
  const error =
    prefixed('Invalid Weights: ', weightsError(service.Weights)) ??
    prefixed('Invalid Service Meta: ', serviceMetaError(service)) ??
    prefixed('Validation failed: ', serviceError(service)) ??
    checksError(checks, 'Invalid check')
  if (error !== undefined) throw new HttpError(400, error)
  const sidecarError = checksError(sidecar?.checks ?? [], 'Invalid check in sidecar_service')
  if (sidecarError !== undefined) throw new HttpError(400, sidecarError)
  const sidecarResult = sidecarRegistration(definition, token, options.services, options.sidecarPorts)
  if (typeof sidecarResult === 'string') throw new HttpError(400, `Invalid SidecarService: ${sidecarResult}`)
  const invalidSidecar = sidecarResult && prefixed('Failed Validation: ', serviceError(sidecarResult.service))
  if (invalidSidecar !== undefined) throw new HttpError(400, invalidSidecar)
  for (const one of [definition, ...(sidecar === undefined ? [] : [sidecar])]) {
    const idError = serviceIdError(one.service)
    if (idError !== undefined) throw new HttpError(400, idError)
    const addressError = taggedAddressError(one.service)
    if (addressError !== undefined) throw new HttpError(500, addressError)
    const tagError = prefixed('Invalid ConditionalTags: ', conditionalTagsError(one.service, one.conditionalTags))
    if (tagError !== undefined) throw new HttpError(400, tagError)
    for (const each of [...one.checks, ...(one.conditionalTags ?? [])]) rejectScriptCheck(each, options.scriptsAllowed)
  }
  const { replaceExistingChecks } = options
  return [
    { ...ownRegistration(definition, token), replaceExistingChecks },
    ...(sidecarResult === undefined ? [] : [{ ...sidecarResult, replaceExistingChecks }]),
  ]
}

/** The catalog's keys end an ID with NUL, so the service's checks would count for the node or for another service. */
export function serviceIdError({ ID, Service }: NodeService): string | undefined {
  return (ID || Service).includes('\0') ? 'Invalid service ID: it contains a NUL character' : undefined
}

/** The registration of the service alone, without its sidecar definition. */
export function ownRegistration(
  { service, checks, conditionalTags }: ServiceDefinition,
  token: string,
): ServiceRegistration {
  return {
    service: { ...service, Connect: { ...service.Connect, SidecarService: null } },
    checks: checks.map((check) => checkRegistration({ ...check, serviceId: service.ID }, token)),
    token,
    replaceExistingChecks: false,
    ...(conditionalTags && { conditionalTags }),
  }
}

/** @returns the sidecar's registration, undefined if there is none, or an error message */
export function sidecarRegistration(
  { service, sidecar }: ServiceDefinition,
  token: string,
  services: Iterable<NodeService>,
  ports: PortRange,
): ServiceRegistration | string | undefined {
  if (sidecar === undefined) return undefined
  const meta = sidecar.service.Meta === null ? undefined : serviceMetaError(sidecar.service)
  const error = meta ?? portsError(sidecar.service)
  if (error !== undefined) return error
  const own = ownRegistration(sidecar, sidecar.token || token)
  const expanded = expandSidecar(service, own, services, ports)
  if (typeof expanded === 'string') return expanded
  const checks = expanded.checks.map((check) => ({ ...check, token: own.token }))
  const inheritsTags = !sidecar.service.Tags?.length && !sidecar.conditionalTags?.length
  return { ...own, service: expanded.service, checks, ...(inheritsTags && { tagsFrom: service.ID }) }
}

/** Validates a standalone check. Throws like `serviceRegistrations`. */
export function standaloneCheckRegistration(
  check: CheckDefinition,
  token: string,
  options: { scriptsAllowed: boolean },
): CheckRegistration {
  if (check.name === '') throw new HttpError(400, 'Missing check name')
  if (!isStatus(check.status)) throw new HttpError(400, 'Bad check status')
  const error = checkRunError(check.run)
  if (error !== undefined) throw new HttpError(400, `Invalid check: ${error}`)
  rejectScriptCheck(check, options.scriptsAllowed)
  return standaloneRegistration(check, token)
}

/** A check that is defined outside a service reports unset durations as "0s", whereas a service's check omits them. */
export function standaloneRegistration(check: CheckDefinition, token: string): CheckRegistration {
  const registration = checkRegistration({ ...check, id: check.id || check.name }, token)
  const { Interval, Timeout } = check.run
  const durations = { Interval: formatGoDuration(Interval), Timeout: formatGoDuration(Timeout) }
  return { ...registration, check: { ...registration.check, ...durations } }
}

/** An empty ID or name is filled in later by the local state, which knows how many checks the service has. */
function checkRegistration(check: CheckDefinition, token: string): CheckRegistration {
  const row: HealthCheck = {
    ...NO_CHECK,
    CheckID: check.id,
    Name: check.name,
    Status: check.status || 'critical',
    Notes: check.notes,
    ServiceID: check.serviceId,
  }
  return { check: row, run: check.run, token }
}

function prefixed(prefix: string, error: string | undefined): string | undefined {
  return error === undefined ? undefined : prefix + error
}

function isStatus(status: string): boolean {
  return status === '' || status === 'passing' || status === 'warning' || status === 'critical'
}

function checksError(checks: CheckDefinition[], prefix: string): string | undefined {
  for (const check of checks) {
    const error = checkRunError(check.run)
    if (error !== undefined) return `${prefix}: ${error}`
  }
  const known = checks.every(({ status }) => isStatus(status))
  return known ? undefined : "Status for checks must 'passing', 'warning', 'critical'"
}

/** Registering over HTTP must not allow running programs, unless that is enabled. */
function rejectScriptCheck({ run }: { run: CheckSettings }, allowed: boolean): void {
  if (allowed || (run.ScriptArgs?.length ?? 0) === 0) return
  throw new HttpError(
    500,
    "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true",
  )
}
