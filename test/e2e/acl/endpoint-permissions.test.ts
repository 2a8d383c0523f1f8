/**
 * Compares the permission that each endpoint declares with what a running default-deny agent enforces. Without the
 * permissions a request is denied or its results are filtered; read access does not replace a declared write; and the
 * declared permissions alone are sufficient.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Permission } from '../../../src/core/acl/required-permissions.ts'
import { operationsOf } from '../../../src/serve/http/framework/endpoint.ts'
import { resolvePermission } from '../../../src/serve/http/openapi/permissions.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { type AgentProcess, type HttpResult, startAgentProcess } from '../../support/process.ts'

const MANAGEMENT = '11111111-1111-4111-8111-111111111111'
/** The name of every resource in the fixture. */
const NAME = 'thing'
const GATE = 'gate'
const NONE = '5e0ff3d2-0000-4111-8222-333344445555'

/** Operations of which only the denial is tested, and why. */
const DENIAL_ONLY: Record<string, string> = {
  'GET /v1/agent/monitor': 'the response never ends',
  'GET /v1/agent/metrics/stream': 'the response never ends',
  'GET /v1/kv-changes/': 'the response never ends',
  'GET /debug/pprof/profile': 'takes 30 seconds',
  'PUT /v1/agent/leave': 'stops the agent',
}
/** Needs a metrics backend; metrics-proxy.test.ts tests its permissions. */
const METRICS_PROXY = 'GET /v1/internal/ui/metrics-proxy/'
const DENIED = /lacks permission|^Permission denied($|: check ID .* may not write)/

interface Sample {
  /** The rest of the path after the pattern, including query parameters. */
  end?: string
  body?: unknown
}

const service = { Name: NAME, Port: 1 }
const entry = { Kind: 'service-defaults', Name: NAME, Protocol: 'http' }
const query = { Name: NAME, Service: { Service: NAME } }
const COORDINATE = { Node: NAME, Coord: { Vec: Array(8).fill(0), Error: 1, Adjustment: 0, Height: 1e-5 } }
const POLL_MS = 20
const intentionQuery = `?source=${NAME}&destination=${NAME}`

/**
 * Sample requests by operation. The default is `thing` after a pattern that ends in a slash, with an empty object as
 * the body.
 */
const SAMPLES: Record<string, Sample> = {
  'PUT /v1/acl/policy/': { end: NONE },
  'GET /v1/acl/token/': { end: '00000000-0000-0000-0000-000000000002' },
  'DELETE /v1/acl/token/': { end: NONE },
  'PUT /v1/acl/token/rotate/': { end: `${NONE}?grace=1h` },
  'GET /v1/acl/tokens/not-seen': { end: '?for=1h' },
  'GET /v1/callers': { end: `?service=${NAME}` },
  'PUT /v1/agent/token/': { end: 'replication', body: { Token: '' } },
  'GET /v1/agent/dns/explain': { end: `?name=${NAME}.service.consul` },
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
  'PUT /v1/catalog/renew/': { end: 'lease?node=external' },
  'GET /v1/catalog/monitors': { end: '?node=external' },
  'POST /v1/operator/notify-test/': { end: 'ops' },
  'POST /v1/drains': { body: { ServiceName: NAME, Reason: 'test', DryRun: true } },
  'DELETE /v1/drains/': { end: '{drain}' },
  'PUT /v1/failover/': { body: { Nearest: true } },
  'DELETE /v1/failover/': { end: 'other' },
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
  'GET /v1/connect/intentions/exact': { end: intentionQuery },
  'PUT /v1/connect/intentions/exact': { end: intentionQuery, body: { Action: 'deny' } },
  'DELETE /v1/connect/intentions/exact': { end: `?source=none&destination=${NAME}` },
  'GET /v1/connect/intentions/match': { end: `?by=destination&name=${NAME}` },
  'GET /v1/connect/intentions/check': { end: intentionQuery },
  'PUT /v1/coordinate/update': { body: COORDINATE },
  'GET /v1/internal/ui/gateway-services-nodes/': { end: GATE },
  'GET /v1/internal/ui/gateway-intentions/': { end: GATE },
  'GET /v1/internal/ui/service-topology/': { end: 'ingress?kind=ingress-gateway' },
  'GET /v1/internal/ui/exported-services': { end: '?peer=west' },
  'POST /v1/peering/token': { body: { PeerName: 'west' } },
  'POST /v1/peering/establish': { body: { PeerName: 'east', PeeringToken: 'junk' } },
  'DELETE /v1/kv/': { end: 'other' },
  'PUT /v1/kv-restore/': { end: `${NAME}?at=1&dry-run` },
  'PUT /v1/kv-retention/': { end: 'other?versions=2' },
  'PUT /v1/kv-replication/': { end: 'other/' },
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
  'DELETE /v1/operator/autopilot/missing/': { end: 'none' },
  'POST /v1/operator/raft/skip-entry': { end: '?entry=1' },
  'DELETE /v1/operator/enrollment/token/': { end: 'none' },
  'DELETE /v1/operator/enrollment/node/': { end: 'none' },
  'PUT /v1/operator/replicas/rebuild': { end: '?server=none' },
  'POST /v1/operator/raft/transfer-leader': { end: '?id=none' },
}

/** ACL rules that grant exactly these permissions. */
function rulesFor(permissions: readonly Permission[]): string {
  const lines = permissions.map((permission) => {
    const [resource, policy] = permission.split(':') as [string, string]
    if (['acl', 'keyring', 'mesh', 'operator', 'peering'].includes(resource)) return `${resource} = "${policy}"`
    if (resource === 'intention') return `service_prefix "" { policy = "read" intentions = "${policy}" }`
    return `${resource}_prefix "" { policy = "${policy}" }`
  })
  return lines.join('\n')
}

suite('endpoint permissions', () => {
  let agent: AgentProcess
  /** IDs generated by the agent, by kind. */
  const ids: Record<string, string> = {}
  const tokens = new Map<string, string>()

  const send = (token: string, method: string, path: string, body?: unknown): Promise<HttpResult> => {
    const filled = path.replace(/\{(\w+)\}/g, (_, name: string) => ids[name] ?? NONE)
    const text = body === undefined || typeof body === 'string' ? body : JSON.stringify(body)
    const length: Record<string, string> = text === undefined ? {} : { 'Content-Length': String(text.length) }
    return agent.http(method, filled, text, { 'X-Consul-Token': token, ...length })
  }

  async function manage(method: string, path: string, body?: unknown): Promise<{ ID: string; SecretID: string }> {
    const response = await send(MANAGEMENT, method, path, body)
    assert.equal(response.status, 200, `${method} ${path}: ${response.body}`)
    return response.body.startsWith('{') ? JSON.parse(response.body) : { ID: '', SecretID: '' }
  }

  async function tokenWith(permissions: readonly Permission[]): Promise<string> {
    const rules = rulesFor(permissions)
    const cached = tokens.get(rules)
    if (cached !== undefined) return cached
    const Name = `p-${tokens.size}`
    await manage('PUT', '/v1/acl/policy', { Name, Rules: rules })
    const { SecretID } = await manage('PUT', '/v1/acl/token', { Policies: [{ Name }] })
    tokens.set(rules, SecretID)
    return SecretID
  }

  async function populate(): Promise<void> {
    const gateway = { Service: GATE, Kind: 'terminating-gateway', Port: 2 }
    await manage('PUT', '/v1/catalog/register', {
      Node: NAME,
      Address: '127.0.0.1',
      Service: { Service: NAME, Port: 1 },
    })
    const ingress = { Service: 'ingress', Kind: 'ingress-gateway', Port: 3 }
    const meshGateway = { Service: 'mesh', Kind: 'mesh-gateway', Port: 4 }
    for (const Service of [gateway, ingress, meshGateway]) {
      await manage('PUT', '/v1/catalog/register', { Node: NAME, Address: '127.0.0.1', Service })
    }
    await manage('PUT', '/v1/catalog/register', { Node: NAME, Address: '127.0.0.1', Service: { Service: 'spare' } })
    await manage('PUT', '/v1/catalog/register', {
      Node: NAME,
      Address: '127.0.0.1',
      Check: { Name: NAME, Status: 'passing', ServiceID: NAME },
    })
    await manage('PUT', '/v1/catalog/register', {
      Node: 'external',
      Address: '127.0.0.1',
      Service: { Service: NAME },
      Check: { Name: 'lease', Status: 'passing', ServiceID: NAME, Definition: { TTL: '1h' } },
    })
    const ConditionalTags = [{ Tag: 'up', TCP: `127.0.0.1:${agent.ports.http}`, Interval: '1h' }]
    for (const each of [
      { ...service, ConditionalTags },
      { Name: 'other', Check: { TTL: '1h' } },
    ]) {
      await manage('PUT', '/v1/agent/service/register', each)
    }
    await manage('PUT', '/v1/agent/check/register', { Name: NAME, TTL: '1h', ServiceID: NAME })
    await manage('PUT', `/v1/kv/${NAME}`, 'v')
    await manage('PUT', `/v1/kv-replication/${NAME}`)
    await manage('PUT', '/v1/config', entry)
    await manage('PUT', '/v1/config', { Kind: 'terminating-gateway', Name: GATE, Services: [{ Name: NAME }] })
    const Listeners = [{ Port: 3, Protocol: 'http', Services: [{ Name: NAME }] }]
    await manage('PUT', '/v1/config', { Kind: 'ingress-gateway', Name: 'ingress', Listeners })
    await manage('POST', '/v1/peering/token', { PeerName: 'west' })
    const Services = [{ Name: NAME, Consumers: [{ Peer: 'west' }] }]
    await manage('PUT', '/v1/config', { Kind: 'exported-services', Name: 'default', Services })
    await manage('PUT', `/v1/event/fire/${NAME}`, '')
    await manage('PUT', `/v1/connect/intentions/exact${intentionQuery}`, { Action: 'allow' })
    for (const name of [NAME, 'other']) await send(MANAGEMENT, 'PUT', `/v1/failover/${name}`, { Nearest: true })
    const drain = { Node: NAME, ServiceName: NAME, ServiceID: 'absent', Reason: 'test', Force: true }
    ids.drain = JSON.parse((await send(MANAGEMENT, 'POST', '/v1/drains', drain)).body).Drains[0].ID
    ids.session = (await manage('PUT', '/v1/session/create', { Node: NAME, Checks: [] })).ID
    ids.spare = (await manage('PUT', '/v1/session/create', { Node: NAME, Checks: [] })).ID
    ids.query = (await manage('POST', '/v1/query', query)).ID
    ids.other = (await manage('POST', '/v1/query', { ...query, Name: 'other' })).ID
    await manage('PUT', '/v1/coordinate/update', COORDINATE)
    while ((await send(MANAGEMENT, 'GET', `/v1/coordinate/node/${NAME}`)).status !== 200) await delay(POLL_MS)
    const meshGateways = async () =>
      (await send(MANAGEMENT, 'GET', '/v1/internal/federation-states/mesh-gateways')).body
    while (!(await meshGateways()).includes(NAME)) await delay(POLL_MS)
    const intention = { DestinationName: NAME, SourceName: GATE, Action: 'deny' }
    ids.intention = (await manage('POST', '/v1/connect/intentions', intention)).ID
  }

  before(async () => {
    const agentTokens = `tokens { initial_management = "${MANAGEMENT}" agent = "${MANAGEMENT}" }`
    const acl = `-hcl=acl { enabled = true default_policy = "deny" ${agentTokens} }`
    const leases = '-hcl=proconsul { agentless { leases = true } }'
    agent = await startAgentProcess(['-dev', `-node=${NAME}`, '-log-level=err', acl, leases], {
      token: MANAGEMENT,
      grpc: true,
    })
    await populate()
  })
  after(() => agent.kill())

  for (const { method, pattern: prefix, subpath, operation } of ROUTES.flatMap(operationsOf)) {
    const pattern = prefix + subpath
    const title = `${method} ${pattern}`
    if (title === METRICS_PROXY) continue
    const { refused = [], filtered = [] } = resolvePermission(operation.permission)
    const permissions = [...new Set([...refused, ...filtered])]
    test(`${title}: ${permissions.join(', ') || 'none'}`, async () => {
      const { end = pattern.endsWith('/') ? NAME : '', body = method === 'GET' ? undefined : {} } = SAMPLES[title] ?? {}
      const path = pattern.replace(/\/(\/.*)?$/, '/') + end
      const without = await send(await tokenWith([]), method, path, body)
      const summary = `${without.status} ${without.body}`
      const isDenied = DENIED.test(without.body)
      // A transaction is denied only for operations that write or compare.
      assert.equal(isDenied, refused.length > 0 && title !== 'PUT /v1/txn', summary)
      // A query result always names its service.
      const shown = without.body.replace(/^\{\s*"Service": "thing"/, '')
      if (filtered.length > 0 && !isDenied) assert.ok(!shown.includes(`"${NAME}"`), summary)

      if (isDenied && refused.every((permission) => permission.endsWith(':write'))) {
        const readOnly = await tokenWith(
          refused.map((permission) => permission.replace(':write', ':read') as Permission),
        )
        assert.match((await send(readOnly, method, path, body)).body, DENIED)
      }
      if (title in DENIAL_ONLY) return

      const permitted = await send(await tokenWith(permissions), method, path, body)
      // The diagnostics quote the agent's log, which has the denials of other requests.
      if (title === 'GET /v1/agent/diagnostics') assert.equal(permitted.status, 200)
      else assert.doesNotMatch(permitted.body, DENIED)
      assert.equal(permitted.headers['x-consul-results-filtered-by-acls'], undefined)
      if (filtered.length > 0) assert.ok(permitted.body.includes(`"${NAME}"`), permitted.body)
    })
  }
})
