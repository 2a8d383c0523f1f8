/** The benchmark's data. Consul stores it once and saves a snapshot, which both products restore, with the same IDs. */
import { type Random, seededRandom } from '../../src/base/random.ts'
import { AUTH_METHOD, BINDING_RULE } from '../cost/jwt.ts'
import { inParallel } from '../datacenter/in-parallel.ts'
import type { Agent } from '../table/agents.ts'

/** The token of all requests. It has a policy, so that replies are filtered as an application's are. */
export const TOKEN = '7f1c2a90-0000-4000-8000-000000000001'
export const INSTANCES_PER_SERVICE = 10
/** A node also has an instance of `everywhere`. */
export const SERVICES_PER_NODE = 4
export const KEYS_PER_FOLDER = 100
export const VALUE_BYTES = 64
/** The first services have sidecars, and are behind the ingress gateway. */
export const MESH_SERVICES = 3
/** The first nodes have coordinates. */
export const LOCATED_NODES = 10
export const COORDINATE = { Vec: [0.001, 0, 0, 0, 0, 0, 0, 0], Error: 1, Adjustment: 0, Height: 1e-5 }

const TXN_OPERATIONS = 125
const IN_FLIGHT = 16
const RULES = [
  ...['key', 'node', 'session', 'agent', 'event', 'query'].map((kind) => `${kind}_prefix "" { policy = "write" }`),
  'service_prefix "" { policy = "write" intentions = "write" }',
  ...['acl', 'operator', 'keyring', 'mesh', 'peering'].map((kind) => `${kind} = "write"`),
].join('\n')

const SOURCES = [
  { Action: 'allow' },
  { Action: 'deny' },
  { Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/' } }] },
]

export function countsOf(size: number) {
  const scaled = (count: number, min = 1) => Math.max(min, Math.round(count * size))
  const nodes = scaled(1000, LOCATED_NODES)
  const services = Math.floor((nodes * SERVICES_PER_NODE) / INSTANCES_PER_SERVICE)
  return {
    nodes,
    services,
    /** Each has three config entries. */
    configured: Math.min(services, scaled(300, MESH_SERVICES)),
    folders: scaled(200),
    tokens: scaled(1000),
    /** Of policies, roles, sessions, prepared queries and local services, each. */
    objects: scaled(100),
  }
}

/** What the server chose. The lists are by number. */
export interface Ids {
  policies: string[]
  roles: string[]
  tokens: string[]
  sessions: string[]
  queries: string[]
  bindingRule: string
  intention: string
}

export const addressOf = (node: number) => `10.${1 + (node >> 16)}.${(node >> 8) & 0xff}.${node & 0xff}`
export const keyOf = (folder: number, key: number) => `app/folder-${folder}/key-${key}`
export const rulesOf = (name: string) =>
  `key_prefix "${name}/" { policy = "write" } service "${name}" { policy = "read" }`
export const instanceOf = (Service: string, revision = '1') => ({
  ID: Service,
  Service,
  Port: 8080,
  Tags: ['v1', 'eu'],
  Meta: { revision },
})
export const checkOf = (Node: string, ServiceID: string, Output = 'HTTP GET: 200 OK') => ({
  Node,
  CheckID: `service:${ServiceID}`,
  Name: 'alive',
  Status: 'passing',
  ServiceID,
  Output,
})
export const sessionOf = (Node: string, Name: string) => ({ Node, Name, TTL: '24h', NodeChecks: [], LockDelay: '1ms' })
export const ingressOf = (Hosts: string[]) => ({
  Kind: 'ingress-gateway',
  Name: 'ingress',
  Listeners: [
    {
      Port: 8443,
      Protocol: 'http',
      Services: range(MESH_SERVICES).map((n) => ({ Name: `svc-${n}`, ...(n === 0 && { Hosts }) })),
    },
  ],
})

/** The `services` of the client agent's configuration. */
export function localServices(size: number, tag = 'v1'): object[] {
  const check = { ttl: '24h', status: 'passing' }
  const proxy = {
    destination_service_name: 'local-0',
    upstreams: [{ destination_name: 'svc-0', local_bind_port: 9000 }],
  }
  return [
    ...range(countsOf(size).objects).map((n) => ({ name: `local-${n}`, port: 8080, tags: [tag], check })),
    { name: 'local-proxy', kind: 'connect-proxy', port: 21000, proxy },
  ]
}

export async function storeData(server: Agent, size: number, seed: number): Promise<Ids> {
  const counts = countsOf(size)
  const random = seededRandom(seed)
  const create = async (method: 'PUT' | 'POST', path: string, count: number, bodyOf: (n: number) => object) => {
    const ids: string[] = []
    await inParallel(count, IN_FLIGHT, async (n) => {
      const reply = await server.api<{ ID?: string; AccessorID?: string } | null>(method, path, bodyOf(n))
      ids[n] = reply?.ID ?? reply?.AccessorID ?? ''
    })
    return ids
  }
  const transact = async (operations: object[]) => {
    for (let at = 0; at < operations.length; at += TXN_OPERATIONS)
      await server.api('PUT', '/v1/txn', operations.slice(at, at + TXN_OPERATIONS))
  }

  await transact(range(counts.nodes).flatMap((n) => nodeOperations(n, counts.services)))
  await create('PUT', '/v1/coordinate/update', LOCATED_NODES, (n) => ({ Node: `node-${n}`, Coord: COORDINATE }))
  await transact(range(counts.folders).flatMap((folder) => keyOperations(folder, random)))

  const { configured, objects, services } = counts
  const entries = (Kind: string, contentOf: (n: number) => object) =>
    create('PUT', '/v1/config', configured, (n) => ({ Kind, Name: `svc-${n}`, ...contentOf(n) }))
  await entries('service-defaults', () => ({ Protocol: 'http' }))
  await entries('service-resolver', () => ({ ConnectTimeout: '3s' }))
  await entries('service-intentions', (n) => ({
    Sources: SOURCES.map((source, k) => ({ Name: `svc-${(n + k + 1) % services}`, ...source })),
  }))
  await server.api('PUT', '/v1/config', ingressOf(['shop.example']))
  await server.api('POST', '/v1/peering/token', { PeerName: 'east' })
  const exported = [{ Name: 'svc-0', Consumers: [{ Peer: 'east' }] }]
  await server.api('PUT', '/v1/config', { Kind: 'exported-services', Name: 'default', Services: exported })

  await server.api('PUT', '/v1/acl/policy', { Name: 'application', Rules: RULES })
  await server.api('PUT', '/v1/acl/token', { SecretID: TOKEN, Policies: [{ Name: 'application' }] })
  await server.api('PUT', '/v1/acl/auth-method', AUTH_METHOD)
  const policyOf = (n: number) => [{ Name: `policy-${n % objects}` }]
  const legacy = { SourceName: 'svc-0', DestinationName: 'legacy', Action: 'allow' }
  const ids = {
    policies: await create('PUT', '/v1/acl/policy', objects, (n) => ({
      Name: `policy-${n}`,
      Rules: rulesOf(`svc-${n}`),
    })),
    roles: await create('PUT', '/v1/acl/role', objects, (n) => ({ Name: `role-${n}`, Policies: policyOf(n) })),
    tokens: await create('PUT', '/v1/acl/token', counts.tokens, (n) => ({
      Description: `token-${n}`,
      Policies: policyOf(n),
    })),
    sessions: await create('PUT', '/v1/session/create', objects, (n) => sessionOf(`node-${n}`, `session-${n}`)),
    queries: await create('POST', '/v1/query', objects, (n) => ({
      Name: `query-${n}`,
      Service: { Service: `svc-${n}` },
    })),
    bindingRule: (await create('PUT', '/v1/acl/binding-rule', 1, () => BINDING_RULE))[0]!,
    intention: (await create('POST', '/v1/connect/intentions', 1, () => legacy))[0]!,
  }
  await server.until(
    'the coordinates',
    async () => (await server.api<unknown[]>('GET', '/v1/coordinate/nodes')).length >= LOCATED_NODES,
  )
  return ids
}

function nodeOperations(n: number, services: number): object[] {
  const Node = `node-${n}`
  const names = ['everywhere', ...range(SERVICES_PER_NODE).map((k) => `svc-${(n * SERVICES_PER_NODE + k) % services}`)]
  const instances: object[] = names.map((name) => instanceOf(name))
  if (n === 0) instances.push({ ...instanceOf('ingress'), Kind: 'ingress-gateway' })
  if (n < MESH_SERVICES * MESH_SERVICES) {
    const [target, upstream] = [n, n + 1].map((k) => `svc-${k % MESH_SERVICES}`)
    const proxy = { DestinationServiceName: target, Upstreams: [{ DestinationName: upstream, LocalBindPort: 9000 }] }
    instances.push({ ...instanceOf(`${target}-sidecar-proxy`), Kind: 'connect-proxy', Proxy: proxy })
  }
  return [
    { Node: { Verb: 'set', Node: { Node, Address: addressOf(n), Meta: { rack: `rack-${n % 10}` } } } },
    ...instances.map((Service) => ({ Service: { Verb: 'set', Node, Service } })),
    ...names.map((name) => ({ Check: { Verb: 'set', Check: checkOf(Node, name) } })),
  ]
}

function keyOperations(folder: number, random: Random): object[] {
  const value = () => btoa(`value-${Buffer.from(random.bytes(VALUE_BYTES)).toString('hex')}`.slice(0, VALUE_BYTES))
  return range(KEYS_PER_FOLDER).map((key) => ({ KV: { Verb: 'set', Key: keyOf(folder, key), Value: value() } }))
}

export const range = (length: number) => Array.from({ length }, (_, n) => n)
