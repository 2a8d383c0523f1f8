/**
 * Tracks the keys that cannot be locked yet because the session holding them has ended. Every server tracks them on
 * its own clock in case it becomes leader; only the leader checks them, before proposing a lock. Source: Consul's
 * agent/consul/state/delay.go, after Chubby's lock-delay.
 *
 * A snapshot holds no delays. So a key that may have lost its holder in the entries that a snapshot stands for gets the
 * longest delay, counted from when the snapshot was taken.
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
} from '../store/kv/lock-delays.ts'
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

  #start(now: Instant, delays: Iterable<LockDelay>): void {
    const deadlines = this.#deadlines
    for (const { Key, delay } of delays)
      deadlines.set(Key, Math.max(now + delay / NANOS_PER_MS, deadlines.at(Key) ?? now))
    while (deadlines.takeDue(now) !== undefined);
  }

  #addGap(takenAt: Instant, after: Index, snapshot: ReadTxn): void {
    // No session has ended after the last change of their table.
    const gap = { after, last: snapshot.tableIndex('sessions'), until: takenAt + DELAY_MAX_MS }
    this.#gaps = [...this.#gaps.filter(({ until }) => until > takenAt), gap]
  }
}

/** Follows the store until it is closed. @param leads a leader's state is replaced only by a restore */
export function trackLockDelays(store: Store, now: () => Instant, leads = () => false): LockDelays {
  const delays = new LockDelays(store)
  store.onCommit(({ changes }) => delays.onCommit(now(), changes))
  store.beforeReplace((next) => delays.onReplacing(now(), next, leads()))
  return delays
}
