/** Snapshots of a running cluster: saved during writes, restored on all servers, and rejected without side effects. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { noArchive } from '../../../src/model/cluster/snapshot.ts'
import { anEntry } from '../../support/cluster.ts'
import { type Cluster, type Member, startCluster } from '../../support/servers.ts'

const Datacenter = 'dc1'

async function save(member: Member, AllowStale = false): Promise<{ index: number; archive: Buffer }> {
  const request = { Datacenter, Token: '', AllowStale, Op: 'save' as const }
  const { meta, archive } = await member.running!.backend.snapshot(request, noArchive())
  const chunks: Uint8Array[] = []
  for await (const chunk of archive) chunks.push(chunk)
  return { index: meta.Index, archive: Buffer.concat(chunks) }
}

async function restore(member: Member, archive: Uint8Array): Promise<void> {
  async function* chunksOf() {
    for (let at = 0; at < archive.length; at += 5000) yield archive.subarray(at, at + 5000)
  }
  await member.running!.backend.snapshot({ Datacenter, Token: '', AllowStale: false, Op: 'restore' }, chunksOf())
}

const put = (member: Member, key: string, value: string) =>
  member.call('KVS.Apply', {
    Datacenter,
    Op: 'set',
    DirEnt: { ...anEntry({ Key: key }), Value: new TextEncoder().encode(value) },
  })

async function get(member: Member, key: string): Promise<string | undefined> {
  const { Entries } = await member.call('KVS.Get', { Datacenter, Key: key, AllowStale: true })
  const value = Entries?.[0]?.Value
  return value === undefined || value === null ? undefined : Buffer.from(value).toString()
}

for (const disk of [true, false]) {
  suite(`three servers ${disk ? 'on disk' : 'in memory'}`, { timeout: 180_000 }, () => {
    let cluster: Cluster
    before(async () => {
      cluster = await startCluster(3, { disk })
    })
    after(() => cluster.stop())

    test('a snapshot saved from any server can be restored through any, and reaches all', async () => {
      const leader = await cluster.leader()
      for (const [n, member] of cluster.members.entries()) {
        await put(leader, 'kept', `round ${n}`)
        const { archive } = await save(member)
        await put(leader, 'kept', 'changed')
        await put(leader, 'dropped', 'x')
        await restore(cluster.members[(n + 1) % 3]!, archive)
        await put(leader, 'after', String(n))
        for (const each of cluster.members) {
          await cluster.until('each has the state', async () => {
            if ((await get(each, 'after')) !== String(n)) return false
            return (await get(each, 'kept')) === `round ${n}` && (await get(each, 'dropped')) === undefined
          })
        }
      }
    })

    test('a large corrupt archive is rejected through a follower too', async () => {
      const leader = await cluster.leader()
      const follower = cluster.members.find((member) => member !== leader)!
      await put(follower, 'knows-the-leader', 'x')
      await assert.rejects(restore(follower, Buffer.alloc(40 << 20, 1)), /failed to read snapshot|decompress/)
    })

    test('blocking queries return although the index has decreased', async () => {
      const leader = await cluster.leader()
      const { archive } = await save(leader)
      for (let n = 0; n < 20; n++) await put(leader, `more/${n}`, 'x')
      const { Index } = await leader.call('KVS.Get', { Datacenter, Key: 'kept' })
      const waiting = leader.call('KVS.Get', { Datacenter, Key: 'nothing', MinQueryIndex: Index + 100 })
      await restore(leader, archive)
      assert.ok((await waiting).Index < Index + 100)
    })

    test('writes continue during a save, and the snapshot is consistent', async () => {
      const leader = await cluster.leader()
      const value = 'v'.repeat(2000)
      await Promise.all(Array.from({ length: 500 }, (_, n) => put(leader, `big/${n}`, value)))
      let running = true
      let written = 0
      const writer = (async () => {
        while (running) {
          await put(leader, 'counter', String(written + 1))
          written += 1
        }
      })()
      const saved: { archive: Buffer; low: number; high: number }[] = []
      // This loop would never end if saving blocked the writes.
      while (saved.length < 5 || written <= 5) {
        const low = written
        const { archive } = await save(leader)
        saved.push({ archive, low, high: written + 1 })
      }
      running = false
      await writer
      for (const { archive, low, high } of saved.slice(-5)) {
        await restore(leader, archive)
        const found = Number((await get(leader, 'counter')) ?? 0)
        assert.ok(found >= low && found <= high, `${low} <= ${found} <= ${high}`)
      }
    })

    test('a stale save needs no leader, but a restore does', async () => {
      const [one, ...others] = cluster.members as [Member, ...Member[]]
      const { archive } = await save(one)
      await Promise.all(others.map((other) => other.stop()))
      await cluster.until('there is no leader', () => one.running!.backend.self.stats().consul!.leader_addr === '')
      assert.ok((await save(one, true)).archive.length > 100)
      await assert.rejects(save(one), { message: 'No cluster leader' })
      await assert.rejects(restore(one, archive), { message: 'No cluster leader' })
      await Promise.all(others.map((other) => other.start()))
      await cluster.leader()
      if (disk) assert.equal(await get(one, 'kept'), 'round 2')
    })
  })
}

test('a leader that fails during a restore adopts the state of the servers that continued', {
  timeout: 180_000,
}, async () => {
  const cluster = await startCluster(3)
  try {
    const { oldLeader, others, restoring } = await interruptRestore(cluster)
    await oldLeader.stop()
    assert.equal(await restoring, 'failed')
    await Promise.all(others.map((member) => member.start()))
    const leader = await cluster.leader()
    // The first of these has the index at which the snapshot ends in the old leader's log.
    for (let n = 0; n < 5; n++) await put(leader, `later/${n}`, 'x')
    await oldLeader.start()
    await cluster.until('it has what the others have', async () => {
      return (
        (await get(oldLeader, 'key').catch(() => undefined)) === 'after it' && (await get(oldLeader, 'later/4')) === 'x'
      )
    })
    assert.ok(oldLeader.log.some(({ message }) => message.startsWith('local state has diverged from the leader')))
    // It counts toward the quorum again: with just one of the others it forms a majority.
    await others.find((member) => member !== leader)!.stop()
    await put(leader, 'with it', 'x')
    await cluster.until('it has that too', async () => (await get(oldLeader, 'with it')) === 'x')
    await oldLeader.stop()
    await oldLeader.start()
    await cluster.until('also after a restart', async () => {
      return (await get(oldLeader, 'with it').catch(() => undefined)) === 'x'
    })
    assert.equal(await get(oldLeader, 'key'), 'after it')
    assert.equal(await get(oldLeader, 'later/0'), 'x')
  } finally {
    await cluster.stop()
  }
})

/** Leaves a leader with a restored snapshot while the other servers, which lack it, are stopped. */
async function interruptRestore(
  cluster: Cluster,
): Promise<{ oldLeader: Member; others: Member[]; restoring: Promise<'done' | 'failed'> }> {
  const oldLeader = await cluster.leader()
  await put(oldLeader, 'key', 'in the snapshot')
  const { archive } = await save(oldLeader)
  await put(oldLeader, 'key', 'after it')
  const others = cluster.members.filter((member) => member !== oldLeader)
  await Promise.all(others.map((member) => member.stop()))
  let settled = false
  const restoring = restore(oldLeader, archive)
    .then(
      () => 'done' as const,
      () => 'failed' as const,
    )
    .finally(() => {
      settled = true
    })
  const isRestored = () => oldLeader.log.some(({ message }) => message === 'restored user snapshot')
  await cluster.until('its state is the one of the snapshot', () => isRestored() || settled)
  assert.ok(isRestored(), 'the restore failed before it changed the state')
  return { oldLeader, others, restoring }
}

test('an invalid archive changes nothing and leaves nothing behind', { timeout: 180_000 }, async () => {
  const cluster = await startCluster(1)
  try {
    const leader = await cluster.leader()
    await put(leader, 'kept', 'x')
    const { archive } = await save(leader)
    const invalidArchives = [
      Buffer.from('nonsense'),
      archive.subarray(0, archive.length - 20),
      Buffer.concat([archive, archive]),
      gzipSync(Buffer.alloc(32 << 20)),
    ]
    for (const bytes of invalidArchives) await assert.rejects(restore(leader, bytes), /snapshot/)
    const both = await Promise.allSettled([restore(leader, archive), restore(leader, archive)])
    assert.deepEqual(both.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
    assert.equal(await get(leader, 'kept'), 'x')
    await put(leader, 'kept', 'y')
    assert.equal(await get(leader, 'kept'), 'y')
    await leader.stop()
    await leader.start()
    // A stale read sees only what has been applied so far.
    await cluster.until('the log is applied again', async () => (await get(leader, 'kept')) === 'y')
  } finally {
    await cluster.stop()
  }
})
