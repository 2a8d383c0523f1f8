/** Views, zero values and equality of field tables. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Covers, drop, equalityOf, keep, omit, view } from './field-tables.ts'
import { boolean, defaultsTo, type Infer, integer, list, plainStruct, sparse, string, zeroOf } from './fields.ts'

const row = plainStruct('Row', {
  Name: string,
  Tags: list(string),
  TLS: defaultsTo(true, boolean),
  Zone: sparse(string),
})

test('the zero value has defaults and no sparse fields, and is shared', () => {
  assert.deepEqual(zeroOf(row), { Name: '', Tags: null, TLS: true })
  assert.equal(zeroOf(row), zeroOf(sparse(row)))
})

test('a view reorders, drops and adds fields', () => {
  const fields = view(row.fields, { Zone: keep, Port: integer, Name: keep, Tags: drop, TLS: drop })
  assert.deepEqual(Object.entries(fields), [
    ['Zone', row.fields.Zone],
    ['Port', integer],
    ['Name', string],
  ])
})

// The type check fails if a forgotten field ever compiles.
// @ts-expect-error Zone is missing
view(row.fields, { Name: keep, Tags: keep, TLS: keep })
// @ts-expect-error Zone is missing
true satisfies Covers<Infer<typeof row>, 'Name' | 'Tags' | 'TLS'>

test('equality compares every field that is not omitted', () => {
  const equal = equalityOf(omit(row.fields, 'TLS'), { Name: (a, b) => a.toLowerCase() === b.toLowerCase() })
  const base = { Name: 'a', Tags: ['x'], TLS: true }
  const equalWith = (change: Partial<Infer<typeof row>>) => equal(base, { ...base, ...change })
  assert.equal(equalWith({ Name: 'A', Tags: ['x'], TLS: false }), true)
  assert.deepEqual([{ Name: 'b' }, { Tags: null }, { Zone: 'z' }].map(equalWith), [false, false, false])
})
