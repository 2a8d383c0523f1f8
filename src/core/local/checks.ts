/**
 * Runs this node's checks: TTL updates and expiry, probes (probes.ts) and aliases (aliases.ts). It also defers the sync
 * of output-only changes, and deregisters services whose check has been critical for too long. Sources: Consul's
 * agent/local/state.go (UpdateCheck), agent/checks/check.go (CheckTTL).
 */
import { Deadlines } from '../../base/deadlines.ts'
import { formatGoDuration } from '../../base/go-duration.ts'
import type { Random } from '../../base/random.ts'
import { bytesFromText, textFromBytes } from '../../base/text.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../base/units.ts'
import { type CheckSettings, checkType } from '../../model/catalog/check-settings.ts'
import { type HealthCheck, NO_DEFINITION } from '../../model/catalog/health.ts'
import { type Aliases, makeAliases } from './aliases.ts'
import type { LocalContext } from './messages.ts'
import { makeProbes, type Probes } from './probes.ts'
import type { LocalState } from './state.ts'

/**
 * Interval of the scan for critical services, and the minimum `DeregisterCriticalServiceAfter`. Source:
 * agent/config/default.go.
 */
const REAP_INTERVAL_MS = 30_000
const REAP_AFTER_MS_MIN = 60_000

export interface Checks {
  /** Starts a check that has been added to the state. */
  started(now: Instant, id: string): void
  /** Stops a check that has been removed. */
  stopped(id: string): void
  /**
   * Updates a TTL check and resets its timer.
   * @returns the output after truncation, or undefined if it is not a TTL check
   */
  report(now: Instant, id: string, status: string, output: string): string | undefined
  /** Sets a check's status and output. */
  update(now: Instant, id: string, status: string, output: string): void
  /**
   * Gives the restored checks that have no result yet the status that they have in the catalog, so that a restart does
   * not make them critical.
   */
  resume(now: Instant, catalog: readonly HealthCheck[]): void
  retarget: Probes['retarget']
  /** Call when a service is added, removed or changed, to re-evaluate its aliases. */
  serviceChanged(id: string): void
  probed: Probes['probed']
  onAliasResponse: Aliases['onResponse']
  aliasFailed: Aliases['failed']
  /** Whether the check has an output change whose sync is deferred. */
  isDeferred(id: string): boolean
  /** Call when the check has been synced. */
  sent(id: string): void
  /** @returns the services to deregister, each with the check that caused it */
  tick(now: Instant): { service: string; check: string }[]
  wakeAt(): Instant | null
  /** Number of TTL checks. */
  ttls(): number
}

export function makeChecks(context: LocalContext, state: LocalState, random: Random): Checks {
  const { settings, log } = context
  const expiries = new Deadlines<string>()
  const deferred = new Deadlines<string>()
  const ttlChecks = new Set<string>()
  const reapable = new Set<string>()
  let nextReap: Instant | null = null
  const probes = makeProbes(context, random, update)
  const aliases = makeAliases(context, state, update)

  /** @param provisional a restored check may still get the catalog's status instead */
  function update(now: Instant, id: string, status: string, output: string, provisional = false): void {
    const entry = state.check(id)
    if (entry === undefined) return
    if (!provisional) state.restoredChecks.delete(id)
    const stored = settings.discardCheckOutput ? '' : output
    entry.criticalSince = status === 'critical' ? (entry.criticalSince ?? now) : null
    const { Status, Output } = entry.check
    if (Status === status && Output === stored) return
    entry.check = { ...entry.check, Status: status, Output: stored }
    if (Status !== status) aliases.changed(entry.check.ServiceID)
    if (Status === status && settings.checkUpdateInterval > 0) {
      const wait = settings.checkUpdateInterval
      if (deferred.at(id) === undefined) deferred.set(id, now + wait / 2 + random.float() * wait)
      return
    }
    state.touchCheck(id)
  }

  function expire(now: Instant, id: string): void {
    const entry = state.check(id)
    if (entry === undefined) return
    log('warn', 'Check missed TTL, is now critical', { check: id })
    const last = entry.lastOutput === '' ? '' : ` (last output before timeout follows): ${entry.lastOutput}`
    update(now, id, 'critical', `TTL expired${last}`)
  }

  function dueForReaping(now: Instant): { service: string; check: string }[] {
    if (nextReap === null || now < nextReap) return []
    nextReap = now + REAP_INTERVAL_MS
    const due = new Map<string, string>()
    for (const id of reapable) {
      const entry = state.check(id)
      if (entry === undefined || entry.criticalSince === null || entry.check.ServiceID === '') continue
      if (now - entry.criticalSince > entry.reapAfterMs) due.set(entry.check.ServiceID, id)
    }
    return [...due].map(([service, check]) => ({ service, check }))
  }

  return {
    update,
    resume(now, catalog) {
      for (const { CheckID: id, ServiceID, ServiceName, Status, Output } of catalog) {
        const check = state.restoredChecks.has(id) ? state.check(id)?.check : undefined
        if (check?.ServiceID !== ServiceID || check.ServiceName !== ServiceName) continue
        update(now, id, Status, Output)
        probes.resume(id)
        aliases.resume(now, id)
      }
      // Local aliases must follow before anything is synced.
      aliases.tick(now)
    },
    retarget: probes.retarget,
    started(now, id) {
      const entry = state.check(id)
      if (entry === undefined) return
      expiries.delete(id)
      ttlChecks.delete(id)
      const type = checkType(entry.run)
      if (type === 'ttl') {
        ttlChecks.add(id)
        expiries.set(id, now + entry.run.TTL / NANOS_PER_MS)
      }
      probes.start(now, id, entry.run)
      const { AliasNode: node, AliasService: service } = entry.run
      if (type === 'alias') aliases.start(now, id, { node, service, token: entry.token })
      else aliases.stop(id)
      aliases.changed(entry.check.ServiceID)
      if (entry.check.Status === 'critical') entry.criticalSince ??= now
      entry.reapAfterMs = reapAfter(id, entry.run)
      if (entry.reapAfterMs > 0) {
        reapable.add(id)
        nextReap ??= now + REAP_INTERVAL_MS
      } else reapable.delete(id)
    },
    stopped(id) {
      state.restoredChecks.delete(id)
      state.redefined = true
      expiries.delete(id)
      deferred.delete(id)
      ttlChecks.delete(id)
      reapable.delete(id)
      probes.stop(id)
      aliases.stop(id)
      aliases.changed(state.checks.get(id)?.check?.ServiceID ?? '')
      if (reapable.size === 0) nextReap = null
    },
    report(now, id, status, output) {
      const entry = state.check(id)
      if (entry === undefined || !ttlChecks.has(id)) return undefined
      log('debug', 'Check status updated', { check: id, status })
      const checkMax = entry.run.OutputMaxSize
      const max = checkMax > 0 ? Math.min(checkMax, settings.checkOutputMaxSize) : settings.checkOutputMaxSize
      const stored = truncated(output, max)
      update(now, id, status, stored)
      entry.lastOutput = stored
      expiries.set(id, now + entry.run.TTL / NANOS_PER_MS)
      return stored
    },
    serviceChanged: aliases.changed,
    probed: probes.probed,
    onAliasResponse: aliases.onResponse,
    aliasFailed: aliases.failed,
    isDeferred: (id) => deferred.at(id) !== undefined,
    sent: (id) => deferred.delete(id),
    tick(now) {
      for (let id = expiries.takeDue(now); id !== undefined; id = expiries.takeDue(now)) expire(now, id)
      for (let id = deferred.takeDue(now); id !== undefined; id = deferred.takeDue(now)) state.touchCheck(id)
      probes.tick(now)
      aliases.tick(now)
      return dueForReaping(now)
    },
    wakeAt: () => earliest(expiries.next(), deferred.next(), nextReap, probes.wakeAt(), aliases.wakeAt()),
    ttls: () => ttlChecks.size,
  }

  function reapAfter(id: string, run: CheckSettings): Millis {
    const configuredMs = run.DeregisterCriticalServiceAfter / NANOS_PER_MS
    if (configuredMs <= 0) return 0
    if (configuredMs >= REAP_AFTER_MS_MIN) return configuredMs
    log('warn', 'check has deregister interval below minimum', { check: id, minimum_interval: '1m0s' })
    return REAP_AFTER_MS_MIN
  }
}

/** The check as it is registered in the catalog, without its definition. */
export function catalogCheck(
  check: HealthCheck,
  run: CheckSettings,
  nodeName: string,
  discardOutput: boolean,
): HealthCheck {
  return {
    ...check,
    Node: nodeName,
    Status: check.Status === '' ? 'critical' : check.Status,
    Output: discardOutput ? '' : check.Output,
    Type: check.Type === '' ? checkType(run) : check.Type,
    Definition: NO_DEFINITION,
    ...(run.Interval > 0 && { Interval: formatGoDuration(run.Interval) }),
    ...(run.Timeout > 0 && { Timeout: formatGoDuration(run.Timeout) }),
  }
}

export function earliest(...times: (Instant | null)[]): Instant | null {
  let first: Instant | null = null
  for (const at of times) if (at !== null && (first === null || at < first)) first = at
  return first
}

function truncated(output: string, bytesMax: number): string {
  // Each UTF-16 code unit takes at most three bytes in UTF-8.
  if (output.length * 3 <= bytesMax) return output
  const bytes = bytesFromText(output)
  if (bytes.length <= bytesMax) return output
  return `${textFromBytes(bytes.subarray(0, bytesMax))} ... (captured ${bytesMax} of ${bytes.length} bytes)`
}
