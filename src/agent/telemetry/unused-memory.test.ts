/** A quiet process frees the rows of a deleted tree, and has abandoned buffers collected. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryRows } from '../../core/store/engine/memory.ts'
import { sampleEntry } from '../../core/store/testing/samples.ts'
import type { Memory } from '../../host/process/memory.ts'
import { withScheduler } from '../../host/scheduler.ts'
import { World } from '../../sim/world.ts'
import { releaseUnusedMemory } from './unused-memory.ts'

const MB = 1 << 20

function setUp() {
  const world = new World()
  const process = { heapMb: 20, bufferMb: 0, logMb: 0, collections: 0, trimmedAt: -1, onCollected() {} }
  const memory: Memory = {
    totalBytes: () => 0,
    heapLimitBytes: () => 0,
    usage: () => ({ heapBytes: process.heapMb * MB, bufferBytes: process.bufferMb * MB }),
    collect: () => void process.collections++,
    trim(bufferBytes) {
      process.trimmedAt = bufferBytes / MB
    },
    onCollected(listener) {
      process.onCollected = listener
      return () => {}
    },
  }
  const host = withScheduler({
    now: () => world.now,
    wake: (at: number, run: () => void) => world.at(at, run),
    soon: (run: () => void) => void world.after(0, run),
    memory,
  })
  const rows = memoryRows()
  releaseUnusedMemory({ host, rows, logBytes: () => process.logMb * MB })
  async function collectionsIn(seconds: number): Promise<number> {
    process.collections = 0
    await world.run(world.now + 1000 * seconds)
    return process.collections
  }
  return { rows, process, collectionsIn }
}

test('a tree that was deleted in bulk is freed without further writes', async () => {
  const { rows, collectionsIn } = setUp()
  rows.write((txn) => {
    for (let n = 0; n < 5000; n++) txn.put('kvs', sampleEntry(`k/${n}`, { Value: new Uint8Array(1000) }))
  })
  rows.write((txn) => txn.deleteUnder('kvs', 'k/'))
  assert.ok(rows.packedBytes() > 5 * MB)
  await collectionsIn(1)
  assert.ok(rows.packedBytes() < MB / 4)
})

test('buffers are collected when they are abandoned, and not while they are in use', async () => {
  const { process, collectionsIn } = setUp()
  Object.assign(process, { bufferMb: 400, logMb: 390 })
  assert.equal(await collectionsIn(100), 0)
  process.logMb = 10
  assert.equal(await collectionsIn(1), 1)
  process.bufferMb = 10
  assert.deepEqual([await collectionsIn(100), process.trimmedAt], [0, 10])
})

test('buffers that survive a collection cause only one more each minute', async () => {
  const { process, collectionsIn } = setUp()
  process.bufferMb = 100
  assert.deepEqual([await collectionsIn(10), await collectionsIn(50), await collectionsIn(120)], [1, 0, 2])
})

test('no collection is requested while V8 collects by itself, or for little gain on a large heap', async () => {
  const { process, collectionsIn } = setUp()
  process.bufferMb = 100
  for (let n = 0; n < 30; n++) {
    process.onCollected()
    assert.equal(await collectionsIn(3), 0)
  }
  process.heapMb = 1000
  assert.equal(await collectionsIn(200), 0)
})
