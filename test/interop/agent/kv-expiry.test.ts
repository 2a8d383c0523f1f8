/** Expiring keys and fencing tokens when a server without them joins later, leads, or restores our snapshot. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect, type KVPair } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const timeout = 400_000
const clientOf = ({ ports }: SecuredAgent) => connect({ address: `http://127.0.0.1:${ports.http}`, token: MANAGEMENT })
const envOf = ({ ports }: SecuredAgent) => ({
  CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}`,
  CONSUL_HTTP_TOKEN: MANAGEMENT,
})
const entriesOf = async (agent: SecuredAgent) => (await clientOf(agent).kv.list('k/', { stale: true })).value
const withoutExpiry = (entries: KVPair[]) => entries.map(({ ExpiresAt: _, ...entry }) => entry)

/** Starts a server whose log has each kind of command for expiry, and no change of a value but the first. */
async function startWithExpiringKeys(t: TestContext) {
  const cluster = secured()
  t.after(() => cluster.stop())
  const options = { kind: 'ours', name: 'server', server: true } as const
  const server = await cluster.start(options)
  const { catalog, kv, session, txn } = clientOf(server)
  let id = ''
  await cluster.until('a session', async () => {
    // A cluster that restores the snapshot removes the nodes of agents that it does not know, with their sessions.
    await catalog.register({ Node: 'holder', Address: '10.0.0.1' })
    id = await session.create({ Node: 'holder', NodeChecks: [] })
    return true
  })
  assert.ok(!(await session.info(id)).value!.NodeChecks?.length, 'the session must survive a false suspicion')
  const expireAfter = '1h'
  for (const key of ['k/renewed', 'k/cleared', 'k/cas', 'k/locked', 'k/released'])
    await kv.put(key, 'v', { expireAfter })
  await kv.put('k/renewed', 'v', { expireAfter })
  await kv.put('k/cleared', 'v')
  const cas = (await kv.get('k/cas')).value!.ModifyIndex
  assert.equal(await kv.put('k/cas', 'v', { cas, expireAfter }), true)
  // A server that took the renewal for no change would apply this.
  assert.equal(await kv.put('k/cas', 'stale', { cas }), false)
  for (const key of ['k/locked', 'k/locked', 'k/released']) await kv.put(key, 'v', { acquire: id, expireAfter })
  await txn([{ KV: { Verb: 'unlock', Key: 'k/released', Value: 'v', Session: id, ExpireAfter: expireAfter } }])
  await kv.put('k/expired', 'v', { expireAfter: '1ms' })
  await cluster.until('a key expires', async () => (await kv.get('k/expired')).value === null)
  return { cluster, server, options, id }
}

async function joinsLaterAndLeads(t: TestContext): Promise<void> {
  const { cluster, server, id } = await startWithExpiringKeys(t)
  const { kv } = clientOf(server)
  const autopilot = (ServerStabilizationTime: string) =>
    server.must('PUT', '/v1/operator/autopilot/configuration', { ServerStabilizationTime, CleanupDeadServers: false })
  // Until the second half, the older server does not vote, so that no election can interrupt a request.
  await autopilot('24h')
  const old = await cluster.start({ kind: '1.16.4', name: 'old', server: true, expect: 0, lan: [server] })
  const agree = () =>
    cluster.until('both servers have the same entries', async () => {
      await old.must('GET', '/v1/status/leader')
      assert.deepEqual(await entriesOf(old), withoutExpiry(await entriesOf(server)))
      return true
    })
  await server.agent.printed(/stored data uses expiring keys, which a server does not support/)
  await agree()

  const reason = /expiring keys cannot be used yet: server "old" runs /
  await assert.rejects(kv.put('k/new', 'v', { expireAfter: '1h' }), reason)
  await assert.rejects(clientOf(server).txn([{ KV: { Verb: 'set', Key: 'k/new', ExpireAfter: '1h' } }]), reason)
  const refused = await run(['kv', 'put', '-expire-after=1h', 'k/new'], { env: envOf(old) })
  assert.deepEqual([refused.code, /the agent does not support expiring keys: /.test(refused.err)], [1, true])
  assert.equal((await kv.get('k/new')).value, null)
  await kv.put('k/renewed', 'v')
  assert.equal((await kv.get('k/renewed')).value!.ExpiresAt, undefined)
  await agree()
  const env = { ...envOf(old), CONSUL_LOCK_FENCING_TOKEN: 'of an enclosing lock' }
  await cluster.until('a lock through the older agent', async () => {
    const { code, stdout } = await runCommand(['lock', 'lock', 'printenv CONSUL_LOCK_FENCING_TOKEN || echo none'], {
      env,
    })
    return code === 0 && stdout === 'none\n'
  })

  await autopilot('0s')
  await cluster.until('an acquire under the older leader, which returns no token', async () => {
    if (!(await server.must<string>('GET', '/v1/status/leader')).endsWith(`:${old.ports.server}`)) {
      await server.request('POST', '/v1/operator/raft/transfer-leader')
      return false
    }
    const { written, fencingToken } = await kv.putFenced('k/locked', 'v', { acquire: id })
    return written && fencingToken === undefined
  })
  // That acquire changed nothing but the expiry, so the entries can agree before the follower has applied it.
  await cluster.until('the follower has cleared the expiry', async () =>
    (await entriesOf(server)).some(({ Key, ExpiresAt }) => Key === 'k/locked' && ExpiresAt === undefined),
  )
  await agree()
  const expiring = (await entriesOf(server)).filter(({ ExpiresAt }) => ExpiresAt !== undefined)
  assert.deepEqual(
    expiring.map(({ Key }) => Key),
    ['k/cas', 'k/released'],
  )
}

test('Consul 1.16.4 joins later, and leads', { skip: missing('1.16.4'), timeout }, joinsLaterAndLeads)

test('Consul 1.16.4 restores our snapshot, with the keys but not their expiry', {
  skip: missing('1.16.4'),
  timeout,
}, async (t) => {
  const { cluster, server } = await startWithExpiringKeys(t)
  const consul = await cluster.start({ kind: '1.16.4', name: 'consul', server: true })
  const file = join(cluster.folder, 'backup.snap')
  assert.equal((await run(['snapshot', 'save', file], { env: envOf(server) })).code, 0)
  await cluster.until(
    'the restore',
    async () => (await run(['snapshot', 'restore', file], { env: envOf(consul) })).code === 0,
  )
  assert.deepEqual(await entriesOf(consul), withoutExpiry(await entriesOf(server)))
})

test('a server that was killed keeps the expiry, and deletes the keys that are due', { timeout }, async (t) => {
  const { cluster, server, options } = await startWithExpiringKeys(t)
  const entries = await entriesOf(server)
  await clientOf(server).kv.put('k/pending', 'v', { expireAfter: '1s' })
  await server.agent.kill('SIGKILL')
  const { kv } = clientOf(await cluster.start({ ...options, after: server }))
  await cluster.until('the key expires', async () => (await kv.get('k/pending')).value === null)
  assert.deepEqual((await kv.list('k/')).value, entries)
})
