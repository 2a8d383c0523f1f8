/** The clusters that the benchmark runs. All servers are durable. */
import { randomBytes, randomUUID } from 'node:crypto'
import type { Disposables } from '../../src/base/disposables.ts'
import { makeTestCa, type Pair, serverNames, writeAll } from '../../test/support/certificates.ts'
import { type Agent, makeDataFolder, type Product, startAgent } from './agents.ts'
import { storeSmallData } from './data.ts'

export interface Cluster {
  /** The first is the leader. */
  agents: Agent[]
  /** The application's token. A cluster that has one serves HTTPS. */
  token?: string
}

/** Default timing, and Consul's fastest log store. */
const PRODUCTION_RAFT = { performance: {}, raft_logstore: { backend: 'wal' } }

export const TOPOLOGIES = {
  secured: startSecured,
  plain: startPlain,
  three: startThree,
  'three-wal': (disposables: Disposables, product: Product) => startThree(disposables, product, PRODUCTION_RAFT),
}
export type Topology = keyof typeof TOPOLOGIES

const APPLICATION_RULES = `
  key_prefix "bench/" { policy = "write" }
  service_prefix "" { policy = "read" }
  node_prefix "" { policy = "read" }`
const AGENT_RULES = `
  node_prefix "client" { policy = "write" }
  service_prefix "" { policy = "read" }`

/** The settings and tokens of a cluster with mutual TLS on RPC, HTTPS, gossip encryption and default deny. */
export interface Security {
  managementToken: string
  /** The application's. */
  token: string
  server: object
  /** For a client agent whose name starts with "client". */
  client: object
  createTokens(server: Agent): Promise<void>
}

export async function makeSecurity(disposables: Disposables): Promise<Security> {
  const [managementToken, agentToken, token] = [randomUUID(), randomUUID(), randomUUID()]
  const ca = await makeTestCa()
  const encrypt = randomBytes(32).toString('base64')
  const settings = ({ cert, key }: Pair, tokens: object) => {
    const files = writeAll(makeDataFolder(disposables), { ca_file: ca.cert, cert_file: cert, key_file: key })
    return {
      encrypt,
      tls: {
        defaults: { ...files, verify_outgoing: true },
        internal_rpc: { verify_incoming: true, verify_server_hostname: true },
      },
      acl: { enabled: true, default_policy: 'deny', tokens },
    }
  }
  const clientCertificate = await ca.issue({ names: ['client.dc1.consul', 'localhost'], ips: ['127.0.0.1'] })
  return {
    managementToken,
    token,
    server: settings(await ca.issue(serverNames()), { initial_management: managementToken, agent: managementToken }),
    // DNS queries carry no token, and use the agent's default one.
    client: settings(clientCertificate, { agent: agentToken, default: token }),
    async createTokens(server) {
      await server.api('PUT', '/v1/acl/policy', { Name: 'application', Rules: APPLICATION_RULES })
      await server.api('PUT', '/v1/acl/token', { SecretID: token, Policies: [{ Name: 'application' }] })
      await server.api('PUT', '/v1/acl/policy', { Name: 'agent', Rules: AGENT_RULES })
      await server.api('PUT', '/v1/acl/token', { SecretID: agentToken, Policies: [{ Name: 'agent' }] })
    },
  }
}

/** One server and one client agent, secured. */
async function startSecured(disposables: Disposables, product: Product, extra: object = {}): Promise<Cluster> {
  const security = await makeSecurity(disposables)
  const { managementToken, token } = security
  const server = await startServer(disposables, product, { ...extra, ...security.server }, managementToken)
  await security.createTokens(server)
  await storeSmallData(server)
  const client = await startClient(
    disposables,
    product,
    server,
    'client',
    { ...extra, ...security.client },
    managementToken,
  )
  return { agents: [server, client], token }
}

/** One server, without TLS and ACLs. */
async function startPlain(disposables: Disposables, product: Product): Promise<Cluster> {
  const server = await startServer(disposables, product)
  await storeSmallData(server)
  return { agents: [server] }
}

/** Three voters, without TLS and ACLs. */
async function startThree(disposables: Disposables, product: Product, extra: object = {}): Promise<Cluster> {
  const agents = await startServers(disposables, product, extra)
  await storeSmallData(agents[0]!)
  return { agents }
}

/** Starts three voters. @returns the leader first */
export async function startServers(
  disposables: Disposables,
  product: Product,
  extra: object = {},
  managementToken?: string,
): Promise<Agent[]> {
  const servers: Agent[] = []
  for (const role of ['server-1', 'server-2', 'server-3']) {
    const settings = { bootstrap_expect: 3, retry_join: servers.map(gossipAddress), ...extra }
    servers.push(await startAgent(disposables, product, { role, server: true, settings, managementToken }))
  }
  for (const server of servers) await server.until('three servers in the catalog', () => hasNodes(server, 3))
  const address = await servers[0]!.api<string>('GET', '/v1/status/leader')
  const leader = servers.find(({ ports }) => address.endsWith(`:${ports.server}`))
  if (leader === undefined) throw new Error(`${product.name}: the cluster lost its leader`)
  const followers = servers.filter((server) => server !== leader)
  return [{ ...leader, role: 'leader' }, ...followers.map((agent, i) => ({ ...agent, role: `follower-${i + 1}` }))]
}

/** Starts three secured voters with default timing and Consul's fastest log store. @returns the leader first */
export async function startProductionServers(
  disposables: Disposables,
  product: Product,
): Promise<{ agents: Agent[]; security: Security }> {
  const security = await makeSecurity(disposables)
  const settings = { ...security.server, ...PRODUCTION_RAFT }
  const agents = await startServers(disposables, product, settings, security.managementToken)
  await security.createTokens(agents[0]!)
  return { agents, security }
}

/** Starts a single server, and resolves once it leads. */
export async function startServer(
  disposables: Disposables,
  product: Product,
  settings: object = {},
  managementToken?: string,
): Promise<Agent> {
  const options = { role: 'server', server: true, settings: { bootstrap: true, ...settings }, managementToken }
  const server = await startAgent(disposables, product, options)
  await server.until('leadership', () => hasNodes(server, 1))
  return server
}

/** Starts a client agent, and resolves once its RPCs reach the server. */
export async function startClient(
  disposables: Disposables,
  product: Product,
  server: Agent,
  role: string,
  settings: object = {},
  managementToken?: string,
): Promise<Agent> {
  const options = {
    role,
    server: false,
    settings: { retry_join: [gossipAddress(server)], ...settings },
    managementToken,
  }
  const client = await startAgent(disposables, product, options)
  await client.until('a server', () => hasNodes(client, 1))
  return client
}

const gossipAddress = ({ ports }: Agent) => `127.0.0.1:${ports.serf_lan}`

async function hasNodes(agent: Agent, count: number): Promise<boolean> {
  return (await agent.api<unknown[]>('GET', '/v1/catalog/nodes')).length >= count
}
