/**
 * A leader of a newer version writes a command that one of three servers does not know. That server stops applying but
 * keeps storing the log and voting, never becomes leader, and recovers once it is upgraded.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CommandDecoder, DEFAULT_DECODER } from '../../src/agent/raft/apply.ts'
import { makeRaft } from '../../src/core/raft/raft.ts'
import { COMMAND_NUMBERS, type Command, IGNORABLE } from '../../src/model/command.ts'
import type { DirEntry } from '../../src/model/kv/kv.ts'
import { Cluster } from '../../src/sim/cluster.ts'
import type { Settings, SimServer } from '../../src/sim/server.ts'

const LATER = COMMAND_NUMBERS.SystemMetadata

/** The decoder of a version that predates the command. */
const OLDER: CommandDecoder = {
  knows: (type) => type !== LATER && DEFAULT_DECODER.knows(type),
  decode: (data) =>
    (data[0]! & ~IGNORABLE) === LATER
      ? { type: 'Opaque', number: LATER, ignorable: false, data: data.subarray(1) }
      : DEFAULT_DECODER.decode(data),
}

const later: Command = {
  type: 'SystemMetadata',
  body: { Op: 'upsert', Entry: { Key: 'new', Value: 'x', CreateIndex: 0, ModifyIndex: 0 } },
}

function key(Key: string): Command {
  const DirEnt: DirEntry = { Key, Value: null, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'KVS', body: { Op: 'set', DirEnt } }
}

test('a server stalls on an unknown command, and the cluster keeps working', async () => {
  const settings: Settings = {
    preVote: 'all',
    trailingLogs: 1000,
    snapshotThreshold: 1000,
    snapshotIntervalMs: 60_000,
    appendEntriesMax: 64,
    decoders: { s3: OLDER },
  }
  const cluster = new Cluster({ seed: 5, size: 3, spares: 0, settings, makeRaft })
  const { world } = cluster
  const [s1, s2, s3] = cluster.servers as [SimServer, SimServer, SimServer]
  const makeLeader = async (by: SimServer) => {
    for (let waited = 0; cluster.leader() !== by; waited += 500) {
      assert.ok(waited < 60_000, `${by.id} does not lead`)
      await world.run(world.now + 500)
      cluster
        .leader()
        ?.running?.replica.transfer(by.id)
        .catch(() => {})
    }
  }
  const commit = async (by: SimServer, command: Command) => {
    const done = by.running!.replica.propose(command)
    done.catch(() => {})
    await world.run(world.now + 1000)
    return (await done).index
  }
  for (const server of cluster.servers) cluster.start(server)
  await makeLeader(s1)

  const index = await commit(s1, later)
  await world.run(world.now + 1000)
  assert.equal(s3.running!.replica.stalled()?.index, index)
  assert.match(s3.running!.replica.stalled()!.message, /a command of type 31, which this version does not know/)
  assert.equal(s3.running!.store.applied, index - 1)

  // Its log still counts towards the quorum.
  s2.crash()
  await commit(s1, key('with two logs'))
  cluster.start(s2)
  await world.run(world.now + 2000)

  // It forwards reads to the leader.
  const read = s3.running!.dispatch.call('KVS.Get', { Key: 'with two logs', AllowStale: true })
  await world.run(world.now + 1000)
  assert.equal((await read).Entries?.length, 1)

  // It votes but never becomes a candidate, even after a restart.
  s3.crash()
  cluster.start(s3)
  await world.run(world.now + 2000)
  s1.crash()
  await makeLeader(s2)
  await commit(s2, key('after an election'))
  assert.equal(s3.running!.replica.stalled()?.index, index)

  // Upgrade it, keeping its disk.
  s3.crash()
  settings.decoders = {}
  cluster.start(s3)
  await world.run(world.now + 3000)
  assert.equal(s3.running!.replica.stalled(), undefined)
  assert.equal(s3.running!.store.applied, s2.running!.store.applied)
  assert.equal(s3.running!.replica.isCaughtUp(), true)
  assert.equal(cluster.checkers.violation, undefined)
})
