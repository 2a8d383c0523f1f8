/** Tests the equality by which anti-entropy compares free-form values with the catalog's. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sameData } from './same.ts'

/** The values of one group are equal, and differ from all others. */
const GROUPS: unknown[][] = [
  [null, undefined, {}, []],
  [0],
  [''],
  ['a'],
  [['a']],
  [['a', 'a']],
  [['b']],
  [{ 0: 'a' }],
  [{ a: null }, { a: [] }],
  [{ b: null }],
  [
    { a: 1, b: [{}] },
    { b: [null], a: 1 },
  ],
  [{ a: 1, b: [2] }],
  [{ a: 1 }],
]

test('all empty values are equal, and others are compared by their structure', () => {
  const values = GROUPS.flatMap((members, group) => members.map((value) => ({ value, group })))
  for (const a of values) {
    for (const b of values)
      assert.equal(sameData(a.value, structuredClone(b.value)), a.group === b.group, JSON.stringify([a, b]))
  }
})
