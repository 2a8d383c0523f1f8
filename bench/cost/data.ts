/** The rows that a cluster starts with, the narrow token, and the way back to them after a write. */
import { fixedUuid, type Ids, OTHER_ACCESSOR } from '../../test/e2e/authorization/inputs.ts'
import { type Cluster, ROLES } from './cluster.ts'
import { AUTH_METHOD, BINDING_RULE } from './jwt.ts'

export const TOKENS = { anonymous: '', narrow: fixedUuid(0x11), operator: fixedUuid(0x12) }
export type TokenName = keyof typeof TOKENS

/** What one application's token may do. */
const NARROW_RULES = `
service_prefix "web" { policy = "write", intentions = "write" }
node_prefix "" { policy = "read" }
node_prefix "mine" { policy = "write" }
session_prefix "mine" { policy = "write" }
key_prefix "app" { policy = "write" }
query_prefix "find" { policy = "write" }
event_prefix "deploy" { policy = "write" }`

/** For the writes that no application's token may make. */
const OPERATOR_RULES = `
acl = "write"
mesh = "write"
operator = "write"
key_prefix "" { policy = "write" }
service_prefix "" { policy = "write", intentions = "write" }`

export const PROXY = {
  Kind: 'connect-proxy',
  ID: 'web-sidecar-proxy',
  Port: 2,
  Proxy: { DestinationServiceName: 'web', Upstreams: [{ DestinationName: 'web2', LocalBindPort: 3 }] },
}

export interface SeededIds extends Ids {
  bindingRule: string
}

export async function seed(cluster: Cluster): Promise<SeededIds> {
  const write = (path: string, body: unknown, method = 'PUT') => cluster.must('server', method, `/v1/${path}`, body)
  const narrow = await write('acl/policy', { Name: 'narrow', Rules: NARROW_RULES })
  await write('acl/token', { SecretID: TOKENS.narrow, Policies: [{ ID: narrow.ID }] })
  const operator = await write('acl/policy', { Name: 'operator', Rules: OPERATOR_RULES })
  await write('acl/token', { SecretID: TOKENS.operator, Policies: [{ ID: operator.ID }] })
  // The cases change and delete these, on which neither token depends.
  const policy = await write('acl/policy', { Name: 'other' })
  const role = await write('acl/role', { Name: 'other' })
  await write('acl/token', { AccessorID: OTHER_ACCESSOR })
  await write('acl/auth-method', AUTH_METHOD)
  const rule = await write('acl/binding-rule', BINDING_RULE)
  const node = { Node: 'mine', Address: '127.0.0.9', NodeMeta: { k: 'alpha' } }
  const Service = { Service: 'web', Port: 1, Tags: ['alpha'], Meta: { k: 'alpha' } }
  const lease = { CheckID: 'c1', Name: 'c1', Status: 'passing', Definition: { TTL: '24h' } }
  await write('catalog/register', { ...node, Service, Check: lease })
  await write('catalog/register', { ...node, Service: { ...PROXY, Service: PROXY.ID } })
  // Only HTTP services can share a gateway's listener.
  await write('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  await write('config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
  await write('kv/app', 'alpha')
  const session = await write('session/create', { Node: 'mine', NodeChecks: [], LockDelay: '0s' })
  const query = await write('query', { Name: 'find', Service: { Service: 'web' } }, 'POST')
  const intention = { SourceName: 'db', DestinationName: 'web3', Action: 'allow' }
  const { ID } = await write('connect/intentions', intention, 'POST')
  await resetLocalState(cluster)
  const acl = { policies: [policy.ID], roles: [role.ID], bindingRule: rule.ID }
  return { sessions: [session.ID], queries: [query.ID], intentions: [ID], ...acl }
}

/** Adds what the narrow token may not read: 10 MB of values, 5,000 small keys and 2,000 instances with a check each. */
export async function seedUnreadable(cluster: Cluster): Promise<void> {
  const transact = async (count: number, batch: number, operations: (n: number) => object[]) => {
    for (let from = 0; from < count; from += batch) {
      const body = Array.from({ length: batch }, (_, n) => operations(from + n)).flat()
      await cluster.must('server', 'PUT', '/v1/txn', body)
    }
  }
  const set = (Key: string, bytes: number) => [
    { KV: { Verb: 'set', Key, Value: Buffer.alloc(bytes).toString('base64') } },
  ]
  await transact(100, 2, (n) => set(`secret/large/${n}`, 100_000))
  await transact(5000, 100, (n) => set(`secret/small/${n}`, 10))
  await transact(2000, 40, (n) => {
    const Node = `secret-${n % 200}`
    return [
      { Node: { Verb: 'set', Node: { Node, Address: '127.0.0.8' } } },
      { Service: { Verb: 'set', Node, Service: { ID: `db-${n}`, Service: 'db', Tags: ['alpha'] } } },
      { Check: { Verb: 'set', Check: { Node, CheckID: `db-${n}`, ServiceID: `db-${n}`, Status: 'passing' } } },
    ]
  })
}

/** Leaves each agent with one service and its check, which no snapshot holds. */
export async function resetLocalState(cluster: Cluster): Promise<void> {
  for (const role of ROLES) {
    for (const kind of ['service', 'check']) {
      for (const id of Object.keys(await cluster.must<object>(role, 'GET', `/v1/agent/${kind}s`))) {
        // A sidecar is already gone with its service.
        await (await cluster.manage(role, 'PUT', `/v1/agent/${kind}/deregister/${encodeURIComponent(id)}`)).bytes()
      }
    }
    const service = { Name: 'web', Port: 1, Check: { CheckID: 'c1', TTL: '1h' } }
    await cluster.must(role, 'PUT', '/v1/agent/service/register', service)
  }
}

export async function saveSnapshot(cluster: Cluster): Promise<Uint8Array> {
  const response = await cluster.manage('server', 'GET', '/v1/snapshot')
  if (response.status !== 200) throw new Error(`no snapshot: ${response.status} ${await response.text()}`)
  return response.bytes()
}

export async function restoreSnapshot(cluster: Cluster, snapshot: Uint8Array): Promise<void> {
  await cluster.must('server', 'PUT', '/v1/snapshot', snapshot)
}
