import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { asNoop } from '../../core/raft/log.ts'
import type { Entry } from '../../core/raft/messages.ts'
import { EntryMarks } from './entry-marks.ts'
import { LogReader } from './log-reader.ts'

const ENTRY: Entry = { index: 5, term: 2, type: 'command', data: Uint8Array.of(1), extensions: null }

/** A reader whose timeout ends in the next tick. */
function readerOf(read: () => Promise<Entry[]>, marks?: EntryMarks): LogReader {
  const wake = (_at: number, run: () => void) => {
    const timer = setImmediate(run)
    return () => clearImmediate(timer)
  }
  return new LogReader({ host: { now: () => 0, wake }, disk: { read }, log: silentLog, ...(marks && { marks }) })
}

test('a skipped entry is read as a no-op', async () => {
  const marks = new EntryMarks({ writeFile: async () => {} }, [{ ...ENTRY, state: 'skipped' }])
  assert.deepEqual(await readerOf(async () => [ENTRY], marks).read(5, 5), [asNoop(ENTRY)])
})

test('a read that fails returns nothing', async () => {
  assert.deepEqual(await readerOf(() => Promise.reject(new Error('EIO'))).read(5, 5), [])
})

test('while a read hangs, no further one reaches the disk', async (t) => {
  const hung = Promise.withResolvers<Entry[]>()
  const read = t.mock.fn(() => hung.promise)
  const reader = readerOf(read)
  assert.deepEqual([await reader.read(5, 5), await reader.read(5, 5), read.mock.callCount()], [[], [], 1])
  hung.resolve([ENTRY])
  await hung.promise
  assert.deepEqual(await reader.read(5, 5), [ENTRY])
})
