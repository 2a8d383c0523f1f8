/**
 * All instances of a service, encoded bit by bit and for all who ask for them, and kept as good as new: what changes is put
 * behind them. After a server or a network comes back hundreds of agents ask for the same, while it goes on changing.
 */
import type { Index } from '../../base/units.ts'
import type { CheckServiceNode } from '../../model/health-methods.ts'
import { REGISTER, type SubscribeEvent } from '../../model/subscribe.ts'
import { frame, type GrpcError } from '../../wire/grpc/frames.ts'
import { subscribeEvent } from '../../wire/grpc/subscribe.ts'
import { encode } from '../../wire/protobuf/protobuf.ts'
import type { Follower } from './follower.ts'

/** Events leave in pieces of about this size: a piece costs more than what stands in it. */
const PIECE_BYTES = 16 << 10
/** So much may be changed by what is put behind: then a new one is shorter. */
const CHANGED_BYTES_MIN = 64 << 10

export const eventFrame = (event: SubscribeEvent) => frame(encode(subscribeEvent, event))

/** Somebody who has not heard yet that it is all. */
interface Reader {
  /** The next piece for it. */
  at: number
  /** So many changes must have been told: it came when some had not been. */
  after: number
}

export class Snapshot {
  /** Nobody wants it any more. */
  over = false
  /** Of what it shows. */
  #index: Index
  #end: Uint8Array | undefined
  readonly #pieces: Uint8Array[] = []
  #bytes = 0
  /** What changed while it was being made: it belongs behind all pieces. Undefined once they are there. */
  #changes: Uint8Array[] | undefined = []
  #changedBytes = 0
  readonly #readers = new Map<Follower, Reader>()

  constructor(index: Index) {
    this.#index = index
  }

  /** Longer than a new one would be. */
  get stale(): boolean {
    return this.#changes === undefined && this.#changedBytes > Math.max(CHANGED_BYTES_MIN, this.#bytes)
  }

  /** @param after how many changes must have been told before it may hear that it is all */
  showTo(follower: Follower, after: number): void {
    this.#readers.set(follower, { at: 0, after })
    this.#feed(follower)
  }

  leave(follower: Follower): void {
    this.#readers.delete(follower)
  }

  end(why: GrpcError): void {
    this.over = true
    for (const reader of this.#readers.keys()) reader.end(why)
  }

  /** Whoever hears that it is all hears at least this index. */
  raise(index: Index): void {
    if (index <= this.#index) return
    this.#index = index
    this.#end = undefined
  }

  change(index: Index, frame: Uint8Array): void {
    this.#index = Math.max(this.#index, index)
    this.#end = undefined
    this.#changedBytes += frame.length
    const behind = this.#changes ?? this.#pieces
    behind.push(frame)
  }

  /**
   * Tells the next reader that it is all. From then on it is to be told of changes.
   * @param told how many changes have been
   */
  finishOne(told: number): Follower | undefined {
    const [next] = this.#readers
    if (next === undefined || this.#changes !== undefined || next[1].after > told) return undefined
    const [follower] = next
    this.#feed(follower)
    this.#readers.delete(follower)
    this.#end ??= eventFrame({ Index: this.#index, EndOfSnapshot: true })
    follower.show(this.#end)
    return follower
  }

  /** Encodes an instance a step. @param instances undefined in the place of one that is not shown */
  *make(instances: Iterable<CheckServiceNode | undefined>): Generator<void> {
    const Index = this.#index
    let frames: Uint8Array[] = []
    let bytes = 0
    for (const CheckServiceNode of instances) {
      if (this.over) return
      yield
      if (CheckServiceNode === undefined) continue
      const event = eventFrame({ Index, ServiceHealth: { Op: REGISTER, CheckServiceNode } })
      frames.push(event)
      bytes += event.length
      if (bytes < PIECE_BYTES) continue
      yield* this.#add(frames, bytes)
      frames = []
      bytes = 0
    }
    if (bytes > 0) yield* this.#add(frames, bytes)
    for (const change of this.#changes ?? []) this.#pieces.push(change)
    this.#changes = undefined
  }

  /** Feeds a reader a step. */
  *#add(frames: Uint8Array[], bytes: number): Generator<void> {
    this.#bytes += bytes
    this.#pieces.push(Buffer.concat(frames, bytes))
    for (const follower of [...this.#readers.keys()]) {
      this.#feed(follower)
      yield
    }
  }

  #feed(follower: Follower): void {
    const reader = this.#readers.get(follower)
    if (reader !== undefined) while (reader.at < this.#pieces.length) follower.show(this.#pieces[reader.at++]!)
  }
}
