/** The messages that pass the record of use on. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeWith } from '../../wire/msgpack/msgpack.ts'
import { usePage } from '../../wire/structs/use.ts'
import { recordingNote } from './coverage.ts'
import { messagesOf } from './messages.ts'
import { aRow, NOW } from './record.testing.ts'

for (const name of ['', '键'.repeat(256)]) {
  test(`a page with names of ${name.length} characters is passed on whole, in small messages`, () => {
    const row = aRow({ kind: 'some-services', name, id: name, index: 2 ** 50, indexAt: NOW })
    const page = { Rows: Array(2000).fill(row), Notes: [recordingNote(NOW)] }
    const messages = messagesOf(page)
    assert.deepEqual([messages.flatMap(({ Rows }) => Rows), messages.at(-1)!.Notes], [page.Rows, page.Notes])
    for (const message of messages) assert.ok(encodeWith((writer) => usePage.write(writer, message)).length < 250 << 10)
  })
}
