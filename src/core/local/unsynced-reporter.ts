/**
 * Decides when this agent gossips an unsynced report, whose content comes from unsynced-assessor.ts. It judges only by
 * the runs of anti-entropy.
 *
 * | state | since | the tag |
 * |---|---|---|
 * | `starting` | the start | stays as it was at the start |
 * | `synced` | a run ended, and left nothing unwritten that takes an instance out | is absent |
 * | `silent` | the servers stopped responding to a run | is a report |
 * | `rejected` | a run ended, but the servers did not accept such a write | is a report |
 */
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { encodeUnsyncedReport, filterLength, withPrecedence } from '../../model/cluster/unsynced-report.ts'
import type { Answers } from './answers.ts'
import { earliest } from './checks.ts'
import type { LocalContext, UnsyncedChannel, UnsyncedRecord, UnsyncedRemoval } from './messages.ts'
import type { Ids, LocalState } from './state.ts'
import { registrationToken } from './tokens.ts'
import { type Assessment, UnsyncedAssessor } from './unsynced-assessor.ts'
import { BROADCAST_MS } from './unsynced-traffic.ts'

/** The instances are assessed at most this often. */
const REVIEW_MS: Millis = 1_000
/** A report without a failing instance waits for this long, which outlasts an election. */
const IDLE_MS: Millis = 12_000
/** It only informs operators, and so many members that cannot sync make the point. */
const IDLE_MEMBERS_MAX = 16
/** Of an instance that is in service, at least so many statements hold. */
const STATEMENTS_MIN = 3
/** An agent may send this many reports in a row. Beyond that it sends one per backlog, so that flapping delays no other. */
const BURST_REPORTS = 3
/** The random delays of all agents let ten times as many report in each such period as in the one before. */
const DECADE_MS = { first: 1_000, urgent: 1_000, idle: 5_000 }

interface Pending {
  text: string
  /** `first` has a newly lost role or a recovery, and waits only for its like. `idle` has no failing instance. */
  kind: keyof typeof DECADE_MS
  since: Instant
  /** In [0, 1): its place among the agents that start together, and among all while gossip stays crowded. */
  draw: number
  slot: number
}

type Outcome = Pick<Assessment, 'failing' | 'lostRoles'>
const NOTHING: Outcome = { failing: new Set(), lostRoles: [] }

type Deps = LocalContext & { state: LocalState; answers: Pick<Answers, 'outageAt'> }

export class UnsyncedReporter {
  readonly assessor: UnsyncedAssessor
  readonly #deps: Deps
  readonly #random: Random
  #phase: 'starting' | 'synced' | 'silent' | 'rejected' = 'starting'
  #announced: string | undefined
  /** The times of the latest reports, the oldest first. */
  #announcedAt: Instant[] = Array(BURST_REPORTS).fill(Number.NEGATIVE_INFINITY)
  #pending: Pending | undefined
  /** The local state at the last review. */
  #reviewed = ''
  #reviewAt: Instant = 0
  /** While `rejected`: the instances that the last run has left unwritten. The catalog has all others as they are. */
  #unwritten = new Set<string>()
  /** As of the last review. */
  #assessed = NOTHING
  /** As of the report that stands. */
  #reported = NOTHING
  /** The IDs of the instances that may have got an unsynced check since the agent last removed theirs. */
  #suspects: Set<string> | 'all'
  /** The instances that it has reported as failing. The restore of a snapshot can bring their checks back at any time. */
  readonly #everReported = new Set<string>()

  constructor(deps: Deps, random: Random) {
    this.#deps = deps
    this.#random = random
    this.#announced = deps.settings.unsyncedTag?.initial
    this.assessor = new UnsyncedAssessor(deps.state, this.#announced !== undefined)
    this.#suspects = this.#announced === undefined ? new Set() : 'all'
  }

  get cannotSync(): boolean {
    return this.#phase === 'silent' || this.#phase === 'rejected'
  }

  /** Whether the next run must be full, to remove the unsynced checks that the leader may have added. */
  get needsFullSync(): boolean {
    return this.#phase !== 'rejected' && this.#announced !== undefined
  }

  /**
   * The instances whose unsynced checks a full run removes after its writes. The leader does so too, unless it is
   * Consul or an earlier version.
   * @param found those for which the run has read such a check
   * @param isHidden whether ACLs may have hidden an instance and its checks from the run
   * @param unwritten what the servers have not accepted
   */
  instancesToClear(found: Iterable<string>, isHidden: (id: string) => boolean, unwritten: Ids): string[] {
    const candidates = [...new Set([...found, ...this.#hiddenSuspects(isHidden, unwritten)])]
    if (candidates.length === 0) return []
    const { failing, doubtful } = this.assessor.assess()
    const mustStayOut = (id: string) => failing.has(id) || (doubtful.has(id) && this.#isAmong(unwritten, id))
    return failing.has('') ? [] : candidates.filter((id) => !mustStayOut(id))
  }

  serversReadReports(): boolean {
    return this.#deps.settings.serversReadReports?.() === true
  }

  /** Call when the instance is known to have no unsynced check. */
  cleared(id: string): void {
    if (this.#suspects !== 'all') this.#suspects.delete(id)
  }

  /** Call when a run has written all that the servers accept. */
  runSucceeded(): void {
    const { state, log } = this.#deps
    this.assessor.confirmed()
    if (this.#needsReportOfRejected()) {
      this.#unwritten = this.#instancesOf(state.rejected, state.dirty)
      this.#enter('rejected')
      return
    }
    // What has changed during the run stays in the report, until the next run has written it.
    if (this.cannotSync && state.touched && this.assessor.assess().failing.size > 0) return
    if (this.#announced !== undefined && this.cannotSync) log('info', 'Agent can sync again', {}, 'anti_entropy')
    // The last process may have left a record, even if it has left the cluster and this one has no tag.
    if (this.#phase !== 'synced') this.#record({ removals: [], lostRoles: [] })
    this.#phase = 'synced'
    this.#reported = NOTHING
    this.#pending = undefined
    // Never delayed: a new leader would act on the outdated report.
    if (this.#announced !== undefined) this.#announce(undefined)
  }

  /** Call after every input. */
  tick(now: Instant): void {
    const { answers, settings } = this.#deps
    if (settings.unsyncedTag === undefined) return
    if (this.#phase !== 'silent' && now >= (answers.outageAt() ?? Number.POSITIVE_INFINITY)) this.#enter('silent')
    if (!this.cannotSync || now < this.#reviewAt) return
    const version = this.#version()
    if (version === this.#reviewed && this.#pending === undefined) return
    if (version !== this.#reviewed) this.#review(now, settings.unsyncedTag)
    this.#reviewed = version
    this.#reviewAt = now + REVIEW_MS
    if (this.#pending === undefined) return
    const dueAt = this.#dueAt(now, this.#pending, settings.unsyncedTag)
    // If the others recover, the agents that have waited must not all report at once.
    if (dueAt === null) this.#pending.since = now
    else if (now < dueAt) this.#reviewAt = Math.min(this.#reviewAt, dueAt)
    else this.#report(now, this.#pending)
  }

  wakeAt(): Instant | null {
    const { answers, settings } = this.#deps
    if (settings.unsyncedTag === undefined) return null
    const hasWork = this.cannotSync && (this.#pending !== undefined || this.#version() !== this.#reviewed)
    return earliest(hasWork ? this.#reviewAt : null, this.#phase === 'silent' ? null : answers.outageAt())
  }

  check(): void {
    const initial = this.#deps.settings.unsyncedTag?.initial
    assert(this.#phase !== 'starting' || this.#announced === initial, 'the tag stays as it was until a run ends')
    assert(this.#phase !== 'synced' || this.#announced === undefined, 'a synced agent has no report')
    if (this.#pending === undefined) return
    assert(this.cannotSync, 'only an agent that cannot sync plans a report')
    assert(!this.#isAnnounced(this.#pending.text), 'a report is not repeated')
  }

  /**
   * Each costs two calls that will probably fail, so they wait while any leader would remove the checks. It may not if
   * rejected writes keep the report up, and that has no room for all instances.
   */
  #hiddenSuspects(isHidden: (id: string) => boolean, unwritten: Ids): Set<string> {
    const { state } = this.#deps
    const serversReadReports = this.serversReadReports()
    for (const id of this.#everReported) if (state.service(id) === undefined) this.#everReported.delete(id)
    if (serversReadReports && unwritten.services.size + unwritten.checks.size === 0) return new Set()
    const suspects = [
      ...(this.#suspects === 'all' ? state.services.keys() : this.#suspects),
      ...(serversReadReports ? [] : this.#everReported),
    ]
    this.#suspects = new Set(suspects.filter((id) => state.service(id) !== undefined && isHidden(id)))
    return this.#suspects
  }

  /** Mere doubt begins no report. But the end of one would remove the checks that keep a dead instance out. */
  #needsReportOfRejected(): boolean {
    const { rejected } = this.#deps.state
    if (rejected.services.size + rejected.checks.size === 0) return false
    const { failing, perhapsFailing, doubtful } = this.assessor.assess(this.#instancesOf(rejected))
    return failing.size + perhapsFailing.size + (this.#announced === undefined ? 0 : doubtful.size) > 0
  }

  /** The instances that these entries belong to; "" for a check of the node. */
  #instancesOf(...entries: Ids[]): Set<string> {
    const { services, checks } = this.#deps.state
    const ids = entries.flatMap((each) => [
      ...each.services,
      ...[...each.checks].flatMap((id) => checks.get(id)?.check?.ServiceID ?? []),
    ])
    return new Set(ids.filter((id) => id === '' || services.has(id)))
  }

  /** Whether these entries include the instance or one of its checks. */
  #isAmong({ services, checks }: Ids, id: string): boolean {
    return services.has(id) || [...this.#deps.state.checksOf(id)].some((each) => checks.has(each))
  }

  #enter(phase: 'silent' | 'rejected'): void {
    this.#phase = phase
    this.#reviewed = ''
  }

  /** Changes whenever an assessment might. */
  #version(): string {
    const { changes, restoredChecks } = this.#deps.state
    return `${changes} ${restoredChecks.size}`
  }

  #review(now: Instant, channel: UnsyncedChannel): void {
    const { assessment, text } = this.#word(channel.room())
    const mayFail = assessment.failing.size + assessment.perhapsFailing.size > 0
    const ordinary = mayFail || this.#announced !== undefined ? 'urgent' : 'idle'
    const kind = goesFirst(this.#reported, assessment) ? 'first' : ordinary
    this.#assessed = { failing: assessment.failing, lostRoles: assessment.lostRoles }
    if (this.#isAnnounced(text)) this.#pending = undefined
    else if (this.#pending?.kind === kind) this.#pending.text = text
    else {
      const draw = this.#random.float()
      this.#pending = { text, kind, since: now, draw, slot: draw }
    }
  }

  /** With too many instances for a filter, a report is only about the unwritten ones, and the others cost nothing. */
  #word(room: number): { assessment: Assessment; text: string } {
    const { services } = this.#deps.state
    if (this.#phase === 'silent' || filterLength(services.size * STATEMENTS_MIN, room) > 0) {
      const assessment = this.assessor.assess()
      return { assessment, text: encodeUnsyncedReport(assessment, room) }
    }
    const assessment = this.assessor.assess(
      ['', ...services.keys()].filter((id) => id === '' || this.#unwritten.has(id)),
    )
    const draft = encodeUnsyncedReport({ ...assessment, held: undefined }, room)
    // A new report must share no hash with what holds of any instance.
    const text = this.#isAnnounced(draft)
      ? draft
      : encodeUnsyncedReport({ ...assessment, held: this.assessor.assess().held }, room)
    return { assessment, text }
  }

  #isAnnounced(text: string): boolean {
    return text === this.#announced || withPrecedence(text) === this.#announced
  }

  /** When all servers are down, every agent gets here. The few that draw a short delay then hold the others back. */
  #dueAt(now: Instant, pending: Pending, { traffic }: UnsyncedChannel): Instant | null {
    const { kind } = pending
    if (kind === 'idle' && traffic.unsynced >= IDLE_MEMBERS_MAX) return null
    const since = pending.since + (kind === 'idle' ? IDLE_MS : 0)
    const lane = kind === 'first' ? 'first' : 'all'
    const calmAt = traffic.calmAt(lane)
    // Those with the short delays have gone. Without new ones, the rest would all follow at once.
    if (calmAt > now) pending.draw = this.#random.float()
    const afterCrowd = Math.max(since, calmAt) + DECADE_MS[kind] * Math.log10(1 + pending.draw * traffic.alive())
    const inCrowd = calmAt > since ? since + pending.slot * traffic.alive() * BROADCAST_MS : afterCrowd
    return Math.max(Math.min(afterCrowd, inCrowd), this.#announcedAt[0]! + traffic.backlogMs(now, lane) * BURST_REPORTS)
  }

  #report(now: Instant, { text, kind }: Pending): void {
    const instances = [...this.#assessed.failing].slice(0, 10).join(' ')
    const message = 'Agent cannot sync with the catalog, and reports its failing instances by gossip'
    this.#deps.log('warn', message, { instances }, 'anti_entropy')
    this.#suspects = 'all'
    for (const id of this.#assessed.failing) this.#everReported.add(id)
    this.#record({ removals: this.#removals(), lostRoles: this.#assessed.lostRoles })
    this.#announcedAt = [...this.#announcedAt.slice(1), now]
    this.#reported = this.#assessed
    this.#pending = undefined
    this.#announce(kind === 'first' ? withPrecedence(text) : text)
  }

  #announce(text: string | undefined): void {
    this.#announced = text
    this.#deps.emit({ kind: 'announce', text })
  }

  #record(changes: Partial<UnsyncedRecord>): void {
    this.#deps.emit({ kind: 'record', changes })
  }

  #removals(): UnsyncedRemoval[] {
    const { state, settings } = this.#deps
    return [...this.#assessed.failing].flatMap((id) => {
      const entry = state.services.get(id)
      if (!entry?.deleted || entry.service === null) return []
      const name = state.listed.serviceName(id) ?? entry.service.Service
      return { id, name, token: registrationToken(entry, settings.tokens) }
    })
  }
}

/** A second primary does the most harm, and next an instance that is kept out by nothing but an outdated report. */
function goesFirst(before: Outcome, { failing, lostRoles }: Outcome): boolean {
  const known = new Set(before.lostRoles.map(({ id }) => id))
  return lostRoles.some(({ id }) => !known.has(id)) || [...before.failing].some((id) => !failing.has(id))
}
