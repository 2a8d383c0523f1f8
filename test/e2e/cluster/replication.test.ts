/** Three servers over real sockets: election, replication, forwarding, failover and catch-up. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { Reply } from '../../../src/model/rpc.ts'
import { anEntry } from '../../support/cluster.ts'
import { type Cluster, type Member, startCluster } from '../../support/servers.ts'

const put = (at: Member, key: string, value: string) =>
  at.call('KVS.Apply', { Op: 'set', DirEnt: anEntry({ Key: key, Value: Buffer.from(value) }) })

const textOf = ({ Entries }: Reply<'KVS.Get'>) => {
  const value = Entries?.[0]?.Value
  return value === undefined || value === null ? undefined : Buffer.from(value).toString()
}
/**
 * Reads this server's local state, whichever server leads. Also undefined while the server cannot tell how stale it is.
 */
const localValue = (at: Member, key: string) => {
  const found = at.caller().peek('KVS.Get', { Key: key, AllowStale: true })
  return found === undefined ? undefined : textOf(found)
}
const get = async (at: Member, key: string, how = {}) => textOf(await at.call('KVS.Get', { Key: key, ...how }))

suite('three servers with data directories', { timeout: 300_000 }, () => {
  let cluster: Cluster
  before(async () => {
    cluster = await startCluster(3)
  })
  after(() => cluster.stop())

  test('all servers report the same leader and peers', async () => {
    for (const member of cluster.members) {
      await cluster.until('all know the leader', async () => {
        return (await member.call('Status.Leader', {})) === (await cluster.leader()).address
      })
      assert.deepEqual(
        (await member.call('Status.Peers', {})).sort(),
        cluster.members.map(({ address }) => address).sort(),
      )
    }
  })

  test('a write to any server is readable on all, in every consistency mode', async () => {
    for (const at of cluster.members) {
      await put(at, `from/${at.name}`, at.name)
      for (const reader of cluster.members) {
        assert.equal(await get(reader, `from/${at.name}`), at.name, `written at ${at.name}, read at ${reader.name}`)
        assert.equal(await get(reader, `from/${at.name}`, { RequireConsistent: true }), at.name)
      }
    }
    for (const reader of cluster.members) {
      await cluster.until(
        `${reader.name} has it in its own state`,
        () => localValue(reader, 'from/server-3') === 'server-3',
      )
    }
  })

  test('responses from followers report KnownLeader and LastContact', async () => {
    const leader = await cluster.leader()
    const follower = cluster.members.find((member) => member !== leader)!
    const forwarded = await follower.call('KVS.Get', { Key: 'from/server-1' })
    assert.deepEqual([forwarded.KnownLeader, forwarded.LastContact], [true, 0])
    const stale = await follower.call('KVS.Get', { Key: 'from/server-1', AllowStale: true })
    assert.equal(stale.KnownLeader, true)
    assert.ok(stale.LastContact > 0)
    const stats = await follower.call('Status.RaftStats', {})
    assert.match(stats.LastContact, /^[\d.]+(ms|µs|s)$/)
    assert.equal((await leader.call('Status.RaftStats', {})).LastContact, '0')
  })

  test('a blocking query at a follower wakes with a write at the leader', async () => {
    const leader = await cluster.leader()
    const follower = cluster.members.find((member) => member !== leader)!
    for (const AllowStale of [false, true]) {
      await put(leader, 'watched', `before ${AllowStale}`)
      await cluster.until('the follower has the key', async () => {
        return (await get(follower, 'watched', { AllowStale })) === `before ${AllowStale}`
      })
      const { Index } = await follower.call('KVS.Get', { Key: 'watched', AllowStale })
      const blocked = follower.call('KVS.Get', { Key: 'watched', AllowStale, MinQueryIndex: Index })
      await put(leader, 'other', 'change')
      await put(leader, 'watched', `after ${AllowStale}`)
      const woken = await blocked
      assert.equal(textOf(woken), `after ${AllowStale}`)
      assert.ok(woken.Index > Index)
    }
  })

  test('forwarded errors get the RPC error prefix', async () => {
    const leader = await cluster.leader()
    const follower = cluster.members.find((member) => member !== leader)!
    const refused = { message: 'rpc error making call: Must provide key' }
    await assert.rejects(put(follower, '', 'x'), refused)
    await assert.rejects(put(leader, '', 'x'), { message: 'Must provide key' })
  })

  test('sessions are renewed and locks taken through a follower', async () => {
    const leader = await cluster.leader()
    await cluster.until('the leader has registered itself', async () => {
      const { NodeServices } = await leader.call('Catalog.NodeServices', { Node: leader.name })
      return NodeServices !== null
    })
    const follower = cluster.members.find((member) => member !== leader)!
    const session = await follower.call('Session.Apply', {
      Op: 'create',
      Session: {
        ID: '',
        Name: 's',
        Node: leader.name,
        LockDelay: 0,
        Behavior: '',
        TTL: '20s',
        NodeChecks: [],
        ServiceChecks: null,
        Checks: [],
        CreateIndex: 0,
        ModifyIndex: 0,
      },
    })
    const renewed = await follower.call('Session.Renew', { SessionID: session })
    assert.equal(renewed.Sessions?.[0]?.ID, session)
    const DirEnt = anEntry({ Key: 'lock', Session: session })
    assert.equal(await follower.call('KVS.Apply', { Op: 'lock', DirEnt }), true)
  })

  test('every server registers itself in the catalog', async () => {
    await cluster.until('three instances of consul', async () => {
      const { Nodes } = await cluster.members[0]!.call('Catalog.ListNodes', {})
      return Nodes?.length === 3
    })
  })

  test('after the leader fails, another takes over and no acknowledged write is lost', async () => {
    const lost = await cluster.leader()
    const others = cluster.members.filter((member) => member !== lost)
    const acknowledged: string[] = []
    let writing = true
    const writers = others.map(async (at) => {
      for (let n = 0; writing; n++) {
        const key = `during/${at.name}/${n}`
        await put(at, key, key).then(
          () => acknowledged.push(key),
          // The outcome of a failed write is unknown.
          () => {},
        )
      }
    })
    await cluster.until('some writes', () => acknowledged.length > 20)
    await lost.stop()
    const before = acknowledged.length
    const leader = await cluster.leader()
    await cluster.until('writes go on', () => acknowledged.length > before + 20)
    writing = false
    await Promise.all(writers)
    assert.ok(others.includes(leader))
    for (const key of acknowledged) assert.equal(await get(leader, key), key)
  })

  test('a restarted server catches up', async () => {
    const restarted = cluster.members.find(({ running }) => running === undefined)!
    const leader = await cluster.leader()
    await put(leader, 'while/away', 'yes')
    await restarted.start()
    await cluster.until('it has the writes that it missed', () => localValue(restarted, 'while/away') === 'yes')
    assert.equal(await get(restarted, 'while/away'), 'yes')
  })

  test('without a quorum, only stale reads succeed', async () => {
    const leader = await cluster.leader()
    const others = cluster.members.filter((member) => member !== leader)
    for (const other of others) await other.stop()
    await cluster.until('it steps down', () => !leader.leads())
    await assert.rejects(get(leader, 'watched'), { message: 'No cluster leader' })
    assert.equal(await get(leader, 'watched', { AllowStale: true }), 'after true')
    for (const other of others) await other.start()
    await cluster.leader()
    assert.equal(await get(leader, 'watched'), 'after true')
  })
})

for (const disk of [true, false]) {
  test(`a follower that lost its data receives a snapshot (${disk ? 'on disk' : 'in memory'})`, {
    timeout: 180_000,
  }, async () => {
    const cluster = await startCluster(3, {
      disk,
      settings: { raft_snapshot_threshold: 100, raft_snapshot_interval: '50ms', raft_trailing_logs: 5 },
    })
    try {
      const leader = await cluster.leader()
      const away = cluster.members.find((member) => member !== leader)!
      await away.stop()
      const value = 'v'.repeat(3000)
      await Promise.all(Array.from({ length: 300 }, (_, n) => put(leader, `many/${n}`, `${value}${n}`)))
      await cluster.until('the leader compacted its log', () => hasLogged(leader, 'compacting logs'))
      away.wipe()
      await away.start()
      await cluster.until('it has the state', () => localValue(away, 'many/299') === `${value}299`)
      await cluster.until('it logs the snapshot', () => hasLogged(away, 'Installed remote snapshot'))
      const { Entries } = await away.call('KVS.List', { Key: 'many/', AllowStale: true })
      assert.equal(Entries?.length, 300)

      // It then continues with new entries, and recovers on its own after a restart.
      await put(leader, 'after', 'snapshot')
      await cluster.until('it has the later write', () => localValue(away, 'after') === 'snapshot')
      if (!disk) return
      await away.stop()
      await away.start()
      await cluster.until('it has recovered', () => localValue(away, 'after') === 'snapshot')
    } finally {
      await cluster.stop()
    }
  })
}

function hasLogged(member: Member, message: string): boolean {
  return member.log.some((record) => record.message === message)
}
