/** Picks free ports of 127.0.0.1 for the agents of tests and benchmarks. */
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'

export interface Ports {
  http: number
  dns: number
  server: number
  serfLan: number
  serfWan: number
  /** An agent listens on these only with the option `grpc`. */
  grpc: number
  grpcTls: number
}

/**
 * Below the ephemeral range (32768 and up on Linux), where an outgoing connection could take a port before the agent
 * binds it.
 */
const PORTS = { from: 12_000, to: 31_999 }

/** The default ports of sidecars and exposed checks, and Envoy's admin port, which tests bind without picking them. */
const isReserved = (port: number) => (port >= 21_000 && port <= 21_755) || port === 19_000 || port === 19_001

/**
 * Test files run concurrently in separate processes. Each process owns one share, the ports with one remainder modulo
 * this number, so that a port stays free until its agent binds or rebinds it.
 */
const SHARES = 50
const PORTS_PER_SHARE = (PORTS.to - PORTS.from + 1) / SHARES
let ownShare: Promise<number> | undefined
const handedOut = new Set<number>()

export async function pickPorts(count: number): Promise<number[]> {
  ownShare ??= lockShare()
  const share = await ownShare
  const found = new Set<number>()
  while (found.size < count) {
    const port = PORTS.from + randomInt(1, PORTS_PER_SHARE) * SHARES + share
    if (handedOut.has(port) || isReserved(port)) continue
    handedOut.add(port)
    if (await isFree(port)) found.add(port)
    // Only the oldest becomes available again: recent ones may not be bound yet.
    if (handedOut.size > PORTS_PER_SHARE / 2) handedOut.delete(handedOut.values().next().value!)
  }
  return [...found]
}

/**
 * The lock of a share is a listener on its first port. Unlike a file, it is released however the process ends, and it
 * excludes exactly the processes that share the ports: those of all users, in one network namespace.
 */
async function lockShare(): Promise<number> {
  for (let n = 0; n < SHARES; n++) {
    const share = (process.pid + n) % SHARES
    const lock = createServer((socket) => socket.destroy()).unref()
    try {
      await once(lock.listen(PORTS.from + share, '127.0.0.1'), 'listening')
      return share
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    }
  }
  throw new Error(`no free ports: ${SHARES} other processes have locked them all`)
}

/** Picks the ports of one agent. */
export async function freePorts(): Promise<Ports> {
  const [http, dns, server, serfLan, serfWan, grpc, grpcTls] = await pickPorts(7)
  return {
    http: http!,
    dns: dns!,
    server: server!,
    serfLan: serfLan!,
    serfWan: serfWan!,
    grpc: grpc!,
    grpcTls: grpcTls!,
  }
}

/** The flags for all ports but those of gRPC. Client agents need no `serfWan`. */
export function portFlags(ports: Pick<Ports, 'http' | 'dns' | 'server' | 'serfLan'> & { serfWan?: number }): string[] {
  return [
    `-http-port=${ports.http}`,
    `-dns-port=${ports.dns}`,
    `-server-port=${ports.server}`,
    `-serf-lan-port=${ports.serfLan}`,
    ...(ports.serfWan === undefined ? [] : [`-serf-wan-port=${ports.serfWan}`]),
  ]
}

/** Checks both TCP and UDP, since DNS and gossip need both. */
async function isFree(port: number): Promise<boolean> {
  const server = createServer()
  const socket = createSocket('udp4')
  try {
    await new Promise<void>((done, fail) => server.once('error', fail).listen(port, '127.0.0.1', done))
    await new Promise<void>((done, fail) => socket.once('error', fail).bind(port, '127.0.0.1', done))
    return true
  } catch {
    return false
  } finally {
    server.close()
    socket.close()
  }
}
