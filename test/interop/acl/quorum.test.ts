/**
 * Tests ACLs with Consul and Proconsul servers in one quorum. A token has the same permissions on each server,
 * whichever leads, and a rolling migration to Proconsul denies no request that was allowed before.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { sendTimeoutNow } from '../../support/elections.ts'
import { type Kind, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

const KEYS =
  'key_prefix "app/" { policy = "write" } service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }'

interface Token {
  AccessorID: string
  SecretID: string
}

interface RaftServer {
  Node: string
  Leader: boolean
  Voter: boolean
}

/** Starts a datacenter of three servers. */
async function startServers(cluster: Secured, kinds: readonly Kind[]): Promise<SecuredAgent[]> {
  const servers: SecuredAgent[] = []
  for (const [n, kind] of kinds.entries()) {
    servers.push(await cluster.start({ kind, name: `s${n}`, server: true, expect: kinds.length, lan: servers }))
  }
  for (const server of servers) {
    // 1.8 servers stay in legacy ACL mode until all servers advertise support for the new system.
    await cluster.until(`${server.name} takes the first token`, async () => {
      const tokens = await server.request('GET', '/v1/acl/tokens')
      return tokens.status === 200 && (await server.request('PUT', '/v1/kv/x', 'x')).status === 200
    })
  }
  return servers
}

async function peers(server: SecuredAgent): Promise<RaftServer[]> {
  return (await server.must<{ Servers: RaftServer[] }>('GET', '/v1/operator/raft/configuration?stale')).Servers
}

for (const kinds of [
  ['1.8.7', 'ours', '1.8.7'],
  ['ours', '1.8.7', 'ours'],
  ['1.16.4', 'ours', '1.16.4'],
  ['ours', '1.16.4', 'ours'],
] as const) {
  suite(`ACLs in a quorum of ${kinds.join(', ')}`, { skip: missing(...kinds), timeout: 300_000 }, () => {
    const cluster = secured()
    after(() => cluster.stop())

    let servers: SecuredAgent[]

    /** Creates a token on each server, uses it on all of them, and deletes it. */
    async function tryAll(mark: string): Promise<void> {
      for (const server of servers) {
        const { ID } = await server.must<{ ID: string }>('PUT', '/v1/acl/policy', {
          Name: `${mark}-${server.name}`,
          Rules: KEYS,
        })
        const { SecretID, AccessorID } = await server.must<Token>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
        const read = async (each: SecuredAgent) =>
          (await each.request('GET', '/v1/kv/app/a?stale', undefined, SecretID)).status
        for (const each of servers) {
          const what = `a token of ${server.name} at ${each.name}, ${mark}`
          assert.equal((await each.request('PUT', '/v1/kv/app/a', 'x', SecretID)).status, 200, what)
          assert.equal((await each.request('PUT', '/v1/kv/other', 'x', SecretID)).status, 403, what)
          await cluster.until(`${what}: counts`, async () => (await read(each)) === 200)
          assert.equal((await each.request('GET', '/v1/operator/raft/configuration?stale')).status, 200, what)
        }
        await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
        for (const each of servers) await cluster.until('it is gone', async () => (await read(each)) === 403)
      }
    }

    test('each token has the same permissions on each server, whichever leads', async () => {
      servers = await startServers(cluster, kinds)
      for (const led = new Set<Kind>(); ;) {
        const leader = (await peers(servers[0]!)).find(({ Leader }) => Leader)
        if (leader === undefined) continue
        const leading = servers.find(({ name }) => name === leader.Node)!
        if (!led.has(leading.kind)) await tryAll(`led-by-${leading.name}`)
        if (led.add(leading.kind).size === 2) return
        const next = servers.find(({ kind }) => kind !== leading.kind)!
        await cluster.until('the other kind leads', async () => {
          const named = await next.must<string>('GET', '/v1/status/leader')
          if (named.endsWith(`:${next.ports.server}`)) return true
          if (named !== '') await sendTimeoutNow({ host: next.address, port: next.ports.server })
          return false
        })
        await cluster.until(
          'the former leader follows',
          async () => (await leading.request('PUT', '/v1/kv/x', 'x')).status === 200,
        )
      }
    })
  })
}

/** The application's requests, all of which its token allows. */
const ALLOWED: [method: string, path: string][] = [
  ['PUT', '/v1/kv/app/load'],
  ['GET', '/v1/kv/app/load'],
  ['GET', '/v1/kv/app/load?stale'],
  ['GET', '/v1/health/service/consul'],
  ['GET', '/v1/catalog/nodes'],
]

for (const before of ['1.8.7', '1.16.4'] as const) {
  suite(`migrating a ${before} datacenter with ACLs to Proconsul`, { skip: missing(before), timeout: 400_000 }, () => {
    const cluster = secured()
    after(() => cluster.stop())

    test('server by server denies no previously allowed request', async (context) => {
      const servers = await startServers(cluster, [before, before, before])
      const { ID } = await servers[0]!.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'app', Rules: KEYS })
      const token = await servers[0]!.must<Token>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
      const agentToken = await servers[0]!.must<Token>('PUT', '/v1/acl/token', {
        NodeIdentities: [],
        Policies: [{ Name: 'global-management' }],
      })
      const client = await cluster.start({
        kind: before,
        name: 'client',
        lan: servers,
        acl: { token_ttl: '100ms', policy_ttl: '100ms', tokens: { agent: agentToken.SecretID } },
      })
      await cluster.until(
        'the client knows the token',
        async () => (await client.request('PUT', '/v1/kv/app/load', 'x', token.SecretID)).status === 200,
      )

      for (const each of servers) {
        const read = () => each.request('GET', '/v1/kv/app/load?stale', undefined, token.SecretID)
        await cluster.until(`${each.name} has the key`, async () => (await read()).status === 200)
      }

      await cluster.until('the leader has registered the servers', async () => {
        const { body } = await client.request('GET', '/v1/health/service/consul', undefined, token.SecretID)
        return (JSON.parse(body) as unknown[]).length === servers.length
      })

      let running = true
      let succeeded = 0
      const failures: string[] = []
      const load = Promise.all(
        ALLOWED.map(async ([method, path]) => {
          while (running) {
            const { status, body } = await client.request(
              method,
              path,
              method === 'PUT' ? 'x' : undefined,
              token.SecretID,
            )
            if (status === 200 && (method === 'PUT' ? body.trim() === 'true' : body.trim() !== '[]')) succeeded += 1
            // A write may have an unknown outcome when the leader leaves, which is not a denial.
            else if (!(method === 'PUT' && status === 500 && /leader/.test(body))) {
              failures.push(`${method} ${path}: ${status} ${body}`)
            }
          }
        }),
      )
      const ours: SecuredAgent[] = []
      const voters = async () => {
        const found = (await peers(ours[0]!)).filter(({ Voter }) => Voter)
        return found.map(({ Node }) => Node).sort()
      }
      try {
        for (const name of ['t0', 't1', 't2']) {
          ours.push(await cluster.start({ kind: 'ours', name, server: true, expect: 0, lan: servers }))
        }
        await cluster.until('ours vote, too', async () => (await voters()).length === 6)
        for (const [n, old] of servers.entries()) {
          const goal = succeeded + 50
          await cluster.until('the application goes on', async () => succeeded > goal)
          await old.request('PUT', '/v1/agent/leave').catch(() => {})
          await old.agent.exited
          await cluster.until(`${old.name} is let go`, async () => (await voters()).length === 5 - n)
        }
        const goal = succeeded + 50
        await cluster.until('the application goes on', async () => succeeded > goal)
      } finally {
        running = false
        await load
      }
      context.diagnostic(`${succeeded} requests succeeded`)
      assert.deepEqual(failures, [])
      // With no older server left, the management policy is upgraded to cover all resources.
      const rules = async () => (await ours[0]!.request('GET', '/v1/acl/policy/name/global-management')).body
      await cluster.until('the built-in policy is the new one', async () => (await rules()).includes('mesh'))
      for (const each of ours) {
        assert.equal((await each.request('PUT', '/v1/kv/app/a', 'x', token.SecretID)).status, 200)
        assert.equal((await each.request('PUT', '/v1/kv/other', 'x', token.SecretID)).status, 403)
      }
    })
  })
}
