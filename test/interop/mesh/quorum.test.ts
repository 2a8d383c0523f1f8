/**
 * A mesh whose servers are of several kinds: what is written while one kind leads counts at each server, and virtual
 * addresses, which each works out for itself, are the same everywhere. Of three kinds, as on the way up from Consul 1.8,
 * nobody ends at what another writes.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { type Kind, missing, type Secured, type SecuredAgent, secured } from '../../support/secured.ts'

/** Longer than an election takes to begin. */
const STOPPED_MS = 3_000

/** What leaders of 1.16 say of intentions while a server of 1.8 is there. */
const HOLDS_BACK = /read only while being upgraded/

interface RaftServer {
  ID: string
  Node: string
  Leader: boolean
}

const MESH = { settings: { connect: { enabled: true } } }

async function begin(all: Secured, kinds: readonly Kind[], acl: object): Promise<SecuredAgent[]> {
  const servers: SecuredAgent[] = []
  for (const [n, kind] of kinds.entries()) {
    const wish = { kind, name: `s${n}-${kind}`, server: true, expect: kinds.length, lan: servers }
    servers.push(await all.start({ ...wish, ...MESH, acl: { ...acl } }))
  }
  return servers
}

/** Those of 1.8 cannot be told to hand over: they are stopped until somebody else leads. */
async function letLead(all: Secured, servers: readonly SecuredAgent[], kind: Kind): Promise<void> {
  await all.until(`one of ${kind} leads`, async () => {
    const path = '/v1/operator/raft/configuration?stale'
    const { Servers } = await servers.at(-1)!.must<{ Servers: RaftServer[] }>('GET', path)
    const of = ({ Node }: RaftServer) => servers.find(({ name }) => name === Node)!
    const leader = Servers.find(({ Leader }) => Leader)
    if (leader === undefined) return false
    if (of(leader).kind === kind) return (await of(leader).ask('PUT', '/v1/kv/x', 'x')).status === 200
    if (of(leader).kind === '1.8.7') {
      of(leader).agent.child.kill('SIGSTOP')
      await new Promise((done) => setTimeout(done, STOPPED_MS))
      of(leader).agent.child.kill('SIGCONT')
    } else {
      const { ID } = Servers.find((server) => of(server).kind === kind)!
      await of(leader).ask('POST', `/v1/operator/raft/transfer-leader?id=${ID}`)
    }
    return false
  })
}

/** A service with its proxy, an intention by name and one by ID, an entry and a certificate: asked of each server. */
async function writeAll(all: Secured, servers: readonly SecuredAgent[], mark: string): Promise<void> {
  for (const [n, at] of servers.entries()) {
    const name = `${mark}-${n}`
    const put = async (path: string, body: unknown, method = 'PUT') => {
      let told = ''
      await all.until(`${method} ${path} at ${at.name}`, async () => {
        const answer = await at.ask(method, path, body)
        told = `${answer.status} ${answer.body}`
        return answer.status === 200 || HOLDS_BACK.test(answer.body)
      })
      return told
    }
    const ofWhom = { Proxy: { DestinationServiceName: name } }
    const Service = { Service: `${name}-proxy`, Kind: 'connect-proxy', Port: 80, ...ofWhom }
    await put('/v1/catalog/register', { Node: `node-${name}`, Address: '10.0.0.9', Service })
    await put('/v1/config', { Kind: 'service-defaults', Name: name, Protocol: 'tcp' })
    await put('/v1/connect/intentions', { ...ENDS, DestinationName: name, Action: 'deny' }, 'POST')
    // Leaders of 1.8 know no such change.
    if (servers.every(({ kind }) => kind !== '1.8.7')) {
      await put(`/v1/connect/intentions/exact?source=by-name&destination=named-${name}`, { Action: 'allow' })
    }
    assert.match(await put(`/v1/agent/connect/ca/leaf/${name}`, undefined, 'GET'), /BEGIN CERTIFICATE/)
  }
}

const ENDS = { SourceName: 'web', SourceType: 'consul' }

/** What each server says by its own state, without what only one of them works out. */
async function stateOf(at: SecuredAgent): Promise<unknown> {
  const intentions = await at.must<Record<string, unknown>[]>('GET', '/v1/connect/intentions?stale')
  const services = await at.must<Record<string, unknown>>('GET', '/v1/catalog/services?stale')
  const proxies = Object.keys(services).filter((name) => name.endsWith('-proxy'))
  const addresses = await Promise.all(
    proxies.map(async (name) => {
      const [row] = await at.must<{ ServiceTaggedAddresses?: object }[]>('GET', `/v1/catalog/service/${name}?stale`)
      return [name, row?.ServiceTaggedAddresses ?? {}]
    }),
  )
  const rows = intentions.map(({ ID, SourceName, DestinationName, Action }) => [
    ID,
    SourceName,
    DestinationName,
    Action,
  ])
  return JSON.stringify({ rows, addresses: addresses.sort() })
}

async function sameEverywhere(all: Secured, servers: readonly SecuredAgent[]): Promise<string> {
  let states: unknown[] = []
  await all
    .until('all servers say the same', async () => {
      states = await Promise.all(servers.map(stateOf))
      return states.every((state) => state === states[0])
    })
    .catch((error: unknown) => {
      for (const state of states) assert.equal(state, states[0])
      throw error
    })
  return String(states[0])
}

for (const kinds of [
  ['1.16.4', 'ours', '1.16.4'],
  ['ours', '1.16.4', 'ours'],
] as const) {
  suite(`the mesh of ${kinds.join(', ')}`, { skip: missing(...kinds), timeout: 300_000 }, () => {
    const all = secured()
    after(() => all.stop())

    test('is the same at each server, whichever leads', async () => {
      const servers = await begin(all, kinds, {})
      let state = ''
      for (const kind of ['1.16.4', 'ours', '1.16.4'] as const) {
        await letLead(all, servers, kind)
        await writeAll(all, servers, `by-${kind.replaceAll('.', '')}-${Math.random().toString(36).slice(2, 6)}`)
        state = await sameEverywhere(all, servers)
      }
      // Real leaders turn them on some time after their election.
      assert.match(state, /240\.0\.0\.1"/)
    })
  })
}

suite('the mesh of three kinds of servers', { skip: missing('1.8.7', '1.16.4'), timeout: 300_000 }, () => {
  const all = secured()
  after(() => all.stop())

  test('goes on while each leads, and has addresses once the old one has left', async () => {
    // Secured, those of 1.8 end at what leaders of 1.16 write, with ours or without.
    const servers = await begin(all, ['1.8.7', '1.16.4', 'ours'], { enabled: false })
    for (const kind of ['ours', '1.8.7', 'ours'] as const) {
      await letLead(all, servers, kind)
      await writeAll(all, servers, `by-${kind.replaceAll('.', '')}-${Math.random().toString(36).slice(2, 6)}`)
      assert.doesNotMatch(await sameEverywhere(all, servers), /240\.0\.0\./)
    }
    await letLead(all, servers, '1.16.4')
    for (const { name, agent } of servers) assert.equal(agent.child.exitCode, null, name)
    const [old, ...others] = servers
    await letLead(all, servers, 'ours')
    await old!.ask('PUT', '/v1/agent/leave').catch(() => {})
    await all.until('there are addresses', async () => /240\.0\.0\./.test(await sameEverywhere(all, others)))
  })
})
