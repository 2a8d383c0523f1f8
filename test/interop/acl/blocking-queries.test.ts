/**
 * Tests that blocking queries on all kinds of endpoints return when their token loses its permissions, on servers and
 * client agents. Also tests the down policy of a client agent without servers.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

interface Token {
  AccessorID: string
  SecretID: string
}

/** Long enough that a query which runs until its timeout fails the test. */
const WAIT = 'wait=100s'
const SOON_MS = 20_000

/** The endpoints to block on, all readable by the test token. */
const BLOCKING_PATHS = [
  '/v1/kv/a',
  '/v1/kv/?recurse',
  '/v1/catalog/nodes',
  '/v1/catalog/services',
  '/v1/health/service/web',
  '/v1/health/state/any',
  '/v1/session/list',
  '/v1/query',
  '/v1/config/service-defaults',
  '/v1/connect/intentions',
]
const RULES = `
  key_prefix "" { policy = "read" } node_prefix "" { policy = "read" } session_prefix "" { policy = "read" }
  service_prefix "" { policy = "read" intentions = "read" } query_prefix "" { policy = "read" }`

for (const [serverKind, kind] of [
  ['ours', 'ours'],
  ['ours', '1.16.4'],
  ['1.16.4', 'ours'],
  ['1.8.7', 'ours'],
] as const) {
  const skip = missing(serverKind, kind)
  suite(`blocking queries with server ${serverKind} and client agent ${kind}`, { skip, timeout: 200_000 }, () => {
    let cluster: Secured
    let server: SecuredAgent
    let client: SecuredAgent

    before(async () => {
      cluster = secured()
      server = await cluster.start({ kind: serverKind, name: 'server', server: true })
      await cluster.until('the server leads', async () => {
        return (
          (await server.request('GET', '/v1/acl/tokens')).status === 200 &&
          (await server.request('PUT', '/v1/kv/a', 'x')).status === 200
        )
      })
      client = await cluster.start({ kind, name: 'client', lan: [server], acl: { token_ttl: '1s', policy_ttl: '1s' } })
      await server.must('PUT', '/v1/agent/service/register', { Name: 'web' })
      await cluster.until('its node is in the catalog', async () => {
        return (await server.request('PUT', '/v1/session/create', { TTL: '600s' })).status === 200
      })
      await server.must('POST', '/v1/query', { Name: 'q', Service: { Service: 'web' } })
      await server.must('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
      await server.must('POST', '/v1/connect/intentions', { SourceName: 'a', DestinationName: 'web', Action: 'deny' })
      await cluster.until('the client answers', async () =>
        (await client.request('GET', '/v1/catalog/node/client')).body.includes('consul-network-segment'),
      )
    })
    after(() => cluster?.stop())

    async function makeToken(Name: string): Promise<Token> {
      await server.must('PUT', '/v1/acl/policy', { Name, Rules: RULES })
      return server.must('PUT', '/v1/acl/token', { Policies: [{ Name }] })
    }

    /**
     * Starts a blocking query on each endpoint, runs `revoke`, and checks that they return soon. @returns the responses
     */
    async function blockAndRevoke(token: string, revoke: () => Promise<unknown>) {
      let revokedAt = Number.POSITIVE_INFINITY
      // Consul servers do not interrupt blocking queries, so only Proconsul servers are queried directly.
      const targets = (serverKind === 'ours' ? [server, client] : [client]).flatMap((at) =>
        BLOCKING_PATHS.map((path) => ({ at, path })),
      )
      const waiting = await Promise.all(
        targets.map(async ({ at, path }) => {
          const join = path.includes('?') ? '&' : '?'
          const first = await at.request('GET', path, undefined, token)
          assert.equal(first.status, 200, `${at.name} ${path}: ${first.body}`)
          const index = first.headers['x-consul-index']
          const response = at.request('GET', `${path}${join}index=${index}&${WAIT}`, undefined, token)
          return { what: `${at.name} ${path}`, first, answer: response.then((later) => ({ later, at: Date.now() })) }
        }),
      )
      // Give the queries time to arrive, since the next request uses another connection.
      await new Promise((done) => setTimeout(done, 500))
      await revoke()
      revokedAt = Date.now()
      return Promise.all(
        waiting.map(async ({ what, first, answer: response }) => {
          const { later, at } = await response
          assert.ok(at - revokedAt < SOON_MS, `${what}: after ${at - revokedAt} ms`)
          return { what, first, later }
        }),
      )
    }

    test('fail when the token is deleted', async () => {
      const { SecretID, AccessorID } = await makeToken('gone')
      const results = await blockAndRevoke(SecretID, () => server.must('DELETE', `/v1/acl/token/${AccessorID}`))
      for (const { what, later } of results) assert.notEqual(later.status, 200, `${what}: ${later.body}`)
    })

    test('return only what the token may still read after a policy change', async () => {
      const { SecretID } = await makeToken('less')
      const { ID } = await server.must<{ ID: string }>('GET', '/v1/acl/policy/name/less')
      const results = await blockAndRevoke(SecretID, () =>
        server.must('PUT', `/v1/acl/policy/${ID}`, { ID, Name: 'less', Rules: '' }),
      )
      for (const { what, first, later } of results) {
        assert.notEqual(first.body.trim(), '[]', what)
        if (later.status === 200) assert.match(later.body, /^(\[\]|\{\}|null)\s*$/, what)
        else assert.ok([403, 404].includes(later.status), `${what}: ${later.status} ${later.body}`)
      }
    })
  })
}

/** Expected status for a cached and for an unknown token while no server is reachable. */
const DOWN: { policy: string; known: number; unknown: number }[] = [
  { policy: 'allow', known: 200, unknown: 200 },
  { policy: 'deny', known: 403, unknown: 403 },
  { policy: 'extend-cache', known: 200, unknown: 403 },
  { policy: 'async-cache', known: 200, unknown: 403 },
]

for (const kind of ['ours', '1.16.4'] as const) {
  suite(`a ${kind} client agent without servers`, { skip: missing(kind), timeout: 200_000 }, () => {
    const cluster = secured()
    after(() => cluster.stop())

    test('applies its down policy', async () => {
      const server = await cluster.start({ kind: 'ours', name: 'server', server: true })
      await cluster.until('the server leads', async () => (await server.request('PUT', '/v1/kv/a', 'x')).status === 200)
      await server.must('PUT', '/v1/acl/policy', { Name: 'see', Rules: 'agent_prefix "" { policy = "read" }' })
      const { SecretID } = await server.must<Token>('PUT', '/v1/acl/token', { Policies: [{ Name: 'see' }] })
      const clients = await Promise.all(
        DOWN.map(({ policy }) =>
          cluster.start({
            kind,
            name: policy,
            lan: [server],
            settings: { performance: { rpc_hold_timeout: '1s' } },
            acl: { down_policy: policy, token_ttl: '1s', policy_ttl: '1s' },
          }),
        ),
      )
      const statusAt = async (at: SecuredAgent, token: string) =>
        (await at.request('GET', '/v1/agent/self', undefined, token)).status
      for (const client of clients)
        await cluster.until(`${client.name} knows the token`, async () => (await statusAt(client, SecretID)) === 200)
      await server.agent.kill()
      await new Promise((done) => setTimeout(done, 1_500))
      for (const [n, { policy, known, unknown }] of DOWN.entries()) {
        for (let time = 0; time < 2; time++) {
          assert.equal(await statusAt(clients[n]!, SecretID), known, `${policy}, a token that was known`)
          assert.equal(await statusAt(clients[n]!, 'another'), unknown, `${policy}, another`)
        }
      }
    })
  })
}
