/**
 * TCP listeners and dialers that produce a `Conn`. Tunes and limits the sockets; the owner interprets the bytes. Either
 * side can half-close. A connection is destroyed at its deadline, on an error, or on request.
 */

import { connect, createServer, isIP, type Server, type Socket } from 'node:net'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import { threadClock } from '../clock.ts'
import type { Address, Conn, ConnHandler, Listener, StreamLimits } from '../host.ts'
import { lazyModule, shedConnection } from '../process/descriptors.ts'
import { Abandoned } from './abandoned.ts'
import { acceptInBatches } from './accept-batches.ts'
import { bindServer } from './bind.ts'
import { readDirectly } from './direct-read.ts'
import { plainIp } from './wildcard.ts'

/** Default maximum of open connections per listener; further ones are closed immediately. */
const CONNECTIONS_MAX = 8192
/** Default dial timeout; the same as Consul's for RPC and gossip streams. */
const DIAL_TIMEOUT_MS = 10_000
/** As in Go: small writes are sent immediately, and TCP keepalive detects a dead peer within minutes. */
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 15_000 }

/** Resolves when bound. Rejects with the system error (EADDRINUSE, EACCES, EADDRNOTAVAIL). */
export async function listenStream(
  bind: Address,
  onConnection: (conn: Conn) => void,
  limits: StreamLimits = {},
): Promise<Listener> {
  const conns = new Set<Conn>()
  const server = createServer({ allowHalfOpen: true, ...SOCKET_OPTIONS }, (socket) => {
    const { connectionsMax: max = CONNECTIONS_MAX, connectionsLimit, peers = 'agent', reportLimit } = limits
    const client = plainIp(socket.remoteAddress ?? '')
    const isServer = limits.isServer?.(client) === true
    if (conns.size >= max && !isServer) {
      if (connectionsLimit !== undefined) reportLimit?.(connectionsLimit, { client, max })
      return void socket.destroy()
    }
    if (shedConnection(socket, isServer ? 'server' : peers, reportLimit)) return
    const conn = makeConn(socket)
    conns.add(conn)
    socket.on('close', () => conns.delete(conn))
    onConnection(conn)
  })
  const stopBatches = acceptInBatches(server, undefined, limits.onBacklog)
  const bound = await bindServer(server, bind, limits.socket)
  return {
    address: bound.address,
    async close() {
      if (!server.listening) return
      stopBatches()
      const closed = bound.close()
      for (const conn of conns) conn.destroy()
      await closed
    },
  }
}

/** Closes and reports connections beyond `connectionsMax`. */
export function limitConnections(server: Server, limits: StreamLimits): void {
  const { connectionsMax: max = CONNECTIONS_MAX, connectionsLimit, reportLimit } = limits
  server.maxConnections = max
  if (connectionsLimit === undefined) return
  server.on('drop', (peer) => reportLimit?.(connectionsLimit, { client: plainIp(peer?.remoteAddress ?? ''), max }))
}

/** Resolves when connected. Rejects with the system error, or with ETIMEDOUT after `timeoutMs`. */
export function dialStream(to: Address, timeoutMs = DIAL_TIMEOUT_MS, from?: string): Promise<Conn> {
  if (isIP(to.host) === 0) return dialName(to, timeoutMs)
  return new Promise((resolve, reject) => {
    const socket = connect({ host: to.host, port: to.port, localAddress: from, allowHalfOpen: true, ...SOCKET_OPTIONS })
    const timer = setTimeout(() => socket.destroy(dialTimeout(to)), timeoutMs)
    const failed = (error: Error) => {
      clearTimeout(timer)
      reject(error)
    }
    socket.once('error', failed)
    socket.once('connect', () => {
      clearTimeout(timer)
      socket.off('error', failed)
      resolve(makeConn(socket))
    })
  })
}

const loadDial = lazyModule(() => import('./dial.ts'))

/** Node's own lookup would wait for unrelated ones (resolver.ts). */
async function dialName(to: Address, timeoutMs: number): Promise<Conn> {
  const expiry = new AbortController()
  const timer = setTimeout(() => expiry.abort(dialTimeout(to)), timeoutMs)
  try {
    const socket = await (await loadDial()).dialTcp(to, timeoutMs, expiry.signal)
    socket.allowHalfOpen = true
    return makeConn(socket.setNoDelay().setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay))
  } finally {
    clearTimeout(timer)
  }
}

function dialTimeout({ host, port }: Address): Error {
  return Object.assign(new Error(`connect ETIMEDOUT ${host}:${port}`), { code: 'ETIMEDOUT' })
}

/** For each connection, the function that detaches its socket. */
const RELEASES = new WeakMap<Conn, () => Socket>()

/**
 * Detaches the socket from a connection made by this module, so that another protocol can use it. The owner then
 * receives only `close`, and the deadline still applies.
 * @param unread bytes already received that belong to the next protocol
 */
export function takeSocket(conn: Conn, unread?: Uint8Array): Socket {
  const socket = RELEASES.get(conn)!()
  if (unread !== undefined && unread.length > 0) socket.unshift(unread)
  return socket
}

/** @param tcp the socket under a TLS socket */
export function makeConn(socket: Socket, tcp = socket): Conn {
  const remote: Address = { host: plainIp(socket.remoteAddress ?? ''), port: socket.remotePort ?? 0 }
  const local: Address = { host: plainIp(socket.localAddress ?? ''), port: socket.localPort ?? 0 }
  let handler: ConnHandler | undefined
  let closed = false
  let failure: Error | undefined
  let timer: Timer | undefined
  let stopReading: (() => void) | undefined

  socket.on('error', (error) => {
    failure ??= error
    // After its handshake, a TLS socket reports a fatal alert without closing.
    socket.destroy()
  })
  socket.on('close', () => {
    closed = true
    clearTimeout(timer)
    handler?.close(failure)
  })

  const data = (chunk: Buffer) => handler?.data(chunk)
  const end = () => handler?.end()
  const drain = () => handler?.drain?.()

  const conn: Conn = {
    remote,
    local,
    open(newHandler) {
      handler = newHandler
      if (closed) {
        // Closed before it was opened: report it asynchronously, like every other event.
        queueMicrotask(() => newHandler.close(failure))
        return
      }
      stopReading ??= readDirectly(socket, data)
      // Node emits `end` for a FIN without data even while nobody reads, so the event may already have fired.
      if (socket.readableEnded) queueMicrotask(end)
      else socket.on('end', end)
      if (newHandler.drain !== undefined) socket.on('drain', drain)
    },
    pause: () => void socket.pause(),
    resume: () => void socket.resume(),
    write: (bytes) => !closed && socket.writable && socket.write(bytes),
    cork: () => socket.cork(),
    uncork: () => socket.uncork(),
    get unsent() {
      return socket.writableLength
    },
    end: () => void socket.end(),
    destroy(error) {
      failure ??= error
      // libuv cannot reset a socket that is being shut down.
      if (error instanceof Abandoned && !tcp.destroyed && !tcp.writableEnded) tcp.resetAndDestroy()
      else socket.destroy()
    },
    deadline(at) {
      clearTimeout(timer)
      timer = undefined
      if (at === null || closed) return
      const ms = at - threadClock.now()
      timer = setTimeout(() => {
        const error: NodeJS.ErrnoException = new Error('i/o timeout')
        error.code = 'ETIMEDOUT'
        failure ??= error
        socket.destroy()
      }, ms)
    },
  }
  RELEASES.set(conn, () => {
    socket.pause()
    stopReading?.()
    return socket.off('end', end).off('drain', drain)
  })
  return conn
}
