/** What a replica passes to its observer, which copies it to every read worker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeRaft } from '../../src/core/raft/raft.ts'
import type { Command } from '../../src/model/command.ts'
import { Cluster } from '../../src/sim/cluster.ts'
import type { Settings } from '../../src/sim/server.ts'

function put(Key: string, Value: Uint8Array): Command {
  const DirEnt = { Key, Value, Flags: 0n, Session: '', LockIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
  return { type: 'KVS', body: { Op: 'set', DirEnt } }
}

test('large entries that are committed together reach the observer in small batches, in order', async () => {
  const settings: Settings = {
    preVote: 'all',
    trailingLogs: 1000,
    snapshotThreshold: 1000,
    snapshotIntervalMs: 60_000,
    appendEntriesMax: 64,
  }
  const cluster = new Cluster({ seed: 1, size: 1, spares: 0, settings, makeRaft })
  const { world } = cluster
  cluster.start(cluster.servers[0]!)
  await world.run(world.now + 10_000)
  const { replica } = cluster.leader()!.running!
  const batches: number[][] = []
  replica.observe({ statusChanged() {}, applied: (entries) => batches.push(entries.map(({ index }) => index)) })

  const value = new Uint8Array(90 << 10)
  const writes = Promise.all(['a', 'b', 'c', 'd', 'e'].map((key) => replica.propose(put(key, value))))
  await world.run(world.now + 1000)
  const [a, b, c, d, e] = (await writes).map(({ index }) => index)
  assert.deepEqual(batches, [
    [a, b, c],
    [d, e],
  ])
  assert.equal(cluster.checkers.violation, undefined)
})
