/**
 * Compares the permission that each endpoint declares with what a running default-deny agent enforces. Without the
 * permissions a request is denied or its results are filtered; read access does not replace a declared write; and the
 * declared permissions alone are sufficient.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Right } from '../../../src/core/acl/needs.ts'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { resolvePermission } from '../../../src/serve/http/openapi/permissions.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { type AgentProcess, type Answer, startAgentProcess } from '../../support/process.ts'

const MANAGEMENT = '11111111-1111-4111-8111-111111111111'
/** Of all that there is. */
const NAME = 'thing'
const GATE = 'gate'
const NONE = '5e0ff3d2-0000-4111-8222-333344445555'

/** Operations of which only the denial is tested, and why. */
const DENIAL_ONLY: Record<string, string> = {
  'GET /v1/agent/monitor': 'the response never ends',
  'GET /v1/agent/metrics/stream': 'the response never ends',
  'GET /debug/pprof/profile': 'takes 30 seconds',
  'PUT /v1/agent/leave': 'stops the agent',
}
/** Needs a metrics backend; metrics-proxy.test.ts tests its permissions. */
const METRICS_PROXY = 'GET /v1/internal/ui/metrics-proxy/'
const DENIED = /lacks permission|^Permission denied$/

interface Sample {
  /** What stands behind the pattern, its parameters too. */
  end?: string
  body?: unknown
}

const service = { Name: NAME, Port: 1 }
const entry = { Kind: 'service-defaults', Name: NAME, Protocol: 'http' }
const query = { Name: NAME, Service: { Service: NAME } }
const COORDINATE = { Node: NAME, Coord: { Vec: Array(8).fill(0), Error: 1, Adjustment: 0, Height: 1e-5 } }
const POLL_MS = 20
const ends = `?source=${NAME}&destination=${NAME}`

/** Of each operation; without one: `thing` behind a pattern that ends in a slash, and an empty object as the body. */
const SAMPLES: Record<string, Sample> = {
  'PUT /v1/acl/policy/': { end: NONE },
  'GET /v1/acl/token/': { end: '00000000-0000-0000-0000-000000000002' },
  'DELETE /v1/acl/token/': { end: NONE },
  'PUT /v1/agent/token/': { end: 'replication', body: { Token: '' } },
  'PUT /v1/agent/maintenance': { end: '?enable=false' },
  'PUT /v1/agent/service/maintenance/': { end: `${NAME}?enable=false` },
  'PUT /v1/agent/join/': { end: '127.0.0.1:1' },
  'PUT /v1/agent/force-leave/': { end: 'none' },
  'PUT /v1/agent/check/register': { body: { Name: NAME, TTL: '1h', ServiceID: NAME } },
  'PUT /v1/agent/check/update/': { end: NAME, body: { Status: 'passing' } },
  'PUT /v1/agent/check/deregister/': { end: 'service:other' },
  'PUT /v1/agent/service/register': { body: service },
  'PUT /v1/agent/service/deregister/': { end: 'other' },
  'PUT /v1/catalog/register': { body: { Node: NAME, Address: '127.0.0.1', Service: { Service: NAME } } },
  'PUT /v1/catalog/deregister': { body: { Node: NAME, ServiceID: 'spare' } },
  'GET /v1/catalog/gateway-services/': { end: GATE },
  'GET /v1/health/state/': { end: 'any' },
  'PUT /v1/config': { body: entry },
  'GET /v1/config/': { end: entry.Kind },
  'GET /v1/config//{name}': { end: `${entry.Kind}/${NAME}` },
  'DELETE /v1/config//{name}': { end: `${entry.Kind}/other` },
  'POST /v1/connect/intentions': { body: { DestinationName: NAME, SourceName: 'other', Action: 'deny' } },
  'GET /v1/connect/intentions/': { end: '{intention}' },
  'PUT /v1/connect/intentions/': {
    end: '{intention}',
    body: { DestinationName: NAME, SourceName: GATE, Action: 'deny' },
  },
  'DELETE /v1/connect/intentions/': { end: '{intention}' },
  'POST /v1/agent/connect/authorize': {
    body: { Target: NAME, ClientCertURI: 'spiffe://a.consul/ns/default/dc/dc1/svc/a' },
  },
  'GET /v1/connect/intentions/exact': { end: ends },
  'PUT /v1/connect/intentions/exact': { end: ends, body: { Action: 'deny' } },
  'DELETE /v1/connect/intentions/exact': { end: `?source=none&destination=${NAME}` },
  'GET /v1/connect/intentions/match': { end: `?by=destination&name=${NAME}` },
  'GET /v1/connect/intentions/check': { end: ends },
  'PUT /v1/coordinate/update': { body: COORDINATE },
  'GET /v1/internal/ui/gateway-services-nodes/': { end: GATE },
  'GET /v1/internal/ui/gateway-intentions/': { end: GATE },
  'GET /v1/internal/ui/service-topology/': { end: 'door?kind=ingress-gateway' },
  'DELETE /v1/kv/': { end: 'other' },
  'PUT /v1/txn': { body: [{ KV: { Verb: 'get', Key: NAME } }] },
  'POST /v1/query': { body: { ...query, Name: 'another' } },
  'GET /v1/query/': { end: '{query}' },
  'PUT /v1/query/': { end: '{query}', body: query },
  'DELETE /v1/query/': { end: '{other}' },
  'GET /v1/query//execute': { end: `${NAME}/execute` },
  'GET /v1/query//explain': { end: `${NAME}/explain` },
  'PUT /v1/session/create': { body: { Node: NAME, Checks: [] } },
  'PUT /v1/session/destroy/': { end: '{spare}' },
  'PUT /v1/session/renew/': { end: '{session}' },
  'GET /v1/session/info/': { end: '{session}' },
  'PUT /v1/snapshot': { body: 'none' },
  'DELETE /v1/operator/raft/peer': { end: '?id=none' },
  'POST /v1/operator/raft/transfer-leader': { end: '?id=none' },
}

/** Rules that grant rights, and nothing else. */
function rulesFor(rights: readonly Right[]): string {
  const lines = rights.map((right) => {
    const [resource, policy] = right.split(':') as [string, string]
    if (['acl', 'keyring', 'mesh', 'operator', 'peering'].includes(resource)) return `${resource} = "${policy}"`
    if (resource === 'intention') return `service_prefix "" { policy = "read" intentions = "${policy}" }`
    return `${resource}_prefix "" { policy = "${policy}" }`
  })
  return lines.join('\n')
}

suite('the rights that endpoints ask for', () => {
  let agent: AgentProcess
  /** What ids the agent made up, by what they are of. */
  const ids: Record<string, string> = {}
  const tokens = new Map<string, string>()

  const ask = (token: string, method: string, path: string, body?: unknown): Promise<Answer> => {
    const filled = path.replace(/\{(\w+)\}/g, (_, name: string) => ids[name] ?? NONE)
    const text = body === undefined || typeof body === 'string' ? body : JSON.stringify(body)
    const length: Record<string, string> = text === undefined ? {} : { 'Content-Length': String(text.length) }
    return agent.http(method, filled, text, { 'X-Consul-Token': token, ...length })
  }

  async function manage(method: string, path: string, body?: unknown): Promise<{ ID: string; SecretID: string }> {
    const answer = await ask(MANAGEMENT, method, path, body)
    assert.equal(answer.status, 200, `${method} ${path}: ${answer.body}`)
    return answer.body.startsWith('{') ? JSON.parse(answer.body) : { ID: '', SecretID: '' }
  }

  async function tokenWith(rights: readonly Right[]): Promise<string> {
    const rules = rulesFor(rights)
    const known = tokens.get(rules)
    if (known !== undefined) return known
    const Name = `p-${tokens.size}`
    await manage('PUT', '/v1/acl/policy', { Name, Rules: rules })
    const { SecretID } = await manage('PUT', '/v1/acl/token', { Policies: [{ Name }] })
    tokens.set(rules, SecretID)
    return SecretID
  }

  async function makeWorld(): Promise<void> {
    const gateway = { Service: GATE, Kind: 'terminating-gateway', Port: 2 }
    await manage('PUT', '/v1/catalog/register', {
      Node: NAME,
      Address: '127.0.0.1',
      Service: { Service: NAME, Port: 1 },
    })
    const door = { Service: 'door', Kind: 'ingress-gateway', Port: 3 }
    const between = { Service: 'between', Kind: 'mesh-gateway', Port: 4 }
    for (const Service of [gateway, door, between]) {
      await manage('PUT', '/v1/catalog/register', { Node: NAME, Address: '127.0.0.1', Service })
    }
    await manage('PUT', '/v1/catalog/register', { Node: NAME, Address: '127.0.0.1', Service: { Service: 'spare' } })
    await manage('PUT', '/v1/catalog/register', {
      ...{ Node: NAME, Address: '127.0.0.1' },
      Check: { Name: NAME, Status: 'passing', ServiceID: NAME },
    })
    for (const each of [service, { Name: 'other', Check: { TTL: '1h' } }]) {
      await manage('PUT', '/v1/agent/service/register', each)
    }
    await manage('PUT', '/v1/agent/check/register', { Name: NAME, TTL: '1h', ServiceID: NAME })
    await manage('PUT', `/v1/kv/${NAME}`, 'v')
    await manage('PUT', '/v1/config', entry)
    await manage('PUT', '/v1/config', { Kind: 'terminating-gateway', Name: GATE, Services: [{ Name: NAME }] })
    const Listeners = [{ Port: 3, Protocol: 'http', Services: [{ Name: NAME }] }]
    await manage('PUT', '/v1/config', { Kind: 'ingress-gateway', Name: 'door', Listeners })
    await manage('PUT', `/v1/event/fire/${NAME}`, '')
    await manage('PUT', `/v1/connect/intentions/exact${ends}`, { Action: 'allow' })
    ids.session = (await manage('PUT', '/v1/session/create', { Node: NAME, Checks: [] })).ID
    ids.spare = (await manage('PUT', '/v1/session/create', { Node: NAME, Checks: [] })).ID
    ids.query = (await manage('POST', '/v1/query', query)).ID
    ids.other = (await manage('POST', '/v1/query', { ...query, Name: 'other' })).ID
    await manage('PUT', '/v1/coordinate/update', COORDINATE)
    while ((await ask(MANAGEMENT, 'GET', `/v1/coordinate/node/${NAME}`)).status !== 200) await delay(POLL_MS)
    const told = async () => (await ask(MANAGEMENT, 'GET', '/v1/internal/federation-states/mesh-gateways')).body
    while (!(await told()).includes(NAME)) await delay(POLL_MS)
    const intention = { DestinationName: NAME, SourceName: GATE, Action: 'deny' }
    ids.intention = (await manage('POST', '/v1/connect/intentions', intention)).ID
  }

  before(async () => {
    const own = `tokens { initial_management = "${MANAGEMENT}" agent = "${MANAGEMENT}" }`
    const acl = `-hcl=acl { enabled = true default_policy = "deny" ${own} }`
    agent = await startAgentProcess(['-dev', `-node=${NAME}`, '-log-level=err', acl], { token: MANAGEMENT })
    await makeWorld()
  })
  after(() => agent.kill())

  for (const { method, pattern: prefix, subpath, operation } of ROUTES.flatMap(operationsOf)) {
    const pattern = prefix + subpath
    const title = `${method} ${pattern}`
    if (title === METRICS_PROXY) continue
    const { refused = [], filtered = [] } = resolvePermission(operation.permission)
    const rights = [...new Set([...refused, ...filtered])]
    test(`${title}: ${rights.join(', ') || 'none'}`, async () => {
      const { end = pattern.endsWith('/') ? NAME : '', body = method === 'GET' ? undefined : {} } = SAMPLES[title] ?? {}
      const path = pattern.replace(/\/(\/.*)?$/, '/') + end
      const without = await ask(await tokenWith([]), method, path, body)
      const told = `${without.status} ${without.body}`
      const isDenied = DENIED.test(without.body)
      // Of a transaction, only what changes or compares something is refused.
      assert.equal(isDenied, refused.length > 0 && title !== 'PUT /v1/txn', told)
      // For which service a query looks, it says itself.
      const shown = without.body.replace(/^\{\s*"Service": "thing"/, '')
      if (filtered.length > 0 && !isDenied) assert.ok(!shown.includes(`"${NAME}"`), told)

      if (isDenied && refused.every((right) => right.endsWith(':write'))) {
        const readOnly = await tokenWith(refused.map((right) => right.replace(':write', ':read') as Right))
        assert.match((await ask(readOnly, method, path, body)).body, DENIED)
      }
      if (title in DENIAL_ONLY) return

      const withThem = await ask(await tokenWith(rights), method, path, body)
      assert.doesNotMatch(withThem.body, DENIED)
      assert.equal(withThem.headers['x-consul-results-filtered-by-acls'], undefined)
      if (filtered.length > 0) assert.ok(withThem.body.includes(`"${NAME}"`), withThem.body)
    })
  }
})
