/** Starts the agents of one scenario: durable, with mutual TLS, gossip encryption, default deny and default timing. */
import { randomBytes, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Disposables } from '../../src/base/disposables.ts'
import { makeTestCa, serverNames, type TestCa, writeAll } from '../../test/support/certificates.ts'
import { type Launched, launchAgent } from '../../test/support/launch.ts'
import { makeDisk } from './disk.ts'
import { type Host, Network, TIED } from './network.ts'

export const MANAGEMENT_TOKEN = randomUUID()
const APPLICATION_TOKEN = randomUUID()
const APPLICATION_RULES = `
  key_prefix "" { policy = "write" }
  session_prefix "" { policy = "write" }
  service_prefix "" { policy = "write" }
  node_prefix "" { policy = "read" }`
const GOSSIP_KEY = randomBytes(32).toString('base64')
const REQUEST_TIMEOUT_MS = 10_000

export interface Agent extends Host {
  name: string
  process: Launched
  /** Starts it again after its exit. */
  relaunch(): void
  /** The paths of its disks. */
  data: string
  logs: string
}

export interface Agents {
  network: Network
  folder: string
  servers: Agent[]
  /** The client agent at which the probes run. */
  client: Agent
  /** A second client agent, or the server of a second datacenter. */
  extra?: Agent
}

export interface Layout {
  /** The role of the client agent's server. */
  via: 'leader' | 'follower'
  extra?: 'client' | 'datacenter'
  /** The disks that are loop mounts. `logs` also sets `log_file`. */
  disks?: 'data' | 'logs'
}

export interface CallOptions {
  body?: object | string
  token?: string
  timeoutMs?: number
}

/** Calls the HTTP API, by default as the application. Rejects unless the status is 200 or 404. */
export async function call<T>(
  agent: Host,
  method: 'GET' | 'PUT' | 'POST',
  path: string,
  { body, token = APPLICATION_TOKEN, timeoutMs = REQUEST_TIMEOUT_MS }: CallOptions = {},
): Promise<{ value: T | undefined; index: number }> {
  const [headers, signal] = [{ 'X-Consul-Token': token }, AbortSignal.timeout(timeoutMs)]
  const sent = request({ host: agent.apiAddress, port: 8500, method, path: `/v1/${path}`, headers, signal })
  // An error after the headers also rejects `text`.
  sent.on('error', () => {}).end(typeof body === 'object' ? JSON.stringify(body) : body)
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const content = await text(response)
  const index = Number(response.headers['x-consul-index'] ?? 0)
  if (response.statusCode === 404 && method === 'GET') return { value: undefined, index }
  if (response.statusCode !== 200) throw new Error(`${method} ${path}: ${response.statusCode} ${content}`)
  return { value: JSON.parse(content || 'null'), index }
}

export interface Setup {
  disposables: Disposables
  command: string
  folder: string
  /** Receives each agent's output. */
  logFolder?: string
  layout: Layout
}

export async function startCluster(setup: Setup): Promise<Agents> {
  const { layout, folder } = setup
  const network = new Network(layout.extra ? 5 : 4)
  const ca = await makeTestCa()
  const retry_join = network.hosts.slice(0, 3).map(({ address }) => address)
  const start = (n: number, name: string, settings: Settings) => startAgent(setup, network, ca, n, name, settings)

  const servers = await Promise.all(
    [0, 1, 2].map((n) => start(n, `server-${n + 1}`, { server: true, bootstrap_expect: 3, retry_join })),
  )
  await createApplicationToken(servers[0]!)
  const remote = { server: true, bootstrap_expect: 1, datacenter: 'dc2', retry_join_wan: retry_join }
  const [client, extra] = await Promise.all([
    start(3, 'client', { retry_join }),
    layout.extra && (layout.extra === 'client' ? start(4, 'client-2', { retry_join }) : start(4, 'remote', remote)),
  ])
  return { network, folder, servers, client, extra }
}

async function createApplicationToken(server: Agent): Promise<void> {
  const token = MANAGEMENT_TOKEN
  const isReady = async () => (await call(server, 'GET', 'acl/token/self', { token })).value !== undefined
  await server.process.until('a leader with ACLs', isReady, { pollMs: 500 })
  const Name = 'application'
  await call(server, 'PUT', 'acl/policy', { token, body: { Name, Rules: APPLICATION_RULES } })
  await call(server, 'PUT', 'acl/token', { token, body: { SecretID: APPLICATION_TOKEN, Policies: [{ Name }] } })
}

type Settings = { server?: boolean; datacenter?: string } & Record<string, unknown>

async function startAgent(
  { disposables, command, folder, logFolder, layout }: Setup,
  network: Network,
  ca: TestCa,
  hostIndex: number,
  name: string,
  settings: Settings,
): Promise<Agent> {
  const host = network.hosts[hostIndex]!
  const home = join(folder, name)
  const { cert, key } = await ca.issue(settings.server ? serverNames(settings.datacenter) : {})
  const files = writeAll(home, { ca_file: ca.cert, cert_file: cert, key_file: key })
  const paths = { data: join(home, 'data'), logs: join(home, 'logs') }
  if (layout.disks) makeDisk(paths[layout.disks])
  const tokens = settings.server
    ? { [settings.datacenter ? 'replication' : 'initial_management']: MANAGEMENT_TOKEN }
    : { default: APPLICATION_TOKEN }
  const config = {
    node_name: name,
    primary_datacenter: 'dc1',
    data_dir: join(paths.data, 'consul'),
    ...(layout.disks === 'logs' && { log_file: `${paths.logs}/` }),
    bind_addr: host.address,
    client_addr: host.apiAddress,
    encrypt: GOSSIP_KEY,
    tls: {
      internal_rpc: { ...files, verify_incoming: true, verify_outgoing: true, verify_server_hostname: true },
    },
    acl: { enabled: true, default_policy: 'deny', tokens: { ...tokens, agent: MANAGEMENT_TOKEN } },
    // Only for the first join.
    retry_interval: '1s',
    retry_interval_wan: '1s',
    // All probes come from one address, and their requests pile up during an outage.
    limits: { http_max_conns_per_client: 2000 },
    ...settings,
  }
  const file = join(home, 'agent.json')
  writeFileSync(file, JSON.stringify(config))
  const launch = () => launchAgent([...TIED, ...network.within(host, command)], [`-config-file=${file}`])
  const agent: Agent = {
    ...host,
    ...paths,
    name,
    process: launch(),
    relaunch() {
      agent.process = launch()
    },
  }
  disposables.defer(async () => {
    const { process } = agent
    await process.kill()
    if (logFolder === undefined) return
    mkdirSync(logFolder, { recursive: true })
    writeFileSync(join(logFolder, `${name}.log`), process.output())
  })
  return agent
}
