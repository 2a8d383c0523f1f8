/** A durable server and a client agent on loopback, with mutual TLS on RPC, gossip encryption and default deny. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { makeTestCa, serverNames, writeAll } from '../../test/support/certificates.ts'
import { freePorts, type Ports } from '../../test/support/process.ts'
import { MANAGEMENT } from '../../test/support/secured.ts'
import { ProbedAgent } from './agent.ts'

export const ROLES = ['server', 'client'] as const
export type Role = (typeof ROLES)[number]

export interface ClusterOptions {
  /** The root of the checkout whose agents run. */
  checkout: string
  memoryLimitMb: number
}

export interface ClientTls {
  ca: string
  cert: string
  key: string
  servername: string
}

const START_TIMEOUT_MS = 60_000
/** The client agent may hold a request for a server that is gone. */
const ATTEMPT_MS = 2000
const POLL_MS = 25

export class Cluster {
  readonly ports: Record<Role, Ports & { https: number }>
  /** The certificate of a client agent. */
  readonly tls: ClientTls
  readonly #options: ClusterOptions
  readonly #folder = mkdtempSync(join(tmpdir(), 'proconsul-cost-'))
  readonly #removeFolder = () => rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 })
  readonly #agents = new Map<Role, ProbedAgent>()

  private constructor(options: ClusterOptions, ports: Cluster['ports'], tls: ClientTls) {
    this.#options = options
    this.ports = ports
    this.tls = tls
    process.once('exit', this.#removeFolder)
  }

  static async start(options: ClusterOptions): Promise<Cluster> {
    const ca = await makeTestCa()
    const server = await ca.issue(serverNames())
    const client = await ca.issue({ names: ['client.dc1.consul', 'localhost'], ips: ['127.0.0.1'] })
    const portsOf = async () => ({ ...(await freePorts()), https: (await freePorts()).http })
    const ports = { server: await portsOf(), client: await portsOf() }
    const tls = { ca: ca.cert, cert: client.cert, key: client.key, servername: 'localhost' }
    const cluster = new Cluster(options, ports, tls)
    try {
      cluster.#launch('server', cluster.#configure('server', { ca: ca.cert, cert: server.cert, key: server.key }))
      cluster.#launch('client', cluster.#configure('client', { ca: ca.cert, cert: client.cert, key: client.key }))
      await cluster.#ready()
      return cluster
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  get agents(): ProbedAgent[] {
    return [...this.#agents.values()]
  }

  /** Kills the server and starts it again, so that it replays its log. */
  async restartServer(): Promise<void> {
    await this.#agents.get('server')!.kill()
    this.#launch('server', join(this.#folder, 'server.json'))
    await this.#ready()
  }

  /** A request of the operator. A body other than bytes is sent as JSON. */
  manage(role: Role, method: string, path: string, body?: unknown): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.ports[role].http}${path}`, {
      method,
      headers: { 'X-Consul-Token': MANAGEMENT },
      body: body instanceof Uint8Array ? new Uint8Array(body) : JSON.stringify(body),
    })
  }

  /** Like `manage`, but rejects unless the status is 200. */
  async must<T = { ID: string }>(role: Role, method: string, path: string, body?: unknown): Promise<T> {
    const response = await this.manage(role, method, path, body)
    const text = await response.text()
    if (response.status !== 200)
      throw new Error(`${method} ${path.slice(0, 100)}: ${response.status} ${text.slice(0, 300)}`)
    return JSON.parse(text || 'null')
  }

  async stop(): Promise<void> {
    await Promise.all(this.agents.map((agent) => agent.kill()))
    process.off('exit', this.#removeFolder)
    this.#removeFolder()
  }

  #launch(role: Role, configFile: string): void {
    this.#agents.set(role, new ProbedAgent(role, this.#options.checkout, configFile))
  }

  async #ready(): Promise<void> {
    const deadline = Date.now() + START_TIMEOUT_MS
    const isReady = async () => {
      const { Roots } = await this.must<{ Roots: unknown[] }>('client', 'GET', '/v1/connect/ca/roots')
      await this.must('client', 'GET', '/v1/acl/token/self?consistent')
      return Roots.length > 0
    }
    while (
      !(await Promise.race([
        isReady().catch(() => false),
        delay(ATTEMPT_MS, false, { ref: false }),
        ...this.agents.map(({ lost }) => lost),
      ]))
    ) {
      if (Date.now() > deadline) throw new Error('the agents did not start')
      await delay(POLL_MS)
    }
    for (const agent of this.agents) {
      await agent.ask('pauses')
      agent.markStarted()
    }
  }

  /** @returns the path of the configuration file */
  #configure(role: Role, pems: Record<'ca' | 'cert' | 'key', string>): string {
    const files = writeAll(join(this.#folder, `${role}-tls`), pems)
    const { http, https, dns, server, serfLan, serfWan, grpc } = this.ports[role]
    const isServer = role === 'server'
    const config = {
      node_name: role,
      data_dir: join(this.#folder, role),
      bind_addr: '127.0.0.1',
      log_level: 'warn',
      server: isServer,
      bootstrap: isServer,
      retry_join: isServer ? [] : [`127.0.0.1:${this.ports.server.serfLan}`],
      retry_interval: '100ms',
      ports: { http, https, dns, server, grpc, serf_lan: serfLan, serf_wan: serfWan, grpc_tls: -1 },
      encrypt: Buffer.alloc(32, 7).toString('base64'),
      // A stalled agent must not be declared failed.
      gossip_lan: { probe_interval: '10s', probe_timeout: '5s', suspicion_mult: 100 },
      performance: { raft_multiplier: 1 },
      connect: { enabled: true },
      auto_encrypt: { allow_tls: isServer },
      tls: {
        defaults: { ca_file: files.ca, cert_file: files.cert, key_file: files.key, verify_outgoing: true },
        internal_rpc: { verify_incoming: true, verify_server_hostname: true },
      },
      acl: {
        enabled: true,
        default_policy: 'deny',
        tokens: { agent: MANAGEMENT, ...(isServer && { initial_management: MANAGEMENT }) },
      },
      // Workers would take reads off the thread that is measured.
      proconsul: {
        memory_limit_mb: this.#options.memoryLimitMb,
        read_workers: { max: 0 },
        agentless: { leases: isServer },
      },
    }
    const file = join(this.#folder, `${role}.json`)
    writeFileSync(file, JSON.stringify(config))
    return file
  }
}
