/** Clusters for the peering benchmark: durable servers with ACLs and default deny, and `raft_multiplier = 1`. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { pickPorts } from '../../test/support/ports.ts'
import { CACHE } from '../load.ts'
import { type ReadyAgent, startOnPorts } from '../targets.ts'

const TOKEN = '11111111-1111-1111-1111-111111111111'
const POLL_MS = 10
const WAIT_MS = 150_000
const connections = new Agent({ keepAlive: true })

export interface Server {
  /** HTTP, DNS, server, LAN, WAN and gRPC TLS. */
  ports: number[]
  process: ReadyAgent
  restart(): Promise<void>
}

export interface Cluster {
  name: string
  servers: Server[]
  stop(): Promise<void>
}

/** Rejects unless the status is 200. */
export function call<T>(
  server: Server,
  method: string,
  path: string,
  body?: object,
): Promise<{ body: T; index: number }> {
  return new Promise((done, fail) => {
    const options = { method, agent: connections, headers: { 'X-Consul-Token': TOKEN } }
    const sent = request(`http://127.0.0.1:${server.ports[0]}${path}`, options, async (response) => {
      try {
        const text = Buffer.concat(await response.toArray()).toString()
        if (response.statusCode !== 200) throw new Error(`${method} ${path}: ${response.statusCode} ${text}`)
        done({ body: JSON.parse(text || 'null'), index: Number(response.headers['x-consul-index']) })
      } catch (error) {
        fail(error)
      }
    })
    sent.on('error', fail).end(body && JSON.stringify(body))
  })
}

/** Polls until the condition is true. An error counts as false. @returns when that was */
export async function until(what: string, condition: () => Promise<unknown>): Promise<number> {
  let last: unknown
  for (const end = performance.now() + WAIT_MS; performance.now() < end; await sleep(POLL_MS)) {
    try {
      if (await condition()) return performance.now()
    } catch (error) {
      last = error
    }
  }
  throw new Error(`timed out until ${what}`, { cause: last })
}

export async function startCluster(command: string, name: string, size = 1): Promise<Cluster> {
  const folder = mkdtempSync(join(CACHE, 'peering-'))
  const free = await pickPorts(6 * size)
  const portsOf = (i: number) => free.slice(6 * i, 6 * i + 6)
  const servers: Server[] = []
  const stop = async () => {
    await Promise.all(servers.map(({ process }) => process.kill()))
    rmSync(folder, { recursive: true, force: true })
  }

  async function start(i: number): Promise<void> {
    const [file, ports] = [join(folder, `${i}.json`), portsOf(i)]
    const settings = {
      server: true,
      bootstrap_expect: size,
      datacenter: name,
      node_name: `bench-${name}-${i}`,
      log_level: 'err',
      data_dir: join(folder, String(i)),
      ports: { grpc_tls: ports[5] },
      connect: { enabled: true },
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN, agent: TOKEN } },
      performance: { raft_multiplier: 1 },
      autopilot: { server_stabilization_time: '1s', cleanup_dead_servers: false },
      retry_join: Array.from({ length: size }, (_, other) => `127.0.0.1:${portsOf(other)[3]}`).toSpliced(i, 1),
      retry_interval: '500ms',
    }
    writeFileSync(file, JSON.stringify(settings))
    const run = () => startOnPorts([command], [`-config-file=${file}`], ports, TOKEN)
    const server: Server = {
      ports,
      process: await run(),
      async restart() {
        server.process = await run()
      },
    }
    servers.push(server)
  }

  try {
    await Promise.all(Array.from({ length: size }, (_, i) => start(i)))
    await until(`${name} has a CA`, async () => {
      return (await call<{ Roots: unknown[] }>(servers[0]!, 'GET', '/v1/connect/ca/roots')).body.Roots.length > 0
    })
    await until(`${name} lists its servers`, async () => {
      return (await call<unknown[]>(servers[0]!, 'GET', '/v1/catalog/service/consul')).body.length === size
    })
  } catch (error) {
    await stop()
    throw error
  }
  return { name, servers, stop }
}

export async function peer(acceptor: Cluster, dialer: Cluster): Promise<void> {
  const [accepting, dialing] = [acceptor.servers[0]!, dialer.servers[0]!]
  // Consul's servers get their peering certificate a moment after the CA exists.
  await until('the peering is established', async () => {
    const { body } = await call<object>(accepting, 'POST', '/v1/peering/token', { PeerName: dialer.name })
    return call(dialing, 'POST', '/v1/peering/establish', { PeerName: acceptor.name, ...body })
  })
  await until('the peering is active', async () => {
    return (await call<{ State: string }>(accepting, 'GET', `/v1/peering/${dialer.name}`)).body.State === 'ACTIVE'
  })
}

export async function exportAll(from: Cluster, ...to: Cluster[]): Promise<void> {
  const Services = [{ Name: '*', Consumers: to.map(({ name }) => ({ Peer: name })) }]
  await call(from.servers[0]!, 'PUT', '/v1/config', { Kind: 'exported-services', Name: 'default', Services })
}

/** Starts the clusters at once, and stops them after `use`. */
export async function withClusters<T>(
  starting: Promise<Cluster>[],
  use: (...clusters: Cluster[]) => Promise<T>,
): Promise<T> {
  try {
    return await use(...(await Promise.all(starting)))
  } finally {
    for (const each of await Promise.allSettled(starting)) if (each.status === 'fulfilled') await each.value.stop()
  }
}
