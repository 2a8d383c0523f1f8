/**
 * A sample datacenter for screenshots and browser tests: a shop with 30 services, five of them failing, a mesh with
 * gateways, keys, ACLs and a prepared query. It is written through the HTTP API, so Consul 1.16.4 accepts it too.
 * The nodes exist only in the catalog; nothing connects to their addresses.
 */
import { generateKeyPairSync } from 'node:crypto'
import type { SecuredAgent } from '../../support/secured.ts'
import { CONFIG_ENTRIES, KEYS, POLICIES } from './sample-settings.ts'

type Writer = Pick<SecuredAgent, 'must' | 'request'>
type Status = 'warning' | 'critical'

interface SampleService {
  port: number
  /** The number of instances. */
  count: number
  tags?: string[]
  /** Nodes are named after their pool; `app` by default. */
  pool?: keyof typeof POOLS
  /** Gives each instance a sidecar with these upstreams. */
  upstreams?: string[]
  kind?: string
  source?: string
  /** The status and output of the last instances. */
  failing?: [Status, string][]
}

const POOLS = { app: 6, db: 3, edge: 2 }
const UNAVAILABLE = 'HTTP GET http://localhost:8080/health: 503 Service Unavailable Output: '

export const SERVICES: Readonly<Record<string, SampleService>> = {
  accounts: { port: 8080, count: 2, tags: ['v7'], upstreams: ['postgres'], source: 'kubernetes' },
  analytics: { port: 8123, count: 1, tags: ['batch'], source: 'nomad' },
  api: { port: 8080, count: 4, tags: ['v2', 'http'], upstreams: ['accounts', 'cart', 'catalog', 'checkout', 'search'] },
  auth: { port: 8443, count: 3, tags: ['oidc', 'v3'], upstreams: ['accounts'], source: 'kubernetes' },
  billing: { port: 8080, count: 2, tags: ['v19'], upstreams: ['postgres'] },
  cart: { port: 8081, count: 3, tags: ['v41'], upstreams: ['redis'], source: 'kubernetes' },
  catalog: { port: 8080, count: 3, tags: ['v28'], upstreams: ['postgres'], source: 'kubernetes' },
  checkout: {
    port: 8080,
    count: 3,
    tags: ['v12', 'canary'],
    upstreams: ['cart', 'payments', 'inventory'],
    failing: [['critical', `${UNAVAILABLE}no connection to payments`]],
  },
  elasticsearch: { port: 9200, count: 3, tags: ['v8', 'data'], pool: 'db' },
  grafana: { port: 3000, count: 1, tags: ['monitoring'], source: 'nomad' },
  images: { port: 8080, count: 2, tags: ['resize', 'webp', 'avif', 'cdn-origin', 'eu-west-1', 'team-media'] },
  ingress: { port: 8443, count: 2, pool: 'edge', kind: 'ingress-gateway' },
  inventory: { port: 8080, count: 2, tags: ['v5'], upstreams: ['postgres'] },
  kafka: { port: 9092, count: 3, tags: ['broker'], pool: 'db', source: 'terraform' },
  mail: {
    port: 587,
    count: 1,
    tags: ['smtp'],
    failing: [['warning', 'queue has 1,204 messages; the oldest is 14m old']],
  },
  'mesh-gateway': { port: 8444, count: 2, pool: 'edge', kind: 'mesh-gateway' },
  notifications: { port: 8080, count: 2, tags: ['push', 'sms'], source: 'nomad' },
  orders: { port: 8080, count: 3, tags: ['v33'], upstreams: ['postgres', 'billing'], source: 'kubernetes' },
  payments: {
    port: 8080,
    count: 2,
    tags: ['pci', 'v9'],
    upstreams: ['postgres'],
    failing: [
      ['critical', 'dial tcp 10.0.1.12:8080: connect: connection refused'],
      ['critical', `${UNAVAILABLE}database pool exhausted (100 of 100 connections in use)`],
    ],
  },
  postgres: { port: 5432, count: 2, tags: ['primary', 'v17'], pool: 'db', source: 'terraform' },
  prometheus: { port: 9090, count: 1, tags: ['monitoring'], source: 'nomad' },
  'recommendations-feature-store': { port: 8080, count: 2, tags: ['ml', 'gpu', 'experimental'] },
  redis: { port: 6379, count: 2, tags: ['cache'], pool: 'db' },
  reviews: { port: 8080, count: 2, tags: ['v4'], source: 'kubernetes' },
  search: {
    port: 8080,
    count: 3,
    tags: ['v8'],
    upstreams: [],
    failing: [['warning', 'HTTP GET http://localhost:8080/health: 429 Too Many Requests']],
  },
  shipping: { port: 8080, count: 2, tags: ['v2'], failing: [['critical', 'TTL expired']] },
  terminating: { port: 8445, count: 1, pool: 'edge', kind: 'terminating-gateway' },
  vault: { port: 8200, count: 3, tags: ['active', 'initialized'], pool: 'db', source: 'vault' },
  web: { port: 443, count: 4, tags: ['https', 'v203'], upstreams: ['api', 'auth'], source: 'kubernetes' },
}

/** The IDs that the agent chose. */
export interface Sample {
  policy: string
  role: string
  token: string
  query: string
}

/** Replaces `:token`, `:policy`, `:role` or `:query` in a page's path by the ID. */
export function samplePath(path: string, sample: Sample): string {
  return path.replace(/:(token|policy|role|query)\b/, (_, id: keyof Sample) => sample[id])
}

/** With the `consul` service, there are 30. */
export async function loadSample(agent: Writer): Promise<Sample> {
  for (const entry of CONFIG_ENTRIES) await agent.must('PUT', '/v1/config', entry)
  await Promise.all(Object.entries(SERVICES).map(([name, service], at) => register(agent, name, service, at)))
  // Consul has no history, and refuses this.
  await agent.request('PUT', '/v1/kv-retention/shop/?versions=20')
  for (const [key, value] of KEYS) await agent.must('PUT', `/v1/kv/${key}`, value)
  await agent.must('DELETE', '/v1/kv/shop/banner')
  const session = { Name: 'billing-leader', Node: 'app-1', NodeChecks: ['disk'], LockDelay: '15s' }
  const lock = await agent.must<{ ID: string }>('PUT', '/v1/session/create', session)
  await agent.must('PUT', `/v1/kv/locks/billing?acquire=${lock.ID}`, 'billing-1')
  await agent.must('POST', '/v1/peering/token', { PeerName: 'warehouse' })
  const query = await agent.must<{ ID: string }>('POST', '/v1/query', {
    Name: 'nearest-redis',
    Service: { Service: 'redis', OnlyPassing: true, Near: '_agent', Failover: { NearestN: 2 } },
  })
  return { ...(await loadAcls(agent)), query: query.ID }
}

async function register(agent: Writer, name: string, service: SampleService, offset: number): Promise<void> {
  const { port, count, tags, pool = 'app', upstreams, kind, source, failing = [] } = service
  for (let n = 0; n < count; n++) {
    const host = ((offset + n) % POOLS[pool]) + 1
    const node = {
      Node: `${pool}-${host}`,
      Address: `10.0.${Object.keys(POOLS).indexOf(pool) + 1}.${10 + host}`,
      NodeMeta: { zone: `eu-west-1${'abc'[host % 3]}`, pool },
    }
    const ID = `${name}-${n + 1}`
    const [Status, Output] = failing[count - 1 - n] ?? ['passing', `HTTP GET http://localhost:${port}/health: 200 OK`]
    const Meta = { version: n === 2 ? 'v2' : 'v1', ...(source && { 'external-source': source }) }
    const Type = Output.startsWith('TTL') ? 'ttl' : 'http'
    await agent.must('PUT', '/v1/catalog/register', {
      ...node,
      Service: { ID, Service: name, Kind: kind, Tags: tags, Port: port, Meta },
      Checks: [
        { CheckID: `service:${ID}`, Name: 'Health endpoint', ServiceID: ID, Type, Status, Output },
        { CheckID: 'disk', Name: 'Disk space', Type: 'script', Status: 'passing', Output: '/ is 41% full' },
      ],
    })
    if (upstreams === undefined) continue
    const Upstreams = upstreams.map((DestinationName, at) => ({ DestinationName, LocalBindPort: 9001 + at }))
    const proxy = { DestinationServiceName: name, DestinationServiceID: ID, LocalServicePort: port, Upstreams }
    const sidecar = { ID: `${ID}-sidecar-proxy`, Service: `${name}-sidecar-proxy`, Kind: 'connect-proxy' }
    await agent.must('PUT', '/v1/catalog/register', {
      ...node,
      Service: { ...sidecar, Proxy: proxy, Port: 21_000 + offset },
    })
  }
}

async function loadAcls(agent: Writer): Promise<Omit<Sample, 'query'>> {
  const policies = []
  for (const policy of POLICIES) policies.push(await agent.must<{ ID: string }>('PUT', '/v1/acl/policy', policy))
  const role = await agent.must<{ ID: string }>('PUT', '/v1/acl/role', {
    Name: 'on-call',
    Description: 'Reads everything, and changes feature flags',
    Policies: [{ Name: 'read-catalog' }, { Name: 'feature-flags' }],
  })
  const tokens = []
  for (const token of [
    { Description: 'Deployment pipeline', Policies: [{ Name: 'deploy-web' }], Roles: [{ Name: 'on-call' }] },
    { Description: 'Sidecar of checkout', ServiceIdentities: [{ ServiceName: 'checkout' }], Local: true },
    { Description: 'Incident review', Roles: [{ Name: 'on-call' }], ExpirationTTL: '8h' },
  ]) {
    tokens.push(await agent.must<{ AccessorID: string }>('PUT', '/v1/acl/token', token))
  }
  const key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'pem' })
  await agent.must('PUT', '/v1/acl/auth-method', {
    Name: 'ci',
    Type: 'jwt',
    DisplayName: 'CI jobs',
    Description: 'Tokens for builds',
    MaxTokenTTL: '1h',
    Config: { JWTValidationPubKeys: [key], JWTSupportedAlgs: ['ES256'], ClaimMappings: { project: 'project' } },
  })
  const rule = { AuthMethod: 'ci', Selector: 'value.project == "shop"', BindType: 'role', BindName: 'on-call' }
  await agent.must('PUT', '/v1/acl/binding-rule', rule)
  return { policy: policies[0]!.ID, role: role.ID, token: tokens[0]!.AccessorID }
}
