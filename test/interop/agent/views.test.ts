/**
 * A client agent's views of stale reads, with default-deny ACLs and real servers of each kind: they answer as the
 * servers do, and stop answering when a token is revoked, a snapshot is restored, or a server is frozen or loses its
 * leader.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import type { HttpResult } from '../../support/process.ts'
import { type Kind, MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'
import { comparable, VIEW_METRICS, viewCount } from '../../support/views.ts'

const READ_ALL =
  'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" } key_prefix "" { policy = "read" }'
const READ_ONE_NODE = 'service_prefix "" { policy = "read" } node "a" { policy = "read" }'
const HEALTH = '/v1/health/service/web?stale'
const OTHERS = ['/v1/catalog/service/web?stale', '/v1/catalog/node/a?stale', '/v1/kv/k?stale']
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'

interface Setup {
  kind: Kind
  acls: boolean
  /** The reads that get a view. */
  viewed: string[]
}

const SETUPS: Setup[] = [
  { kind: 'ours', acls: true, viewed: [HEALTH, ...OTHERS] },
  { kind: '1.16.4', acls: true, viewed: [HEALTH] },
  { kind: '1.16.4', acls: false, viewed: [HEALTH, ...OTHERS] },
  { kind: '1.8.7', acls: true, viewed: [] },
  { kind: '1.8.7', acls: false, viewed: [HEALTH, ...OTHERS] },
]

for (const { kind, acls, viewed } of SETUPS) {
  suite(`views with ${kind} servers, ACLs ${acls ? 'on' : 'off'}`, { skip: missing(kind), timeout: 300_000 }, () => {
    const all = secured()
    let leader: SecuredAgent
    let follower: SecuredAgent
    let client: SecuredAgent
    let policies = 0

    const get = (path: string, token = MANAGEMENT) => client.request('GET', path, undefined, token)
    const count = (outcome: 'hit' | 'miss') => viewCount(client.ports.http, outcome, MANAGEMENT)
    const write = (path: string, body: unknown) => leader.must<{ ID: string }>('PUT', path, body)
    const register = (Node: string, Port: number) =>
      write('/v1/catalog/register', {
        Node,
        Address: `10.0.0.${Node.charCodeAt(0)}`,
        NodeMeta: { rack: Node },
        Service: { Service: 'web', Port, Tags: [Node], Meta: { version: '1' } },
        Checks: [
          { Node, CheckID: 'web', Name: 'web', ServiceID: 'web', Status: 'passing' },
          { Node, CheckID: 'node', Name: 'node', Status: 'passing', Definition: { TCP: 'x:1', Interval: '5s' } },
        ],
      })

    async function createToken(Rules: string): Promise<{ AccessorID: string; SecretID: string }> {
      const { ID } = await write('/v1/acl/policy', { Name: `policy-${policies++}`, Rules })
      const token = await leader.must<{ AccessorID: string; SecretID: string }>('PUT', '/v1/acl/token', {
        Policies: [{ ID }],
      })
      await all.until('the follower has the token', async () => {
        return (await follower.request('GET', HEALTH, undefined, token.SecretID)).status === 200
      })
      return token
    }

    /** Repeats the request until a view serves it, and the result is accepted. */
    async function fromView<T>(request: () => Promise<T>, accept: (result: T) => boolean = () => true): Promise<T> {
      let result: T
      await all.until('a view serves the read', async () => {
        const hits = await count('hit')
        result = await request()
        return (await count('hit')) > hits && accept(result)
      })
      return result!
    }

    async function assertSameAsLeader(path: string, token = MANAGEMENT): Promise<HttpResult> {
      const expected = await get(path.replace('stale', 'leader'), token)
      const served = await fromView(
        () => get(path, token),
        ({ body }) => body === expected.body,
      )
      assert.deepEqual(comparable(served), comparable(expected), path)
      return served
    }

    before(async () => {
      const acl = { enabled: acls }
      const first = await all.start({ kind, name: 's0', server: true, expect: 2, acl })
      const second = await all.start({ kind, name: 's1', server: true, expect: 2, acl, lan: [first] })
      await all.until('the servers accept writes', async () => {
        const address = await first.must<string>('GET', '/v1/status/leader')
        ;[leader, follower] = address.endsWith(`:${first.ports.server}`) ? [first, second] : [second, first]
        await leader.must('PUT', '/v1/kv/k', '1')
        return address !== '' && (await follower.request('GET', '/v1/kv/k?stale')).status === 200
      })
      await register('a', 80)
      await register('b', 80)
      // The token cache outlasts the test, so only a server can end the view of a revoked token.
      const clientAcl = { ...acl, token_ttl: '1h', policy_ttl: '1h' }
      client = await all.start({ kind: 'ours', name: 'c', lan: [first], acl: clientAcl, settings: VIEW_METRICS })
      await all.until('the client has registered', async () => {
        const checks = await client.must<unknown[]>('GET', '/v1/health/node/c')
        const { Node } = await client.must<{ Node: { Meta: object | null } }>('GET', '/v1/catalog/node/c')
        return checks.length > 0 && Node.Meta !== null
      })
    })
    after(() => all.stop())

    test('answer as the servers do, before and after a change', async () => {
      const paths = viewed.length === 0 ? [] : [...viewed, `${HEALTH}&tag=a&passing`, `${HEALTH}&node-meta=rack:b`]
      for (const path of paths) await assertSameAsLeader(path)
      await register('a', 81)
      await write('/v1/kv/k', '2')
      for (const path of paths) await assertSameAsLeader(path)
      await all.until('the change is visible', async () => (await get(HEALTH)).body.includes('"Port":81'))
    })

    if (acls) {
      test('stop serving a token that is deleted', async () => {
        const { AccessorID, SecretID } = await createToken(READ_ALL)
        for (const path of viewed) await assertSameAsLeader(path, SecretID)
        const others = [HEALTH, ...OTHERS].filter((path) => !viewed.includes(path))
        const hits = await count('hit')
        for (let i = 0; i < 40; i++) for (const path of others) assert.equal((await get(path, SecretID)).status, 200)
        assert.equal(await count('hit'), hits, 'these servers could not revoke such a view')
        await leader.must('DELETE', `/v1/acl/token/${AccessorID}`)
        for (const path of [HEALTH, ...OTHERS]) await untilRefused(path, SecretID, ({ status }) => status === 403)
      })

      test('report results that ACLs have filtered', async () => {
        const { SecretID } = await createToken(READ_ONE_NODE)
        if (kind === 'ours') await assertSameAsLeader(HEALTH, SecretID)
        for (let i = 0; i < 40; i++) {
          const { body, headers } = await get(HEALTH, SecretID)
          assert.equal(JSON.parse(body).length, 1)
          assert.equal(headers['x-consul-results-filtered-by-acls'], kind === '1.8.7' ? undefined : 'true')
        }
      })
    }

    async function untilRefused(path: string, token: string, refused: (response: HttpResult) => boolean) {
      await all.until('the follower refuses the token', async () =>
        refused(await follower.request('GET', path, undefined, token)),
      )
      await all.until('the client refuses the token', async () => refused(await get(path, token)))
    }

    if (viewed.length === 0) return

    if (acls) {
      test('follow the policies of the anonymous token, and the default token', async () => {
        const addresses = async () => (await queryDns(client.ports.dns, 'web.service.consul')).answers!.length
        const { ID } = await write('/v1/acl/policy', { Name: 'anonymous', Rules: READ_ALL })
        await write(`/v1/acl/token/${ANONYMOUS}`, { Policies: [{ ID }] })
        await fromView(addresses, (found) => found === 2)
        await write(`/v1/acl/policy/${ID}`, { Name: 'anonymous', Rules: 'key "x" { policy = "read" }' })
        await untilRefused(HEALTH, '', ({ body }) => JSON.parse(body).length === 0)
        await all.until('DNS finds nothing', async () => (await addresses()) === 0)
        await client.must('PUT', '/v1/agent/token/default', { Token: (await createToken(READ_ALL)).SecretID })
        assert.equal(await addresses(), 2)
        await fromView(addresses)
        await client.must('PUT', '/v1/agent/token/default', { Token: '' })
        assert.equal(await addresses(), 0)
      })
    }

    test('return to the state of a restored snapshot', async () => {
      const url = `http://127.0.0.1:${leader.ports.http}/v1/snapshot`
      const headers = { 'X-Consul-Token': MANAGEMENT }
      const body = await (await fetch(url, { headers })).arrayBuffer()
      await register('a', 99)
      await write('/v1/kv/k', '99')
      for (const path of viewed) await assertSameAsLeader(path)
      assert.equal((await fetch(url, { method: 'PUT', headers, body })).status, 200)
      await all.until('the follower has restored it', async () => {
        return (await follower.request('GET', HEALTH)).body.includes('"Port":81')
      })
      for (const path of viewed) assert.doesNotMatch((await assertSameAsLeader(path)).body, /Port":99|OTk=/)
    })

    // The view's server is the frozen one in one round, and has lost its quorum in the other.
    test('are not served while either server is frozen', async () => {
      for (const { agent } of [follower, leader]) {
        await fromView(() => get(HEALTH))
        const pending: Promise<HttpResult>[] = []
        agent.child.kill('SIGSTOP')
        try {
          let [hits, missesAtLastHit] = [0, 0]
          await all.until('ten reads in a row miss the view', async () => {
            pending.push(get(HEALTH))
            const [misses, hitsNow] = [await count('miss'), await count('hit')]
            if (hitsNow > hits) [hits, missesAtLastHit] = [hitsNow, misses]
            return misses >= missesAtLastHit + 10
          })
        } finally {
          agent.child.kill('SIGCONT')
        }
        await Promise.all(pending)
      }
      await fromView(() => get(HEALTH))
    })
  })
}
