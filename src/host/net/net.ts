/**
 * UDP sockets, and TCP listeners for length-prefixed messages. Tunes and limits the sockets so that no peer's packets,
 * errors or slowness can crash the process or use unbounded resources. The handler interprets the messages.
 */

import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, isIPv6, type Socket } from 'node:net'
import type { Address, Listener, MessageHandler, StreamLimits, UdpPort } from '../host.ts'
import { shedConnection } from '../process/descriptors.ts'
import { limitConnections } from './stream.ts'

/** Kernel buffer size for bursts: about a thousand small packets. The system may cap it. */
const UDP_BUFFER_BYTES = 2 * 1024 * 1024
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

/** Resolves when bound. Rejects with the system error (EADDRINUSE, EACCES, EADDRNOTAVAIL). */
export async function listenUdp(
  bind: Address,
  receive: (bytes: Uint8Array, from: Address, port: UdpPort) => void,
): Promise<UdpPort> {
  const family = isIPv6(bind.host) ? 6 : 4
  const socket = createSocket({
    type: `udp${family}`,
    // Hosts are already IP addresses. The default lookup would defer each send to a later tick.
    lookup: (host, _options, callback) => callback(null, host, family),
  })
  // Rejects on 'error'. Registered first, because with a synchronous lookup `bind` completes before it returns.
  const listening = once(socket, 'listening')
  socket.bind(bind.port, bind.host)
  await listening.catch((error: unknown) => {
    socket.close()
    throw error
  })
  enlargeBuffers(socket)
  const { address, port } = socket.address()
  let open = true
  const udp: UdpPort = {
    address: { host: address, port },
    send(bytes, to) {
      // A spoofed packet can have source port 0, which is not a valid destination.
      if (!open || to.port < 1 || to.port > 65535) return
      // Without a callback, send errors (too long, unreachable, refused) are dropped silently, like a lost packet.
      socket.send(bytes, to.port, to.host)
    },
    async close() {
      if (!open) return
      open = false
      const closed = once(socket, 'close')
      socket.close()
      await closed
    },
  }
  // Ignore socket errors: they are ICMP errors for earlier packets, or ENOMEM, and neither affects later packets.
  socket.on('error', () => {})
  socket.on('message', (bytes, from) => receive(bytes, { host: from.address, port: from.port }, udp))
  return udp
}

function enlargeBuffers(socket: UdpSocket): void {
  try {
    socket.setRecvBufferSize(UDP_BUFFER_BYTES)
    socket.setSendBufferSize(UDP_BUFFER_BYTES)
  } catch {
    // Keep the system's default sizes.
  }
}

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
  server.listen({ host: bind.host, port: bind.port })
  await once(server, 'listening')
  // A failed accept (out of file descriptors) affects only that connection.
  server.on('error', () => {})
  const bound = server.address()
  const address = bound !== null && typeof bound === 'object' ? { host: bound.address, port: bound.port } : bind
  return {
    address,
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
