import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeWith, MsgpackError, Reader, type Writer } from '../msgpack/msgpack.ts'
import { dirEntry } from './kv.ts'

const FIELDS: Record<string, (w: Writer) => void> = {
  CreateIndex: (w) => w.int(3),
  Flags: (w) => w.bigint(2n ** 64n - 1n),
  Key: (w) => w.text('a/b'),
  LockIndex: (w) => w.int(1),
  ModifyIndex: (w) => w.int(9),
  Session: (w) => w.text('s'),
  Value: (w) => w.bytes(Uint8Array.of(1, 2)),
}
const ENTRY = {
  CreateIndex: 3,
  Flags: 2n ** 64n - 1n,
  Key: 'a/b',
  LockIndex: 1,
  ModifyIndex: 9,
  Session: 's',
  Value: Uint8Array.of(1, 2),
}

function written(names: string[]): Uint8Array {
  return encodeWith((w) => {
    w.mapHeader(names.length)
    for (const name of names) {
      w.text(name)
      const value = FIELDS[name] ?? ((to: Writer) => to.text('?'))
      value(w)
    }
  })
}

test('an entry decodes with reordered, missing or unknown fields', () => {
  const usual = Object.keys(FIELDS)
  for (let shift = 0; shift < usual.length; shift++) {
    const names = [...usual.slice(shift), ...usual.slice(0, shift)]
    assert.deepEqual(dirEntry.read(new Reader(written(names))), ENTRY, names.join())
    const some = names.slice(1).sort()
    const partial = dirEntry.read(new Reader(written(some)))
    assert.deepEqual(partial, { ...ENTRY, [names[0]!]: dirEntry.zero()[names[0] as 'Key'] }, some.join())
  }
  const from = new Reader(written([...usual, 'Later']))
  assert.deepEqual(dirEntry.read(from), ENTRY)
  assert.equal(from.at, written([...usual, 'Later']).length)
})

test('an entry truncated at any offset is rejected', () => {
  const complete = written(Object.keys(FIELDS))
  for (let end = 0; end < complete.length; end++) {
    assert.throws(() => dirEntry.read(new Reader(complete.subarray(0, end))), MsgpackError, `${end} bytes`)
  }
})
