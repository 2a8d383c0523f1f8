/** Picks free ports of 127.0.0.1 for the agents of tests and benchmarks. */
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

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

/**
 * Test files run concurrently in separate processes. Each process uses only the ports congruent to its PID modulo this
 * number, and claims them against processes with the same remainder, so that a port stays free until the agent binds or
 * rebinds it.
 */
const SHARES = 50
const handedOut = new Set<number>()

export async function pickPorts(count: number): Promise<number[]> {
  const found = new Set<number>()
  const each = Math.floor((PORTS.to - PORTS.from + 1) / SHARES)
  while (found.size < count) {
    const port = PORTS.from + randomInt(each) * SHARES + (process.pid % SHARES)
    if (handedOut.has(port)) continue
    handedOut.add(port)
    if (claim(port) && (await isFree(port))) found.add(port)
    // Only the oldest becomes available again: recent ones may not be bound yet.
    if (handedOut.size > each / 2) handedOut.delete(handedOut.values().next().value!)
  }
  return [...found]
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

/** Holds one claim file per port with the owner's PID. Claims of exited processes are ignored. */
const CLAIMS = join(tmpdir(), 'proconsul-ports')
const claimed: string[] = []

/** Claims a port for this process until it exits. */
function claim(port: number): boolean {
  const path = join(CLAIMS, String(port))
  const own = String(process.pid)
  try {
    if (claimed.length === 0) mkdirSync(CLAIMS, { recursive: true })
    if (existsSync(path)) {
      const owner = readFileSync(path, 'utf8')
      if (owner === own) return true
      if (isAlive(Number(owner))) return false
      rmSync(path, { force: true })
    }
    writeFileSync(path, own, { flag: 'wx' })
    if (claimed.length === 0) {
      process.once('exit', () => {
        for (const each of claimed) rmSync(each, { force: true })
      })
    }
    claimed.push(path)
    return true
  } catch (error) {
    // EEXIST means that another process won. Other errors mean that the folder is another user's, so proceed without a
    // claim.
    return (error as NodeJS.ErrnoException).code !== 'EEXIST'
  }
}

function isAlive(pid: number): boolean {
  try {
    return pid === 0 || process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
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
