/**
 * Open responses end, and new requests fail, when their token is revoked: on every kind of agent, long before any TTL.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'

const LONG_TTLS = { token_ttl: '1h', policy_ttl: '1h', role_ttl: '1h' }
const RULES = `agent_prefix "" { policy = "read" }  service_prefix "" { policy = "write" }  node_prefix "" { policy = "read" }
  key_prefix "" { policy = "read" }  event_prefix "" { policy = "read" }  operator = "read"`
const FAR_INDEX = 'index=999999999&wait=10m'

let policies = 0

async function makeToken(server: SecuredAgent) {
  const policy = { Name: `policy-${++policies}`, Rules: RULES }
  const { ID } = await server.must<{ ID: string }>('PUT', '/v1/acl/policy', policy)
  const { AccessorID, SecretID } = await server.must<{ AccessorID: string; SecretID: string }>('PUT', '/v1/acl/token', {
    Policies: [{ ID }],
  })
  return {
    secret: SecretID,
    delete: () => server.must('DELETE', `/v1/acl/token/${AccessorID}`),
    emptyPolicy: () => server.must('PUT', `/v1/acl/policy/${ID}`, { ...policy, Rules: '' }),
  }
}

const get = ({ ports }: SecuredAgent, path: string, token: string, headers = {}) =>
  fetch(`http://127.0.0.1:${ports.http}${path}`, { headers: { 'X-Consul-Token': token, ...headers } })

suite('revocation', { timeout: 240_000 }, () => {
  const all = secured()
  const agents = new Map<string, SecuredAgent>()
  let server: SecuredAgent

  before(async () => {
    const settings = { primary_datacenter: 'dc1', connect: { enabled: true } }
    const acl = { ...LONG_TTLS, tokens: { agent: MANAGEMENT, replication: MANAGEMENT } }
    server = await all.start({ kind: 'ours', name: 'server', server: true, settings, acl })
    const common = { kind: 'ours', settings, acl } as const
    const [client, secondary] = await Promise.all([
      all.start({ ...common, name: 'client', lan: [server] }),
      all.start({
        ...common,
        name: 'secondary',
        server: true,
        datacenter: 'dc2',
        wan: [server],
        acl: { ...acl, tokens: { ...acl.tokens, master: '' } },
      }),
    ])
    const far = await all.start({ ...common, name: 'secondary-client', datacenter: 'dc2', lan: [secondary] })
    for (const agent of [server, client, secondary, far]) {
      agents.set(agent.name, agent)
      await all.until(`${agent.name} issues certificates`, async () => {
        await agent.must('PUT', '/v1/agent/service/register', { Name: 'web' })
        await agent.must('GET', '/v1/agent/connect/ca/leaf/web')
        return true
      })
    }
  })
  after(() => all.stop())

  for (const name of ['server', 'client', 'secondary', 'secondary-client']) {
    for (const revoke of ['delete', 'emptyPolicy'] as const) {
      test(`${name}: ${revoke === 'delete' ? 'the token is deleted' : 'its policy loses its rules'}`, async () => {
        const agent = agents.get(name)!
        const token = await makeToken(server)
        const { secret } = token
        const hash = (await agent.request('GET', '/v1/agent/service/web', undefined, secret)).headers[
          'x-consul-contenthash'
        ]
        const blocking = [
          `/v1/agent/service/web?hash=${hash}&wait=10m`,
          `/v1/agent/connect/ca/leaf/web?${FAR_INDEX}`,
          `/v1/kv/a?${FAR_INDEX}`,
          '/debug/pprof/allocs?seconds=3600',
          // For a token without rules, lists are filtered instead of denied.
          ...(revoke === 'delete'
            ? [
                '/v1/event/list?index=1&wait=10m',
                `/v1/health/service/web?${FAR_INDEX}`,
                `/v1/catalog/services?cached&${FAR_INDEX}`,
              ]
            : []),
        ].map(async (path) => [path, (await get(agent, path, secret)).status])
        const streams = await Promise.all([
          get(agent, '/v1/agent/monitor', secret),
          get(agent, '/v1/agent/metrics/stream', secret),
          get(agent, '/v1/kv/a', secret, { Accept: 'text/event-stream' }),
          ...(revoke === 'delete' ? [get(agent, '/v1/follow?url=/v1/agent/self&url=/v1/kv/a', secret)] : []),
        ])
        for (const { status, url } of streams) assert.equal(status, 200, url)

        await token[revoke]()
        const [, , events, follow] = await Promise.all(streams.map((stream) => stream.text()))
        assert.match(events!, /event: failure\ndata: .*(ACL not found|Permission denied)/)
        if (follow !== undefined) assert.match(follow, /"Kind":"failure","Body":".*ACL not found"}\n\n$/)
        for (const [path, status] of await Promise.all(blocking)) assert.equal(status, 403, String(path))
        assert.equal((await agent.request('GET', '/v1/agent/self', undefined, secret)).status, 403)
      })
    }
  }

  test('a streamed health query returns when its token gains or loses an instance', async () => {
    const client = agents.get('client')!
    for (const Node of ['one', 'two'])
      await server.must('PUT', '/v1/catalog/register', { Node, Address: '10.0.0.1', Service: { Service: 'db' } })
    const policyFor = (nodes: string[]) => ({
      Name: 'some-nodes',
      Rules: ['service "db"', ...nodes.map((node) => `node "${node}"`)]
        .map((r) => `${r} { policy = "read" }`)
        .join('\n'),
    })
    const { ID } = await server.must<{ ID: string }>('PUT', '/v1/acl/policy', policyFor(['one']))
    const { SecretID } = await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
    let index = '1'
    async function next(): Promise<string[]> {
      const response = await get(client, `/v1/health/service/db?index=${index}&wait=10m`, SecretID)
      assert.equal(response.headers.get('x-consul-query-backend'), 'streaming')
      index = response.headers.get('x-consul-index')!
      return ((await response.json()) as { Node: { Node: string } }[]).map(({ Node }) => Node.Node)
    }
    assert.deepEqual(await next(), ['one'])
    for (const nodes of [['one', 'two'], ['two'], []]) {
      const result = next()
      await server.must('PUT', `/v1/acl/policy/${ID}`, policyFor(nodes))
      assert.deepEqual(await result, nodes)
    }
  })

  test('a stream stays open if its token changes but keeps the permission', async () => {
    const client = agents.get('client')!
    const token = await server.must<{ AccessorID: string; SecretID: string }>('PUT', '/v1/acl/token', {
      Policies: [{ Name: 'global-management' }],
    })
    const monitor = await get(client, '/v1/agent/monitor?loglevel=debug', token.SecretID)
    const update = { Policies: [{ Name: 'builtin/global-read-only' }] }
    await server.must('PUT', `/v1/acl/token/${token.AccessorID}`, update)
    await all.until('the client has the change', async () => {
      return (await client.request('PUT', '/v1/agent/maintenance?enable=false', '', token.SecretID)).status === 403
    })
    await client.request('GET', '/v1/kv/marker')
    let text = ''
    for await (const chunk of monitor.body!.pipeThrough(new TextDecoderStream())) {
      text += chunk
      if (text.includes('/v1/kv/marker')) return
    }
    assert.fail('the stream ended')
  })

  test("a secondary's client agent enforces the roles and policies that are not yet replicated", async () => {
    await agents.get('secondary')!.must('PUT', '/v1/agent/token/replication', { Token: '' })
    const create = (kind: string, body: object) => server.must<{ SecretID: string }>('PUT', `/v1/acl/${kind}`, body)
    await create('policy', {
      Name: 'late',
      Rules: 'service "new" { policy = "write" } service "web" { policy = "deny" }',
    })
    await create('role', { Name: 'late', Policies: [{ Name: 'late' }] })
    const [replicated, late] = [{ Name: 'builtin/global-read-only' }, { Name: 'late' }]
    const client = agents.get('secondary-client')!
    for (const links of [{ Policies: [replicated], Roles: [late] }, { Policies: [replicated, late] }]) {
      const { SecretID } = await create('token', links)
      const granted = await client.request('PUT', '/v1/agent/service/register', { Name: 'new' }, SecretID)
      const denied = await client.request('GET', '/v1/agent/service/web', undefined, SecretID)
      assert.deepEqual([granted.status, denied.status], [200, 403])
    }
  })
})
