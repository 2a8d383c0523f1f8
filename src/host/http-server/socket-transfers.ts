/** What an HTTP/1 connection holds in its listener's budgets, and whether its client is reading. */
import type { Socket } from 'node:net'
import type { ArrivingRequest } from '../../base/limits/request-budget.ts'
import type { Transfer } from '../../base/limits/transfer-budget.ts'
import type { Transfers } from '../../base/limits/transfers.ts'

/** The most that is reserved ahead of a body; more than any KV value by default. */
const RESERVED_BYTES_MAX = 1 << 20
/** What is reserved if the rest is unknown: one read. */
const READ_BYTES = 64 << 10

export interface RequestOwner {
  /** Rejects the current request. @returns false if it cannot */
  shedRequest(): boolean
  /** `mustWait` has changed. */
  updateBackpressure(): void
}

export class SocketTransfers {
  /** The rest of the request must not be read for now. */
  mustWait = false
  /** That was so at some time during the current request. */
  hasWaited = false
  readonly #budgets: Transfers
  readonly #socket: Socket
  readonly #request: ArrivingRequest
  readonly #response: Transfer
  #headBytes = 0
  /** The bytes sent at the last call of `unreadSweeps`, and the sweep that first saw this number. */
  #sent = { bytes: -1, since: 0 }

  constructor(budgets: Transfers, socket: Socket, owner: RequestOwner) {
    const client = socket.remoteAddress ?? ''
    this.#budgets = budgets
    this.#socket = socket
    this.#request = {
      client,
      movedBytes: () => socket.bytesRead,
      shed: () => {
        if (!owner.shedRequest()) return false
        this.releaseRequest()
        return true
      },
      resume: () => {
        this.mustWait = false
        owner.updateBackpressure()
      },
    }
    this.#response = { client, movedBytes: () => this.#sentBytes(), shed: () => this.#shedResponse() }
  }

  holdHead(bytes: number): void {
    this.#headBytes = bytes
    this.holdBody(0)
  }

  /** The body is complete. */
  holdBody(bytes: number): void {
    this.mustWait = false
    this.#budgets.requests.hold(this.#request, this.#headBytes + bytes)
  }

  /**
   * The head or the body is incomplete.
   * @param dueBytes the size of the rest; negative if it is unknown
   */
  receive(bytes: number, dueBytes: number): void {
    const nextBytes = dueBytes < 0 ? READ_BYTES : Math.min(dueBytes, RESERVED_BYTES_MAX)
    this.mustWait = !this.#budgets.requests.receive(this.#request, this.#headBytes + bytes, nextBytes)
    this.hasWaited ||= this.mustWait
  }

  releaseRequest(): void {
    this.hasWaited = false
    this.holdHead(0)
  }

  holdResponse(bytes: number): void {
    const { responses } = this.#budgets
    responses.hold(this.#response, this.#socket.destroyed ? 0 : responses.counted(bytes))
  }

  /** Call it at each sweep while output is waiting. @returns for how many sweeps none of it has left */
  unreadSweeps(sweeps: number): number {
    const bytes = this.#sentBytes()
    if (bytes !== this.#sent.bytes) this.#sent = { bytes, since: sweeps }
    return sweeps - this.#sent.since
  }

  #sentBytes(): number {
    return (this.#socket.bytesWritten ?? 0) - this.#socket.writableLength
  }

  #shedResponse(): boolean {
    // The response waits for its source, not for the client.
    if (this.#socket.writableLength === 0) return false
    this.#socket.destroy()
    this.holdResponse(0)
    return true
  }
}
