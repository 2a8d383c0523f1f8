/**
 * Schedules this node's interval checks and evaluates their results. Each check has at most one attempt in flight, and
 * the next starts an interval after it ended, so a slow check delays only itself. A status changes once its threshold
 * of consecutive results is reached. The attempts themselves are made by the host (I/O) layer. Source: Consul's
 * agent/checks/check.go (`run`, StatusHandler).
 *
 * A check has either a timer or an attempt, never both or neither. So it does not overlap with itself, and never stops.
 */

import { assert, unreachable } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { Deadlines } from '../../base/time/deadlines.ts'
import { type CheckSettings, checkType, type Probe, type ProbeResult } from '../../model/catalog/check-settings.ts'
import { EarlyQueue, targetOf } from './early-queue.ts'
import type { ProbeProgress } from './handover-format.ts'
import type { LocalContext } from './messages.ts'

/** Minimum interval, so that checks cannot overload the machine. */
const INTERVAL_MS_MIN = 1_000
/** Default timeouts. Script, Docker and OS service checks get the longer one. */
const SCRIPT_TIMEOUT_MS = 30_000
const NETWORK_TIMEOUT_MS = 10_000
/** Maximum number of early attempts in flight. */
const EARLY_ATTEMPTS_MAX = 32
const NEVER = Number.POSITIVE_INFINITY
/**
 * An early attempt that fails is repeated at these times after the agent has reached its servers. Until the last, a
 * healthy service may fail for lack of its agent: clients such as Vault and Envoy return to it only after a backoff.
 */
const REPEATS_MS = [1_000, 10_000] as const
/** A probe's own words for a refused connection, with the port. */
const REFUSAL =
  /^(?:\w+ "(?:[^"\\]|\\.)*": |Failed to dial to \S+ |rpc error: .{0,128}?)?(?:dial tcp|read udp) \S+(:\d+): \w+: connection refused/

interface Schedule {
  probe: Probe
  interval: Millis
  run: CheckSettings
  /** Consecutive successes and failures, including the latest result. */
  successes: number
  failures: number
  /** Like the counter of the latest result's kind, but counting from 0 at the start. */
  streak: { failing: boolean; length: number }
  /** ID of the attempt in flight; 0 if there is none. */
  attempt: number
  /** Its early attempt counts even if it does not pass. */
  isVerifying?: true
  /** The number of its early attempts that have failed; absent unless they are repeated. */
  earlyFailures?: number
}

/** Sets a check's status and output; `provisional` if they count only because no status is known. */
type Update = (now: Instant, id: string, status: string, output: string, provisional?: boolean) => void

/** Shared by all schedulers of a core, so that a result belongs to only one. */
export interface AttemptIds {
  next: number
}

export class Probes {
  readonly #context: LocalContext
  readonly #random: Random
  readonly #update: Update
  readonly #schedules = new Map<string, Schedule>()
  readonly #due = new Deadlines<string>()
  readonly #inFlight = new Map<number, string>()
  readonly #earlyQueue = new EarlyQueue()
  /** The checks whose early attempt is in flight, with the time of their first regular one. */
  readonly #early = new Map<string, Instant>()
  /** The checks that wait for each of `REPEATS_MS`. */
  readonly #suspects = REPEATS_MS.map(() => new Set<string>())
  /** When a server first responded. */
  #reachedAt: Instant = NEVER
  readonly #attempts: AttemptIds

  constructor(context: LocalContext, random: Random, attempts: AttemptIds, update: Update) {
    this.#context = context
    this.#random = random
    this.#attempts = attempts
    this.#update = update
  }

  /**
   * Starts running a check if it is an interval check, replacing any previous schedule.
   * @param forwarded its service's `FORWARDED_META`
   */
  start(now: Instant, id: string, run: CheckSettings, forwarded?: string): void {
    this.stop(id)
    const probe = probeOf(run, this.#outputMax(run))
    if (probe === undefined) return
    if (forwarded && probe.kind === 'tcp') probe.forwarded = forwarded
    let interval = run.Interval / NANOS_PER_MS
    if (interval < INTERVAL_MS_MIN) {
      this.#context.log('warn', 'check has interval below minimum', { check: id, minimum_interval: '1s' })
      interval = INTERVAL_MS_MIN
    }
    // Start both counters at their thresholds, so that the first result takes effect.
    const counters = { successes: run.SuccessBeforePassing, failures: run.FailuresBeforeCritical }
    this.#schedules.set(id, { probe, interval, run, ...counters, streak: { failing: false, length: 0 }, attempt: 0 })
    this.#due.set(id, now + this.#random.float() * interval)
  }

  stop(id: string): void {
    const schedule = this.#schedules.get(id)
    if (schedule === undefined) return
    this.#schedules.delete(id)
    this.#due.delete(id)
    this.#earlyQueue.delete(id)
    this.#early.delete(id)
    for (const suspects of this.#suspects) suspects.delete(id)
    if (schedule.attempt !== 0) this.#abandon(schedule)
  }

  /** Changes the target of a running check, and keeps its schedule and counters. */
  retarget(id: string, run: CheckSettings): void {
    const schedule = this.#schedules.get(id)
    if (schedule === undefined) return
    schedule.probe = probeOf(run, this.#outputMax(run)) ?? schedule.probe
    // An early attempt may have gone to an exposed port that belongs to another check.
    if (!this.#early.has(id)) return
    this.#abandon(schedule)
    this.#attempt(id)
  }

  /** Call when a check was given its status from before the restart: from now on its thresholds apply. */
  resume(id: string): void {
    const schedule = this.#schedules.get(id)
    if (schedule === undefined) return
    const { failing, length } = schedule.streak
    schedule.successes = failing ? 0 : length
    schedule.failures = failing ? length : 0
  }

  /** Gives a check that has no result yet an extra attempt, whose result counts. */
  runNow(id: string): void {
    const schedule = this.#schedules.get(id)
    if (schedule?.attempt === 0 && schedule.streak.length === 0) this.#earlyQueue.add(id, id)
    this.verify(id)
  }

  /**
   * Gives a restored check an extra attempt when the agent starts, so that its status does not wait for its interval.
   * @param keepsStatus it gets its status from before the restart, which only a repeated failure ends
   */
  runEarly(id: string, keepsStatus: boolean): void {
    const schedule = this.#schedules.get(id)
    if (schedule?.attempt !== 0 || schedule.streak.length > 0) return
    schedule.earlyFailures = 0
    if (!keepsStatus) schedule.isVerifying = true
    this.#queueEarly(id, schedule)
  }

  /** Call when a server has responded. */
  serversReached(now: Instant): void {
    this.#reachedAt = Math.min(this.#reachedAt, now)
  }

  /** Makes any result of a check's early attempt count. @returns false if no attempt is queued or in flight */
  verify(id: string): boolean {
    const schedule = this.#schedules.get(id)
    if (schedule === undefined || (schedule.attempt === 0 && !this.#earlyQueue.has(id))) return false
    schedule.isVerifying = true
    return true
  }

  progressOf(now: Instant, id: string): ProbeProgress | undefined {
    const schedule = this.#schedules.get(id)
    if (schedule === undefined) return undefined
    const { successes, failures, streak } = schedule
    const repeatMs = REPEATS_MS[this.#suspects.findIndex((suspects) => suspects.has(id))]
    const dueInMs = Math.min((this.#due.at(id) ?? now) - now, repeatMs ?? NEVER)
    return { dueInMs, successes, failures, streak }
  }

  /** Continues the schedule of the previous program. */
  continueFrom(now: Instant, id: string, { dueInMs, successes, failures, streak }: ProbeProgress): void {
    const schedule = this.#schedules.get(id)
    if (schedule === undefined) return
    Object.assign(schedule, { successes, failures, streak })
    if (schedule.attempt === 0 && dueInMs <= schedule.interval) this.#due.set(id, now + dueInMs)
  }

  /** Handles the result of an attempt. */
  probed(now: Instant, attempt: number, result: ProbeResult): void {
    const id = this.#inFlight.get(attempt)
    const schedule = id === undefined ? undefined : this.#schedules.get(id)
    // The attempt was abandoned just as it finished.
    if (id === undefined || schedule === undefined) return
    this.#inFlight.delete(attempt)
    schedule.attempt = 0
    const regularAt = this.#early.get(id) ?? now
    this.#early.delete(id)
    this.#earlyQueue.delete(id)
    // An early attempt that has outlasted the time of the regular one takes its place.
    const isExtra = now < regularAt
    this.#due.set(id, isExtra ? regularAt : now + schedule.interval)
    const passes = result.status === 'passing'
    const isSuspect = isExtra && !passes && this.#planRepeat(now, id, schedule, result)
    if (!isExtra || schedule.isVerifying) this.#applyResult(now, id, schedule, result)
    else if (!isSuspect) this.#applyResult(now, id, schedule, result, passes)
  }

  tick(now: Instant): void {
    for (let id = this.#due.takeDue(now); id !== undefined; id = this.#due.takeDue(now)) this.#attempt(id)
    for (const [i, suspects] of this.#suspects.entries()) {
      if (suspects.size === 0 || now < this.#reachedAt + REPEATS_MS[i]!) continue
      for (const id of suspects) this.#queueEarly(id, this.#schedules.get(id)!)
      suspects.clear()
    }
    this.#earlyQueue.tick(now)
    while (this.#early.size < EARLY_ATTEMPTS_MAX) {
      const id = this.#earlyQueue.take(now)
      if (id === undefined) break
      this.#early.set(id, this.#due.at(id)!)
      this.#due.delete(id)
      this.#attempt(id)
    }
  }

  wakeAt(): Instant | null {
    const repeatMs = this.#suspects[0]!.size > 0 ? REPEATS_MS[0] : this.#suspects[1]!.size > 0 ? REPEATS_MS[1] : NEVER
    const at = Math.min(this.#due.next() ?? NEVER, this.#reachedAt + repeatMs, this.#earlyQueue.wakeAt())
    return at === NEVER ? null : at
  }

  check(): void {
    const schedules = this.#schedules
    assert(schedules.size === this.#due.size + this.#inFlight.size, 'a stopped check has no timer and no attempt')
    assert(this.#early.size <= EARLY_ATTEMPTS_MAX, 'the early attempts are bounded')
    for (const [id, { attempt }] of schedules) {
      if (attempt === 0) assert(this.#due.at(id) !== undefined, 'a check without an attempt has a timer')
      else assert(this.#inFlight.get(attempt) === id, 'the result of an attempt finds its check')
    }
    for (const id of this.#earlyQueue.waiting())
      assert(schedules.get(id)?.attempt === 0, 'a check has one attempt at a time')
    for (const id of this.#suspects.flatMap((ids) => [...ids]))
      assert(schedules.get(id)?.attempt === 0, 'any attempt ends a suspicion')
    for (const id of this.#early.keys()) assert(schedules.get(id)?.attempt, 'an early attempt is in flight')
  }

  /** A check that keeps its status is in no hurry, and must not lose it to the load of the other early attempts. */
  #queueEarly(id: string, { isVerifying, probe }: Schedule): void {
    this.#earlyQueue.add(id, isVerifying ? id : `\0${targetOf(probe)}`)
  }

  /** Call when an early attempt has not passed. @returns false if that is final */
  #planRepeat(now: Instant, id: string, schedule: Schedule, { output }: ProbeResult): boolean {
    const { earlyFailures } = schedule
    if (earlyFailures === undefined) return false
    schedule.earlyFailures = earlyFailures + 1
    const isLate = now >= this.#reachedAt + REPEATS_MS[1]
    if (earlyFailures > 0 && (isLate || nobodyListens(schedule.probe, output))) return false
    this.#suspects[Math.min(earlyFailures, 1)]!.add(id)
    return true
  }

  #attempt(id: string): void {
    const schedule = this.#schedules.get(id)!
    for (const suspects of this.#suspects) suspects.delete(id)
    if (this.#earlyQueue.has(id)) this.#earlyQueue.delete(id)
    schedule.attempt = this.#attempts.next++
    this.#inFlight.set(schedule.attempt, id)
    this.#context.emit({ kind: 'probe', attempt: schedule.attempt, check: id, probe: schedule.probe })
  }

  #abandon({ attempt }: Schedule): void {
    this.#inFlight.delete(attempt)
    this.#context.emit({ kind: 'abandon', attempt })
  }

  /** @param isExtra the catalog's row still takes precedence, so that a short restart writes nothing */
  #applyResult(now: Instant, id: string, schedule: Schedule, result: ProbeResult, isExtra = false): void {
    const { status, output, final } = result
    const { log } = this.#context
    if (final) return this.#update(now, id, status, output)
    const { run, streak } = schedule
    const failing = status === 'critical'
    const length = streak.failing === failing ? streak.length + 1 : 1
    schedule.streak = { failing, length }
    if (!failing) {
      schedule.successes += 1
      schedule.failures = 0
      if (schedule.successes >= run.SuccessBeforePassing) {
        log('debug', 'Check status updated', { check: id, status })
        return this.#update(now, id, status, output, isExtra || length < run.SuccessBeforePassing)
      }
      log('warn', 'Check passed but has not reached success threshold', {
        check: id,
        status,
        success_count: schedule.successes,
        success_threshold: run.SuccessBeforePassing,
      })
      return
    }
    schedule.failures += 1
    schedule.successes = 0
    if (schedule.failures >= run.FailuresBeforeCritical) {
      log('warn', 'Check is now critical', { check: id })
      return this.#update(now, id, status, output, length < run.FailuresBeforeCritical)
    }
    if (run.FailuresBeforeWarning > 0 && schedule.failures >= run.FailuresBeforeWarning) {
      log('warn', 'Check is now warning', { check: id })
      return this.#update(now, id, 'warning', output)
    }
    log('warn', 'Check failed but has not reached warning/failure threshold', {
      check: id,
      status,
      failure_count: schedule.failures,
      warning_threshold: run.FailuresBeforeWarning || run.FailuresBeforeCritical,
      failure_threshold: run.FailuresBeforeCritical,
    })
  }

  #outputMax({ OutputMaxSize }: CheckSettings): number {
    const { settings } = this.#context
    return OutputMaxSize > 0 ? Math.min(OutputMaxSize, settings.checkOutputMaxSize) : settings.checkOutputMaxSize
  }
}

/** That is not for lack of the agent. A program or a gRPC server may pass on the same words about another port. */
function nobodyListens(probe: Probe, output: string): boolean {
  const port = 'args' in probe ? undefined : REFUSAL.exec(output)?.[1]
  return port !== undefined && (probe.kind !== 'grpc' || targetOf(probe).endsWith(port))
}

/** @returns undefined if it is not an interval check */
export function probeOf(run: CheckSettings, outputMax: number): Probe | undefined {
  const configured = run.Timeout / NANOS_PER_MS
  const timeout = configured > 0 ? configured : NETWORK_TIMEOUT_MS
  const tls = { skipVerify: run.TLSSkipVerify, serverName: run.TLSServerName }
  const kind = checkType(run)
  switch (kind) {
    case 'script':
      if (run.Interval <= 0) return undefined
      return {
        kind: 'script',
        args: run.ScriptArgs!,
        timeout: configured > 0 ? configured : SCRIPT_TIMEOUT_MS,
        outputMax,
      }
    case 'docker': {
      const scriptTimeout = configured > 0 ? configured : SCRIPT_TIMEOUT_MS
      return {
        kind: 'docker',
        container: run.DockerContainerID,
        args: run.ScriptArgs!,
        timeout: scriptTimeout,
        outputMax,
      }
    }
    case 'http': {
      const { HTTP: url, Method, Body: body, Header, DisableRedirects } = run
      const method = Method || 'GET'
      return {
        kind: 'http',
        url,
        method,
        headers: Header ?? {},
        body,
        redirects: !DisableRedirects,
        tls,
        timeout,
        outputMax,
      }
    }
    case 'tcp':
      return { kind: 'tcp', address: run.TCP, tls: run.TCPUseTLS ? tls : null, timeout }
    case 'udp':
      return { kind: 'udp', address: run.UDP, timeout }
    case 'grpc':
      return { kind: 'grpc', target: run.GRPC, tls: run.GRPCUseTLS ? tls : null, timeout }
    case 'h2ping':
      return { kind: 'h2ping', address: run.H2PING, tls: run.H2PingUseTLS ? tls : null, timeout }
    case 'os_service':
      return { kind: 'os_service', name: run.OSService, timeout: configured > 0 ? configured : SCRIPT_TIMEOUT_MS }
    case 'ttl':
    case 'alias':
    case '':
      return undefined
    default:
      return unreachable(kind)
  }
}
