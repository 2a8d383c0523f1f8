/** The state of a restart has one format, whichever Node.js writes it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deserialize } from 'node:v8'
import fc from '../../../test/support/fast-check.ts'
import { encodeHandover } from './handover-encoding.ts'

const copy = (value: unknown) => deserialize(encodeHandover(value))

test('the bytes are those that v8.serialize writes in Node.js 20 to 26', () => {
  const value = { a: [-1, 0.5, 'é', null, true], m: new Map([[2n, Buffer.of(7)]]), s: new Set([undefined]) }
  assert.equal(
    encodeHandover(value).toString('hex'),
    'ff0f6f220161410549014e000000000000e03f2201e9305424000522016d3b5a1002000000000000005c0a01073a02220173275f2c017b03',
  )
})

test('any plain data comes back as structuredClone copies it', async () => {
  const kinds = { withBigInt: true, withDate: true, withMap: true, withSet: true, withTypedArray: true }
  const unit = fc.integer({ min: 0, max: 0xffff }).map((code) => String.fromCharCode(code))
  await fc.assert(
    fc.property(fc.anything({ ...kinds, key: fc.string(), stringUnit: unit }), (value) => {
      assert.deepEqual(copy(value), structuredClone(value))
    }),
    { numRuns: 500, seed: Number(process.env.FUZZ_SEED ?? 1) },
  )
  const edges = [-0, Number.NaN, -(2 ** 31), 2 ** 31, 0n, -(2n ** 64n), '\ud800', 'x'.repeat(70_000), { 1: 2 }]
  assert.deepEqual(copy(edges), edges)
  assert.deepEqual(copy([new Error('a'), Uint8Array.of(1).buffer]), [new Error('a'), Uint8Array.of(1).buffer])
  assert.deepEqual(Object.keys(copy(JSON.parse('{"__proto__": 1}'))), ['__proto__'])
})

test('shared objects stay shared, and a view has only its own bytes', () => {
  const bytes = Buffer.from('abcdef').subarray(2, 4)
  const row = { bytes, at: new Date(1) }
  const [first, second, third] = copy([row, new Map([[1, row]]), bytes])
  assert.equal(second.get(1), first)
  assert.equal(third, first.bytes)
  assert.deepEqual(third, Buffer.from('cd'))
})

test('anything else is refused, and not emptied', () => {
  for (const value of [() => {}, Symbol(), /a/, new WeakMap()]) {
    assert.throws(() => encodeHandover({ value }), /cannot hand over/)
  }
})
