/**
 * The datacenter under test, configured as the documentation recommends: three durable servers and two client agents
 * with verified TLS, auto_encrypt, default deny and gossip encryption. Each agent has its own loopback address and all
 * use the same ports, as they would on separate machines.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeTestCa, type TestCa } from '../../support/certificates.ts'
import { freePorts, type Ports } from '../../support/process.ts'
import { Daemon } from './daemon.ts'
import type { ErrorLog } from './errors.ts'

/**
 * The source address of the operator's requests. Their errors, many of which mean "not yet", are handled by the caller.
 */
const OPERATOR_HOST = '127.0.0.2'
const ACL = { enabled: true, default_policy: 'deny', enable_token_persistence: true }
const WAIT_MS = 90_000
const POLL_MS = 200
const REQUEST_TIMEOUT_MS = 60_000

export interface Agent {
  name: string
  host: string
  /** `host:port` of its HTTPS listener. */
  address: string
  /** Its ACL token's secret. */
  token: string
  daemon: Daemon
}

export class Datacenter {
  readonly managementToken = randomUUID()
  readonly servers: Agent[]
  readonly clients: Agent[]
  readonly agents: Agent[]
  /** The servers of other clusters. */
  readonly peers: Agent[] = []
  readonly daemons: Daemon[] = []
  readonly folder: string
  readonly ports: Ports
  /** The operator's CA, which signs the servers, and the mesh roots, which sign the client agents. */
  readonly caBundleFile: string
  private readonly executable: string
  private readonly errors: ErrorLog
  private readonly authority: TestCa
  private readonly gossipKey = randomBytes(32).toString('base64')
  private caBundle = ''

  static async create(executable: string, folder: string, errors: ErrorLog): Promise<Datacenter> {
    return new Datacenter(executable, folder, errors, await freePorts(), await makeTestCa('Soak CA'))
  }

  private constructor(executable: string, folder: string, errors: ErrorLog, ports: Ports, authority: TestCa) {
    this.executable = executable
    this.folder = folder
    this.errors = errors
    errors.expectLogs([new RegExp(`Request error: .* from=${OPERATOR_HOST}:`)])
    this.ports = ports
    this.authority = authority
    this.caBundleFile = join(folder, 'ca-bundle.pem')
    this.servers = [1, 2, 3].map((n) => this.addAgent(`server-${n}`, `127.0.0.1${n}`))
    this.clients = [1, 2].map((n) => this.addAgent(`client-${n}`, `127.0.0.2${n}`))
    this.agents = [...this.servers, ...this.clients]
  }

  async start(): Promise<void> {
    writeFileSync(join(this.folder, 'ca.pem'), this.authority.cert)
    this.trust([])
    for (const server of this.servers) {
      await this.issueCertificate(server)
      this.configure(server, this.serverSettings(server))
      server.daemon.start()
    }
    const [first] = this.servers as [Agent]
    await this.until('ACLs and the mesh CA are initialized', async () => {
      await this.call(first, 'GET', '/v1/acl/token/self')
      const { Roots } = await this.call<{ Roots: { RootCert: string }[] }>(first, 'GET', '/v1/connect/ca/roots')
      this.trust(Roots.map(({ RootCert }) => RootCert))
      return Roots.length > 0
    })
    for (const agent of this.agents) {
      const NodeIdentities = [{ NodeName: agent.name, Datacenter: 'dc1' }]
      await this.call(first, 'PUT', '/v1/acl/token', { SecretID: agent.token, NodeIdentities })
    }
    await this.replicated()
    for (const server of this.servers) await this.call(server, 'PUT', '/v1/agent/token/agent', { Token: server.token })
    for (const client of this.clients) {
      this.configure(client, this.clientSettings(client))
      client.daemon.start()
    }
    await this.healthy()
  }

  /** Starts another cluster of one server, with the same settings and management token. */
  async startPeer(): Promise<Agent> {
    const peer = this.addAgent(`peer-${this.peers.length + 1}`, `127.0.0.3${this.peers.length + 1}`)
    const tokens = { initial_management: this.managementToken, agent: this.managementToken }
    this.peers.push(peer)
    await this.issueCertificate(peer)
    this.configure(peer, { ...this.serverSettings(peer), bootstrap_expect: 1, retry_join: [], acl: { ...ACL, tokens } })
    peer.daemon.start()
    return peer
  }

  async stop(): Promise<void> {
    await Promise.all(this.daemons.map((daemon) => daemon.kill()))
  }

  /** Adds a process whose log, descriptors and memory are checked. The caller starts it. */
  addDaemon(name: string, args: string[], env: Record<string, string> = {}): Daemon {
    const daemon = new Daemon({
      name,
      args,
      executable: this.executable,
      logFile: join(this.folder, `${name}.log`),
      env: { PATH: process.env.PATH ?? '', ...env },
      onLine: (line, stream) => this.errors.logged(name, line, stream),
      onUnexpectedExit: (status) => this.errors.add(name, `exited unexpectedly with ${status}`),
    })
    this.daemons.push(daemon)
    return daemon
  }

  /** Writes a file into the agent's configuration directory; it takes effect at the next start or reload. */
  configure(agent: Agent, settings: object, file = 'agent.json'): void {
    writeFileSync(join(this.folder, agent.name, 'config', file), JSON.stringify(settings, null, 2))
  }

  /** Writes a new certificate and key for a server. @returns the certificate */
  async issueCertificate({ name, host }: Agent): Promise<string> {
    const { cert, key } = await this.authority.issue({ names: ['server.dc1.consul'], ips: [host] })
    writeFileSync(join(this.folder, name, 'cert.pem'), cert)
    writeFileSync(join(this.folder, name, 'key.pem'), key)
    return cert
  }

  /** Adds mesh roots to the CA bundle of the HTTPS clients. */
  trust(roots: string[]): void {
    const added = [this.authority.cert, ...roots].filter((pem) => !this.caBundle.includes(pem.trim()))
    const text = added.map((pem) => `${pem.trim()}\n`).join('')
    this.caBundle += text
    writeFileSync(this.caBundleFile, text, { flag: 'a' })
  }

  /** An operator's request with the management token. Rejects unless the status is 200. */
  request(agent: Agent, method: string, path: string, body?: string | Uint8Array): Promise<Buffer> {
    const headers = { 'X-Consul-Token': this.managementToken, 'Content-Length': Buffer.byteLength(body ?? '') }
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS)
    const options = { method, headers, signal, ca: this.caBundle, agent: false, localAddress: OPERATOR_HOST }
    return new Promise((resolve, reject) => {
      const fail = (cause: unknown) => reject(new Error(`${agent.name}: ${method} ${path}: ${cause}`))
      request(`https://${agent.address}${path}`, options, (response) => {
        const { statusCode } = response
        buffer(response).then((bytes) => (statusCode === 200 ? resolve(bytes) : fail(`${statusCode} ${bytes}`)), fail)
      })
        .on('error', fail)
        .end(body)
    })
  }

  /** `request` with JSON both ways. */
  async call<T>(agent: Agent, method: string, path: string, body?: unknown): Promise<T> {
    return JSON.parse(String(await this.request(agent, method, path, JSON.stringify(body))) || 'null')
  }

  /** Polls until the condition holds; a rejection counts as "not yet". */
  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const deadline = Date.now() + WAIT_MS
    for (let cause = ''; ; await sleep(POLL_MS)) {
      try {
        if (await holds()) return
      } catch (error) {
        cause = `: ${error}`
      }
      if (Date.now() > deadline) throw new Error(`timed out waiting until ${what}${cause}`)
    }
  }

  /** The current leader, as one server sees it. */
  async leader(server = this.servers[0]!): Promise<Agent | undefined> {
    const address = await this.call<string>(server, 'GET', '/v1/status/leader')
    return this.servers.find(({ host }) => address.startsWith(`${host}:`))
  }

  /** Resolves once every server has applied everything that was written before the call. */
  async replicated(): Promise<void> {
    const value = randomUUID()
    const path = '/v1/kv/soak/barrier'
    await this.until('a write succeeds', () => this.call(this.servers[0]!, 'PUT', path, value))
    for (const server of this.servers) {
      await this.until(`${server.name} has caught up`, async () => {
        return (await this.call(server, 'GET', `${path}?stale&raw`)) === value
      })
    }
  }

  /** Resolves once three healthy servers vote, and every agent is alive and reaches the leader. */
  async healthy(): Promise<void> {
    await this.replicated()
    await this.until('autopilot reports three healthy voters', async () => {
      const path = '/v1/operator/autopilot/state'
      const state = await this.call<{ Healthy: boolean; FailureTolerance: number }>(this.servers[0]!, 'GET', path)
      return state.Healthy && state.FailureTolerance === 1
    })
    for (const agent of this.agents) {
      await this.until(`${agent.name} sees all nodes alive`, async () => {
        const checks = await this.call<{ CheckID: string }[]>(agent, 'GET', '/v1/health/state/passing?consistent')
        return checks.filter(({ CheckID }) => CheckID === 'serfHealth').length === this.agents.length
      })
    }
  }

  private addAgent(name: string, host: string): Agent {
    const config = join(this.folder, name, 'config')
    mkdirSync(config, { recursive: true })
    const daemon = this.addDaemon(name, ['agent', `-config-dir=${config}`])
    return { name, host, address: `${host}:${this.ports.http}`, token: randomUUID(), daemon }
  }

  private commonSettings({ name, host }: Agent) {
    const { http: https, dns, server, serfLan, serfWan, grpcTls } = this.ports
    return {
      node_name: name,
      data_dir: join(this.folder, name, 'data'),
      bind_addr: host,
      client_addr: host,
      ports: { http: -1, https, dns, server, serf_lan: serfLan, serf_wan: serfWan, grpc: -1, grpc_tls: grpcTls },
      retry_join: this.servers.map((each) => each.host),
      retry_interval: '1s',
      encrypt: this.gossipKey,
      enable_local_script_checks: true,
      telemetry: { prometheus_retention_time: '1m' },
      // The default of 5 s is too short for an overloaded machine.
      limits: { https_handshake_timeout: '30s', rpc_handshake_timeout: '30s' },
      performance: { raft_multiplier: 3 },
    }
  }

  private serverSettings(server: Agent): object {
    const files = {
      cert_file: join(this.folder, server.name, 'cert.pem'),
      key_file: join(this.folder, server.name, 'key.pem'),
    }
    return {
      ...this.commonSettings(server),
      server: true,
      bootstrap_expect: this.servers.length,
      connect: { enabled: true },
      auto_encrypt: { allow_tls: true },
      acl: { ...ACL, tokens: { initial_management: this.managementToken } },
      tls: {
        defaults: { ca_file: join(this.folder, 'ca.pem'), ...files, verify_outgoing: true },
        internal_rpc: { verify_incoming: true, verify_server_hostname: true },
      },
      // Compaction within a short run, and a retained log that reaches its final size during the warm-up.
      raft_snapshot_threshold: 512,
      raft_snapshot_interval: '5s',
      raft_trailing_logs: 512,
      proconsul: {
        agentless: { leases: true },
        external_checks: { allowed_networks: this.clients.map(({ host }) => `${host}/32`) },
      },
      autopilot: { server_stabilization_time: '1s' },
    }
  }

  private clientSettings(client: Agent): object {
    return {
      ...this.commonSettings(client),
      auto_encrypt: { tls: true, ip_san: [client.host] },
      acl: { ...ACL, tokens: { agent: client.token } },
      tls: {
        defaults: { ca_file: join(this.folder, 'ca.pem'), verify_outgoing: true },
        internal_rpc: { verify_server_hostname: true },
        grpc: { use_auto_cert: true },
      },
    }
  }
}
