import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '../disk/error.ts'
import { openLogFiles } from './files.ts'
import { Reserve, segmentFactor } from './reserve.ts'

const SEGMENT_BYTES = 200

/** A reserve of 100 bytes on a disk with `free` bytes available. */
function onDisk(free: number) {
  const disk = { free, reserved: 0 }
  const take = async (bytes: number) => {
    if (bytes > disk.free) throw new Error('no space')
    disk.free -= bytes
  }
  const files = {
    ...openLogFiles('unused'),
    create: (_name: string, _head: Uint8Array, _fill: Uint8Array, bytes: number) =>
      take(bytes).then(() => void Object.assign(disk, { reserved: bytes })),
    remove: async () => void Object.assign(disk, { free: disk.free + disk.reserved, reserved: 0 }),
  }
  const reserve = new Reserve(files, 100, false)
  return { disk, take, reserve, addSegment: () => reserve.allocateWith(() => take(SEGMENT_BYTES)) }
}

test('the log cannot grow into the reserve, also after a snapshot that did not fit', async () => {
  const { disk, take, reserve, addSegment } = onDisk(250)
  await assert.rejects(addSegment())
  await assert.rejects(reserve.use(() => take(251), undefined))
  await assert.rejects(addSegment())
  assert.deepEqual(disk, { free: 150, reserved: 100 })
})

test('after a snapshot, the space of one compacted segment is enough for the log to continue', async () => {
  const { disk, take, reserve, addSegment } = onDisk(100)
  await assert.rejects(addSegment())
  await reserve.use(() => take(10), undefined)
  disk.free += SEGMENT_BYTES
  await addSegment()
  assert.deepEqual(disk, { free: 90, reserved: 0 })
})

test('large batches get larger segments, but only on a disk with ample space', async () => {
  const factor = (batchBytes: number, free: number | undefined) =>
    segmentFactor({ ...openLogFiles('unused'), freeBytes: async () => free }, batchBytes)
  const factors = await Promise.all([4000, 200_000, 3_000_000].map((bytes) => factor(bytes, 2 ** 31)))
  assert.deepEqual(factors, [1, 3, 8])
  assert.deepEqual([await factor(3_000_000, 2 ** 29), await factor(3_000_000, undefined)], [1, 1])
})

test('only a snapshot that lacks space gets the advice to free some', async () => {
  const { reserve } = onDisk(0)
  const failing = (error: Error) => reserve.use(() => Promise.reject(error), undefined)
  await assert.rejects(failing(new DiskError('full', 'no space')), {
    kind: 'full',
    message: /^no space\. .* Free disk/,
  })
  for (const error of [new DiskError('io', 'broken'), new Error('other')]) await assert.rejects(failing(error), error)
})

test('the free space is unknown on a file system without a size, and for a missing folder', async () => {
  // Linux reports no blocks for /proc.
  const paths = process.platform === 'linux' ? ['/proc', 'missing'] : ['missing']
  for (const path of paths) assert.equal(await openLogFiles(path).freeBytes!(), undefined)
})
