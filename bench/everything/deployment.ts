/** Starts a product's durable server and client agent, with default deny and the benchmark's data. */
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { close, type Disposables } from '../../src/base/disposables.ts'
import { CACHE } from '../load.ts'
import { type Agent, makeDataFolder, type Product, startAgent } from '../table/agents.ts'
import { scoped } from '../table/scoped.ts'
import { TimedHttp } from '../table/timed-http.ts'
import { startServer } from '../table/topologies.ts'
import { countsOf, type Ids, localServices, storeData, TOKEN } from './data.ts'

export const TIMEOUT_MS = 120_000

const MANAGEMENT_TOKEN = '7f1c2a90-0000-4000-8000-000000000002'
const GOSSIP_KEY = Buffer.alloc(32, 'benchmark').toString('base64')
const COMMON = {
  encrypt: GOSSIP_KEY,
  enable_debug: true,
  telemetry: { prometheus_retention_time: '1h', disable_hostname: true },
  // The default timing, with which a busy machine causes no election.
  performance: {},
}
const acl = (tokens: object) => ({ enabled: true, default_policy: 'deny', tokens })
const SERVER = {
  ...COMMON,
  // The snapshot has this node.
  node_id: '7f1c2a90-0000-4000-8000-000000000003',
  // A single server elects itself sooner, and cannot lose a quorum.
  performance: { raft_multiplier: 1 },
  raft_logstore: { backend: 'wal' },
  connect: { enabled: true, ca_config: { csr_max_per_second: 0 } },
  acl: acl({ initial_management: MANAGEMENT_TOKEN, agent: MANAGEMENT_TOKEN }),
}

export interface Data {
  size: number
  snapshotFile: string
  ids: Ids
}

export interface Deployment {
  product: Product
  client: Agent
  http: { client: TimedHttp; server: TimedHttp }
  /** For the working directories of commands. */
  folder: string
  /** Rewrites the client agent's file of services, with this tag on each. */
  defineServices(tag: string): void
  /** Its `{names}`. */
  values: Record<string, string | number>
}

/** The snapshot is cached, so that a run of a few rows starts soon. */
export async function prepareData(consul: Product, size: number, seed: number): Promise<Data> {
  const sources = ['data.ts', 'deployment.ts'].map((name) => readFileSync(join(import.meta.dirname, name), 'utf8'))
  const folder = join(CACHE, 'everything', hash('sha256', JSON.stringify([sources, size, seed])).slice(0, 16))
  const [snapshotFile, idsFile] = [join(folder, 'data.snap'), join(folder, 'ids.json')]
  if (!existsSync(idsFile)) {
    console.error(`storing the data of size ${size}`)
    mkdirSync(folder, { recursive: true })
    await scoped(async (disposables) => {
      const server = await startServer(disposables, consul, SERVER, MANAGEMENT_TOKEN)
      const ids = await storeData(server, size, seed)
      writeFileSync(snapshotFile, await transferSnapshot(server, 'GET'))
      writeFileSync(idsFile, JSON.stringify(ids))
    })
  }
  return { size, snapshotFile, ids: JSON.parse(readFileSync(idsFile, 'utf8')) }
}

/** The client agent has served only `/v1/status/leader` when this resolves, so that other requests are first uses. */
export async function deploy(disposables: Disposables, product: Product, data: Data): Promise<Deployment> {
  const server = await startServer(disposables, product, SERVER, MANAGEMENT_TOKEN)
  await transferSnapshot(server, 'PUT', readFileSync(data.snapshotFile))
  const folder = makeDataFolder(disposables)
  const servicesFile = join(folder, 'services.json')
  const defineServices = (tag?: string) =>
    writeFileSync(servicesFile, JSON.stringify({ services: localServices(data.size, tag) }))
  defineServices()
  const serverGossip = `127.0.0.1:${server.ports.serf_lan}`
  const settings = { ...COMMON, retry_join: [serverGossip], acl: acl({ agent: TOKEN, default: TOKEN }) }
  const client = await startAgent(disposables, product, {
    role: 'client',
    server: false,
    settings,
    flags: [`-config-file=${servicesFile}`],
  })
  // Each local service has a check, and the node has `serfHealth`.
  const isSynced = async () =>
    (await server.api<unknown[]>('GET', '/v1/health/node/client')).length > countsOf(data.size).objects
  await client.until('its services in the catalog', isSynced)
  return {
    product,
    client,
    http: {
      client: disposables.adopt(connectTo(client, TOKEN), close),
      server: disposables.adopt(connectTo(server, TOKEN), close),
    },
    folder,
    defineServices,
    values: {
      token: TOKEN,
      primaryGossipKey: GOSSIP_KEY,
      snapshot: data.snapshotFile,
      serverGossip,
      serverGrpc: `127.0.0.1:${server.ports.grpc_tls}`,
      httpPort: client.ports.http,
    },
  }
}

const connectTo = ({ ports }: Agent, token: string) =>
  new TimedHttp(ports.http, token, { tls: false, timeoutMs: TIMEOUT_MS })

async function transferSnapshot(server: Agent, method: 'GET' | 'PUT', snapshot?: Buffer): Promise<Buffer> {
  const http = connectTo(server, MANAGEMENT_TOKEN)
  const { status, body } = await http
    .exchange({ method, path: '/v1/snapshot', body: snapshot })
    .finally(() => http.close())
  if (status !== 200) throw new Error(`${method} /v1/snapshot: ${status} ${body}`)
  return body
}
