import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import {
  laterEntry,
  laterRecord,
  laterState,
  looseRecords,
  normalizedRecords,
  stateOf,
} from './newer-version.testing.ts'
import { encodeState } from './snapshot.ts'
import { load, NEWER, PEERED, REAL, sampleRows, snapshot } from './states.testing.ts'

const STATES = {
  'Consul 1.8.7': REAL['state.bin']!,
  'Consul 1.16.4': NEWER['state.bin']!,
  'Consul 1.16.4 with a peer': PEERED['state.bin']!,
  ours: Buffer.concat([...encodeState(snapshot(sampleRows()), 9)]),
}

/** Index records are ignored, because their key names differ between versions. */
const INDEX = 16

function normalize(state: Uint8Array): Map<number, unknown[]> {
  const found = normalizedRecords(state)
  found.delete(INDEX)
  return found
}

/** Decodes and re-encodes a state. */
function roundTrip(state: Uint8Array): Uint8Array {
  return Buffer.concat([...encodeState(snapshot(load([state]).rows), 1000)])
}

function assertPreserved(state: Uint8Array): void {
  const [want, got] = [normalize(state), normalize(roundTrip(state))]
  for (const [type, records] of want) assert.deepEqual(got.get(type), records, `records of type ${type}`)
  assert.deepEqual(new Set(got.keys()), new Set(want.keys()))
}

suite('a snapshot', () => {
  for (const [origin, state] of Object.entries(STATES)) {
    test(`of ${origin} round-trips`, () => assertPreserved(state))
  }
})

suite('a snapshot of a newer version', () => {
  for (const [origin, state] of Object.entries(STATES)) {
    test(`derived from one of ${origin} round-trips with all unknown data`, () => assertPreserved(laterState(state)))
  }

  test('keeps records of unknown types in position, before or after the nodes', () => {
    const types = looseRecords(roundTrip(laterState(STATES.ours))).map(({ type }) => type)
    assert.ok(types.indexOf(50) < types.indexOf(0))
    assert.ok(types.indexOf(51) > types.lastIndexOf(0))
  })

  test('round-trips with arbitrary unknown data', async () => {
    const { text, field, value } = fc.letrec((tie) => ({
      text: fc.string({ maxLength: 8 }),
      field: fc.string({ minLength: 1, maxLength: 6 }).map((name) => `Later${name}`),
      value: fc.oneof(
        { maxDepth: 3 },
        ...[tie('text'), fc.boolean(), fc.constant(null), fc.double()],
        fc.bigInt(-(2n ** 63n), 2n ** 64n - 1n),
        fc.array(tie('value'), { maxLength: 3 }),
        fc.dictionary(fc.string({ maxLength: 4 }), tie('value'), { maxKeys: 3 }),
      ),
    })) as { text: fc.Arbitrary<string>; field: fc.Arbitrary<string>; value: fc.Arbitrary<unknown> }
    const fields = fc.dictionary(field, value, { maxKeys: 2 })
    const known = looseRecords(STATES.ours)
    const unknown = fc.array(fc.record({ type: fc.integer({ min: 64, max: 255 }), value }), { maxLength: 4 })
    const entries = fc.dictionary(
      text.filter((name) => name !== ''),
      fields,
      { maxKeys: 3, noNullPrototype: true },
    )
    await fc.assert(
      fc.property(
        unknown,
        unknown,
        entries,
        fc.array(fields, { minLength: 1, maxLength: 20 }),
        (first, last, added, more) => {
          let next = 0
          // A node is repeated with each of its services and checks, and must have the same fields each time.
          const pick = ({ Node }: { Node?: unknown }) =>
            more[(typeof Node === 'string' ? Node.length : next++) % more.length]!
          const records = known.map((record) => laterRecord(record, pick))
          const others = Object.entries(added).map(([name, entryFields]) => laterEntry(name, entryFields))
          assertPreserved(stateOf([...first, ...records, ...others, ...last]))
        },
      ),
      { numRuns: 25 },
    )
  })
})
