/**
 * Converts service definitions in HCL or JSON configuration files to API registrations, using the agent's loader
 * (agent/config). Source: Consul's command/services/config.go.
 */

import { hostname } from 'node:os'
import { loadConfig } from '../agent/config/build.ts'
import type { Definitions } from '../agent/config/definitions/definitions.ts'
import type { CheckDefinition as ApiCheck, ServiceDefinition as ApiService } from '../api/endpoints/agent.ts'
import { deepEqual } from '../base/data/deep-equal.ts'
import { formatGoDuration } from '../base/go/duration.ts'
import { interfaces } from '../host/net/interfaces.ts'
import { checkSettings } from '../model/catalog/check-settings.ts'
import { apiProxyConfig, NO_PROXY } from '../model/mesh/proxy.ts'
import { jsonOf } from '../wire/json/fields.ts'

type ServiceDefinition = Definitions['services'][number]
type CheckDefinition = ServiceDefinition['checks'][number]

/** @throws ConfigError if an agent would reject the files */
export function servicesOfFiles(paths: readonly string[]): { services: ApiService[]; warnings: string[] } {
  const { config, warnings } = loadConfig({
    // Dev mode supplies valid defaults for all other settings.
    args: ['-dev', ...paths.map((path) => `-config-file=${path}`)],
    hostname: hostname(),
    get interfaces() {
      return interfaces()
    },
  })
  return { services: config.services.map(apiService), warnings }
}

const proxyJson = jsonOf(apiProxyConfig)

function apiService({
  service,
  checks,
  conditionalTags,
  sidecar,
  token: _,
  ...unhandled
}: ServiceDefinition): ApiService {
  // A new part of a definition must be sent too.
  unhandled satisfies Record<string, never>
  const { Service: Name, ID, Connect, Proxy: proxy, ...settings } = service
  const hasConnect = Connect.Native || sidecar !== undefined
  const definition = omitEmpty({
    Name,
    ID: ID === Name ? undefined : ID,
    ...settings,
    Proxy: deepEqual(proxy, NO_PROXY) ? undefined : JSON.parse(proxyJson(proxy)),
    Connect: hasConnect
      ? omitEmpty({ Native: Connect.Native, SidecarService: sidecar && apiService(sidecar) })
      : undefined,
    Checks: checks.length === 0 ? undefined : checks.map(apiCheck),
  }) as unknown as ApiService
  // An empty list is sent too, since it removes those that the service has.
  if (conditionalTags)
    definition.ConditionalTags = conditionalTags.map(({ tag, run }) => ({ Tag: tag, ...apiRun(run) }))
  return definition
}

const DURATIONS = new Set(
  Object.entries(checkSettings.fields)
    .filter(([, { kind }]) => kind === 'duration' || kind === 'nanos')
    .map(([name]) => name),
)
/** This field defaults to true, so false is sent too, but only for H2PING checks: Consul 1.8.7 does not know it. */
const ON_BY_DEFAULT = 'H2PingUseTLS'

function apiCheck({ id, name, notes, status, run }: CheckDefinition): ApiCheck {
  return {
    ...omitEmpty({ CheckID: id, Name: name, Notes: notes, Status: status as ApiCheck['Status'] }),
    ...apiRun(run),
  }
}

function apiRun(run: CheckDefinition['run']): ApiCheck {
  const fields = Object.entries(run).map(([field, value]) => {
    if (DURATIONS.has(field)) return [field, value === 0 ? '' : formatGoDuration(Number(value))]
    if (field === ON_BY_DEFAULT) return [field, undefined]
    return [field === 'ScriptArgs' ? 'Args' : field, value]
  })
  const check = omitEmpty(Object.fromEntries(fields))
  return run.H2PING === '' ? check : { ...check, [ON_BY_DEFAULT]: run[ON_BY_DEFAULT] }
}

/** Omits fields with zero values. */
function omitEmpty<T extends object>(fields: T): Partial<T> {
  const entries = Object.entries(fields).filter(([, value]) => {
    if (value === null || value === undefined || value === '' || value === 0 || value === false) return false
    return !Array.isArray(value) || value.length > 0
  })
  return Object.fromEntries(entries) as Partial<T>
}
