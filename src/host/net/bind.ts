/** Binds a server to a TCP address or a Unix socket. */

import { once } from 'node:events'
import { closeSync, existsSync } from 'node:fs'
import { chmod, chown, readFile, rm, stat } from 'node:fs/promises'
import { type AddressInfo, type Server, Socket } from 'node:net'
import { dirname } from 'node:path'
import { messageOf } from '../../base/message-of.ts'
import { socketPath } from '../../base/net/host-port.ts'
import type { Address, SocketPermissions } from '../host.ts'
import { descriptorOfSocket } from '../process/descriptors.ts'
import { isWindows } from '../process/platform/os.ts'
import {
  detachConnection,
  type KeptConnection,
  keepConnection,
  registerListener,
  takeConnections,
  takeListener,
} from './kept-sockets.ts'
import { bindDualStack, isWildcard, unmapPeer } from './wildcard.ts'

/** Linux's default maximum. With Node's default of 511, a mass reconnect waits for SYN retransmissions. */
export const BACKLOG = 4096

export interface BoundServer {
  address: Address
  /** Leaves all further connections to the next program. */
  stopServing(): void
  /** Resolves when the server's connections have closed too, unless it has stopped serving. */
  close(): Promise<void>
}

const NO_INPUT = new Uint8Array(0)

/**
 * After a restart, continues with the previous program's socket and connections. Rejects with the system error
 * (EADDRINUSE, EACCES, EADDRNOTAVAIL).
 */
export async function bindServer(server: Server, bind: Address, permissions?: SocketPermissions): Promise<BoundServer> {
  const path = socketPath(bind.host)
  if (isWildcard(bind.host)) server.prependListener('connection', unmapPeer)
  let kept = takeListener('stream', bind)
  if (kept !== undefined && path !== undefined && !existsSync(path)) kept = void closeSync(kept.fd)
  if (kept === undefined) await listen(server, bind, path)
  else await once(server.listen({ fd: kept.fd }, BACKLOG), 'listening')
  // A failed accept (too many open files) must not stop the server for existing connections.
  server.on('error', () => {})
  if (path !== undefined) await setSocketPermissions(path, permissions, server)
  const bound = path === undefined ? (server.address() as AddressInfo) : { address: bind.host, port: 0 }
  const address = { host: isWildcard(bind.host) ? bind.host : bound.address, port: bound.port }
  serveKept(server, takeConnections(address))

  let isServing = true
  // The server goes on accepting, since libuv would remove the file of a Unix socket that it closes.
  function stopServing(): void {
    isServing = false
    server.removeAllListeners('connection')
    server.on('connection', (socket) => keepConnection(detachConnection(socket, NO_INPUT, address)))
  }
  const fd = descriptorOfSocket(server) ?? -1
  const unregister = registerListener({ fd, network: 'stream', requested: bind, bound: address }, stopServing)
  return {
    address,
    stopServing,
    async close() {
      unregister()
      if (!isServing) return
      await new Promise((resolve) => server.close(resolve))
      if (kept !== undefined && path !== undefined) await rm(path, { force: true })
    },
  }
}

async function listen(server: Server, bind: Address, path: string | undefined): Promise<void> {
  if (path !== undefined) {
    // Node.js would take the path for a named pipe.
    if (isWindows) throw new Error('Unix sockets are not supported on Windows: use an IP address')
    // Remove a stale socket of a previous run.
    await rm(path, { force: true })
    // Fail with ENOENT if the directory is missing; Node's listen would report EACCES.
    await stat(dirname(path))
  }
  await bindDualStack(bind.host, (host) => {
    server.listen({ backlog: BACKLOG, ...(path === undefined ? { host, port: bind.port } : { path }) })
    return once(server, 'listening')
  })
}

/** Like new connections, they arrive after the caller has got its listener. */
function serveKept(server: Server, connections: readonly KeptConnection[]): void {
  for (const { fd, unread } of connections) {
    setImmediate(() => {
      const socket = new Socket({ fd, allowHalfOpen: true, readable: true, writable: true })
      if (unread.length > 0) socket.unshift(unread)
      server.emit('connection', socket)
    })
  }
}

/** Sets the owner and mode of a Unix socket. */
async function setSocketPermissions(
  path: string,
  options: SocketPermissions | undefined,
  server: Server,
): Promise<void> {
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
