/**
 * Decides what this agent says in its gossip tag (model/cluster/unsynced-report.ts) when anti-entropy cannot tell the
 * catalog, and when it says so. It judges only by the runs of anti-entropy.
 *
 * | state | since | the tag |
 * |---|---|---|
 * | `starting` | the start | stays as it was at the start |
 * | `synced` | a run ended, and left no bad news unwritten | is absent |
 * | `silent` | the servers stopped responding to a run | is a report |
 * | `rejected` | a run ended, but the servers did not accept some bad news | is a report |
 */
import type { Random } from '../../base/random.ts'
import { fold } from '../../base/text/text.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { UNSYNCED_KINDS, unsyncedCheckId } from '../../model/catalog/unsynced-check.ts'
import { encodeUnsyncedReport } from '../../model/cluster/unsynced-report.ts'
import type { Answers } from './answers.ts'
import { earliest } from './checks.ts'
import type { LocalContext, UnsyncedChannel } from './messages.ts'
import type { LocalState } from './state.ts'
import { UnsyncedAssessor } from './unsynced-assessor.ts'

/** The instances are assessed at most this often. */
const REVIEW_MS: Millis = 1_000
/** A report without bad news waits for this long, which outlasts an election. */
const IDLE_MS: Millis = 12_000
/** It only informs operators, and so many members that cannot sync make the point. */
const IDLE_MEMBERS_MAX = 16
/** From this number of reporting members on, all agents share the rate below. */
const CROWD_MEMBERS = 64
/** Two broadcasts a second. Gossip among 10,000 members carries about three. */
const BROADCAST_MS: Millis = 500
/** The random delays of all agents let ten times as many report in each such period as in the one before. */
const DECADE_MS = { news: 1_000, idle: 5_000 }

interface Pending {
  text: string
  kind: keyof typeof DECADE_MS
  since: Instant
  /** In [0, 1). */
  draw: number
}

type Deps = LocalContext & { state: LocalState; answers: Pick<Answers, 'outageAt'> }

export class UnsyncedReporter {
  readonly assessor: UnsyncedAssessor
  readonly #deps: Deps
  readonly #random: Random
  #phase: 'starting' | 'synced' | 'silent' | 'rejected' = 'starting'
  #announced: string | undefined
  #announcedAt: Instant = Number.NEGATIVE_INFINITY
  #pending: Pending | undefined
  /** The local state at the last review. */
  #reviewed = ''
  #reviewAt: Instant = 0
  /** The folded IDs of the instances with bad news. */
  #bad = new Set<string>()
  /** Those that have had bad news since the marks were last removed. */
  readonly #reported = new Set<string>()

  constructor(deps: Deps, random: Random) {
    this.#deps = deps
    this.#random = random
    this.assessor = new UnsyncedAssessor(deps.state)
    this.#announced = deps.settings.unsyncedTag?.initial
  }

  get cannotSync(): boolean {
    return this.#phase === 'silent' || this.#phase === 'rejected'
  }

  /** Whether the leader may have marked an instance, so that the next run must read its rows. */
  get mayHaveMarks(): boolean {
    return this.#phase !== 'rejected' && this.#announced !== undefined
  }

  /**
   * The marks that a full run removes after its writes. The leader does so too, unless it is of an earlier version.
   * @param found the IDs of the marks that the run has read, with those of their instances
   * @param isComplete whether the agent's token may read all checks
   */
  obsoleteMarks(found: ReadonlyMap<string, string>, isComplete: boolean): string[] {
    const candidates = new Map(found)
    if (!isComplete)
      for (const id of this.#reported) for (const kind of UNSYNCED_KINDS) candidates.set(unsyncedCheckId(kind, id), id)
    const bad = candidates.size === 0 ? new Set() : new Set(Array.from(this.assessor.assess().bad, fold))
    for (const id of this.#reported) if (!bad.has(id)) this.#reported.delete(id)
    return bad.has('') ? [] : [...candidates].flatMap(([mark, id]) => (bad.has(fold(id)) ? [] : mark))
  }

  /** Call when a run has written all that the servers accept. */
  runSucceeded(): void {
    const { state, log } = this.#deps
    const { services, checks } = state.rejected
    this.assessor.confirmed()
    const isRejected = (id: string) => services.has(id) || [...state.checksOf(id)].some((each) => checks.has(each))
    if (services.size + checks.size > 0 && [...this.assessor.assess().bad].some(isRejected)) {
      this.#enter('rejected')
      return
    }
    // What has changed during the run is still news, until the next run has written it.
    if (this.cannotSync && state.touched && this.assessor.assess().bad.size > 0) return
    if (this.#announced !== undefined && this.cannotSync) log('info', 'Agent can sync again', {}, 'anti_entropy')
    this.#phase = 'synced'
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
    const dueAt = this.#dueAt(this.#pending, settings.unsyncedTag)
    if (dueAt === null) {
      // If the others recover, the agents that have waited must not all report at once.
      this.#pending.since = now
      this.#reviewAt = now + IDLE_MS
    } else if (now < dueAt) this.#reviewAt = Math.min(this.#reviewAt, dueAt)
    else this.#report(now, this.#pending.text)
  }

  wakeAt(): Instant | null {
    const { answers, settings } = this.#deps
    if (settings.unsyncedTag === undefined) return null
    const hasWork = this.cannotSync && (this.#pending !== undefined || this.#version() !== this.#reviewed)
    return earliest(hasWork ? this.#reviewAt : null, this.#phase === 'silent' ? null : answers.outageAt())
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
    const assessment = this.assessor.assess()
    const text = encodeUnsyncedReport(assessment, channel.room())
    const kind = assessment.bad.size > 0 || this.#announced !== undefined ? 'news' : 'idle'
    this.#bad = assessment.bad
    if (text === this.#announced) this.#pending = undefined
    else if (this.#pending?.kind === kind) this.#pending.text = text
    else this.#pending = { text, kind, since: now, draw: this.#random.float() }
  }

  /** When all servers are down, every agent gets here. The few that draw a short delay then hold the others back. */
  #dueAt({ kind, since, draw }: Pending, channel: UnsyncedChannel): Instant | null {
    const { alive, unsynced } = channel.members()
    if (kind === 'idle' && unsynced >= IDLE_MEMBERS_MAX) return null
    const delayMs =
      unsynced >= CROWD_MEMBERS ? draw * alive * BROADCAST_MS : DECADE_MS[kind] * Math.log10(1 + draw * alive)
    return Math.max(since + delayMs + (kind === 'idle' ? IDLE_MS : 0), this.#announcedAt + unsynced * BROADCAST_MS)
  }

  #report(now: Instant, text: string): void {
    const instances = [...this.#bad].slice(0, 10).join(' ')
    const message = 'Agent cannot sync with the catalog, and reports its failing instances by gossip'
    this.#deps.log('warn', message, { instances }, 'anti_entropy')
    for (const id of this.#bad) if (id !== '') this.#reported.add(fold(id))
    this.#announcedAt = now
    this.#pending = undefined
    this.#announce(text)
  }

  #announce(text: string | undefined): void {
    this.#announced = text
    this.#deps.emit({ kind: 'announce', text })
  }
}
