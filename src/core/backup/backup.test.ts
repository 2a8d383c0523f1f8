/**
 * Names, retention, health and the stored record of backups. The schedule is tested in
 * agent/server/backup/loop.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../test/support/fast-check.ts'
import { type BackupRecord, parseBackupRecord } from '../../model/cluster/backup.ts'
import { backupName, expiredBackups, nextBackupId } from './names.ts'
import { adopted, begun, finished, latest } from './schedule.ts'
import { backupHealth, backupStatus } from './status.ts'

const [HOUR, NOW] = [3_600_000, Date.parse('2026-01-01T00:00:00Z')]
const FRESH = adopted(undefined, 's1', HOUR, NOW)
const saved = {
  Time: NOW,
  ID: nextBackupId(NOW),
  Index: 9,
  Bytes: 100,
  DurationMs: 5,
  Encrypted: false,
  Locations: ['/b/1'],
}
const GOOD = finished(begun(FRESH, NOW), { saved, stored: true, errors: [] }, NOW + 5)

test('IDs are nanoseconds, and rise when the clock is set back', () => {
  assert.equal(backupName(nextBackupId(NOW)), 'consul-1767225600000000000.snap')
  assert.equal(nextBackupId(NOW - HOUR, '1767225600000000000'), '1767225600000000001')
  assert.equal(nextBackupId(NOW, '9'.repeat(19)), '1767225600000000000')
})

test('the retention deletes only the oldest backups, and only those before the one just verified', async () => {
  const name = fc.integer({ min: 0, max: 50 }).map((hours) => backupName(nextBackupId(NOW + hours * HOUR)))
  const property = fc.property(
    fc.array(name),
    fc.array(fc.string()),
    name,
    fc.nat(8),
    (own, foreign, verified, retain) => {
      const expired = expiredBackups([...foreign, ...own, verified], retain, verified)
      const older = [...new Set(own)].filter((each) => each < verified)
      const retained = older.filter((each) => !expired.includes(each))
      assert.ok(expired.every((each) => older.includes(each) && retained.every((other) => each < other)))
      assert.equal(retained.length, retain === 0 ? older.length : Math.min(retain - 1, older.length))
    },
  )
  await fc.assert(property, { seed: 35 })
})

test('the health follows the age of the last good backup, and the failures since', () => {
  const failed = finished(GOOD, { saved: undefined, stored: false, errors: ['disk full'] }, NOW + HOUR)
  const status = (record: BackupRecord, hours: number) => backupHealth(record, NOW + hours * HOUR).Status
  assert.deepEqual([status(FRESH, 0), status(FRESH, 2.1)], ['warning', 'critical'])
  assert.deepEqual([status(GOOD, 2), status(GOOD, 2.1)], ['passing', 'critical'])
  assert.deepEqual(backupHealth(failed, NOW + HOUR), {
    Status: 'warning',
    Output:
      'Last good backup: 1h0m0s ago, at 2026-01-01T00:00:00.000Z, in /b/1\n' +
      'Consecutive failures: 1. The last one: disk full',
  })
  const { AgeSeconds, NextAttempt } = backupStatus('servers', failed, NOW + HOUR)
  assert.deepEqual([AgeSeconds, NextAttempt], [3_600, '2026-01-01T01:00:10.000Z'])
})

test('a backup that a wrong clock dated in the future does not hide that later ones are missing', () => {
  const ahead = { ...GOOD, LastSuccess: { ...saved, Time: NOW + 1_000 * HOUR } }
  const failed = finished(begun(ahead, NOW), { saved: undefined, stored: false, errors: ['disk full'] }, NOW)
  const { Status, AgeSeconds } = backupStatus('servers', failed, NOW + 3 * HOUR)
  assert.deepEqual([Status, AgeSeconds], ['critical', 3 * 3_600])
  const fresh = begun({ ...FRESH, Since: NOW + 1_000 * HOUR }, NOW)
  assert.equal(backupHealth(fresh, NOW + 3 * HOUR).Status, 'critical')
})

test('of two records, the one with the newer backup is continued, and else the one with the newer attempt', () => {
  const [deposed, retried] = [begun(FRESH, NOW + 1), begun(GOOD, NOW + HOUR)]
  assert.deepEqual([latest(deposed, GOOD), latest(GOOD, deposed)], [GOOD, GOOD])
  assert.deepEqual([latest(GOOD, retried), latest(retried, GOOD)], [retried, retried])
})

test("after the restore of another cluster's snapshot, the backup of the replaced state does not count", () => {
  const lost = adopted(undefined, 'lost', HOUR, NOW - 24 * HOUR)
  assert.deepEqual([latest(GOOD, lost), latest(GOOD, undefined)], [undefined, undefined])
  assert.deepEqual([latest(GOOD, FRESH), latest(lost, GOOD), latest(undefined, GOOD)], [GOOD, GOOD, GOOD])
})

test('any stored value is either no record, or one that has a status and a next ID', async () => {
  assert.deepEqual(parseBackupRecord(Buffer.from(JSON.stringify(GOOD))), GOOD)
  const value = fc.oneof(fc.jsonValue(), fc.double(), fc.maxSafeNat())
  const changed = <T extends object>(base: T) =>
    fc.tuple(fc.constantFrom(...Object.keys(base)), value).map(([key, each]) => ({ ...base, [key]: each }))
  const record = fc.oneof(
    changed(GOOD),
    changed(saved).map((LastSuccess) => ({ ...GOOD, LastSuccess })),
    value,
  )
  const text = fc.oneof(
    record.map((each) => JSON.stringify(each)),
    fc.string(),
  )
  const property = fc.property(text, (stored) => {
    const parsed = parseBackupRecord(stored)
    if (parsed === undefined) return
    assert.ok(Date.parse(backupStatus('snapshot-agent', parsed, NOW).NextAttempt) >= NOW)
    assert.match(nextBackupId(NOW, parsed.LastSuccess?.ID), /^\d{19}$/)
  })
  await fc.assert(property, { seed: 35, numRuns: 2_000 })
})
