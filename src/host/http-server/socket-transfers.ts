/** What an HTTP/1 connection holds in its listener's budgets, and whether its client is reading. */
import type { Socket } from 'node:net'
import type { Transfer } from '../../base/transfer-budget.ts'
import type { HttpTransfers } from './transfers.ts'

export class SocketTransfers {
  readonly client: string
  readonly #budgets: HttpTransfers
  readonly #socket: Socket
  readonly #request: Transfer
  readonly #response: Transfer
  #headBytes = 0
  /** The bytes sent at the last call of `unreadSweeps`, and the sweep that first saw this number. */
  #sent = { bytes: -1, since: 0 }

  /** @param shedRequest rejects the current request; returns false if it cannot */
  constructor(budgets: HttpTransfers, socket: Socket, shedRequest: () => boolean) {
    const client = socket.remoteAddress ?? ''
    this.client = client
    this.#budgets = budgets
    this.#socket = socket
    this.#request = {
      client,
      movedBytes: () => socket.bytesRead,
      shed: () => {
        if (!shedRequest()) return false
        this.releaseRequest()
        return true
      },
    }
    this.#response = { client, movedBytes: () => this.#sentBytes(), shed: () => this.#shedResponse() }
  }

  holdHead(bytes: number): void {
    this.#headBytes = bytes
    this.holdBody(0)
  }

  holdBody(bytes: number): void {
    const { requests } = this.#budgets
    requests.hold(this.#request, requests.counted(this.#headBytes + bytes))
  }

  releaseRequest(): void {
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
