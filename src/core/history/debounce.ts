/**
 * Turns events into notices of the state that counts: what has lasted for `stableMs`, and the causes of an outage that
 * has. That is judged by the events' own times, so a backlog yields what a timely reader would have got. Whether a
 * notice is news to the receiver is decided in outbox.ts.
 */
import type { Index, Instant, Millis } from '../../base/text/units.ts'
import {
  comparePositions,
  type EventPosition,
  endOf,
  FLAP_WINDOW_MS,
  type StoredEvent,
} from '../../model/catalog/history.ts'
import { Outages } from './outages.ts'
import {
  type Condition,
  conditionAfter,
  conditionBefore,
  hasSubject,
  isDrain,
  isRemoval,
  isTagChange,
  subjectKey,
  targetKey,
} from './subjects.ts'
import { TagChanges } from './tag-changes.ts'

/** Beyond this number, the oldest changes are reported without waiting. */
export const UNSETTLED_MAX = 100_000
const NEVER = Number.POSITIVE_INFINITY

export interface Notice {
  event: StoredEvent
  /** The index from which a new leader must read to produce it again. */
  from: Index
  /** Whether it differs from the subject's previous notice, or stands for changes that the history has folded. */
  isChange: boolean
  /** If not, another notice of the subject follows. */
  isSettled: boolean
  /** The check was removed, and so was its instance or node. */
  hasLostTarget?: boolean
}

/** A subject whose latest change has not lasted long enough yet. */
interface Unsettled {
  latest: StoredEvent
  firstAt: Instant
  latestAt: Instant
  /** The instances and nodes that the commit of `latest` has removed. */
  removed: ReadonlySet<string>
  from: Index
  /** As of its last notice, or from before its first change. */
  noticed: { condition: Condition; status: string; position?: EventPosition }
}

export class Debouncer {
  /** The latest event of each check that is failing. */
  readonly failing = new Map<string, StoredEvent>()
  readonly #stableMs: Millis
  readonly #outages = new Outages()
  readonly #tags: TagChanges
  /** Both are in the order of their latest changes. */
  readonly #unsettled = new Map<string, Unsettled>()
  readonly #flapping = new Map<string, { at: Instant; repeats: number; isNoticed: boolean }>()
  readonly #ready: Notice[] = []
  #commit = { index: 0, at: Number.NEGATIVE_INFINITY, removed: new Set<string>() }

  constructor(stableMs: Millis) {
    this.#stableMs = stableMs
    this.#tags = new TagChanges(stableMs, (event) => this.#noticeAsIs(event))
  }

  /** Events must be added in order. */
  add(event: StoredEvent, time: Instant): void {
    const at = Math.max(time, this.#commit.at)
    if (event.Index !== this.#commit.index) {
      this.settle(at)
      this.#commit = { index: event.Index, at, removed: new Set() }
    } else this.#commit.at = at
    this.#tags.read(event, at)
    if (isTagChange(event)) return this.#tags.add(event, at)
    if (!hasSubject(event)) return this.#noticeAsIs(event)
    const key = subjectKey(event)
    if (event.CheckID !== '' && conditionAfter(event) !== 'ok') this.failing.set(key, event)
    else this.failing.delete(key)
    if (isRemoval(event)) this.#commit.removed.add(key)
    this.#outages.add(key, event)
    const wasUnsettled = this.#unsettled.has(key)
    const subject = this.#change(key, event, at)
    const keepsReturning = isRemoval(event) && at - subject.firstAt > FLAP_WINDOW_MS && !subject.noticed.position
    if (isDrain(event)) this.#settle(key, subject)
    else if (keepsReturning || this.#flaps(key, event, wasUnsettled)) this.#notice(subject, event, { isChange: true })
  }

  /** Call when all events up to this time have been added. */
  settle(time: Instant): void {
    this.#outages.endCommit(this.#commit.index, this.#commit.at)
    this.#tags.settle(time)
    const stableSince = time - this.#stableMs
    for (const [key, subject] of this.#unsettled) {
      if (subject.latestAt > stableSince && this.#unsettled.size < UNSETTLED_MAX) break
      this.#noticeOutages(subject.latestAt)
      this.#settle(key, subject)
    }
    this.#noticeOutages(stableSince)
    for (const [key, { at }] of this.#flapping) {
      if (time - at <= FLAP_WINDOW_MS) break
      this.#flapping.delete(key)
    }
  }

  take(): Notice[] {
    return this.#ready.splice(0).sort((a, b) => comparePositions(a.event, b.event))
  }

  isUnsettled(key: string): boolean {
    return this.#unsettled.has(key)
  }

  /** When `settle` has something to do next; infinite if it has nothing. */
  dueAt(): Instant {
    const changedAt = this.#unsettled.values().next().value?.latestAt ?? NEVER
    return Math.min(Math.min(changedAt, this.#outages.oldest?.since ?? NEVER) + this.#stableMs, this.#tags.dueAt())
  }

  /** The lowest index that is not settled; infinite if all are. */
  oldestIndex(): Index {
    let oldest = Math.min(this.#outages.oldest?.index ?? NEVER, this.#tags.oldestIndex())
    for (const { from } of this.#unsettled.values()) oldest = Math.min(oldest, from)
    return oldest
  }

  #change(key: string, event: StoredEvent, at: Instant): Unsettled {
    const earlier = this.#unsettled.get(key)
    const noticed = earlier?.noticed ?? { condition: conditionBefore(event), status: event.Previous }
    // A subject that changes for days must not hold the cursor back. A new leader finds in the ledger where it stands.
    const isInLedger = event.CheckID !== '' || noticed.position !== undefined
    const startsAnew = event.Repeats > 0 || (isInLedger && conditionBefore(event) === noticed.condition)
    const from = earlier === undefined || startsAnew ? event.Index : earlier.from
    const { removed } = this.#commit
    const subject = { latest: event, firstAt: earlier?.firstAt ?? at, latestAt: at, removed, from, noticed }
    this.#unsettled.delete(key)
    this.#unsettled.set(key, subject)
    return subject
  }

  /** @returns whether the check has begun to flap, or the event stands for unseen changes that may have lasted */
  #flaps(key: string, { Repeats: repeats }: StoredEvent, wasUnsettled: boolean): boolean {
    if (repeats === 0) return false
    const known = this.#flapping.get(key) ?? { repeats: 0, isNoticed: false }
    const isDue = wasUnsettled ? !known.isNoticed : repeats > known.repeats + 1
    this.#flapping.delete(key)
    this.#flapping.set(key, { at: this.#commit.at, repeats, isNoticed: known.isNoticed || isDue })
    return isDue
  }

  #noticeOutages(begunBy: Instant): void {
    for (let outage = this.#outages.oldest; outage && outage.since <= begunBy; outage = this.#outages.oldest) {
      for (const cause of this.#outages.takeOldest()) {
        const subject = this.#unsettled.get(subjectKey(cause))
        if (subject !== undefined && isUnnoticed(subject, cause))
          this.#notice(subject, cause, { from: Math.min(outage.index, subject.from) })
      }
    }
  }

  #settle(key: string, subject: Unsettled): void {
    const { latest } = subject
    // A drain that takes effect again on a restarted instance is no news.
    const countsAlways = (latest.Repeats > 0 || latest.Type === 'drain-ended') && isUnnoticed(subject, latest)
    const hasLostTarget = latest.Type === 'check-removed' && this.#hasLostTarget(subject)
    this.#notice(subject, latest, { isSettled: true, hasLostTarget, ...(countsAlways && { isChange: true }) })
    this.#unsettled.delete(key)
    this.#outages.settle(key, latest)
  }

  #hasLostTarget({ latest, removed }: Unsettled): boolean {
    const key = targetKey(latest)
    const target = this.#unsettled.get(key)
    return removed.has(key) || (target !== undefined && isRemoval(target.latest))
  }

  #noticeAsIs(event: StoredEvent): void {
    this.#ready.push({ event, from: event.Index, isChange: true, isSettled: true })
  }

  #notice(subject: Unsettled, cause: StoredEvent, fields: Partial<Notice>): void {
    const { noticed, from } = subject
    const condition = conditionAfter(cause)
    const differs = condition !== noticed.condition
    const event = differs && cause.Repeats === 0 ? { ...cause, Previous: noticed.status } : cause
    const notice = { event, from, isChange: differs, isSettled: false, ...fields }
    this.#ready.push(notice)
    if (notice.isChange) subject.noticed = { condition, status: cause.Status, position: cause }
  }
}

function isUnnoticed({ noticed }: Unsettled, event: StoredEvent): boolean {
  return comparePositions(event, noticed.position ?? endOf(0)) > 0
}
