import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { silentLog } from '../../base/logging/log.ts'
import { openDisk } from './disk.ts'
import { markUnstarted, preventFirstStart, recordFirstStart } from './first-start.ts'

const root = mkdtempSync(join(tmpdir(), 'proconsul-first-start-'))
after(() => rmSync(root, { recursive: true }))

async function converted(): Promise<string> {
  const folder = mkdtempSync(join(root, 'data-'))
  await markUnstarted(folder)
  return folder
}

test('a take-over can be given up until the log is opened', async (t) => {
  const folder = await converted()
  const disk = await openDisk(folder, silentLog)
  t.after(() => disk.close())
  assert.equal(await preventFirstStart(folder), true)
  assert.equal(await preventFirstStart(folder), true)
  await assert.rejects(disk.openLog(), /given up/)
})

test('a take-over cannot be given up once the log has been opened', async (t) => {
  const folder = await converted()
  const disk = await openDisk(folder, silentLog)
  t.after(() => disk.close())
  await disk.openLog()
  assert.equal(await preventFirstStart(folder), false)
})

test('a directory without the marker counts as started', async () => {
  assert.equal(await preventFirstStart(mkdtempSync(join(root, 'data-'))), false)
})

test('of a start and its prevention at the same time, exactly one succeeds', async () => {
  for (let round = 0; round < 20; round++) {
    const folder = await converted()
    const early = round % 2 === 0 ? preventFirstStart(folder) : undefined
    const [start, prevention] = await Promise.allSettled([recordFirstStart(folder), early ?? preventFirstStart(folder)])
    assert.deepEqual(prevention, { status: 'fulfilled', value: start.status === 'rejected' })
  }
})
