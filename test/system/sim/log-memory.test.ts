/**
 * The Raft log keeps large entries in memory while they are recent, and then no more of them than the state is worth.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Memory } from '../../../src/host/process/memory.ts'
import { Datacenter, runIn } from '../../sim/agents/datacenter.ts'

const MB = 1 << 20
const VALUE = 'x'.repeat(MB / 2 - 1024)
const WRITES = 70

/** A large machine, on which the memory limit drops nothing. */
const AMPLE: Memory = {
  totalBytes: () => 2 ** 40,
  heapLimitBytes: () => 2 ** 40,
  usage: () => ({ heapBytes: 0, bufferBytes: 0 }),
  onCollected: () => () => {},
  collect() {},
}

for (const [what, raft_snapshot_threshold] of [
  ['that no snapshot covers', 16_384],
  ['that trail a snapshot', 1],
] as const) {
  test(`large entries ${what} are dropped within a minute`, () => {
    const dc = new Datacenter(2, { ofServers: { raft_snapshot_threshold } })
    for (const server of dc.servers) server.onHost = (host) => Object.assign(host, { memory: AMPLE })
    const compactedTo = new Map<string, number>()
    dc.onLog = ({ name }, { message, fields }) => {
      if (message === 'compacting logs') compactedTo.set(name, Number(fields?.to))
    }
    return runIn(dc, async () => {
      const at = await dc.leader()
      const indexes: number[] = []
      for (let n = 0; n < WRITES; n++) {
        assert.equal(await dc.send('PUT /v1/kv/large', VALUE, { at }), '200 true')
        await dc.send('PUT /v1/kv/mark', `${n}`, { at })
        indexes.push((await dc.json<{ ModifyIndex: number }[]>('GET /v1/kv/mark'))[0]!.ModifyIndex - 1)
      }
      const retained = () =>
        dc.servers.map(({ name }) => indexes.filter((i) => i > (compactedTo.get(name) ?? 0)).length)
      await dc.sleep(20_000)
      assert.deepEqual(retained(), [WRITES, WRITES])
      await dc.sleep(40_000)
      // Half of the 32 MB that a small state allows.
      assert.deepEqual(retained(), [32, 32])
    })
  })
}
