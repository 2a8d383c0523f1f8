/**
 * Tracks the keys that cannot be locked yet because the session holding them has ended. Every server tracks them on
 * its own clock in case it becomes leader; only the leader checks them, before proposing a lock. Source: Consul's
 * agent/consul/state/delay.go, after Chubby's lock-delay.
 *
 * A snapshot holds no delays. So a key that may have lost its holder in the entries that a snapshot stands for gets the
 * longest delay of the snapshot's sessions, and at least the default one, counted from when the snapshot was taken.
 */
import { type Index, type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { Deadlines } from '../../base/time/deadlines.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import {
  delaysOfReplacement,
  LOCK_DELAY_MAX,
  type LockDelay,
  lockDelays,
  releaseIndex,
  usualDelayMax,
} from '../store/kv/lock-delays.ts'
import { slotOf, storedHolders } from '../store/kv/semaphores.ts'
import type { Change, Store } from '../store/store.ts'

const DELAY_MAX_MS: Millis = LOCK_DELAY_MAX / NANOS_PER_MS

/** Log entries that this server has not applied, and in which sessions may have ended. */
interface Gap {
  after: Index
  last: Index
  until: Instant
}

export class LockDelays {
  readonly #store: Pick<Store, 'read' | 'applied'>
  readonly #deadlines = new Deadlines<string>()
  /** By the key of a semaphore's holder list, the holders whose own keys have a deadline. */
  readonly #holders = new Map<string, Set<string>>()
  #gaps: Gap[] = []
  /** If reading a commit has thrown, any key may have a delay. */
  #allUntil = Number.NEGATIVE_INFINITY

  constructor(store: Pick<Store, 'read' | 'applied'>) {
    this.#store = store
  }

  onCommit(now: Instant, changes: readonly Change[]): void {
    try {
      this.#start(
        now,
        this.#store.read((txn) => lockDelays(changes, txn)),
      )
    } catch (error) {
      this.#allUntil = now + DELAY_MAX_MS
      throw error
    }
  }

  /** The server has started from a snapshot, which is the store's state. */
  onLoaded(takenAt: Instant): void {
    this.#store.read((txn) => this.#addGap(takenAt, 0, txn))
  }

  /**
   * A snapshot is about to replace the store's state. The delays that are running go on.
   * @param isRestore true for an operator's backup, in which case this server has missed no entry
   */
  onReplacing(now: Instant, next: ReadTxn, isRestore: boolean): void {
    this.#store.read((current) => this.#start(now, delaysOfReplacement(current, next)))
    if (!isRestore) this.#addGap(now, this.#store.applied, next)
  }

  isDelayed(now: Instant, key: string): boolean {
    if (this.#allUntil > now || (this.#deadlines.at(key) ?? now) > now) return true
    return this.#gaps.some(({ after, last, until }) => {
      const index = until > now ? this.#store.read((txn) => releaseIndex(txn, key)) : 0
      return index > after && index <= last
    })
  }

  /** The sessions that have ended while they held a slot of this semaphore, and whose delay lasts. */
  delayedHolders(now: Instant, listKey: string): Iterable<string> {
    this.#expire(now)
    return this.#holders.get(listKey) ?? []
  }

  #start(now: Instant, delays: Iterable<LockDelay>): void {
    const deadlines = this.#deadlines
    let lists: Map<string, ReadonlySet<string>> | undefined
    for (const { Key, delay } of delays) {
      deadlines.set(Key, Math.max(now + delay / NANOS_PER_MS, deadlines.at(Key) ?? now))
      const { listKey, session } = slotOf(Key)
      lists ??= new Map()
      const holders = lists.get(listKey) ?? this.#store.read((txn) => storedHolders(txn, listKey))
      lists.set(listKey, holders)
      if (holders.has(session)) this.#holders.set(listKey, (this.#holders.get(listKey) ?? new Set()).add(session))
    }
    this.#expire(now)
  }

  #expire(now: Instant): void {
    for (let key = this.#deadlines.takeDue(now); key !== undefined; key = this.#deadlines.takeDue(now)) {
      const { listKey, session } = slotOf(key)
      const holders = this.#holders.get(listKey)
      if (holders?.delete(session) && holders.size === 0) this.#holders.delete(listKey)
    }
  }

  #addGap(takenAt: Instant, after: Index, snapshot: ReadTxn): void {
    // No session has ended after the last change of their table.
    const gap = {
      after,
      last: snapshot.tableIndex('sessions'),
      until: takenAt + usualDelayMax(snapshot) / NANOS_PER_MS,
    }
    this.#gaps = [...this.#gaps.filter(({ until }) => until > takenAt), gap]
  }
}

/** Follows the store until it is closed. @param leads a leader's state is replaced only by a restore */
export function trackLockDelays(store: Store, now: () => Instant, leads = () => false): LockDelays {
  const delays = new LockDelays(store)
  store.onChange(['sessions'], ({ changes }) => delays.onCommit(now(), changes))
  store.beforeReplace((next) => delays.onReplacing(now(), next, leads()))
  return delays
}
