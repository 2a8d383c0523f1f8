import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { drain } from '../../base/slices.ts'
import { type Codec, int, list, map, struct, text, untyped } from '../schema.ts'
import { decodeInSlices, encodeInSlices, encodeWith, Reader, ReadLimits, type Writer } from './msgpack.ts'

const row = struct({ A: list(list(int)), B: text, C: map(list(text)) })
const reply = struct({ First: list(row), Index: int, Second: list(row) })

const rows = fc.array(
  fc.record({
    A: fc.option(fc.array(fc.array(fc.nat()))),
    B: fc.string(),
    C: fc.dictionary(fc.string(), fc.array(fc.string())),
  }),
)

test('any slice size gives the same bytes and the same value as one step', async () => {
  const replies = fc.record({ First: rows, Index: fc.nat(), Second: rows })
  await fc.assert(
    fc.property(replies, fc.integer({ min: 1, max: 300 }), (value, sliceBytes) => {
      const write = (w: Writer) => reply.write(w, value)
      assert.deepEqual(Buffer.from(drain(encodeInSlices(write, sliceBytes))), Buffer.from(encodeWith(write)))
      const bytes = encodeWith(write)
      assert.deepEqual(drain(decodeInSlices(new Reader(bytes), reply.read, sliceBytes)), reply.read(new Reader(bytes)))
    }),
  )
})

test('a long list inside a short one is sliced, and encodings may interleave or fail', () => {
  const nested = list(list(int))
  const values = [0, 1].map((n) => [Array(1000).fill(n), [n]])
  const encodings = values.map((value) => encodeInSlices((w) => nested.write(w, value), 100))
  const failing = (w: Writer) => {
    nested.write(w, values[0])
    throw new Error('failed')
  }
  for (let slices = 0; slices < 9; slices++) {
    for (const encoding of encodings) assert.equal(encoding.next().done, false)
    assert.throws(() => encodeInSlices(failing, 100).next(), /failed/)
  }
  for (const [n, encoding] of encodings.entries())
    assert.deepEqual(Buffer.from(drain(encoding)), Buffer.from(encodeWith((w) => nested.write(w, values[n]))))
})

test('decoding in slices reads each element about once, also with two long lists and a long map', () => {
  let reads = 0
  const counted = {
    ...int,
    read(r: Reader) {
      reads += 1
      return int.read(r)
    },
  }
  const codec = struct({ A: list(list(counted)), B: list(counted), C: map(list(counted)) })
  const long = Array(1000).fill(1)
  const value = { A: [long], B: long, C: Object.fromEntries(long.map((_, n) => [`k${n}`, [n]])) }
  const slices = decodeInSlices(new Reader(encodeWith((w) => codec.write(w, value))), codec.read, 100)
  let step = slices.next()
  let count = 1
  for (; step.done !== true; step = slices.next()) count++
  assert.deepEqual(step.value, value)
  assert.ok(count > 50, `${count} slices`)
  assert.equal(reads, 3000)
})

/** As the requests of config entries are. */
const embedded = <T>(codec: Codec<T>): Codec<T> => ({
  ...codec,
  write: (w, value) => w.embed((inner) => codec.write(inner, value)),
  read: (r) => codec.read(r.embedded(r.bytes()!)),
})

test('embedded values are sliced too, and limits are charged as in one step', async () => {
  const codec = embedded(struct({ A: text, B: embedded(list(row)), C: list(row) }))
  const allowance = { nesting: 9, values: 1e6, textBytes: 1e6, allTextBytes: 1e6, freeKeys: 1, extraKeys: 1e6 }
  const values = fc.record({ A: fc.string(), B: rows, C: rows })
  await fc.assert(
    fc.property(values, fc.integer({ min: 1, max: 300 }), (value, sliceBytes) => {
      const bytes = encodeWith((w) => codec.write(w, value))
      assert.deepEqual(Buffer.from(drain(encodeInSlices((w) => codec.write(w, value), sliceBytes))), Buffer.from(bytes))
      const limited = () => Object.assign(new Reader(bytes), { limits: new ReadLimits(allowance) })
      const [sliced, whole] = [limited(), limited()]
      assert.deepEqual(drain(decodeInSlices(sliced, codec.read, sliceBytes)), codec.read(whole))
      assert.deepEqual(sliced.limits, whole.limits)
    }),
  )
  const long = embedded(list(int))
  const bytes = encodeWith((w) => long.write(w, Array(1000).fill(1)))
  assert.ok([...decodeInSlices(new Reader(bytes), long.read, 100)].length >= 10)
  assert.ok([...encodeInSlices((w) => long.write(w, Array(1000).fill(1)), 100)].length >= 10)
})

test('a long string before a long list is not decoded for every slice', () => {
  const codec = struct({ A: text, B: list(text) })
  const bytes = encodeWith((w) => codec.write(w, { A: 'a'.repeat(1e6), B: Array(1000).fill('b'.repeat(1000)) }))
  assert.ok([...decodeInSlices(new Reader(bytes), codec.read, 1000)].length <= 3)
})

test('a free-form value is sliced too, and what is read again does not count against the size of the message', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.integer({ min: 1, max: 100 }), (value, sliceBytes) => {
      const write = (w: Writer) => untyped.write(w, value)
      const bytes = encodeWith(write)
      assert.deepEqual(Buffer.from(drain(encodeInSlices(write, sliceBytes))), Buffer.from(bytes))
      assert.deepEqual(drain(decodeInSlices(new Reader(bytes), untyped.read, sliceBytes)), new Reader(bytes).any())
    }),
  )
  const codec = struct({ A: untyped, B: untyped })
  const value = { A: Array(4000).fill(1n), B: { a: [Array(400_000).fill(1n)] } }
  const bytes = encodeWith((w) => codec.write(w, value))
  assert.ok([...encodeInSlices((w) => codec.write(w, value))].length >= 3)
  assert.ok([...decodeInSlices(new Reader(bytes), codec.read)].length >= 50)
  assert.deepEqual(drain(decodeInSlices(new Reader(bytes), codec.read)), value)
})
