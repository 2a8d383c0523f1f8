/**
 * The agents of a run, all with default deny: three servers and a client agent, and a secondary datacenter's server.
 */
import { crc32 } from 'node:zlib'
import { textLine } from '../../../src/base/logging/log-lines.ts'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import { World } from '../../../src/sim/world.ts'
import { loggedExceptions } from '../../support/leaks.ts'
import { bodyOf, Machine } from '../agents/machine.ts'
import { IpNetwork } from '../agents/network.ts'

export const ROOT = '00000000-0000-4000-8000-00000000ffff'
const SERVER_IPS = ['192.0.2.1', '192.0.2.2', '192.0.2.3']
const REQUEST_TIMEOUT_MS: Millis = 10_000

export interface Result {
  /** 0 if the connection failed, or timed out. */
  status: number
  body: Buffer
}

export interface Tracing {
  /** Receives the writes, faults and observations, and the agents' logs. */
  print?: ((line: string) => void) | undefined
  /** Also prints the size and checksum of every packet, segment and HTTP response. */
  withTraffic?: boolean
}

export interface ClusterOptions extends Tracing {
  /** Used for DNS. */
  defaultToken: string
}

export class Cluster {
  readonly world = new World()
  readonly random: Random
  readonly network: IpNetwork
  readonly servers: Machine[]
  readonly client: Machine
  readonly secondary: Machine
  /** The writes, faults and observations so far. */
  readonly trace: string[] = []
  readonly violations: string[] = []
  readonly usesDnsCache: boolean
  readonly #options: ClusterOptions

  constructor(seed: number, options: ClusterOptions) {
    this.random = seededRandom(seed)
    this.network = new IpNetwork(this.world, this.random.int(2 ** 31))
    this.#options = options
    if (options.withTraffic)
      this.network.observe = (route, content) =>
        options.print?.(`${this.#time()} ${route} ${content.length} ${crc32(content)}`)
    this.usesDnsCache = seed % 2 === 0
    // With few entries between snapshots, servers restart and catch up from one.
    const snapshots = { raft_snapshot_threshold: 8, raft_snapshot_interval: '2s', raft_trailing_logs: 2 }
    const server = { server: true, bootstrap_expect: 3, retry_join: SERVER_IPS, ...(this.chance(0.7) && snapshots) }
    this.servers = SERVER_IPS.map((ip, i) => this.#machine(`s${i + 1}`, ip, server))
    this.client = this.#machine('client', '192.0.2.4', {
      retry_join: SERVER_IPS,
      use_streaming_backend: seed % 5 !== 0,
    })
    this.secondary = this.#machine('secondary', '192.0.2.5', {
      server: true,
      bootstrap_expect: 1,
      datacenter: 'dc2',
      retry_join_wan: SERVER_IPS,
    })
  }

  get machines(): Machine[] {
    return [...this.servers, this.client, this.secondary]
  }

  #machine(name: string, ip: string, own: Record<string, unknown>): Machine {
    const { defaultToken, print } = this.#options
    const tokens = { initial_management: ROOT, agent: ROOT, replication: ROOT, default: defaultToken }
    const settings = {
      node_name: name,
      bind_addr: ip,
      primary_datacenter: 'dc1',
      acl: { enabled: true, default_policy: 'deny', enable_token_replication: this.chance(0.5), tokens },
      performance: { raft_multiplier: 1 },
      ports: { grpc: 8502, grpc_tls: -1 },
      dns_config: { use_cache: this.usesDnsCache },
      telemetry: { enable_host_metrics: false },
      retry_interval: '1s',
      retry_interval_wan: '1s',
      ...own,
    }
    return new Machine(this.network, this.random.int(2 ** 31), settings, (record) => {
      if (print === undefined && record.level !== 'error') return
      const line = `${name} ${textLine(record, 0).replace(/^\S+ /, '')}`
      print?.(`${this.#time()}     ${line}`)
      if (loggedExceptions(line).length > 0) this.fail(`exception: ${line}`)
    })
  }

  #time(): string {
    return (this.world.now / 1000).toFixed(3)
  }

  note(text: string): void {
    const line = `${this.#time()} ${text}`
    this.trace.push(line)
    this.#options.print?.(line)
  }

  fail(violation: string): void {
    this.note(`VIOLATION ${violation}`)
    this.violations.push(`at ${this.#time()} s: ${violation}`)
  }

  chance(probability: number): boolean {
    return this.random.float() < probability
  }

  pick<T>(items: readonly T[]): T {
    return items[this.random.int(items.length)]!
  }

  sleep(ms: Millis): Promise<void> {
    return new Promise((done) => this.world.after(ms, done))
  }

  /** Polls a condition. @returns whether it came to hold in time */
  async within(ms: Millis, holds: () => boolean | Promise<boolean>): Promise<boolean> {
    const deadline = this.world.now + ms
    while (!(await holds())) {
      if (this.world.now >= deadline) return false
      await this.sleep(100)
    }
    return true
  }

  /** One request with a timeout. A body that is an object is sent as JSON. */
  send(at: Machine, method: string, url: string, content: object | string = '', token = ROOT): Promise<Result> {
    const body = typeof content === 'string' || content instanceof Uint8Array ? content : JSON.stringify(content)
    const result = at
      .request(url, { method, body, headers: { 'x-consul-token': token } })
      .then(async (response) => ({ status: response.status, body: await bodyOf(response) }))
    return Promise.race([result, this.sleep(REQUEST_TIMEOUT_MS).then(() => ({ status: 0, body: Buffer.of() }))])
  }

  async leader(): Promise<Machine | undefined> {
    for (const server of this.servers) {
      const { body } = await this.send(server, 'GET', '/v1/status/leader?stale')
      if (body.includes(server.ip)) return server
    }
    return undefined
  }

  /** Whether every agent reaches the primary's leader again, and every server has applied the leader's log. */
  async isHealthy(): Promise<boolean> {
    const indexes = new Set<string>()
    for (const machine of this.machines) {
      if ((await this.send(machine, 'GET', '/v1/catalog/nodes?consistent&dc=dc1')).status !== 200) return false
      if (!this.servers.includes(machine)) continue
      const { status, body } = await this.send(machine, 'GET', '/v1/agent/self')
      if (status !== 200) return false
      indexes.add(/"applied_index": ?"(\d+)"/.exec(String(body))![1]!)
    }
    return indexes.size === 1
  }
}
