/**
 * TCP listeners for length-prefixed messages. Limits the sockets so that no peer's messages, errors or slowness can
 * crash the process or use unbounded resources. The handler interprets the messages.
 */

import { createServer, type Socket } from 'node:net'
import { IGNORE_LIMITS } from '../../base/limits/limits.ts'
import type { ArrivingRequest } from '../../base/limits/request-budget.ts'
import { DNS_CONNECTIONS_MAX } from '../../base/limits/table.ts'
import { type Transfer, UNCOUNTED_BYTES_MAX } from '../../base/limits/transfer-budget.ts'
import { makeTransfers, type Transfers } from '../../base/limits/transfers.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { threadClock } from '../clock.ts'
import type { Address, Listener, MessageHandler, StreamLimits } from '../host.ts'
import { shedConnection } from '../process/descriptors.ts'
import { pollUntil } from '../sleep.ts'
import { acceptInBatches } from './accept-batches.ts'
import { bindServer } from './bind.ts'
import { makeFrameReader } from './frame-reader.ts'
import { detachConnection, keepConnection } from './kept-sockets.ts'
import { limitConnections } from './stream.ts'
import { afterUnref } from './timer.ts'

/** Idle timeout of a connection; only a complete query resets it. Same as in miekg/dns. */
const IDLE_MS = 8000
/** Maximum queries in flight per connection; reading pauses beyond it. */
const IN_FLIGHT_MAX = 64
/** Maximum unsent answer bytes per connection; reading pauses beyond it. */
const UNSENT_BYTES_MAX = 128 * 1024
const LENGTH_BYTES = 2
/** How long a restart waits for clients to read their answers, and to finish a query. */
const DRAIN_MS_MAX = 300
const DRAIN_POLL_MS = 2

/** Serves messages with a 16-bit length prefix. They can be pipelined, and answers are sent as they become ready. */
export async function listenMessages(
  bind: Address,
  handle: MessageHandler,
  idleMs = IDLE_MS,
  limits: StreamLimits = {},
): Promise<Listener> {
  const sockets = new Map<Socket, () => void>()
  const transfers = makeTransfers('DNS', limits.reportLimit ?? IGNORE_LIMITS, afterUnref, limits.transfers)
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    if (shedConnection(socket, 'client', limits.reportLimit)) return
    socket.on('close', () => sockets.delete(socket))
    sockets.set(socket, serve(socket, handle, idleMs, transfers))
  })
  limitConnections(server, { connectionsMax: DNS_CONNECTIONS_MAX, ...limits })
  const stopBatches = acceptInBatches(server)
  const bound = await bindServer(server, bind)
  return {
    address: bound.address,
    async drain() {
      bound.stopServing()
      const step = () => {
        for (const drain of sockets.values()) drain()
        return sockets.size === 0
      }
      await pollUntil(threadClock, step, { intervalMs: DRAIN_POLL_MS, timeoutMs: DRAIN_MS_MAX })
    },
    async close() {
      if (!server.listening) return
      stopBatches()
      const closed = bound.close()
      for (const socket of sockets.keys()) socket.destroy()
      await closed
    },
  }
}

/** @returns a function that passes the connection and its unanswered queries to the next program, if it can now */
function serve(socket: Socket, handle: MessageHandler, idleMs: number, { requests, responses }: Transfers): () => void {
  const from: Address = { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
  let partial = { bytes: 0, dueBytes: 0 }
  const read = makeFrameReader(onMessage, (bytes, dueBytes) => {
    partial = { bytes, dueBytes }
  })
  const client = from.host
  const request: ArrivingRequest = {
    client,
    movedBytes: () => socket.bytesRead,
    shed,
    resume: () => queueMicrotask(proceed),
  }
  const response: Transfer = { client, movedBytes: () => socket.bytesWritten - socket.writableLength, shed }
  /** The size of the queries in flight. */
  let inFlightBytes = 0
  /** Received bytes that are held back until the client reads its answers. */
  let rest: Uint8Array | undefined
  const inFlight = new Set<Uint8Array>()
  let ended = false
  let mustWait = false
  const timer = setTimeout(() => {
    if (inFlight.size > 0 || mustWait) timer.refresh()
    else socket.destroy()
  }, idleMs)

  const isFull = () => inFlight.size >= IN_FLIGHT_MAX || socket.writableLength > UNSENT_BYTES_MAX

  function shed(): boolean {
    socket.destroy()
    updateBudgets()
    return true
  }

  function updateBudgets(): void {
    const counted = (bytes: number) => (socket.destroyed || bytes <= UNCOUNTED_BYTES_MAX ? 0 : bytes)
    const bytes = counted(partial.bytes + inFlightBytes + (rest?.length ?? 0))
    const isArriving = counted(partial.bytes) > 0
    if (!isArriving) requests.hold(request, bytes)
    mustWait = isArriving && !requests.receive(request, bytes, partial.dueBytes)
    responses.hold(response, counted(socket.writableNeedDrain ? socket.writableLength : 0))
  }

  /** @returns true if the next message may be processed */
  function onMessage(message: Uint8Array): boolean {
    timer.refresh()
    if (partial.bytes > 0) partial = { bytes: 0, dueBytes: 0 }
    const answer = handle(message, from)
    if (answer instanceof Promise) {
      inFlight.add(message)
      inFlightBytes += message.length
      answer.then(
        (bytes) => {
          inFlight.delete(message)
          inFlightBytes -= message.length
          send(bytes)
          proceed()
        },
        () => socket.destroy(),
      )
    } else send(answer)
    return !isFull()
  }

  function send(answer: Uint8Array | undefined): void {
    if (answer !== undefined && socket.writable) socket.write(frame(answer))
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
    updateBudgets()
    if (rest !== undefined || isFull() || mustWait) socket.pause()
    else if (!ended) socket.resume()
    else if (inFlight.size === 0) socket.end()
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
  socket.on('close', () => {
    clearTimeout(timer)
    updateBudgets()
  })
  return () => {
    if (socket.destroyed || socket.writableLength > 0 || read.isInMessage()) return
    const buffered: Uint8Array | null = socket.removeAllListeners('data').read(socket.readableLength)
    const unread = [...[...inFlight].map(frame), rest, buffered].filter((bytes) => bytes != null)
    keepConnection(detachConnection(socket, Buffer.concat(unread)))
  }
}

function frame(message: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(LENGTH_BYTES + message.length)
  framed.writeUInt16BE(message.length)
  framed.set(message, LENGTH_BYTES)
  return framed
}
