/**
 * Bounds what an untrusted peer can cost. It sits directly on the socket, below TLS and HTTP/2, which would otherwise
 * consume a flood of records or frames in native code without emitting any event.
 */
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { threadScheduler } from '../scheduler.ts'

/** The input that is parsed in one step: under a millisecond of the most expensive frames. */
const STEP_BYTES = 4096

/** What may still be read. Several connections can share it. */
export interface InputBudget {
  bytes: number
  /** A peer that sends byte by byte costs a system call for each. */
  reads: number
  /** @returns the error with which a stream ends when the budget is spent */
  exceeded(): Error
}

/** Passes the socket's input on in time slices, until the budget is spent. Destroying it closes the socket. */
export class LimitedInput extends Duplex {
  readonly #socket: Socket
  readonly #budget: InputBudget
  /** Input in order of arrival; null is its end. The budget bounds it, so there is no backpressure. */
  readonly #queue: (Buffer | Error | null)[] = []

  constructor(socket: Socket, budget: InputBudget) {
    super({ allowHalfOpen: false })
    this.#socket = socket
    this.#budget = budget
    // The reader may have stopped listening.
    this.on('error', () => {})
    socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    socket.on('end', () => this.#enqueue(null))
    socket.on('error', (error) => this.#enqueue(error))
  }

  override _read(): void {}

  /** A failed write is reported by the socket's 'error' event, after the input that preceded it. */
  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.#socket.write(chunk, () => done())
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#socket.destroy()
    done(error)
  }

  #receive(chunk: Buffer): void {
    const budget = this.#budget
    const length = --budget.reads < 0 ? 0 : Math.min(chunk.length, budget.bytes)
    budget.bytes -= length
    for (let at = 0; at < length; at += STEP_BYTES) this.#enqueue(chunk.subarray(at, Math.min(length, at + STEP_BYTES)))
    if (length === chunk.length || this.destroyed) return
    this.#socket.destroy()
    this.#enqueue(budget.exceeded())
  }

  #enqueue(input: Buffer | Error | null): void {
    if (this.#queue.push(input) === 1) this.#deliver()
  }

  #deliver(): void {
    while (this.#queue.length > 0 && !this.destroyed) {
      const input = this.#queue[0]
      // An error always waits for a later turn, so that TLS and HTTP/2 first emit what they have parsed.
      if (input instanceof Error) return threadScheduler.defer('background', () => void this.destroy(input))
      if (!threadScheduler.hasTime()) return threadScheduler.defer('background', () => this.#deliver())
      this.push(input)
      this.#queue.shift()
    }
  }
}
