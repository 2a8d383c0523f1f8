/**
 * Exposed checks: if a service's proxy has `Expose.Checks`, each HTTP and gRPC check of the service gets a port on
 * which the proxy forwards it, and the agent probes that port. Source: Consul's agent/agent.go (rerouteExposedChecks).
 */
import { joinHostPort } from '../../base/net/host-port.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { type CheckSettings, checkType, type ExposedCheck } from '../../model/catalog/check-settings.ts'
import { parseGrpcTarget } from '../../model/catalog/grpc-target.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { PortRange } from '../../model/mesh/sidecar.ts'
import type { Checks } from './checks.ts'
import type { LocalContext } from './messages.ts'
import { persistedCheck } from './persisted.ts'
import type { CheckEntry, LocalState } from './state.ts'

type Entry = CheckEntry & { check: HealthCheck }

const WILDCARD_ADDRESSES = ['', '0.0.0.0', '::']
const LOOPBACK = '127.0.0.1'

/** Assigns and releases ports after services or checks have changed, and points the probes at them. */
export function updateExposedChecks(context: LocalContext, state: LocalState, checks: Checks): void {
  if (!state.redefined) return
  state.redefined = false
  const hosts = exposingProxies(state)
  const exposed: Entry[] = []
  for (const id of state.checks.keys()) {
    const entry = state.check(id)
    if (entry === undefined) continue
    if (hosts.has(entry.check.ServiceID) && isExposable(entry.run)) exposed.push(entry)
    else if (entry.check.ExposedPort || entry.proxyAddress !== undefined) route(entry, '', 0)
  }
  for (const [entry, port] of assignPorts(exposed, context.settings.exposePorts)) {
    route(entry, hosts.get(entry.check.ServiceID)!, port)
    if (port !== 0 || entry.proxyAddress === '') continue
    entry.proxyAddress = ''
    context.log('warn', 'Check is not exposed: no port is free from ports.expose_min_port to ports.expose_max_port', {
      check: entry.check.CheckID,
    })
  }

  function route(entry: Entry, host: string, port: number): void {
    const { ExposedPort: before = 0, ...check } = entry.check
    const id = check.CheckID
    if (before !== port) {
      entry.check = port === 0 ? check : { ...check, ExposedPort: port }
      state.touchCheck(id)
      if (!entry.configured) {
        const value = persistedCheck({ ...entry.check, Output: '' }, entry.run, entry.token)
        context.persist('checks', id, value)
      }
    }
    const address = port === 0 ? undefined : joinHostPort(host, port)
    if (address === (entry.proxyAddress || undefined)) return
    entry.proxyAddress = address
    checks.probes.retarget(id, address === undefined ? entry.run : rerouted(entry.run, address))
  }
}

/** Lists a service's checks that have a port, by ID. */
export function exposedChecksOf(state: LocalState, service: string): ExposedCheck[] {
  return [...state.checksOf(service)].sort().flatMap((checkId) => {
    const entry = state.check(checkId)
    return entry?.check.ExposedPort ? [{ checkId, run: entry.run, port: entry.check.ExposedPort }] : []
  })
}

/** Maps the IDs of the services whose checks are exposed to the address at which their proxy listens. */
function exposingProxies(state: LocalState): Map<string, string> {
  const hosts = new Map<string, string>()
  for (const { service, deleted } of state.services.values()) {
    if (deleted || service?.Kind !== 'connect-proxy' || !service.Proxy.Expose.Checks) continue
    const destination = service.Proxy.DestinationServiceID
    if (destination !== '' && !hosts.has(destination)) hosts.set(destination, listenerHost(service))
  }
  return hosts
}

function listenerHost({ Address, Proxy: { Config } }: NodeService): string {
  const bound = Config?.bind_address
  return typeof bound === 'string' && !WILDCARD_ADDRESSES.includes(bound) ? bound : Address || LOOPBACK
}

/**
 * Exposed listeners speak plain TCP on both sides, so a check with TLS or a Unix socket could never pass through one.
 */
function isExposable(run: CheckSettings): boolean {
  const type = checkType(run)
  if (type === 'grpc') return !run.GRPCUseTLS && parseGrpcTarget(run.GRPC).socket === undefined
  return type === 'http' && HTTP_AUTHORITY.test(run.HTTP)
}

/**
 * A check keeps its port; the others get the lowest free ones, or 0 if there is none. Persisted ports take precedence
 * over those of configured checks, which have no file.
 */
function assignPorts(entries: readonly Entry[], { min, max }: PortRange): Map<Entry, number> {
  const ports = new Map<Entry, number>()
  const taken = new Set([0])
  for (const entry of entries.toSorted((a, b) => Number(a.configured ?? false) - Number(b.configured ?? false))) {
    const port = entry.check.ExposedPort ?? 0
    if (port < min || port > max || taken.has(port)) continue
    taken.add(port)
    ports.set(entry, port)
  }
  let next = Math.max(1, min)
  for (const entry of entries) {
    if (ports.has(entry)) continue
    while (taken.has(next)) next += 1
    ports.set(entry, next > max ? 0 : next++)
  }
  return ports
}

/** The scheme with any credentials, then the host and port. */
const HTTP_AUTHORITY = /^(http:\/\/(?:[^/?#]*@)?)[^/?#]*/i

function rerouted(run: CheckSettings, address: string): CheckSettings {
  if (checkType(run) === 'grpc') return { ...run, GRPC: run.GRPC.replace(/^[^/]*/, () => address) }
  return { ...run, HTTP: run.HTTP.replace(HTTP_AUTHORITY, (_, scheme: string) => scheme + address) }
}
