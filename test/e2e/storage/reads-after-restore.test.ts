/**
 * After a snapshot restore every blocking query, cache, view and event stream shows the restored state, although its
 * indexes are lower: on the leader, on a follower and on a client agent, with ACLs on.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, suite, test } from 'node:test'
import { startTestAgent } from '../../../src/testing.ts'
import { queryDns } from '../../support/dns-client.ts'
import { MANAGEMENT, type SecuredAgent, secured } from '../../support/secured.ts'

const headers = { 'X-Consul-Token': MANAGEMENT }
const LEAF = 'agent/connect/ca/leaf/web'

/** For each path, a predicate that holds for the snapshot's state but not after the later changes. */
const RESTORED: Record<string, (body: string) => boolean> = {
  'kv/color?raw': (body) => body === 'old',
  'kv/color?raw&stale': (body) => body === 'old',
  'catalog/services?cached': (body) => body.includes('"old"'),
  'catalog/service/web?cached': (body) => body.includes('10.0.0.1'),
  'health/service/web?stale': (body) => body.includes('10.0.0.1'),
  'health/service/web?cached': (body) => body.includes('10.0.0.1'),
  'discovery-chain/web?cached': (body) => body.includes('"tcp"'),
  'connect/intentions/match?by=destination&name=db&cached': (body) => body.includes('"deny"'),
  'agent/connect/ca/roots?cached': (body) => JSON.parse(body).Roots.length === 1,
}

interface Reader {
  agent: SecuredAgent
  /** By path, the index before the restore. */
  indexes: Map<string, string>
  blocked: Map<string, Promise<string>>
  events: ReadableStreamDefaultReader<string>
}

suite('after a restore', { timeout: 240_000 }, () => {
  const cluster = secured()
  const { until } = cluster
  const readers = new Map<string, Reader>()
  const abort = new AbortController()
  let lateToken = ''
  let restoredRoot = ''

  const url = ({ ports }: SecuredAgent, path: string) => `http://127.0.0.1:${ports.http}/v1/${path}`
  const get = (agent: SecuredAgent, path: string) => agent.request('GET', `/v1/${path}`)
  const block = (agent: SecuredAgent, path: string, index: string) =>
    get(agent, `${path}&index=${index}&wait=10m`).then(({ body }) => body, String)

  async function authorized(agent: SecuredAgent): Promise<boolean> {
    const request = { Target: 'db', ClientCertURI: 'spiffe://x.consul/ns/default/dc/dc1/svc/web' }
    return (await agent.must<{ Authorized: boolean }>('POST', '/v1/agent/connect/authorize', request)).Authorized
  }

  async function resolves(agent: SecuredAgent, name: string, address: string): Promise<boolean> {
    return JSON.stringify(await queryDns(agent.ports.dns, name, 'A')).includes(address)
  }

  async function write(
    leader: SecuredAgent,
    tag: string,
    Address: string,
    Action: string,
    Protocol: string,
  ): Promise<void> {
    await leader.must('PUT', '/v1/kv/color', tag)
    await leader.must('PUT', '/v1/catalog/register', { Node: 'n', Address, Service: { Service: 'web', Tags: [tag] } })
    await leader.must('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol })
    await leader.must('PUT', '/v1/config', {
      Kind: 'service-intentions',
      Name: 'db',
      Sources: [{ Name: 'web', Action }],
    })
  }

  /** Fills the agent's caches with the changed state, and leaves a blocking query on each path. */
  async function startReader(agent: SecuredAgent): Promise<Reader> {
    const indexes = new Map<string, string>()
    for (const [path, isRestored] of Object.entries(RESTORED)) {
      await until(`${agent.name} shows the change in ${path}`, async () => {
        const { status, body, headers } = await get(agent, path)
        indexes.set(path, String(headers['x-consul-index']))
        return status === 200 && !isRestored(body)
      })
    }
    const blocked = new Map([...indexes].map(([path, index]) => [path, block(agent, path, index)]))
    const { body } = await fetch(url(agent, 'kv/color?raw'), {
      headers: { ...headers, Accept: 'text/event-stream' },
      signal: abort.signal,
    })
    const events = body!.pipeThrough(new TextDecoderStream()).getReader()
    assert.equal(await authorized(agent), true)
    for (const name of ['web.service.consul', 'q.query.consul'])
      assert.ok(await resolves(agent, name, '10.0.0.2'), name)
    assert.match((await get(agent, 'query/q/execute?cached')).body, /10\.0\.0\.2/)
    await agent.must('GET', `/v1/${LEAF}`)
    await agent.must('GET', '/v1/agent/self', undefined, lateToken)
    return { agent, indexes, blocked, events }
  }

  before(async () => {
    const options = {
      kind: 'ours',
      acl: { token_ttl: '1h', tokens: { agent: MANAGEMENT, default: MANAGEMENT } },
      settings: { connect: { enabled: true }, dns_config: { use_cache: true } },
    } as const
    const first = await cluster.start({ ...options, name: 's1', server: true, expect: 1 })
    const [second, client] = await Promise.all([
      cluster.start({ ...options, name: 's2', server: true, expect: 0, lan: [first] }),
      cluster.start({ ...options, name: 'client', lan: [first] }),
    ])
    for (const agent of [first, second, client])
      await until(`${agent.name} signs`, async () => (await get(agent, LEAF)).status === 200)
    await until(
      'all nodes are in the catalog',
      async () => (await first.must<unknown[]>('GET', '/v1/catalog/nodes')).length === 3,
    )
    await write(first, 'old', '10.0.0.1', 'deny', 'tcp')
    await first.must('POST', '/v1/query', { Name: 'q', Service: { Service: 'web' } })
    restoredRoot = (await first.must<{ ActiveRootID: string }>('GET', '/v1/connect/ca/roots')).ActiveRootID
    const snapshot = await (await fetch(url(first, 'snapshot'), { headers })).bytes()

    await write(first, 'new', '10.0.0.2', 'allow', 'http')
    await first.must('PUT', '/v1/connect/ca/configuration', {
      Provider: 'consul',
      Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 },
    })
    const token = { Policies: [{ Name: 'global-management' }] }
    lateToken = (await first.must<{ SecretID: string }>('PUT', '/v1/acl/token', token)).SecretID
    await until(
      'the follower has the token',
      async () => (await second.request('GET', '/v1/agent/self', undefined, lateToken)).status === 200,
    )
    for (const [role, agent] of Object.entries({ leader: first, follower: second, client }))
      readers.set(role, await startReader(agent))

    const restored = await fetch(url(first, 'snapshot'), { method: 'PUT', headers, body: snapshot })
    assert.equal(restored.status, 200, await restored.text())
  })
  after(async () => {
    abort.abort()
    await cluster.stop()
  })

  for (const role of ['leader', 'follower', 'client']) {
    const reader = () => readers.get(role)!

    test(`${role}: blocking queries return`, async () => {
      for (const [path, blocked] of reader().blocked) {
        const isRestored = RESTORED[path]!
        let body = await blocked
        // A blocking query may return without a change. With the same index, the next one must not wait either.
        while (!isRestored(body)) body = await block(reader().agent, path, reader().indexes.get(path)!)
        assert.ok(isRestored((await get(reader().agent, path)).body), path)
      }
    })

    test(`${role}: a query that arrives later with an index of the replaced state does not wait`, async () => {
      const { agent, indexes } = reader()
      await Promise.all(
        [...indexes].map(async ([path, index]) => assert.ok(RESTORED[path]!(await block(agent, path, index)), path)),
      )
    })

    test(`${role}: connect/authorize enforces the restored deny`, async () => {
      await until('the connection is denied', async () => !(await authorized(reader().agent)))
    })

    test(`${role}: DNS and prepared queries drop their cached results`, async () => {
      const { agent } = reader()
      for (const name of ['web.service.consul', 'q.query.consul'])
        await until(name, () => resolves(agent, name, '10.0.0.1'))
      await until('the query', async () => (await get(agent, 'query/q/execute?cached')).body.includes('10.0.0.1'))
    })

    test(`${role}: leaf certificates come from the restored root`, async () => {
      const { agent } = reader()
      const { Roots } = await agent.must<{ Roots: { ID: string; RootCert: string }[] }>('GET', '/v1/connect/ca/roots')
      const { publicKey } = new X509Certificate(Roots.find(({ ID }) => ID === restoredRoot)!.RootCert)
      await until('a new leaf', async () =>
        new X509Certificate((await agent.must<{ CertPEM: string }>('GET', `/v1/${LEAF}`)).CertPEM).verify(publicKey),
      )
    })

    test(`${role}: a token that is not in the snapshot is rejected`, async () => {
      await until(
        '403',
        async () => (await reader().agent.request('GET', '/v1/agent/self', undefined, lateToken)).status === 403,
      )
    })

    test(`${role}: an event stream sends the restored value`, async () => {
      for (let received = ''; !received.includes('data: old');) {
        const { value } = await reader().events.read()
        assert.notEqual(value, undefined, received)
        received += value
      }
    })
  }
})

test('a server without ACLs drops a cached prepared query result', async () => {
  const agent = await startTestAgent()
  try {
    const send = (method: string, path: string, body?: string | Uint8Array) =>
      fetch(`${agent.http}/v1/${path}`, { method, ...(body && { body }) })
    const register = (Address: string) =>
      send('PUT', 'catalog/register', JSON.stringify({ Node: 'n', Address, Service: { Service: 'web' } }))
    const execute = async () => (await send('GET', 'query/q/execute?cached')).text()
    await register('10.0.0.1')
    await send('POST', 'query', JSON.stringify({ Name: 'q', Service: { Service: 'web' } }))
    const snapshot = await (await send('GET', 'snapshot')).bytes()
    await register('10.0.0.2')
    assert.match(await execute(), /10\.0\.0\.2/)
    assert.equal((await send('PUT', 'snapshot', snapshot)).status, 200)
    assert.match(await execute(), /10\.0\.0\.1/)
  } finally {
    await agent.stop()
  }
})
