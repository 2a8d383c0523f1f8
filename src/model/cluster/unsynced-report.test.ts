/** The format of the tag of an agent that cannot sync. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  cannotSync,
  decodeUnsyncedReport,
  encodeUnsyncedReport,
  shortHash,
  statements,
  UNSYNCED_TAG,
} from './unsynced-report.ts'

const some = (prefix: string, count: number) =>
  Array.from({ length: count }, (_, i) => statements.notCritical(prefix + i))
const roundTrip = (held: string[], denied: string[], room: number) => {
  const text = encodeUnsyncedReport({ held, denied: denied.map((statement) => [statement]) }, room)
  assert.ok(text.length <= room)
  return decodeUnsyncedReport(text)!
}

test('the text of a report does not change between releases', () => {
  const report = { held: [statements.tagged('db', 'replica')], denied: [[statements.tagged('DB', 'Primary')]] }
  assert.equal(encodeUnsyncedReport(report, 100), '1:0:SGS1y:9:iBB5')
})

test('a statement that holds is never refuted, and instances beyond the room are counted', () => {
  for (const count of [0, 1, 50, 400, 5000]) {
    for (const bad of [0, 3, 100]) {
      const [held, denied] = [some('good', count), some('bad', bad)]
      const { refutes, omitted } = roundTrip(held, denied, 270)
      assert.deepEqual(held.filter(refutes), [])
      assert.equal(omitted, Math.max(0, bad - 51))
      assert.ok(denied.slice(0, bad - omitted).every(refutes))
    }
  }
})

test('the filter refutes what the agent has never heard of', () => {
  const { refutes } = roundTrip(some('good', 50), [], 270)
  assert.ok(some('unknown', 10_000).filter(refutes).length >= 9_995)
})

test('a collision of hashes withdraws no neighbour', () => {
  const seen = new Map<string, string>()
  const bad = some('web', 200_000).find(
    (statement) => seen.has(shortHash(statement)) || !seen.set(shortHash(statement), statement),
  )!
  const neighbour = seen.get(shortHash(bad))!
  const { refutes, omitted } = roundTrip([neighbour], [bad], 270)
  assert.deepEqual([refutes(neighbour), refutes(bad), omitted], [false, true, 1])
})

test('malformed text and later versions are no report', () => {
  const texts = ['', 's', '2:0::0:', '1:0:abc:0:', '1:-1::0:', '1:0::10:A', '1:0::1:A\n', '1:0::1:é', '1:0::1:A:']
  for (const text of [...texts, `1:0::9:${'A'.repeat(513)}`]) {
    assert.equal(decodeUnsyncedReport(text), undefined, text)
    assert.equal(cannotSync({ [UNSYNCED_TAG]: text }), false)
  }
  assert.equal(decodeUnsyncedReport('1:0::0:AAAA')!.refutes('any'), false)
})
