/** Tests that `ByteCollector` returns its input, in memory that is proportional to it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../random.ts'
import { ByteCollector } from './byte-collector.ts'

test('returns the parts in order, in few buffers of at most twice their size', () => {
  const random = seededRandom(1)
  const source = random.bytes(64 << 10)
  const collector = new ByteCollector()
  for (const sizeMax of [2, 100, 64 << 10]) {
    const parts = Array.from({ length: 300 }, () => source.slice().subarray(0, random.int(sizeMax)))
    for (const part of parts) collector.append(part)
    const { length } = collector
    const taken = collector.takeParts()
    assert.ok(Buffer.concat(taken).equals(Buffer.concat(parts)))
    const buffers = [...new Set(taken.map(({ buffer }) => buffer))]
    assert.ok(buffers.reduce((sum, { byteLength }) => sum + byteLength, 0) <= 2 * length + 256)
    assert.ok(taken.length <= 10 + length / 8192)
  }
})

test('allocates no more than the small end of a large message', () => {
  const collector = new ByteCollector()
  for (const size of [16_384, 16_384, 16_384, 1_000]) collector.append(new Uint8Array(size))
  assert.equal(collector.takeParts().at(-1)!.buffer.byteLength, 1_000)
})
