/** Tests the import of a log into a new folder. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { type Entry, NO_HARD_STATE } from '../../core/raft/messages.ts'
import { FOLDER, openRaftLog, writeRaftLog } from './open.ts'
import { decodeTail, TAIL_MARKER } from './tail-marker.ts'

const FIRST = 41
const DATA = new Uint8Array(100_000)

for (const [count, writes] of [
  [0, 0],
  [1, 1],
  [25, 3],
] as const) {
  test(`${count} entries are imported in ${writes} writes of about a MiB, and load with the hard state`, async (t) => {
    const raft = mkdtempSync(join(tmpdir(), 'proconsul-raft-'))
    t.after(() => rmSync(raft, { recursive: true }))
    const hardState = { ...NO_HARD_STATE, term: 3 }
    const indexes = Array.from({ length: count }, (_, n) => FIRST + n)
    const entries = indexes.map((index): Entry => ({ index, term: 3, type: 'command', data: DATA, extensions: null }))
    await writeRaftLog(join(raft, FOLDER), { hardState, first: FIRST, entries }, silentLog)
    // The log's creation and the hard state take a batch each.
    assert.equal(decodeTail(readFileSync(join(raft, FOLDER, TAIL_MARKER)))?.batch, 2 + writes)
    const log = await openRaftLog(raft, silentLog)
    const found = await log.load().finally(() => log.close())
    assert.deepEqual(
      [found.hardState, found.last, found.entries.map(({ index }) => index)],
      [hardState, FIRST + count - 1, indexes],
    )
  })
}
