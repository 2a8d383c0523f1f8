/**
 * Who waits for changes is told when the token loses its rights: at servers and client agents, for whatever is waited for.
 * And what a client agent does while no server is there to say what a token may do.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

interface Token {
  AccessorID: string
  SecretID: string
}

/** Of a wait that must not be sat out. */
const WAIT = 'wait=100s'
const SOON_MS = 20_000

/** What is waited for, by a token that may read it. */
const WAITS = [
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
  suite(`who waits at a server of ${serverKind}, or at a client agent of ${kind}`, { skip, timeout: 200_000 }, () => {
    let all: Secured
    let server: SecuredAgent
    let client: SecuredAgent

    before(async () => {
      all = secured()
      server = await all.start({ kind: serverKind, name: 'server', server: true })
      await all.until('the server leads', async () => {
        return (
          (await server.ask('GET', '/v1/acl/tokens')).status === 200 &&
          (await server.ask('PUT', '/v1/kv/a', 'x')).status === 200
        )
      })
      client = await all.start({ kind, name: 'client', lan: [server], acl: { token_ttl: '1s', policy_ttl: '1s' } })
      await server.must('PUT', '/v1/agent/service/register', { Name: 'web' })
      await all.until('its node is in the catalog', async () => {
        return (await server.ask('PUT', '/v1/session/create', { TTL: '600s' })).status === 200
      })
      await server.must('POST', '/v1/query', { Name: 'q', Service: { Service: 'web' } })
      await server.must('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
      await server.must('POST', '/v1/connect/intentions', { SourceName: 'a', DestinationName: 'web', Action: 'deny' })
      await all.until('the client answers', async () =>
        (await client.ask('GET', '/v1/catalog/node/client')).body.includes('consul-network-segment'),
      )
    })
    after(() => all?.stop())

    async function makeToken(Name: string): Promise<Token> {
      await server.must('PUT', '/v1/acl/policy', { Name, Rules: RULES })
      return server.must('PUT', '/v1/acl/token', { Policies: [{ Name }] })
    }

    /** Begins to wait for a change of each. @returns what they are answered, and how soon after `turn` */
    async function waits(token: string, turn: () => Promise<unknown>) {
      let turned = Number.POSITIVE_INFINITY
      // Servers of Consul's own let everybody wait.
      const asked = (serverKind === 'ours' ? [server, client] : [client]).flatMap((at) =>
        WAITS.map((path) => ({ at, path })),
      )
      const waiting = await Promise.all(
        asked.map(async ({ at, path }) => {
          const join = path.includes('?') ? '&' : '?'
          const first = await at.ask('GET', path, undefined, token)
          assert.equal(first.status, 200, `${at.name} ${path}: ${first.body}`)
          const index = first.headers['x-consul-index']
          const answer = at.ask('GET', `${path}${join}index=${index}&${WAIT}`, undefined, token)
          return { what: `${at.name} ${path}`, first, answer: answer.then((later) => ({ later, at: Date.now() })) }
        }),
      )
      // Until all of them are there: what comes after is asked on other connections.
      await new Promise((done) => setTimeout(done, 500))
      await turn()
      turned = Date.now()
      return Promise.all(
        waiting.map(async ({ what, first, answer }) => {
          const { later, at } = await answer
          assert.ok(at - turned < SOON_MS, `${what}: after ${at - turned} ms`)
          return { what, first, later }
        }),
      )
    }

    test('hears that the token is gone', async () => {
      const { SecretID, AccessorID } = await makeToken('gone')
      const told = await waits(SecretID, () => server.must('DELETE', `/v1/acl/token/${AccessorID}`))
      for (const { what, later } of told) assert.notEqual(later.status, 200, `${what}: ${later.body}`)
    })

    test('is shown only what the token may still see', async () => {
      const { SecretID } = await makeToken('less')
      const { ID } = await server.must<{ ID: string }>('GET', '/v1/acl/policy/name/less')
      const told = await waits(SecretID, () =>
        server.must('PUT', `/v1/acl/policy/${ID}`, { ID, Name: 'less', Rules: '' }),
      )
      for (const { what, first, later } of told) {
        assert.notEqual(first.body.trim(), '[]', what)
        if (later.status === 200) assert.match(later.body, /^(\[\]|\{\}|null)\s*$/, what)
        else assert.ok([403, 404].includes(later.status), `${what}: ${later.status} ${later.body}`)
      }
    })
  })
}

/** What is answered to a token that was known before, and to another, while no server is there. */
const DOWN: { policy: string; known: number; unknown: number }[] = [
  { policy: 'allow', known: 200, unknown: 200 },
  { policy: 'deny', known: 403, unknown: 403 },
  { policy: 'extend-cache', known: 200, unknown: 403 },
  { policy: 'async-cache', known: 200, unknown: 403 },
]

for (const kind of ['ours', '1.16.4'] as const) {
  suite(`a client agent of ${kind} without servers`, { skip: missing(kind), timeout: 200_000 }, () => {
    const all = secured()
    after(() => all.stop())

    test('goes by its down policy', async () => {
      const server = await all.start({ kind: 'ours', name: 'server', server: true })
      await all.until('the server leads', async () => (await server.ask('PUT', '/v1/kv/a', 'x')).status === 200)
      await server.must('PUT', '/v1/acl/policy', { Name: 'see', Rules: 'agent_prefix "" { policy = "read" }' })
      const { SecretID } = await server.must<Token>('PUT', '/v1/acl/token', { Policies: [{ Name: 'see' }] })
      const clients = await Promise.all(
        DOWN.map(({ policy }) =>
          all.start({
            ...{ kind, name: policy, lan: [server], settings: { performance: { rpc_hold_timeout: '1s' } } },
            acl: { down_policy: policy, token_ttl: '1s', policy_ttl: '1s' },
          }),
        ),
      )
      const see = async (at: SecuredAgent, token: string) =>
        (await at.ask('GET', '/v1/agent/self', undefined, token)).status
      for (const client of clients)
        await all.until(`${client.name} knows the token`, async () => (await see(client, SecretID)) === 200)
      await server.agent.kill()
      await new Promise((done) => setTimeout(done, 1_500))
      for (const [n, { policy, known, unknown }] of DOWN.entries()) {
        for (let time = 0; time < 2; time++) {
          assert.equal(await see(clients[n]!, SecretID), known, `${policy}, a token that was known`)
          assert.equal(await see(clients[n]!, 'another'), unknown, `${policy}, another`)
        }
      }
    })
  })
}
