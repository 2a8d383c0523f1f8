/**
 * The initial snapshot of a service's instances, encoded incrementally and shared by all subscribers. Later changes are
 * appended, which keeps it usable: after an outage, hundreds of agents subscribe to the same service while it keeps
 * changing.
 */
import type { Index } from '../../base/units.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { REGISTER, type SubscribeEvent } from '../../model/catalog/subscribe.ts'
import { frame, type GrpcError } from '../../wire/grpc/frames.ts'
import { subscribeEvent } from '../../wire/grpc/subscribe.ts'
import { encode } from '../../wire/protobuf/protobuf.ts'
import type { Subscriber } from './subscriber.ts'

/** Events are sent in chunks of about this size, because the cost per write exceeds the cost per byte. */
const CHUNK_BYTES = 16 << 10
/** Appended changes up to this size never make a snapshot stale. */
const CHANGED_BYTES_MIN = 64 << 10

export const eventFrame = (event: SubscribeEvent) => frame(encode(subscribeEvent, event))

/** A subscriber that has not received `EndOfSnapshot` yet. */
interface Reader {
  /** Index of the next chunk to send. */
  at: number
  /**
   * The number of published change batches that must be reached before it gets `EndOfSnapshot`. This covers the batches
   * that were pending when it joined.
   */
  after: number
}

export class Snapshot {
  /** The snapshot is no longer needed. */
  abandoned = false
  /** The index that the snapshot reflects. */
  #index: Index
  #end: Uint8Array | undefined
  readonly #chunks: Uint8Array[] = []
  #bytes = 0
  /** Changes that arrived during encoding, to be appended after the last chunk. Undefined once encoding is complete. */
  #changes: Uint8Array[] | undefined = []
  #changedBytes = 0
  readonly #readers = new Map<Subscriber, Reader>()

  constructor(index: Index) {
    this.#index = index
  }

  /** The appended changes have outgrown the snapshot, so a new one would be smaller. */
  get stale(): boolean {
    return this.#changes === undefined && this.#changedBytes > Math.max(CHANGED_BYTES_MIN, this.#bytes)
  }

  /** @param after number of change batches that must be published before the subscriber gets `EndOfSnapshot` */
  addReader(subscriber: Subscriber, after: number): void {
    this.#readers.set(subscriber, { at: 0, after })
    this.#feed(subscriber)
  }

  leave(subscriber: Subscriber): void {
    this.#readers.delete(subscriber)
  }

  end(reason: GrpcError): void {
    this.abandoned = true
    for (const reader of this.#readers.keys()) reader.end(reason)
  }

  /** Raises the index of `EndOfSnapshot` to at least this. */
  raise(index: Index): void {
    if (index <= this.#index) return
    this.#index = index
    this.#end = undefined
  }

  change(index: Index, frame: Uint8Array): void {
    this.#index = Math.max(this.#index, index)
    this.#end = undefined
    this.#changedBytes += frame.length
    const target = this.#changes ?? this.#chunks
    target.push(frame)
  }

  /**
   * Sends `EndOfSnapshot` to the next reader and returns it. The caller must send it changes from then on.
   * @param published number of change batches published so far
   */
  finishOne(published: number): Subscriber | undefined {
    const [next] = this.#readers
    if (next === undefined || this.#changes !== undefined || next[1].after > published) return undefined
    const [subscriber] = next
    this.#feed(subscriber)
    this.#readers.delete(subscriber)
    this.#end ??= eventFrame({ Index: this.#index, EndOfSnapshot: true })
    subscriber.sendSnapshot(this.#end)
    return subscriber
  }

  /**
   * Encodes the snapshot, one instance per step.
   * @param instances has undefined in place of each instance that ACLs filter out
   */
  *make(instances: Iterable<CheckServiceNode | undefined>): Generator<void> {
    const Index = this.#index
    let frames: Uint8Array[] = []
    let bytes = 0
    for (const CheckServiceNode of instances) {
      if (this.abandoned) return
      yield
      if (CheckServiceNode === undefined) continue
      const event = eventFrame({ Index, ServiceHealth: { Op: REGISTER, CheckServiceNode } })
      frames.push(event)
      bytes += event.length
      if (bytes < CHUNK_BYTES) continue
      yield* this.#add(frames, bytes)
      frames = []
      bytes = 0
    }
    if (bytes > 0) yield* this.#add(frames, bytes)
    for (const change of this.#changes ?? []) this.#chunks.push(change)
    this.#changes = undefined
  }

  /** Adds a chunk and sends it to one reader per step. */
  *#add(frames: Uint8Array[], bytes: number): Generator<void> {
    this.#bytes += bytes
    this.#chunks.push(Buffer.concat(frames, bytes))
    for (const subscriber of [...this.#readers.keys()]) {
      this.#feed(subscriber)
      yield
    }
  }

  #feed(subscriber: Subscriber): void {
    const reader = this.#readers.get(subscriber)
    if (reader !== undefined)
      while (reader.at < this.#chunks.length) subscriber.sendSnapshot(this.#chunks[reader.at++]!)
  }
}
