/** Servers that start with data: whoever asks them before they are up to date does not hear that what exists is missing. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type Cluster, type Member, startCluster } from '../../support/servers.ts'

const KEYS = 300

suite('a server that comes back', { timeout: 240_000 }, () => {
  let cluster: Cluster

  before(async () => {
    cluster = await startCluster(3)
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

  async function look(member: Member): Promise<{ keys: number; known: boolean }> {
    const reply = await member.call('KVS.ListKeys', { Prefix: 'k/', Seperator: '', AllowStale: true })
    return { keys: reply.Keys?.length ?? 0, known: reply.KnownLeader }
  }

  test('answers stale reads from its first moment on as it did before', async () => {
    const leader = await cluster.leader()
    const follower = cluster.members.find((member) => member !== leader)!
    for (let round = 0; round < 3; round++) {
      await follower.stop()
      await follower.start()
      for (let asked = 0; asked < 50; asked++) assert.deepEqual(await look(follower), { keys: KEYS, known: true })
    }
  })

  test('says, when nobody leads, that it may be missing something, and does not wait each time', async () => {
    await Promise.all(cluster.members.map((member) => member.stop()))
    const [alone, ...others] = cluster.members
    await alone!.start()
    assert.equal((await look(alone!)).known, false)
    const began = Date.now()
    for (let asked = 0; asked < 20; asked++) assert.equal((await look(alone!)).known, false)
    assert.ok(Date.now() - began < 20 * 1000, 'only the first of them waited')
    await Promise.all(others.map((member) => member.start()))
    await cluster.until('it knows again', async () => (await look(alone!)).known)
    assert.deepEqual(await look(alone!), { keys: KEYS, known: true })
  })
})
