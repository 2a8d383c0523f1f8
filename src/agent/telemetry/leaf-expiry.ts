/**
 * Tracks the expiry and the renewals of the leaf certificates that an agent holds (agent/mesh/leaf-certs.ts), for the
 * `leaf_certs` metrics of Consul 2.0 and the certificate report. A service has one certificate per token; the one that
 * expires first stands for it.
 */
import type { Labels, Registry } from '../../base/metrics/metrics.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { CertificateTelemetry } from '../config/blocks/telemetry.ts'

const REASONS = ['rate_limited', 'permission_denied', 'signing_failed'] as const
export type FailureReason = (typeof REASONS)[number]

/**
 * Certificates are renewed only on request. One that is due and has had no attempt for this long is no longer in use,
 * and its expiry is no reason for alarm.
 */
export const ABANDONED_MS: Millis = 15 * 60_000
/** Maximum number of services with gauges, since callers choose the names. The report lists all. */
export const GAUGED_SERVICES_MAX = 1_000

export interface LeafState {
  notAfter: WallMs
  /** When the next renewal attempt is due. */
  renewAt: WallMs
  failure?: { reason: FailureReason; count: number; rateLimits: number; at: WallMs }
}

/** `entry` identifies one cached certificate. `service` is undefined for the agent's own. */
export interface LeafObserver {
  issued(entry: object, service: string | undefined, times: Omit<LeafState, 'failure'>, isRenewal: boolean): void
  renewalFailed(
    entry: object,
    service: string | undefined,
    times: Omit<LeafState, 'failure'>,
    reason: FailureReason,
  ): void
  evicted(entry: object, service: string | undefined): void
}

export interface LeafExpiry extends LeafObserver {
  /** The state of a service, or of the agent's own certificate; undefined if it has none in use. */
  stateOf(service: string | undefined): LeafState | undefined
  services(): string[]
  stop(): void
}

export interface LeafExpiryDeps {
  host: Pick<Host, 'now' | 'date' | 'wake'>
  registry: Pick<Registry, 'counter' | 'gauge' | 'removeGauge'>
  datacenter: string
  config: CertificateTelemetry
}

type Gauge = [name: string, read: () => number, labels: Labels]

export function trackLeafExpiry({ host, registry, datacenter, config }: LeafExpiryDeps): LeafExpiry {
  const states = new Map<string | undefined, Map<object, LeafState>>()
  const gauges = new Map<string, Gauge[]>()
  const renewed = registry.counter('leaf_certs.renewal.success')
  const failed = registry.counter('leaf_certs.renewal.failed')
  const rateLimited = registry.counter('leaf_certs.renewal.failed.rate_limited')
  let cancelSweep: Cancel | undefined
  // Without this, an agent that has no certificate would export 0 seconds to Prometheus.
  registry.gauge('leaf_certs.cert_expiry', () => Number.NaN)
  registry.gauge('leaf_certs.consecutive_rate_limit_errors', () =>
    [...states.keys()].reduce((most, service) => Math.max(most, stateOf(service)?.failure?.rateLimits ?? 0), 0),
  )

  const isInUse = ({ renewAt, failure }: LeafState) => host.date() < Math.max(renewAt, failure?.at ?? 0) + ABANDONED_MS

  function stateOf(service: string | undefined): LeafState | undefined {
    const inUse = [...(states.get(service)?.values() ?? [])].filter(isInUse).sort((a, b) => a.notAfter - b.notAfter)
    const failure = inUse.find((state) => state.failure !== undefined)?.failure
    return inUse[0] && { ...inUse[0], ...(failure && { failure }) }
  }

  function gaugesOf(service: string): Gauge[] {
    const labels = { datacenter, partition: 'default', namespace: 'default', service, kind: '' }
    const secondsLeft = () => {
      const state = stateOf(service)
      const isReported = state !== undefined && (!config.excludeAutoRenewable || state.failure !== undefined)
      return isReported ? Math.floor((state.notAfter - host.date()) / 1000) : Number.NaN
    }
    const failures = REASONS.map((reason): Gauge => {
      const read = () => (stateOf(service)?.failure?.reason === reason ? 1 : Number.NaN)
      return ['leaf_certs.cert_renewal_failure', read, { ...labels, reason }]
    })
    return [['leaf_certs.cert_expiry', secondsLeft, labels], ...failures]
  }

  function set(entry: object, service: string | undefined, state: LeafState): void {
    states.set(service, (states.get(service) ?? new Map()).set(entry, state))
    cancelSweep ??= host.wake(host.now() + ABANDONED_MS, sweep)
    if (service === undefined || gauges.has(service) || gauges.size >= GAUGED_SERVICES_MAX) return
    const added = gaugesOf(service)
    gauges.set(service, added)
    for (const gauge of added) registry.gauge(...gauge)
  }

  function remove(entry: object, service: string | undefined): void {
    const entries = states.get(service)
    if (!entries?.delete(entry) || entries.size > 0) return
    states.delete(service)
    if (service === undefined) return
    for (const [name, , labels] of gauges.get(service) ?? []) registry.removeGauge(name, labels)
    gauges.delete(service)
  }

  function sweep(): void {
    for (const [service, entries] of states) {
      for (const [entry, state] of entries) if (!isInUse(state)) remove(entry, service)
    }
    cancelSweep = states.size === 0 ? undefined : host.wake(host.now() + ABANDONED_MS, sweep)
  }

  let active = config.enabled
  return {
    issued(entry, service, times, isRenewal) {
      if (!active) return
      if (isRenewal) renewed.add(1)
      set(entry, service, times)
    },
    renewalFailed(entry, service, times, reason) {
      if (!active) return
      const isLimit = reason === 'rate_limited'
      ;(isLimit ? rateLimited : failed).add(1)
      const { count = 0, rateLimits = 0 } = states.get(service)?.get(entry)?.failure ?? {}
      const failure = { reason, count: count + 1, rateLimits: isLimit ? rateLimits + 1 : 0, at: host.date() }
      set(entry, service, { ...times, failure })
    },
    evicted: remove,
    stateOf,
    services: () => [...states.keys()].filter((service) => service !== undefined),
    stop() {
      active = false
      cancelSweep?.()
    },
  }
}
