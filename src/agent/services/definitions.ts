/**
 * Converts the services and checks of the configuration into local registrations: adds sidecars, and rejects script
 * checks that are not enabled. Everything is validated before anything is registered. Source: agent/agent.go
 * (loadServices, loadChecks, addCheck).
 */
import { quoteGo } from '../../base/go/quote.ts'
import type { LocalDefinitions } from '../../core/local/local.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { conditionalTagsError } from '../../model/catalog/conditional-tags.ts'
import { checkRunError, taggedAddressError } from '../../model/catalog/registration-rules.ts'
import { withDefaultPort } from '../../model/catalog/service-ports.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import { sidecarId } from '../../model/mesh/sidecar.ts'
import type { ServiceRegistration } from '../../serve/backend.ts'
import {
  ownRegistration,
  serviceIdError,
  sidecarRegistration,
  standaloneRegistration,
} from '../../serve/http/decode/definitions.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

type DefinitionsConfig = Pick<
  RuntimeConfig,
  'services' | 'checks' | 'sidecarPorts' | 'enableLocalScriptChecks' | 'nodeMeta' | 'discardCheckOutput' | 'dns'
>

/**
 * @param others services that are already registered: existing sidecars keep their ports, and new ones avoid ports in
 *   use
 * @throws ConsulError for the first invalid definition
 */
export function localDefinitions(config: DefinitionsConfig, others: Iterable<NodeService>): LocalDefinitions {
  const services: ServiceRegistration[] = []
  const fixed = withOwnPorts(config.services)
  const fixedPorts = new Set(fixed.map(({ Port }) => Port))
  const sidecars = new Set(config.services.map(({ service }) => sidecarId(service.ID || service.Service)))
  const staying = [...others].filter(({ ID, Port }) => !(sidecars.has(ID) && fixedPorts.has(Port)))
  const known = new Map([...staying, ...fixed].map((service) => [service.ID, service]))
  const add = (registration: ServiceRegistration, name: string, what: string) => {
    const error = serviceError(registration, config.enableLocalScriptChecks)
    if (error !== undefined) throw new ConsulError('refused', `Failed to register ${what} ${quoteGo(name)}: ${error}`)
    services.push(registration)
    known.set(registration.service.ID, registration.service)
  }
  for (const definition of config.services) {
    const { service, checks, token, sidecar } = definition
    const name = service.Service
    validateChecks(`Failed to validate checks for service ${quoteGo(name)}`, checks)
    const sidecarResult = sidecarRegistration(definition, token, known.values(), config.sidecarPorts)
    if (typeof sidecarResult === 'string') {
      throw new ConsulError('refused', `Failed to validate sidecar for service ${quoteGo(name)}: ${sidecarResult}`)
    }
    validateChecks(`Failed to validate sidecar for service ${quoteGo(name)}`, sidecar?.checks ?? [])
    add(ownRegistration(definition, token), name, 'service')
    if (sidecarResult !== undefined) add(sidecarResult, name, 'sidecar for service')
  }
  const checks = config.checks.map((check) => {
    const id = check.id || check.name
    const error = id === '' ? 'CheckID missing' : standaloneCheckError(check, config.enableLocalScriptChecks)
    if (error !== undefined) throw refused(`Failed to register check '${check.name}': ${error}`, 'invalid-check')
    return standaloneRegistration(check, check.token)
  })
  const { nodeMeta: meta, discardCheckOutput, dns } = config
  return { services, checks, meta, discardCheckOutput, strictTags: dns.strictTags }
}

/** The services and sidecars that name their ports, which take precedence over automatically assigned ones. */
function withOwnPorts(definitions: DefinitionsConfig['services']): NodeService[] {
  return definitions.flatMap(({ service, sidecar }) => {
    const ID = service.ID || service.Service
    const both = [{ ...service, ID }, ...(sidecar ? [{ ...sidecar.service, ID: sidecarId(ID) }] : [])]
    return both.map(withDefaultPort).filter(({ Port }) => Port > 0)
  })
}

type Check = Parameters<typeof standaloneRegistration>[0]

function validateChecks(what: string, checks: readonly Check[]): void {
  for (const { run } of checks) {
    const error = checkRunError(run)
    if (error !== undefined) throw new ConsulError('refused', `${what}: ${error}`)
  }
}

function serviceError(registration: ServiceRegistration, scriptsEnabled: boolean): string | undefined {
  const { service, checks, conditionalTags = [] } = registration
  if (service.Service === '') return 'Service name missing'
  const script = !scriptsEnabled && [...checks, ...conditionalTags].some(({ run }) => isScript(run))
  return (
    serviceIdError(service) ??
    taggedAddressError(service) ??
    conditionalTagsError(service, conditionalTags) ??
    (script ? NO_SCRIPTS : undefined)
  )
}

function standaloneCheckError({ run }: Check, scriptsEnabled: boolean): string | undefined {
  const error = checkRunError(run)
  if (error !== undefined) return `Check is not valid: ${error}`
  return isScript(run) && !scriptsEnabled ? NO_SCRIPTS : undefined
}

const NO_SCRIPTS =
  "Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or 'enable_local_script_checks' to true"

function isScript(run: Check['run']): boolean {
  return (run.ScriptArgs?.length ?? 0) > 0
}
