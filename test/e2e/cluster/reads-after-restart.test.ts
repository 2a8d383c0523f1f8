/** A restarted server must not report existing data as missing before it has caught up. */

import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { EMPTY_TOKEN } from '../../../src/model/acl/empty-token.ts'
import { UNKNOWN_AGE } from '../../../src/model/query.ts'
import { type Cluster, type Member, startCluster } from '../../support/servers.ts'

const KEYS = 300
const NO_LEADER = { code: 'no-leader' }

suite('a restarted server', { timeout: 240_000 }, () => {
  let cluster: Cluster

  before(async () => {
    cluster = await startCluster(3, {
      settings: {
        raft_snapshot_threshold: 100,
        raft_snapshot_interval: '50ms',
        performance: { rpc_hold_timeout: '3s' },
      },
    })
    const leader = await cluster.leader()
    const writes = Array.from({ length: KEYS }, (_, n) =>
      leader.call('KVS.Apply', {
        Op: 'set',
        DirEnt: { Key: `k/${n}`, Value: null, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 },
      }),
    )
    await Promise.all(writes)
  })
  after(() => cluster.stop())

  async function staleRead(member: Member): Promise<{ keys: number; known: boolean }> {
    const reply = await member.call('KVS.ListKeys', { Prefix: 'k/', Seperator: '', AllowStale: true })
    return { keys: reply.Keys?.length ?? 0, known: reply.KnownLeader }
  }

  test('serves complete stale reads immediately', async () => {
    const leader = await cluster.leader()
    const follower = cluster.members.find((member) => member !== leader)!
    for (let round = 0; round < 3; round++) {
      await follower.stop()
      await follower.start()
      for (let attempt = 0; attempt < 50; attempt++)
        assert.deepEqual(await staleRead(follower), { keys: KEYS, known: true })
    }
  })

  test('serves its former state with KnownLeader false without a leader, and does not wait on every read', async () => {
    const [alone, ...others] = cluster.members
    await cluster.until('it has a snapshot', () =>
      alone!.log.some(({ message }) => message.startsWith('snapshot complete')),
    )
    await Promise.all(cluster.members.map((member) => member.stop()))
    await alone!.start()
    assert.deepEqual(await staleRead(alone!), { keys: KEYS, known: false })
    const began = Date.now()
    for (let attempt = 0; attempt < 20; attempt++) assert.equal((await staleRead(alone!)).known, false)
    assert.ok(Date.now() - began < 20 * 1000, 'only the first of them waited')
    assert.equal((await alone!.call('Catalog.ListNodes', { AllowStale: true })).LastContact, UNKNOWN_AGE)
    await Promise.all([
      assert.rejects(alone!.call('KVS.Get', { Key: 'k/0', AllowStale: true, MaxStaleDuration: 30e9 }), NO_LEADER),
      assert.rejects(alone!.call('ConfigEntry.ResolveServiceConfig', { Name: 'web', AllowStale: true }), NO_LEADER),
      // As Consul's replicators ask.
      assert.rejects(alone!.call('ConfigEntry.ListAll', { AllowStale: true }), NO_LEADER),
    ])
    await Promise.all(others.map((member) => member.start()))
    // Once the others respond, it refuses stale reads until the election has ended.
    await cluster.until('it has a leader again', () =>
      staleRead(alone!).then(
        ({ known }) => known,
        (error) => (error.code === NO_LEADER.code ? false : Promise.reject(error)),
      ),
    )
    assert.deepEqual(await staleRead(alone!), { keys: KEYS, known: true })
  })
})

test('a restarted server without a snapshot or a leader serves what it had applied', { timeout: 120_000 }, async () => {
  const cluster = await startCluster(2, {
    settings: { performance: { rpc_hold_timeout: '200ms' } },
  })
  try {
    const alone = await cluster.leader()
    const listed = async () => (await alone.call('Catalog.ListNodes', { AllowStale: true })).Nodes?.length
    await cluster.until('both nodes are in the catalog', async () => (await listed().catch(() => 0)) === 2)
    await Promise.all(cluster.members.map((member) => member.stop()))
    await alone.start()
    assert.ok(await listed())
  } finally {
    await cluster.stop()
  }
})

test('a restarted server does not call a token unknown before it has caught up', { timeout: 120_000 }, async (t) => {
  const [management, later, madeUp] = [1, 2, 3].map((n) => `0000000${n}-0000-4000-8000-000000000000`) as [
    string,
    string,
    string,
  ]
  const cluster = await startCluster(2, {
    settings: {
      performance: { rpc_hold_timeout: '200ms' },
      raft_snapshot_threshold: 100,
      raft_snapshot_interval: '50ms',
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: management } },
    },
  })
  t.after(() => cluster.stop())
  const [alone, other] = cluster.members as [Member, Member]
  const read = (Token: string) => alone.call('KVS.ListKeys', { Prefix: '', Seperator: '', AllowStale: true, Token })
  const works = (token: string) =>
    read(token).then(
      () => true,
      () => false,
    )
  await cluster.until('the ACLs are bootstrapped', () => works(management))
  const leader = await cluster.leader()
  const createToken = (SecretID = '') =>
    leader.call('ACL.TokenSet', { Token: management, Create: true, ACLToken: { ...EMPTY_TOKEN, SecretID } })
  // A new leader holds writes until it has set itself up, which can outlast this cluster's hold timeout.
  await cluster.until('the leader takes writes', () => createToken().then(Boolean, () => false))
  await Promise.all(Array.from({ length: 100 }, () => createToken()))
  await cluster.until('it has a snapshot', () =>
    alone.log.some(({ message }) => message.startsWith('snapshot complete')),
  )
  await createToken(later)
  await cluster.until('it has the later token', () => works(later))
  await Promise.all([alone.stop(), other.stop()])

  await alone.start()
  assert.equal((await read(management)).KnownLeader, false)
  assert.equal((await read(later)).KnownLeader, false)
  await assert.rejects(read(madeUp), NO_LEADER)
  await assert.rejects(async () => alone.running!.backend.authorize(madeUp), NO_LEADER)
  await other.start()
  await cluster.until('it has caught up', () =>
    read(later).then(
      ({ KnownLeader }) => KnownLeader,
      () => false,
    ),
  )
  await assert.rejects(read(madeUp), { code: 'acl-not-found' })
})
