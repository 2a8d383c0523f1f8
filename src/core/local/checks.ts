/**
 * Runs this node's checks: TTL updates and expiry, probes (probes.ts) and aliases (aliases.ts). It also defers the sync
 * of output-only changes, and deregisters services whose check has been critical for too long. Sources: Consul's
 * agent/local/state.go (UpdateCheck), agent/checks/check.go (CheckTTL).
 *
 * A TTL check has a timer unless it is critical, so none stays healthy without updates. A removed check leaves no timer
 * behind.
 */

import { assert } from '../../base/assert.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { countOf } from '../../base/invariants.ts'
import type { Random } from '../../base/random.ts'
import { bytesFromText, textFromBytes } from '../../base/text/text.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { Deadlines } from '../../base/time/deadlines.ts'
import { type CheckSettings, checkType, FORWARDED_META } from '../../model/catalog/check-settings.ts'
import { type HealthCheck, NO_DEFINITION } from '../../model/catalog/health.ts'
import { REAP_AFTER_MS_MIN } from '../../model/catalog/registration-defaults.ts'
import { type Aliases, makeAliases } from './aliases.ts'
import { wasDeclaredFailed } from './carry-over.ts'
import type { CheckTimers } from './handover-format.ts'
import type { LocalContext } from './messages.ts'
import { type AttemptIds, Probes } from './probes.ts'
import type { CheckEntry, LocalState } from './state.ts'
import { TtlTimers } from './ttl-timers.ts'

/** Interval of the scan for critical services. Source: agent/config/default.go. */
const REAP_INTERVAL_MS = 30_000
/**
 * Once the agent serves again after a restart, a TTL lasts at least this long. A waiting update may need a TLS
 * handshake and a token lookup on a busy machine, and Vault repeats a failed one after a second.
 */
const TTL_GRACE_MS = 3_000

export class Checks {
  readonly probes: Probes
  readonly aliases: Aliases
  readonly #context: LocalContext
  readonly #state: LocalState
  readonly #random: Random
  readonly #expiries = new TtlTimers()
  readonly #deferred = new Deadlines<string>()
  readonly #ttlChecks = new Set<string>()
  readonly #reapable = new Set<string>()
  #nextReap: Instant | null = null

  constructor(context: LocalContext, state: LocalState, random: Random, attempts: AttemptIds) {
    this.#context = context
    this.#state = state
    this.#random = random
    const update = this.update.bind(this)
    this.probes = new Probes(context, random, attempts, update)
    this.aliases = makeAliases(context, state, update)
  }

  /** @param provisional a restored check may still get the catalog's status instead */
  update(now: Instant, id: string, status: string, output: string, provisional = false): void {
    const { settings } = this.#context
    const entry = this.#state.check(id)
    if (entry === undefined) return
    if (!provisional) this.#state.restoredChecks.delete(id)
    const stored = settings.discardCheckOutput ? '' : output
    entry.criticalSince = status === 'critical' ? (entry.criticalSince ?? now) : null
    const { Status, Output } = entry.check
    // A new check is critical already, so its first failure would otherwise lack its reason for minutes.
    const isFirstFailure = entry.hasResult === undefined && status === 'critical' && Output === ''
    if (entry.hasResult === undefined) this.#state.changes += 1
    if (Status === 'critical' && status === Status) this.#confirmFailure(entry)
    // Having passed, a rejected check may use its service's token (sync-instance.ts).
    else if (!entry.hasResult && this.#state.rejected.checks.has(id)) this.#state.touchCheck(id)
    entry.hasResult = true
    if (Status === status && Output === stored) return
    entry.check = { ...entry.check, Status: status, Output: stored }
    if (Status !== status) this.aliases.changed(entry.check.ServiceID)
    if (Status === status && !isFirstFailure && settings.checkUpdateInterval > 0) {
      const wait = settings.checkUpdateInterval
      if (this.#deferred.at(id) === undefined) this.#deferred.set(id, now + wait / 2 + this.#random.float() * wait)
      return
    }
    this.#state.touchCheck(id)
  }

  /**
   * Gives the restored checks that have no result yet the status that they have in the catalog, so that a restart does
   * not make them critical.
   */
  resume(now: Instant, catalog: readonly HealthCheck[], serfHealth: HealthCheck | undefined): void {
    if (serfHealth?.Status === 'critical') return
    for (const row of catalog) {
      const { CheckID: id, ServiceID, ServiceName, Status, Output } = row
      const check = this.#state.restoredChecks.has(id) ? this.#state.check(id)?.check : undefined
      if (check?.ServiceID !== ServiceID || check.ServiceName !== ServiceName) continue
      // The failure may have been long before this restart, so the status stands if a result is about to test it.
      if (!wasDeclaredFailed(serfHealth, row)) this.probes.resume(id)
      else if (!this.probes.verify(id) && checkType(this.#state.check(id)!.run) !== 'alias') continue
      this.update(now, id, Status, Output)
      this.aliases.resume(now, id)
    }
    // Local aliases must follow before anything is synced.
    this.aliases.tick(now)
  }

  timersOf(now: Instant, id: string): CheckTimers {
    const [ttlMs, syncsAt] = [this.#expiries.leftMs(now, id), this.#deferred.at(id)]
    const expiresInMs = ttlMs === undefined ? 0 : Math.max(1, ttlMs)
    return {
      expiresInMs: this.#ttlChecks.has(id) ? expiresInMs : undefined,
      syncsInMs: syncsAt === undefined ? undefined : Math.max(1, syncsAt - now),
      probe: this.probes.progressOf(now, id),
    }
  }

  /** Gives a started check the timers of the previous program, unless its definition now asks for shorter ones. */
  continueTimers(now: Instant, id: string, { expiresInMs, syncsInMs, probe }: CheckTimers): void {
    const fullTtlMs = this.#expiries.leftMs(now, id)
    if (expiresInMs === 0) this.#expiries.delete(id)
    else if (expiresInMs !== undefined && fullTtlMs !== undefined)
      this.#expiries.set(now, id, Math.min(fullTtlMs, Math.max(expiresInMs, TTL_GRACE_MS)))
    if (syncsInMs === undefined) this.#deferred.delete(id)
    else this.#deferred.set(id, now + syncsInMs)
    if (probe !== undefined) this.probes.continueFrom(now, id, probe)
    this.aliases.awaitServers(now, id)
  }

  /** Lets a TTL that ran out during a short stop expire only once its update has had time to arrive. */
  awaitUpdate(now: Instant, id: string): void {
    this.pauseTtls(now)
    const fullTtlMs = this.#expiries.leftMs(now, id)
    if (fullTtlMs !== undefined) this.#expiries.set(now, id, Math.min(fullTtlMs, TTL_GRACE_MS))
  }

  /**
   * An update has arrived, and waits for the lookup of its token. Vault sends its updates 0.1 to 0.4 s before the TTL
   * ends, so any slow server would otherwise fail its check. Anyone can cause a lookup, so the extension is bounded.
   */
  awaitLookup(now: Instant, id: string): void {
    this.#expiries.extend(now, id, Math.min(this.ttlOf(id) ?? 0, TTL_GRACE_MS))
  }

  onLookupEnded(now: Instant, id: string): void {
    this.#expiries.endExtension(now, id)
  }

  /** Call when a restart in place keeps updates from arriving. */
  pauseTtls(now: Instant): void {
    this.#expiries.pause(now)
  }

  resumeTtls(now: Instant): void {
    this.#expiries.resume(now, this.#ttlChecks)
  }

  /** Starts a check that has been added to the state. */
  started(now: Instant, id: string): void {
    const entry = this.#state.check(id)
    if (entry === undefined) return
    this.#expiries.delete(id)
    this.#ttlChecks.delete(id)
    const type = checkType(entry.run)
    if (type === 'ttl') {
      this.#ttlChecks.add(id)
      this.#expiries.set(now, id, entry.run.TTL / NANOS_PER_MS)
    }
    this.probes.start(now, id, entry.run, this.#state.service(entry.check.ServiceID)?.Meta?.[FORWARDED_META])
    const { AliasNode: node, AliasService: service } = entry.run
    if (type === 'alias') this.aliases.start(now, id, { node, service, token: entry.token })
    else this.aliases.stop(id)
    this.aliases.changed(entry.check.ServiceID)
    if (entry.check.Status === 'critical') entry.criticalSince ??= now
    entry.reapAfterMs = this.#reapAfter(id, entry.run)
    if (entry.reapAfterMs > 0) {
      this.#reapable.add(id)
      this.#nextReap ??= now + REAP_INTERVAL_MS
    } else this.#reapable.delete(id)
  }

  /** Stops a check that has been removed. */
  stopped(id: string): void {
    this.#state.restoredChecks.delete(id)
    this.#state.redefined = true
    this.#expiries.delete(id)
    this.#deferred.delete(id)
    this.#ttlChecks.delete(id)
    this.#reapable.delete(id)
    this.probes.stop(id)
    this.aliases.stop(id)
    this.aliases.changed(this.#state.checks.get(id)?.check?.ServiceID ?? '')
    if (this.#reapable.size === 0) this.#nextReap = null
  }

  /**
   * Updates a TTL check and resets its timer.
   * @returns the output after truncation, or undefined if it is not a TTL check
   */
  report(now: Instant, id: string, status: string, output: string): string | undefined {
    const { log, settings } = this.#context
    const entry = this.#state.check(id)
    if (entry === undefined || !this.#ttlChecks.has(id)) return undefined
    log('debug', 'Check status updated', { check: id, status })
    const checkMax = entry.run.OutputMaxSize
    const max = checkMax > 0 ? Math.min(checkMax, settings.checkOutputMaxSize) : settings.checkOutputMaxSize
    const stored = truncated(output, max)
    const isFirst = entry.hasResult === undefined && entry.check.Status === 'critical' && entry.check.Output === ''
    this.update(now, id, status, stored)
    if (isFirst && status === 'critical' && entry.check.Output === '') {
      entry.hasUnsentFailure = true
      this.#state.touchCheck(id)
    }
    entry.lastOutput = stored
    this.#expiries.set(now, id, entry.run.TTL / NANOS_PER_MS)
    return stored
  }

  /** Whether the check has an output change whose sync is deferred. */
  isDeferred(id: string): boolean {
    return this.#deferred.at(id) !== undefined
  }

  /** Call when the check has been synced. */
  sent(id: string): void {
    this.#deferred.delete(id)
  }

  /** @returns the services to deregister, each with the check that caused it */
  tick(now: Instant): { service: string; check: string }[] {
    for (let id = this.#expiries.takeDue(now); id !== undefined; id = this.#expiries.takeDue(now)) this.#expire(now, id)
    for (let id = this.#deferred.takeDue(now); id !== undefined; id = this.#deferred.takeDue(now))
      this.#state.touchCheck(id)
    this.probes.tick(now)
    this.aliases.tick(now)
    return this.#dueForReaping(now)
  }

  wakeAt(): Instant | null {
    return earliest(
      this.#expiries.next(),
      this.#deferred.next(),
      this.#nextReap,
      this.probes.wakeAt(),
      this.aliases.wakeAt(),
    )
  }

  /** Undefined unless it is a TTL check. */
  ttlOf(id: string): Millis | undefined {
    const entry = this.#ttlChecks.has(id) ? this.#state.check(id) : undefined
    return entry && entry.run.TTL / NANOS_PER_MS
  }

  /** Number of TTL checks. */
  ttls(): number {
    return this.#ttlChecks.size
  }

  check(): void {
    const live = [...this.#state.checks.keys()].filter((id) => this.#state.check(id) !== undefined)
    const isExpiring = (id: string) => this.#expiries.leftMs(0, id) !== undefined
    for (const id of live) {
      const { check, run, criticalSince, reapAfterMs } = this.#state.check(id)!
      const [isTtl, isCritical] = [checkType(run) === 'ttl', check.Status === 'critical']
      assert(this.#ttlChecks.has(id) === isTtl, 'the index of TTL checks follows the definitions')
      assert(isTtl ? isExpiring(id) || isCritical : !isExpiring(id), 'a TTL check has a timer until it is critical')
      assert(isCritical === (criticalSince !== null), 'only critical time counts towards a deregistration')
      assert(this.#reapable.has(id) === (reapAfterMs !== 0), 'the index of reapable checks follows the definitions')
    }
    for (const id of [...this.#ttlChecks, ...this.#reapable])
      assert(live.includes(id), 'a removed check is in no index')
    assert(this.#deferred.size === countOf(live, (id) => this.isDeferred(id)), 'a removed check defers no sync')
    assert(this.#reapable.size === 0 || this.#nextReap !== null, 'reapable checks are scanned')
    this.probes.check()
    this.aliases.check()
  }

  /**
   * A first result, also of an alias's target, turns a critical status into a failure (verdicts.ts). If the servers
   * have rejected that status, the next sync must now withdraw the instance.
   */
  #confirmFailure({ check, run, hasResult }: CheckEntry & { check: HealthCheck }): void {
    if (!hasResult) this.aliases.changed(check.ServiceID)
    const isLocalAlias = checkType(run) === 'alias' && run.AliasNode === ''
    if ((!hasResult || isLocalAlias) && this.#state.rejected.checks.has(check.CheckID))
      this.#state.touchCheck(check.CheckID)
  }

  #expire(now: Instant, id: string): void {
    const entry = this.#state.check(id)
    if (entry === undefined) return
    this.#context.log('warn', 'Check missed TTL, is now critical', { check: id })
    const last = entry.lastOutput === '' ? '' : ` (last output before timeout follows): ${entry.lastOutput}`
    this.update(now, id, 'critical', `TTL expired${last}`)
  }

  #dueForReaping(now: Instant): { service: string; check: string }[] {
    if (this.#nextReap === null || now < this.#nextReap) return []
    this.#nextReap = now + REAP_INTERVAL_MS
    const due = new Map<string, string>()
    for (const id of this.#reapable) {
      const entry = this.#state.check(id)
      if (entry === undefined || entry.criticalSince === null || entry.check.ServiceID === '') continue
      if (now - entry.criticalSince > entry.reapAfterMs) due.set(entry.check.ServiceID, id)
    }
    return [...due].map(([service, check]) => ({ service, check }))
  }

  #reapAfter(id: string, run: CheckSettings): Millis {
    const configuredMs = run.DeregisterCriticalServiceAfter / NANOS_PER_MS
    if (configuredMs <= 0) return 0
    if (configuredMs >= REAP_AFTER_MS_MIN) return configuredMs
    this.#context.log('warn', 'check has deregister interval below minimum', { check: id, minimum_interval: '1m0s' })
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

export function truncated(output: string, bytesMax: number): string {
  // Each UTF-16 code unit takes at most three bytes in UTF-8.
  if (output.length * 3 <= bytesMax) return output
  const bytes = bytesFromText(output)
  if (bytes.length <= bytesMax) return output
  return `${textFromBytes(bytes.subarray(0, bytesMax))} ... (captured ${bytesMax} of ${bytes.length} bytes)`
}
