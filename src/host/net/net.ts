/**
 * TCP listeners for length-prefixed messages. Limits the sockets so that no peer's messages, errors or slowness can
 * crash the process or use unbounded resources. The handler interprets the messages.
 */

import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import type { Address, Listener, MessageHandler, StreamLimits } from '../host.ts'
import { shedConnection } from '../process/descriptors.ts'
import { bindServer } from './bind.ts'
import { limitConnections } from './stream.ts'

/**
 * Maximum open connections per listener; further ones are closed immediately. Each can hold one partial message of 64
 * KiB.
 */
const CONNECTIONS_MAX = 1024
/** Idle timeout of a connection; only a complete query resets it. Same as in miekg/dns. */
const IDLE_MS = 8000
/** Maximum queries in flight per connection; reading pauses beyond it. */
const IN_FLIGHT_MAX = 64
/** Maximum unsent answer bytes per connection; reading pauses beyond it. */
const UNSENT_BYTES_MAX = 128 * 1024
const LENGTH_BYTES = 2

/** Serves messages with a 16-bit length prefix. They can be pipelined, and answers are sent as they become ready. */
export async function listenMessages(
  bind: Address,
  handle: MessageHandler,
  idleMs = IDLE_MS,
  limits: StreamLimits = {},
): Promise<Listener> {
  const sockets = new Set<Socket>()
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    if (shedConnection(socket, 'client', limits.reportLimit)) return
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket))
    serve(socket, handle, idleMs)
  })
  limitConnections(server, { connectionsMax: CONNECTIONS_MAX, ...limits })
  return {
    address: await bindServer(server, bind),
    async close() {
      if (!server.listening) return
      const closed = once(server, 'close')
      server.close()
      for (const socket of sockets) socket.destroy()
      await closed
    },
  }
}

function serve(socket: Socket, handle: MessageHandler, idleMs: number): void {
  const from: Address = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
  const read = makeFrameReader(onMessage)
  /** Received bytes that are held back until the client reads its answers. */
  let rest: Uint8Array | undefined
  let inFlight = 0
  let ended = false
  const timer = setTimeout(() => {
    if (inFlight > 0) timer.refresh()
    else socket.destroy()
  }, idleMs)

  const isFull = () => inFlight >= IN_FLIGHT_MAX || socket.writableLength > UNSENT_BYTES_MAX

  /** @returns true if the next message may be processed */
  function onMessage(message: Uint8Array): boolean {
    timer.refresh()
    const answer = handle(message, from)
    if (answer instanceof Promise) {
      inFlight += 1
      answer.then(
        (bytes) => {
          inFlight -= 1
          send(bytes)
          proceed()
        },
        () => socket.destroy(),
      )
    } else send(answer)
    return !isFull()
  }

  function send(answer: Uint8Array | undefined): void {
    if (answer === undefined || !socket.writable) return
    const framed = Buffer.allocUnsafe(LENGTH_BYTES + answer.length)
    framed.writeUInt16BE(answer.length)
    framed.set(answer, LENGTH_BYTES)
    socket.write(framed)
  }

  /** Resumes, pauses or ends the connection, depending on the outstanding answers. */
  function proceed(): void {
    if (rest !== undefined && !isFull()) {
      // Coalesce the answers to one chunk's queries.
      socket.cork()
      try {
        rest = read(rest)
      } catch {
        socket.destroy()
        return
      }
      socket.uncork()
    }
    if (rest !== undefined || isFull()) socket.pause()
    else if (!ended) socket.resume()
    else if (inFlight === 0) socket.end()
  }

  socket.on('data', (chunk: Buffer) => {
    rest = chunk
    proceed()
  })
  socket.on('drain', proceed)
  socket.on('end', () => {
    ended = true
    proceed()
  })
  socket.on('error', () => socket.destroy())
  socket.on('close', () => clearTimeout(timer))
}

/**
 * Splits a stream into length-prefixed messages. A fragmented message is assembled in a buffer of its exact length.
 * @param onMessage returns false to stop; the rest of the chunk is then returned and must be passed in again
 */
export function makeFrameReader(
  onMessage: (message: Uint8Array) => boolean,
): (chunk: Uint8Array) => Uint8Array | undefined {
  /** First byte of an incomplete length prefix, or -1. */
  let lengthHigh = -1
  let partial: Uint8Array | undefined
  let filled = 0
  return (chunk) => {
    let at = 0
    while (at < chunk.length) {
      let message: Uint8Array | undefined
      if (partial !== undefined) {
        const taken = Math.min(partial.length - filled, chunk.length - at)
        partial.set(chunk.subarray(at, at + taken), filled)
        filled += taken
        at += taken
        if (filled < partial.length) return undefined
        message = partial
        partial = undefined
      } else if (lengthHigh === -1) lengthHigh = chunk[at++]!
      else {
        const length = (lengthHigh << 8) | chunk[at++]!
        lengthHigh = -1
        if (chunk.length - at >= length) {
          message = chunk.subarray(at, at + length)
          at += length
        } else {
          partial = new Uint8Array(length)
          filled = 0
        }
      }
      if (message !== undefined && !onMessage(message) && at < chunk.length) return chunk.subarray(at)
    }
    return undefined
  }
}
