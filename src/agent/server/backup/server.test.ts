/** How a leader's backups react to a reload. */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import type { BackupRecord } from '../../../model/cluster/backup.ts'
import { runServerBackups } from './server.ts'
import { anArchive, chunksOf, settingsOf } from './take.testing.ts'

test('a new destination is tried at once, and so is its correction; a new interval is not', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-backup-'))
  writeFileSync(join(folder, 'file'), '')
  const checks = new EventEmitter()
  let stored: BackupRecord | undefined
  const backups = runServerBackups({
    // With a clock that stands still, no attempt becomes due by itself.
    host: { ...nodeHost(silentLog), now: () => 0, date: () => 1_767_225_600_000, wake: () => () => {} },
    log: silentLog,
    nodeName: 'leader',
    stored: () => stored,
    async save(record) {
      stored = record
    },
    snapshot: async () => ({ index: 7, archive: chunksOf(await anArchive()) }),
    updateCheck: async () => void checks.emit('update'),
  })
  t.after(() => backups.stop().then(() => rmSync(folder, { recursive: true })))
  async function reload(path: string, interval: string, isDone: () => unknown) {
    backups.set(settingsOf({ local_storage: { path: join(folder, path) }, snapshot: { interval } }), true)
    while (!isDone()) await once(checks, 'update')
  }
  await reload('a', '1h', () => backups.record()?.LastSuccess)
  await reload('a', '2h', () => backups.record()?.IntervalMs === 7_200_000)
  await new Promise(setImmediate)
  assert.equal(backups.record()?.RetryAt, 0, 'an attempt has begun')
  await reload('file/b', '2h', () => backups.record()?.Failures === 1)
  await reload('b', '2h', () => backups.record()?.Failures === 0)
  assert.deepEqual([readdirSync(join(folder, 'a')).length, readdirSync(join(folder, 'b')).length], [1, 1])
})
