import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PackedEntries } from './packed-entries.ts'

test('lists share the copy of a large value until it is overwritten', () => {
  const entries = new PackedEntries()
  const row = { LockIndex: 0, Key: 'k', Flags: 0n, Session: '', CreateIndex: 1, ModifyIndex: 1 }
  const set = (byte: number) => entries.set('k', { ...row, Value: new Uint8Array(20_000).fill(byte) })
  const listed = () => [...entries.under('')][0]!.Value!
  set(1)
  const first = listed()
  assert.equal(listed(), first)
  set(2)
  assert.deepEqual([first[0], listed()[0]], [1, 2])
  entries.delete('k')
  set(3)
  assert.equal(listed()[0], 3)
})
