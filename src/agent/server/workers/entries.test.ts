import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../base/random.ts'
import type { Entry } from '../../../core/raft/messages.ts'
import { memoryRows } from '../../../core/store/engine/memory.ts'
import { makeStore } from '../../../core/store/store.ts'
import { sampleNode, sampleService } from '../../../core/store/testing/samples.ts'
import { Scheduler, SLICE_MS } from '../../../host/scheduler.ts'
import { ChunkAssembler } from '../../../wire/raft/chunking.ts'
import { encodeCommand } from '../../../wire/raft/command.ts'
import { applyPacked, packEntries, unpackEntries } from './entries.ts'

test('commands survive packing and cloning, and other entries become no-ops', () => {
  const random = seededRandom(1)
  const bytes = () => Buffer.from(random.bytes(random.int(3) * random.int(200)))
  for (let round = 0; round < 200; round++) {
    const entries = Array.from({ length: random.int(8) }, (_, i): Entry => {
      const type = random.int(4) === 0 ? 'configuration' : 'command'
      return { index: 2 ** 40 + i, term: round, type, data: bytes(), extensions: random.int(3) === 0 ? bytes() : null }
    })
    const expected = entries.map((entry) =>
      entry.type === 'command' ? entry : { ...entry, type: 'noop', data: new Uint8Array(0), extensions: null },
    )
    assert.deepEqual([...unpackEntries(structuredClone(packEntries(entries)))], expected)
  }
})

test('a large write is applied over many ticks, atomically, and before the entries that follow it', async () => {
  const ID = '11111111-1111-1111-1111-111111111111'
  const state = { store: makeStore(memoryRows()), chunks: new ChunkAssembler() }
  const { store } = state
  store.restore(1, (txn) => {
    txn.put('nodes', sampleNode('n', { ID }))
    for (let n = 0; n < 2000; n++) txn.put('services', sampleService('n', 'web', `web${n}`))
  })
  const ticks: (() => void)[] = []
  let now = 0
  const scheduler = new Scheduler({ now: () => (now += SLICE_MS), soon: (run) => void ticks.push(run) })
  const register = (index: number, Node: string, ID = ''): Entry => {
    const data = encodeCommand({ type: 'Register', body: { Datacenter: 'dc1', ID, Node, Address: '10.0.0.1' } })
    return { index, term: 1, type: 'command', data, extensions: null }
  }
  assert.equal(applyPacked(state, scheduler, packEntries([register(2, 'a')])), undefined)
  const done = applyPacked(
    state,
    scheduler,
    packEntries([register(3, 'b'), register(4, 'renamed', ID), register(5, 'c')]),
  )
  let count = 0
  for (; ticks.length > 0; count++) {
    assert.deepEqual([store.applied, store.read((txn) => [...txn.prefix('services', '')].length)], [3, 2000])
    ticks.shift()!()
  }
  await done
  assert.ok(count > 10, `${count} ticks`)
  assert.deepEqual([store.applied, store.count('services'), store.count('nodes')], [5, 0, 4])
})
