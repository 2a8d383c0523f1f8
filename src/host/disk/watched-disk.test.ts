/** A data directory that hangs, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskHung, HUNG_MS } from './hang-watch.ts'
import { hangingDisk } from './hanging.testing.ts'
import { HUNG_FILES_MAX, watchDisk } from './watched-disk.ts'

function open({ isRunning = true } = {}) {
  const rig = hangingDisk()
  const disk = watchDisk(rig.disk, '/data', rig.clock, rig.log)
  if (isRunning) disk.enforceDeadlines()
  const write = (name: string, text: string) => disk.writeFile(name, Buffer.from(text)).catch((error: unknown) => error)
  const read = async (name: string) => Buffer.from((await disk.readFile(name)) ?? []).toString()
  return { ...rig, disk, write, read }
}

test('callers fail at the deadline, later ones at once, and each file gets its newest content afterwards', async () => {
  const { disk, write, read, hang, resume, pass, started, logged } = open()
  hang()
  const waiting = [write('a', '1'), write('b', '1'), write('gone', '1')]
  await pass(HUNG_MS)
  for (const outcome of waiting) assert.ok((await outcome) instanceof DiskHung)
  for (const text of ['2', '3']) assert.ok((await write('b', text)) instanceof DiskHung)
  await assert.rejects(disk.appendFile('b', Buffer.from('+')), /the disk of "\/data" has not responded for 10s/)
  await assert.rejects(disk.removeFile('gone'), DiskHung)
  await pass(100_000)
  assert.deepEqual(started, ['a'])
  await resume()
  assert.deepEqual(started, ['a', 'b', 'b', 'gone'])
  assert.deepEqual([await read('a'), await read('b'), await read('gone')], ['1', '3+', ''])
  assert.equal(await write('a', '2'), undefined)
  assert.deepEqual(logged, ['error /data', 'warn /data 110s'])
})

test('the queue of a hung disk is bounded', async () => {
  const { write, hang, resume, pass, started } = open()
  hang()
  void write('first', '')
  await pass(HUNG_MS)
  for (let n = 0; n < HUNG_FILES_MAX + 5; n++) void write(`file-${n}`, '')
  await resume()
  assert.equal(started.length, 1 + HUNG_FILES_MAX)
})

test('neither a pause of the process nor a hang during the start fails a write', async () => {
  for (const isRunning of [true, false]) {
    const { write, hang, resume, pass, pause } = open({ isRunning })
    hang()
    const outcome = write('a', '1')
    await (isRunning ? pause : pass)(6 * HUNG_MS)
    await resume()
    assert.equal(await outcome, undefined)
  }
})

test('a disk that hangs repeatedly is reported once a minute, and a lasting hang is never missed', async () => {
  const { write, hang, resume, pass, logged } = open()
  for (const [ms, lines] of [
    [HUNG_MS, 2],
    [HUNG_MS, 2],
    [60_000, 4],
  ] as const) {
    hang()
    void write('a', '')
    await pass(ms)
    await resume()
    assert.equal(logged.length, lines)
  }
})
