/**
 * Secured servers of both kinds in one quorum: a token may do the same at each, whichever kind leads; and a secured
 * datacenter that becomes ours one server at a time refuses nobody on the way whom it allowed before.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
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

/** Begins a datacenter of three. */
async function begin(all: Secured, kinds: readonly Kind[]): Promise<SecuredAgent[]> {
  const servers: SecuredAgent[] = []
  for (const [n, kind] of kinds.entries()) {
    servers.push(await all.start({ kind, name: `s${n}`, server: true, expect: kinds.length, lan: servers }))
  }
  for (const server of servers) {
    // Those of 1.8 go by the old system until all have told that they know the new one.
    await all.until(`${server.name} takes the first token`, async () => {
      const tokens = await server.ask('GET', '/v1/acl/tokens')
      return tokens.status === 200 && (await server.ask('PUT', '/v1/kv/x', 'x')).status === 200
    })
  }
  return servers
}

async function peers(at: SecuredAgent): Promise<RaftServer[]> {
  return (await at.must<{ Servers: RaftServer[] }>('GET', '/v1/operator/raft/configuration?stale')).Servers
}

for (const kinds of [
  ['1.8.7', 'ours', '1.8.7'],
  ['ours', '1.8.7', 'ours'],
  ['1.16.4', 'ours', '1.16.4'],
  ['ours', '1.16.4', 'ours'],
] as const) {
  suite(`a secured quorum of ${kinds.join(', ')}`, { skip: missing(...kinds), timeout: 300_000 }, () => {
    const all = secured()
    after(() => all.stop())

    let servers: SecuredAgent[]

    /** A token that is made, used, and deleted, each time at all of them. */
    async function tryAll(mark: string): Promise<void> {
      for (const at of servers) {
        const { ID } = await at.must<{ ID: string }>('PUT', '/v1/acl/policy', {
          Name: `${mark}-${at.name}`,
          Rules: KEYS,
        })
        const { SecretID, AccessorID } = await at.must<Token>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
        const read = async (each: SecuredAgent) =>
          (await each.ask('GET', '/v1/kv/app/a?stale', undefined, SecretID)).status
        for (const each of servers) {
          const what = `a token of ${at.name} at ${each.name}, ${mark}`
          assert.equal((await each.ask('PUT', '/v1/kv/app/a', 'x', SecretID)).status, 200, what)
          assert.equal((await each.ask('PUT', '/v1/kv/other', 'x', SecretID)).status, 403, what)
          await all.until(`${what}: counts`, async () => (await read(each)) === 200)
          assert.equal((await each.ask('GET', '/v1/operator/raft/configuration?stale')).status, 200, what)
        }
        await at.must('DELETE', `/v1/acl/token/${AccessorID}`)
        for (const each of servers) await all.until('it is gone', async () => (await read(each)) === 403)
      }
    }

    test('gives each token the same rights at each server, whichever leads', async () => {
      servers = await begin(all, kinds)
      for (const led = new Set<Kind>(); ; ) {
        const leader = (await peers(servers[0]!)).find(({ Leader }) => Leader)
        if (leader === undefined) continue
        const leading = servers.find(({ name }) => name === leader.Node)!
        if (!led.has(leading.kind)) await tryAll(`led-by-${leading.name}`)
        if (led.add(leading.kind).size === 2) return
        leading.agent.child.kill('SIGSTOP')
        const others = servers.filter((each) => each !== leading)
        await all.until('another leads', async () =>
          (await peers(others[0]!)).some(({ Leader, Node }) => Leader && Node !== leader.Node),
        )
        leading.agent.child.kill('SIGCONT')
        await all.until('it is back', async () => (await leading.ask('PUT', '/v1/kv/x', 'x')).status === 200)
      }
    })
  })
}

/** In the order in which things are asked for; each is allowed by the token that the application has. */
const ALLOWED: [method: string, path: string][] = [
  ['PUT', '/v1/kv/app/load'],
  ['GET', '/v1/kv/app/load'],
  ['GET', '/v1/kv/app/load?stale'],
  ['GET', '/v1/health/service/consul'],
  ['GET', '/v1/catalog/nodes'],
]

for (const before of ['1.8.7', '1.16.4'] as const) {
  suite(`a secured datacenter of ${before} becomes ours`, { skip: missing(before), timeout: 400_000 }, () => {
    const all = secured()
    after(() => all.stop())

    test('server by server, and refuses nothing that it allowed before', async (context) => {
      const servers = await begin(all, [before, before, before])
      const { ID } = await servers[0]!.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: 'app', Rules: KEYS })
      const token = await servers[0]!.must<Token>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
      const names = await servers[0]!.must<Token>('PUT', '/v1/acl/token', {
        NodeIdentities: [],
        Policies: [{ Name: 'global-management' }],
      })
      const client = await all.start({
        kind: before,
        name: 'client',
        lan: servers,
        acl: { token_ttl: '100ms', policy_ttl: '100ms', tokens: { agent: names.SecretID } },
      })
      await all.until(
        'the client knows the token',
        async () => (await client.ask('PUT', '/v1/kv/app/load', 'x', token.SecretID)).status === 200,
      )

      for (const each of servers) {
        const read = () => each.ask('GET', '/v1/kv/app/load?stale', undefined, token.SecretID)
        await all.until(`${each.name} has the key`, async () => (await read()).status === 200)
      }

      await all.until('the leader has registered the servers', async () => {
        const { body } = await client.ask('GET', '/v1/health/service/consul', undefined, token.SecretID)
        return (JSON.parse(body) as unknown[]).length === servers.length
      })

      let running = true
      let answered = 0
      const refused: string[] = []
      const load = Promise.all(
        ALLOWED.map(async ([method, path]) => {
          while (running) {
            const { status, body } = await client.ask(method, path, method === 'PUT' ? 'x' : undefined, token.SecretID)
            if (status === 200 && (method === 'PUT' ? body.trim() === 'true' : body.trim() !== '[]')) answered += 1
            // A leader that goes away may leave it open whether a write has happened: that is no refusal.
            else if (!(method === 'PUT' && status === 500 && /leader/.test(body))) {
              refused.push(`${method} ${path}: ${status} ${body}`)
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
          ours.push(await all.start({ kind: 'ours', name, server: true, expect: 0, lan: servers }))
        }
        await all.until('ours vote, too', async () => (await voters()).length === 6)
        for (const [n, old] of servers.entries()) {
          const goal = answered + 50
          await all.until('the application goes on', async () => answered > goal)
          await old.ask('PUT', '/v1/agent/leave').catch(() => {})
          await old.agent.exited
          await all.until(`${old.name} is let go`, async () => (await voters()).length === 5 - n)
        }
        const goal = answered + 50
        await all.until('the application goes on', async () => answered > goal)
      } finally {
        running = false
        await load
      }
      context.diagnostic(`${answered} requests were answered`)
      assert.deepEqual(refused, [])
      // The first token may do all that there is in our version, now that nobody is left who would not know of it.
      const rules = async () => (await ours[0]!.ask('GET', '/v1/acl/policy/name/global-management')).body
      await all.until('the built-in policy is the new one', async () => (await rules()).includes('mesh'))
      for (const each of ours) {
        assert.equal((await each.ask('PUT', '/v1/kv/app/a', 'x', token.SecretID)).status, 200)
        assert.equal((await each.ask('PUT', '/v1/kv/other', 'x', token.SecretID)).status, 403)
      }
    })
  })
}
