/**
 * Implements `Host.http`: HTTP/1.1 listeners on TCP and Unix sockets. Handles connection limits, request timeouts and
 * graceful shutdown. Individual connections are handled in connection.ts.
 *
 * Node's server is not used: its parser rejects unknown methods and non-ASCII characters in paths, which Consul users
 * have in their keys, and it needs more CPU and memory (figures are in docs/architecture.md). Behaviour follows Go's
 * net/http, which Consul's clients expect (https://pkg.go.dev/net/http#Server).
 */

import { chmod, chown, readFile, rm, stat } from 'node:fs/promises'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { dirname } from 'node:path'
import { socketPath } from '../../base/host-port.ts'
import { IGNORE_LIMITS, type ReportLimit } from '../../base/limits.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import type { Address, HttpHandler, HttpLimits, Listener } from '../host.ts'
import { shedConnection } from '../process/descriptors.ts'
import { BodyBudget } from './body-budget.ts'
import { HttpConnection, type ListenerState } from './connection.ts'
import { HTTP_LIMITS } from './limits.ts'

/** Timeouts for receiving the headers and the entire request. */
const HEADERS_TIMEOUT_MS: Millis = 60_000
const REQUEST_TIMEOUT_MS: Millis = 300_000
/** Interval of the sweep for timed-out requests; shortened if the timeout is shorter. */
const SWEEP_INTERVAL_MS: Millis = 30_000
/** TCP keepalive detects dead peers. There is no idle timeout, because clients pool their connections. */
const TCP_KEEPALIVE_DELAY_MS: Millis = 15_000
/** Grace period for in-flight requests when the listener closes. */
const CLOSE_GRACE_MS: Millis = 1_000
/** Maximum size of the request line and headers, as in Go. KV keys are part of the request line. */
const HEAD_BYTES_MAX = 1 << 20
/** Extra bytes that Go's server allows on top of the header size limit. */
const HEAD_BYTES_SLACK = 4096

/**
 * @param bodyBytesMax returns the body size limit for a request that has a body; with Infinity the body is streamed
 * @param handle should neither throw nor reject; if it does, the response is an empty 500
 */
export async function listenHttp(
  bind: Address,
  bodyBytesMax: (method: string, url: string) => number,
  handle: HttpHandler,
  limits: HttpLimits = {},
): Promise<Listener> {
  const { reportLimit = IGNORE_LIMITS } = limits
  const listener: ListenerState = {
    handle,
    reportLimit,
    bodyBytesMax,
    connections: new Set(),
    bodyBudget: new BodyBudget(limits.heldBytesMax, () => reportLimit(HTTP_LIMITS.bodyMemory)),
    headBytesMax: (limits.headBytesMax ?? HEAD_BYTES_MAX) + HEAD_BYTES_SLACK,
    sweeps: 1,
    closing: false,
  }
  const admit = limitClients(limits, reportLimit)
  const { serveHttps } = limits.secure === undefined ? {} : await import('./https.ts')
  const tuning = { noDelay: true, keepAlive: true, keepAliveInitialDelay: TCP_KEEPALIVE_DELAY_MS }
  const server = createServer({ allowHalfOpen: true, ...tuning }, (socket) => {
    if (shedConnection(socket, 'client', reportLimit)) return
    const rejection = admit(socket) ? undefined : TOO_MANY_RESPONSE
    if (serveHttps !== undefined) return serveHttps(listener, socket, limits.secure!, rejection)
    const connection = new HttpConnection(listener, socket)
    if (rejection !== undefined) connection.rejectWith(rejection)
  })

  const path = socketPath(bind.host)
  // Remove a stale socket of a previous run.
  if (path !== undefined) {
    await rm(path, { force: true })
    // Fail with ENOENT if the directory is missing; Node's listen would report EACCES.
    await stat(dirname(path))
  }
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(path === undefined ? { host: bind.host, port: bind.port } : { path }, () => {
      server.off('error', reject)
      resolve()
    })
  })
  if (path !== undefined) await setSocketPermissions(path, limits.socket, server)
  // A failed accept (too many open files) must not stop the server for existing connections.
  server.on('error', () => {})
  const sweep = expireRequests(listener, limits.requestTimeoutMs ?? REQUEST_TIMEOUT_MS)
  const bound = server.address() as AddressInfo | string
  return {
    address: typeof bound === 'string' ? { host: bind.host, port: 0 } : { host: bound.address, port: bound.port },
    async close() {
      listener.closing = true
      await close(server, listener, limits.closeGraceMs ?? CLOSE_GRACE_MS)
      clearInterval(sweep)
    },
  }
}

/** Sweeps for timed-out requests periodically, so a timeout fires up to one interval late. */
function expireRequests(listener: ListenerState, requestMs: Millis): NodeJS.Timeout {
  const intervalMs = Math.min(SWEEP_INTERVAL_MS, requestMs)
  const requestSweeps = requestMs / intervalMs
  const headerSweeps = Math.min(HEADERS_TIMEOUT_MS, requestMs) / intervalMs
  const sweep = () => {
    listener.sweeps += 1
    for (const connection of listener.connections) connection.expire(headerSweeps, requestSweeps)
  }
  return setInterval(sweep, intervalMs).unref()
}

const TOO_MANY = 'Your IP is issuing too many concurrent connections, please rate limit your calls\n'
const TOO_MANY_RESPONSE = `HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/plain\r\nContent-Length: ${TOO_MANY.length}\r\nConnection: close\r\n\r\n${TOO_MANY}`

/**
 * @returns a function that admits a connection if its client is below the limit, and counts it until it closes. The
 *   limit can change at runtime.
 */
function limitClients(
  limits: Pick<HttpLimits, 'connsPerClientMax'>,
  reportLimit: ReportLimit,
): (socket: Socket) => boolean {
  const open = new Map<string, number>()
  return (socket) => {
    const client = socket.remoteAddress ?? ''
    const count = open.get(client) ?? 0
    const max = limits.connsPerClientMax ?? 0
    if (max > 0 && count >= max) {
      reportLimit(HTTP_LIMITS.connections, { client, max })
      return false
    }
    open.set(client, count + 1)
    socket.once('close', () => {
      const remaining = open.get(client)! - 1
      if (remaining === 0) open.delete(client)
      else open.set(client, remaining)
    })
    return true
  }
}

async function close(server: Server, { connections }: ListenerState, graceMs: Millis): Promise<void> {
  if (!server.listening) return
  const graceTimer = setTimeout(() => {
    for (const connection of connections) connection.destroy()
  }, graceMs)
  await new Promise<void>((resolve) => {
    server.close(() => resolve())
    for (const connection of connections) connection.closeWhenIdle()
  })
  clearTimeout(graceTimer)
}

/** Sets the owner and mode of a Unix socket. */
async function setSocketPermissions(path: string, options: HttpLimits['socket'], server: Server): Promise<void> {
  if (options === undefined) return
  try {
    const user = options.user === '' ? process.getuid!() : await userId(options.user)
    const group = options.group === '' ? process.getgid!() : parseId(options.group, 'invalid group specified')
    await chown(path, user, group)
    if (options.mode !== '') {
      if (!/^[0-7]+$/.test(options.mode)) throw new Error(`invalid mode specified: ${options.mode}`)
      await chmod(path, Number.parseInt(options.mode, 8))
    }
  } catch (error) {
    server.close()
    throw new Error(`Failed setting up socket: ${messageOf(error)}`, { cause: error })
  }
}

/** Accepts a numeric ID, or a name from /etc/passwd. */
async function userId(user: string): Promise<number> {
  if (/^\d+$/.test(user)) return Number(user)
  const list = await readFile('/etc/passwd', 'utf8').catch(() => '')
  const line = list.split('\n').find((each) => each.startsWith(`${user}:`))
  if (line === undefined) throw new Error(`failed to look up user ${user}: user: unknown user ${user}`)
  return Number(line.split(':')[2])
}

function parseId(text: string, message: string): number {
  if (!/^\d+$/.test(text)) throw new Error(`${message}: ${text}`)
  return Number(text)
}
