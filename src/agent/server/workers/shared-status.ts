/**
 * The main thread's status in shared memory, so that a worker can decide on each read without a message: the leader's
 * lease, the Raft role, and the log level. All threads use the same monotonic clock.
 */
import { LEVELS, type Level } from '../../../base/logging/log.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { ReplicaStatus } from '../../dispatch/reads/freshness.ts'

/** Slots of the 64-bit array, in microseconds. */
const LEASE_END = 0
const FRESH_UNTIL = 1
/** Slots of the 32-bit array. */
const FLAGS = 0
const LOG_LEVEL = 1

const READY = 1
const LEADER = 2
const KNOWS_LEADER = 4
const CAUGHT_UP = 8

/** Rounds down, so that a lease never ends late. 0 stands for none. */
const toMicros = (at: Instant) => BigInt(Math.max(0, Math.min(Number.MAX_SAFE_INTEGER, Math.floor(at * 1000))))

export class SharedStatus implements ReplicaStatus {
  readonly memory: SharedArrayBuffer
  readonly #now: () => Instant
  readonly #times: BigInt64Array
  readonly #words: Int32Array

  constructor(now: () => Instant, memory = new SharedArrayBuffer(24)) {
    this.memory = memory
    this.#now = now
    this.#times = new BigInt64Array(memory, 0, 2)
    this.#words = new Int32Array(memory, 16, 2)
  }

  /** @param leaseEnd undefined unless this server leads and has applied all entries from before its term */
  publish(replica: Omit<ReplicaStatus, 'leaseHolds'>, leaseEnd: Instant | undefined): void {
    Atomics.store(this.#times, LEASE_END, toMicros(leaseEnd ?? 0))
    Atomics.store(this.#times, FRESH_UNTIL, toMicros(replica.freshUntil() ?? 0))
    const role = (replica.isLeader() ? LEADER : 0) | (replica.knowsLeader() ? KNOWS_LEADER : 0)
    Atomics.store(
      this.#words,
      FLAGS,
      role | (leaseEnd === undefined ? 0 : READY) | (replica.isCaughtUp() ? CAUGHT_UP : 0),
    )
  }

  isReady = (): boolean => this.#has(READY)
  isLeader = (): boolean => this.#has(LEADER)
  knowsLeader = (): boolean => this.#has(KNOWS_LEADER)
  isCaughtUp = (): boolean => this.#has(CAUGHT_UP)

  leaseHolds(): boolean {
    // The end is read first: a thread that is suspended in between then compares it with a later time.
    const end = Number(Atomics.load(this.#times, LEASE_END))
    return this.#now() * 1000 < end
  }

  freshUntil(): Instant | null {
    const micros = Number(Atomics.load(this.#times, FRESH_UNTIL))
    return micros === 0 ? null : micros / 1000
  }

  get logLevel(): Level {
    return LEVELS[Atomics.load(this.#words, LOG_LEVEL)]!
  }

  set logLevel(level: Level) {
    Atomics.store(this.#words, LOG_LEVEL, LEVELS.indexOf(level))
  }

  #has(flag: number): boolean {
    return (Atomics.load(this.#words, FLAGS) & flag) !== 0
  }
}
