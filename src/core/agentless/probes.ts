/**
 * Schedules the external checks. The leader hands out each execution as a job and judges its result, so checkers keep
 * no state, and a handover loses none. All work happens in polls: without a checker there is nothing to do.
 */
import { Deadlines } from '../../base/deadlines.ts'
import type { Fields } from '../../base/log.ts'
import type { Millis, WallMs } from '../../base/units.ts'
import {
  NOT_RUN_YET,
  type PollReply,
  type PollRequest,
  type ProbeJob,
  type ProbeReport,
} from '../../model/catalog/agentless.ts'
import { type HealthCheck, SERF_HEALTH } from '../../model/catalog/health.ts'
import { checkKey, fold, nodeKey } from '../store/engine/tables.ts'
import { Checker, choose, hasHealthyInstance, WITNESS_WAIT_MS } from './checkers.ts'
import { approximateBytes, DEFINITION_BYTES_MAX, probeCost, timeoutMs } from './definition.ts'
import { JobQueue, type Queued } from './job-queue.ts'
import type { MonitorContext, MonitorTime, NodeProbe, Watched } from './messages.ts'
import {
  ALIVE,
  failureStart,
  movedCoordinate,
  PING_DEFINITION,
  prevailing,
  takeCoordinateTurn,
  UNREACHABLE,
} from './node-probes.ts'
import { type Origin, Reaper } from './reaper.ts'
import { Tally, type Thresholds } from './verdicts.ts'
import { fraction, hash, nextOutputAt, watch } from './watched.ts'
import type { Writes } from './writes.ts'

const POLL_MS = { backlog: 20, busy: 200, idle: 500 }
/** Longer than the time between polls, so that jobs start on time. */
const LOOKAHEAD_MS: Millis = 250
/** Bounds of one poll, which then takes about 2 ms. */
const DEALT_MAX = 256
const JOBS_MAX = 256
const JOB_BYTES_MAX = 512 << 10
/** A job without a result this long after its timeout is handed out again. */
const LOST_AFTER_MS: Millis = 5_000
/** How long a check stays with the checker that reached its target after another had failed to. */
const PIN_MS: Millis = 300_000
/** How long a checker that could not send a ping is passed over. */
const UNABLE_MS: Millis = 300_000
const WARNING_INTERVAL_MS: Millis = 60_000
const LATE =
  'external checks run late: add checkers, raise their max_per_second, or lengthen the intervals of these checks'
const CANNOT_PING = 'no checker can ping a node with external-probe: its check keeps its status'
/** All pings share one turn, so that thousands of nodes delay no service's checks. */
const PING_GROUP = 'node probes'
/** As in consul-esm, thresholds do not apply to pings. */
const NO_THRESHOLDS: Thresholds = { PassingThreshold: 0, CriticalThreshold: 0 }
const INABILITY_LENGTH_MAX = 256
const TOO_LARGE = `not run: an external check's URL, headers and body are limited to ${DEFINITION_BYTES_MAX >> 10} KiB`

export interface ExternalCheck extends Watched, Queued {
  readonly hash: number
  /** Of its definition. */
  readonly bytes: number
  readonly tally: Tally
  /** When the next or current execution starts. */
  startAt: MonitorTime
  /** The queue in which it waits or runs. */
  holder: JobQueue<ExternalCheck> | undefined
  lastChecker: string
  /** The last checker that did not refuse it. */
  lastRunner: string
  /** When it was last due: whether the settings of a checker selected its node, and whether one of those was active. */
  isSelected: boolean
  isCovered: boolean
  pin: { checker: Checker<ExternalCheck>; until: MonitorTime } | undefined
  /** The checkers that may not contact its target. */
  refusedBy: Set<Checker<ExternalCheck>> | undefined
  isRefused: boolean
  /** Why one of those could not send it, and when it is asked again. */
  inability: { reason: string; until: MonitorTime } | undefined
  /** That reason, while no checker runs it. */
  problem: string | undefined
}

export class Probes {
  readonly reaper: Reaper
  readonly checkers = new Map<string, Checker<ExternalCheck>>()
  readonly #context: MonitorContext
  readonly #writes: Writes
  readonly #epoch: string
  readonly #startedAt: MonitorTime
  readonly #checks = new Map<string, ExternalCheck>()
  /** When a check is due, or its job counts as lost. Never, while it waits in a checker's queue. */
  readonly #timers = new Deadlines<ExternalCheck>()
  /** The queues of checkers that were relieved. They can hold most checks, so each poll reassigns a part. */
  readonly #orphans: JobQueue<ExternalCheck>[] = []
  #selected = 0
  #pings = 0
  /** The wall clock minus the monitor's, at the last poll. */
  #clockOffsetMs: Millis = 0
  #lastJobId = 0
  readonly #warnedAt = new Map<string, MonitorTime>()

  constructor(now: MonitorTime, epoch: string, context: MonitorContext, writes: Writes) {
    this.#startedAt = now
    this.#epoch = epoch
    this.#context = context
    this.#writes = writes
    this.reaper = new Reaper(context, 'probe')
  }

  /** The number of checks whose nodes a checker selects. */
  get size(): number {
    return this.#selected
  }

  get(key: string): ExternalCheck | undefined {
    return this.#checks.get(key)
  }

  add(now: MonitorTime, key: string, row: HealthCheck, origin: Origin, ping?: NodeProbe): void {
    const bytes = approximateBytes(ping ? PING_DEFINITION : row.Definition)
    const check: ExternalCheck = {
      ...watch(now, key, row, this.#context.settings),
      ping,
      hash: hash(key),
      bytes,
      group: ping ? PING_GROUP : groupOf(row),
      cost: ping ? 1 : probeCost(row.Definition, bytes),
      tally: new Tally(),
      startAt: now,
      holder: undefined,
      jobId: 0,
      lastChecker: '',
      lastRunner: '',
      isSelected: false,
      isCovered: false,
      pin: undefined,
      refusedBy: undefined,
      isRefused: false,
      inability: undefined,
      problem: undefined,
    }
    if (ping !== undefined) this.#pings += 1
    this.#checks.set(key, check)
    this.#findActive(now, check, origin)
    this.#schedule(check, origin === 'found' ? nextSlot(check, now) : now)
  }

  /** The row has changed, but not its definition. */
  update(now: MonitorTime, key: string, row: HealthCheck): void {
    const check = this.#checks.get(key)!
    if (check.check.Status !== row.Status) check.tally.reset()
    const origin = check.check.Status === '' ? 'registered' : 'changed'
    check.check = row
    this.#readFailure(check)
    if (check.isCovered) this.reaper.observe(now, check, origin)
  }

  delete(key: string): void {
    const check = this.#checks.get(key)
    if (check === undefined) return
    this.#checks.delete(key)
    this.#timers.delete(check)
    this.#release(check)
    this.reaper.forget(check)
    if (check.isSelected) this.#selected -= 1
    if (check.ping !== undefined) this.#pings -= 1
  }

  poll(now: MonitorTime, date: WallMs, request: PollRequest): PollReply {
    this.#clockOffsetMs = date - now
    const checker = this.#admit(now, request)
    this.tick(now)
    if (request.Epoch === this.#epoch) for (const report of request.Reports) this.#judge(now, checker, report)
    if (request.Epoch !== this.#epoch || request.Sequence !== checker.sequence)
      this.#reassign(checker.lastJobs.flatMap((id) => checker.queue.running.get(id) ?? []))
    this.#reassignOrphans()
    const hasBacklog = this.#deal(now) || this.#orphans.length > 0
    const Jobs = this.#takeJobs(now, checker, request)
    checker.lastJobs = Jobs.map(({ ID }) => ID)
    const hasMore = hasBacklog || Jobs.length === JOBS_MAX
    const NextPollMs = hasMore ? POLL_MS.backlog : this.#checks.size > 0 ? POLL_MS.busy : POLL_MS.idle
    return {
      Epoch: this.#epoch,
      Sequence: ++checker.sequence,
      Jobs,
      Cancelled: checker.queue.cancelled.splice(0),
      NextPollMs,
    }
  }

  tick(now: MonitorTime): void {
    this.reaper.assess(now, this.#selected)
    for (const checker of this.checkers.values()) {
      if (checker.isForgotten(now)) this.checkers.delete(checker.name)
      if (checker.isSilent || !checker.isOverdue(now)) continue
      checker.isSilent = true
      this.#relieve(checker)
      this.#context.log('warn', 'a checker has stopped polling: moving its external checks', { node: checker.name })
    }
  }

  #admit(now: MonitorTime, request: PollRequest): Checker<ExternalCheck> {
    const { state, log } = this.#context
    const { Node: node, Instance, Settings } = request
    let checker = this.checkers.get(node)
    if (checker?.instance !== Instance) {
      if (checker !== undefined) this.#relieve(checker)
      checker = new Checker(now, request)
      this.checkers.set(node, checker)
      log('info', 'a checker has joined', { node })
    } else if (checker.isSilent) log('info', 'a checker has returned', { node })
    checker.seen(now)
    const mustStandDown = state.read((txn) => hasHealthyInstance(txn, Settings.ESMService))
    if (mustStandDown !== checker.isStandingDown) {
      checker.isStandingDown = mustStandDown
      this.#relieve(checker)
      const change = mustStandDown ? 'stands down while consul-esm is healthy' : 'takes over from consul-esm'
      log('info', `a checker ${change}`, { node, service: Settings.ESMService })
    }
    return checker
  }

  /** Gives the due checks to checkers. @returns whether more are due */
  #deal(now: MonitorTime): boolean {
    for (let count = 0; count < DEALT_MAX; count++) {
      const check = this.#timers.due(now + LOOKAHEAD_MS)
      if (check === undefined) return false
      this.#timers.set(check, Infinity)
      this.#release(check)
      const active = this.#findActive(now, check, 'found')
      if (active.length === 0 || check.bytes > DEFINITION_BYTES_MAX) {
        if (active.length > 0) this.#write(now, check, 'critical', TOO_LARGE)
        this.#schedule(check, nextSlot(check, now + LOOKAHEAD_MS))
        continue
      }
      const willing = active.filter((each) => !check.refusedBy?.has(each))
      if (willing.length === 0 || now >= (check.inability?.until ?? Infinity)) {
        check.refusedBy = undefined
        check.inability = undefined
      }
      const { pin, tally } = check
      const isPinned = pin !== undefined && now < pin.until && willing.includes(pin.checker)
      const chosen = isPinned ? pin.checker : choose(willing.length > 0 ? willing : active, check.hash, tally.failedAt)
      check.holder = chosen.queue
      check.holder.add(check, tally.failedAt !== undefined && check.check.Status !== 'critical')
    }
    return true
  }

  #takeJobs(now: MonitorTime, { queue, name }: Checker<ExternalCheck>, { Capacity, Slots }: PollRequest): ProbeJob[] {
    const jobs: ProbeJob[] = []
    let bytes = 0
    for (const check of queue.start(Capacity, Slots, () => ++this.#lastJobId)) {
      const { Status, Output } = check.check
      const Definition = check.ping ? PING_DEFINITION : check.check.Definition
      const Ping = check.ping?.address ?? ''
      const DelayMs = Math.max(0, Math.ceil(check.startAt - now))
      const needsOutput = Output === '' || Output === NOT_RUN_YET || check.isRefused || now >= check.outputAt
      this.#timers.set(check, now + DelayMs + timeoutMs(Definition) + LOST_AFTER_MS)
      jobs.push({
        ID: check.jobId,
        DelayMs,
        Cost: check.cost,
        Definition,
        Ping,
        KnownStatus: needsOutput ? '' : Status,
      })
      if (isLate(now, check)) this.#warn(now, LATE, { of: check.group, checker: name, waiting: queue.waiting })
      bytes += check.bytes
      if (jobs.length === JOBS_MAX || bytes >= JOB_BYTES_MAX) break
    }
    return jobs
  }

  #judge(now: MonitorTime, checker: Checker<ExternalCheck>, report: ProbeReport): void {
    const check = checker.queue.running.get(report.ID)
    if (check === undefined) return
    checker.queue.finish(check)
    check.holder = undefined
    check.lastAt = now
    check.lastChecker = checker.name
    // Only a failure or a refusal depends on other checkers.
    const candidates = report.Status === 'critical' || report.Refused ? this.eligible(check) : []
    const others = candidates.filter((each) => each !== checker && !check.refusedBy?.has(each))
    const retryMs = report.Refused
      ? this.#judgeRefusal(now, check, checker, others, report)
      : this.#judgeResult(now, check, checker, others, report)
    this.#schedule(check, Math.min(now + retryMs, nextSlot(check, Math.max(now, check.startAt))))
  }

  /** @returns the time until an extra execution */
  #judgeResult(
    now: MonitorTime,
    check: ExternalCheck,
    checker: Checker<ExternalCheck>,
    others: Checker<ExternalCheck>[],
    report: ProbeReport,
  ): Millis {
    const { tally, check: row, ping } = check
    const { Status, Output, OutputOmitted } = ping ? withPingOutput(report) : report
    check.lastRunner = checker.name
    check.problem = undefined
    this.#readFailure(check)
    if (Status === 'passing') this.#moveCoordinate(now, check, report)
    if (Status === 'critical') check.pin = undefined
    else if (tally.failedAt !== undefined) check.pin = { checker, until: now + PIN_MS }
    const expectsOthers =
      now - this.#startedAt < WITNESS_WAIT_MS ||
      others.some(({ lastSeenAt, isStandingDown }) => !isStandingDown && now - lastSeenAt < WITNESS_WAIT_MS)
    const verdict = tally.add(row.Status, Status, checker.name, ping ? NO_THRESHOLDS : checker.settings, !expectsOthers)
    if (verdict === 'unconfirmed') return others.some(({ isActive }) => isActive) ? 0 : WITNESS_WAIT_MS / 5
    // Someone else has changed the status since the job was handed out.
    if (verdict === 'change' && OutputOmitted) return 0
    if (tally.isConfirmed && now >= (this.reaper.removalAt(check) ?? Infinity)) {
      this.#writes.add(check, { kind: 'deregister' })
    } else if (verdict === 'change' || (verdict === 'same' && !OutputOmitted)) {
      check.isRefused = false
      this.#write(now, check, Status, Output, Status === 'critical' ? now + this.#clockOffsetMs : undefined)
    }
    return Infinity
  }

  /** A refusal says nothing about the instance, so it never leads to a deregistration. */
  #judgeRefusal(
    now: MonitorTime,
    check: ExternalCheck,
    checker: Checker<ExternalCheck>,
    others: Checker<ExternalCheck>[],
    { Output, Unable }: ProbeReport,
  ): Millis {
    check.refusedBy ??= new Set()
    check.refusedBy.add(checker)
    if (Unable) check.inability ??= { reason: Output.slice(0, INABILITY_LENGTH_MAX), until: now + UNABLE_MS }
    if (others.some(({ isActive }) => isActive)) return 0
    if (now - this.#startedAt < WITNESS_WAIT_MS) return WITNESS_WAIT_MS / 5
    check.criticalSince &&= now
    check.problem = check.inability?.reason
    if (check.problem !== undefined) {
      this.#warn(now, CANNOT_PING, { node: check.check.Node, error: check.problem })
      return Infinity
    }
    // The failure of the only checker with that network is no news about the instance.
    const status = others.some(({ name }) => name === check.lastRunner) ? check.check.Status : 'critical'
    // The output may name a different address each time.
    if (!check.isRefused || status !== check.check.Status || now >= check.outputAt)
      this.#write(now, check, status, Output)
    check.isRefused = true
    return Infinity
  }

  #write(now: MonitorTime, check: ExternalCheck, status: string, output: string, failedAt?: WallMs): void {
    check.outputAt = nextOutputAt(now, check.key, this.#context.settings)
    this.#writes.add(check, { kind: 'status', status, output, failedAt })
  }

  #warn(now: MonitorTime, message: string, fields: Fields): void {
    if (now < (this.#warnedAt.get(message) ?? -Infinity) + WARNING_INTERVAL_MS) return
    this.#warnedAt.set(message, now)
    this.#context.log('warn', message, fields)
  }

  #readFailure({ check, ping }: ExternalCheck): void {
    if (ping === undefined) return
    const date = this.#context.state.read((txn) => failureStart(txn, check, ping))
    ping.failedAt = date === undefined ? undefined : date - this.#clockOffsetMs
  }

  #moveCoordinate(now: MonitorTime, check: ExternalCheck, { ID, RttMs }: ProbeReport): void {
    if (check.ping === undefined || !takeCoordinateTurn(now, check.ping, this.#pings, fraction(~check.hash))) return
    const sample = { node: check.check.Node, checker: check.lastChecker, rttMs: RttMs, seed: check.hash ^ ID }
    const coordinate = this.#context.state.read((txn) => movedCoordinate(txn, sample))
    if (coordinate !== undefined) this.#context.emit({ kind: 'coordinate', coordinate })
  }

  /** The checkers, active or not, whose settings select the check's node. An agent runs its own checks. */
  eligible({ check: { Node } }: ExternalCheck): Checker<ExternalCheck>[] {
    return this.#context.state.read((txn) => {
      const node = txn.get('nodes', nodeKey(Node))
      if (node === undefined || txn.get('checks', checkKey(Node, SERF_HEALTH)) !== undefined) return []
      return [...this.checkers.values()].filter((checker) => checker.covers(node))
    })
  }

  /** The checkers that can run it now. Time without one does not count towards its deregistration. */
  #findActive(now: MonitorTime, check: ExternalCheck, origin: Origin): Checker<ExternalCheck>[] {
    const eligible = this.eligible(check)
    const active = eligible.filter(({ isActive }) => isActive)
    this.#selected += Number(eligible.length > 0) - Number(check.isSelected)
    check.isSelected = eligible.length > 0
    check.isCovered = active.length > 0
    if (check.ping !== undefined) {
      if (eligible.length > 0)
        check.ping.settings = prevailing(
          (check.isCovered ? active : eligible).map(({ settings }) => settings.NodeProbes),
        )
      check.periodMs = check.ping.settings.IntervalMs
      this.#readFailure(check)
    }
    if (check.isCovered) this.reaper.observe(now, check, origin)
    else this.reaper.forget(check)
    return active
  }

  #schedule(check: ExternalCheck, at: MonitorTime): void {
    check.startAt = at
    this.#timers.set(check, at)
  }

  #release(check: ExternalCheck): void {
    check.holder?.remove(check)
    check.holder = undefined
  }

  #relieve(checker: Checker<ExternalCheck>): void {
    const { queue } = checker
    this.#reassign([...queue.running.values()])
    if (queue.waiting > 0) this.#orphans.push(queue)
    checker.queue = new JobQueue(queue.cancelled)
  }

  #reassignOrphans(): void {
    const [queue] = this.#orphans
    if (queue === undefined) return
    this.#reassign(queue.peek(DEALT_MAX))
    if (queue.waiting === 0) this.#orphans.shift()
  }

  #reassign(checks: ExternalCheck[]): void {
    for (const check of checks) {
      this.#release(check)
      this.#schedule(check, check.startAt)
    }
  }
}

function groupOf({ Node, ServiceID, ServiceName }: HealthCheck): string {
  return ServiceID === '' ? `node ${fold(Node)}` : `service ${fold(ServiceName)}`
}

function withPingOutput(report: ProbeReport): ProbeReport {
  return { ...report, Output: report.Status === 'critical' ? UNREACHABLE : ALIVE, OutputOmitted: false }
}

/** For a check that has not started: whether it is overdue by more than its interval, and than a handover takes. */
export function isLate(now: MonitorTime, { startAt, periodMs }: ExternalCheck): boolean {
  return now - startAt > Math.max(periodMs, LOST_AFTER_MS)
}

/** The first regular start after `after`. It depends on the wall clock, so a new leader keeps the rhythm. */
function nextSlot({ hash: hashed, periodMs }: ExternalCheck, after: MonitorTime): MonitorTime {
  const phase = fraction(hashed) * periodMs
  // The margin keeps rounding from yielding the slot `after` itself.
  return phase + (Math.floor((after + 1 - phase) / periodMs) + 1) * periodMs
}
