/**
 * What the calls of one RPC stream hold in the port's budget: the arriving one, those queued, and the one being served.
 */
import type { ArrivingRequest, RequestBudget } from '../../../base/limits/request-budget.ts'
import { UNCOUNTED_BYTES_MAX } from '../../../base/limits/transfer-budget.ts'
import { type CallHeader, type CallReader, discarded, type Received } from '../../../wire/rpc/rpc.ts'
import { WINDOW_BYTES } from '../../../wire/rpc/yamux.ts'

/** A smaller call never waits: the peer can send it without a new window. */
const WAITING_BYTES_MIN = WINDOW_BYTES / 4

/** The heap that a queued call takes, however small it is. */
const CALL_OVERHEAD_BYTES = 512

/** The port's budget, and the peer's IP address. */
export interface PeerBudget {
  readonly budget: RequestBudget
  readonly client: string
}

export interface CallStream {
  readonly reader: CallReader
  /** Complete calls that are not yet served. */
  readonly waiting: Received<CallHeader>[]
  /** Credits the peer's window, unless `mustWait` is set. */
  credit(): void
  /** Destroys the stream. @returns false if that could abort a write */
  abort(): boolean
}

export class StreamRequests implements ArrivingRequest {
  mustWait = false
  readonly client: string
  readonly #budget: RequestBudget
  readonly #stream: CallStream
  #receivedBytes = 0
  #queuedBytes = 0
  #servedBytes = 0
  #isCounted = false

  constructor({ budget, client }: PeerBudget, stream: CallStream) {
    this.client = client
    this.#budget = budget
    this.#stream = stream
  }

  /** Call it once `calls` are queued. This can discard them, or abort the stream. */
  onReceived(bytes: number, calls: readonly Received<CallHeader>[]): void {
    this.#receivedBytes += bytes
    for (const call of calls) this.#queuedBytes += CALL_OVERHEAD_BYTES + call.bytes
    this.#update()
  }

  onServing({ bytes }: Received<CallHeader>): void {
    this.#queuedBytes -= CALL_OVERHEAD_BYTES + bytes
    this.#servedBytes = bytes
  }

  onServed(): void {
    if (this.#servedBytes === 0) return
    this.#servedBytes = 0
    this.#update()
  }

  close(): void {
    this.#queuedBytes = this.#servedBytes = 0
    this.#stream.reader.discard()
    if (this.#isCounted) this.#budget.hold(this, 0)
    this.#isCounted = false
  }

  movedBytes(): number {
    return this.#receivedBytes
  }

  resume(): void {
    this.mustWait = false
    this.#stream.credit()
  }

  /**
   * A call that has not started is discarded, so that its client can be told to retry. Agents send one call at a time;
   * a stream with more is aborted.
   */
  shed(): boolean {
    const { reader, waiting } = this.#stream
    const isArriving = reader.heldBytes > 0
    if (this.#servedBytes > 0 || waiting.length + Number(isArriving) !== 1) return this.#stream.abort()
    if (!isArriving) {
      waiting[0] = discarded(waiting[0]!)
      this.#queuedBytes = CALL_OVERHEAD_BYTES
    } else if (!reader.discard()) return this.#stream.abort()
    this.#update()
    this.resume()
    return true
  }

  #update(): void {
    const arrivingBytes = this.#stream.reader.heldBytes
    const completeBytes = this.#queuedBytes + this.#servedBytes
    // Small incomplete calls count too, since a connection can have thousands of streams.
    const bytes = arrivingBytes + (completeBytes > UNCOUNTED_BYTES_MAX ? completeBytes : 0)
    if (bytes === 0 && !this.#isCounted) return
    this.#isCounted = bytes > 0
    const mayWait = arrivingBytes >= WAITING_BYTES_MIN
    if (!mayWait) this.#budget.hold(this, bytes)
    this.mustWait = mayWait && !this.#budget.receive(this, bytes, WINDOW_BYTES)
  }
}
