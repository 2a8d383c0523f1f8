/** The generated code of a struct does what the loop over its fields does. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../test/support/fast-check.ts'
import { encodeWith, Reader } from './msgpack/msgpack.ts'
import { bool, COMPILE_AFTER_USES, type Codec, int, list, openStruct, sparse, struct, text, untyped } from './schema.ts'

interface Sample {
  A: string
  B: number
  C: string[] | null
  'D"': boolean
  E?: number
  F?: string
}

const FIELDS = { A: text, B: int, C: list(text), 'D"': bool, E: sparse(int), F: sparse(text) }
const IN_ORDER: [string, unknown][] = Object.entries({ A: 'a', B: 2n, C: ['c'], 'D"': true, E: 5n, F: 'f' })

function compiled<T>(codec: Codec<T>): Codec<T> {
  for (let i = 0; i < COMPILE_AFTER_USES; i++) encodeWith((w) => codec.write(w, undefined))
  return codec
}

/** What reading gives, with its order of properties, and its encoding. */
function outcome(codec: Codec<Sample>, bytes: Uint8Array): unknown {
  const r = new Reader(bytes)
  try {
    const value = codec.read(r)
    return { entries: Object.entries(value), at: r.at, encoded: encodeWith((w) => codec.write(w, value)) }
  } catch (error) {
    return error
  }
}

/** The first fields in order, then any: repeated, unknown, nil, or of the wrong type. */
const maps = fc
  .tuple(
    fc.nat(IN_ORDER.length),
    fc.array(fc.constantFrom<[string, unknown]>(...IN_ORDER, ['A', null], ['B', 'x'], ['E', 0n], ['Z', 'z']), {
      maxLength: 5,
    }),
  )
  .map(([count, rest]) => [...IN_ORDER.slice(0, count), ...rest])
  .map((pairs) =>
    encodeWith((w) => {
      w.mapHeader(pairs.length)
      for (const value of pairs.flat()) untyped.write(w, value)
    }),
  )

for (const [name, make] of Object.entries({ struct, openStruct })) {
  test(`${name}: generated code reads and writes the same, in any order and after truncation`, async () => {
    const fresh = () => (make as typeof struct)<Sample>(FIELDS)
    const generated = compiled(fresh())
    const check = (bytes: Uint8Array) => assert.deepEqual(outcome(generated, bytes), outcome(fresh(), bytes))
    check(Uint8Array.of(0xc0))
    await fc.assert(
      fc.property(maps, fc.nat(40), (bytes, length) => {
        check(bytes)
        check(bytes.subarray(0, length))
      }),
      { numRuns: 500 },
    )
  })
}

test('a struct without fields is compiled too', () => {
  const empty = compiled(struct<object>({}))
  assert.deepEqual(empty.read(new Reader(encodeWith((w) => empty.write(w, {})))), {})
  assert.deepEqual(empty.read(new Reader(Uint8Array.of(0xc0))), {})
})

test('empty and absent fields keep their encoding', () => {
  const generated = compiled(struct<Sample>(FIELDS))
  const empty = { A: '', B: 0, C: null, 'D"': false }
  const bytes = encodeWith((w) => untyped.write(w, { ...empty, B: 0n }))
  for (const value of [empty, undefined])
    assert.deepEqual(
      encodeWith((w) => generated.write(w, value)),
      bytes,
    )
  assert.deepEqual(generated.read(new Reader(bytes)), empty)
  for (let end = 0; end < bytes.length; end++)
    assert.throws(() => generated.read(new Reader(bytes, 0, end)), { reason: 'truncated' })
})

test('a codec that converts or rejects the zero value still sees it', () => {
  const readZero = (A: Codec<number>) =>
    compiled(struct({ A })).read(new Reader(encodeWith((w) => untyped.write(w, { A: 0n }))))
  assert.deepEqual(readZero({ ...int, read: (r) => r.int() || 8500 }), { A: 8500 })
  assert.throws(() => readZero({ ...int, read: (r) => r.int() || assert.fail('is zero') }), /is zero/)
})
