/** The record of use: merging copies, expiry, and who loses detail when it is full. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drain } from '../../base/slices.ts'
import type { UseRow } from '../../model/cluster/use.ts'
import { allowAll } from '../acl/authorizer.ts'
import { gapsOf, recordedSince, recordingNote } from './coverage.ts'
import { add, addressOf, aRow, NOW } from './record.testing.ts'
import { DAY_MS, RETENTION_MS, UseRecord } from './record.ts'

const BYTES_MAX = 256 << 10
const small = (groupOf = (_: string): string | undefined => '') => new UseRecord(groupOf, BYTES_MAX)
const textsOf = (rows: Iterable<UseRow>) =>
  Array.from(rows, (row) =>
    [row.kind, row.name, row.address, row.firstAt - NOW, row.lastAt - NOW, row.index].join(' '),
  ).sort()

test('copies merge to the same rows in any order, and a repeated one is no change', () => {
  const rows = [
    aRow({ kind: 'key', lastAt: NOW + 1, index: 9, indexAt: NOW + 1 }),
    aRow({ kind: 'key', lastAt: NOW + 2, index: 5, indexAt: NOW + 2 }),
    aRow({ kind: 'key', lastAt: NOW + 3 }),
  ]
  for (const order of [rows, rows.toReversed(), [rows[1]!, rows[2]!, rows[0]!]]) {
    const record = small()
    add(record, ...order)
    assert.deepEqual(textsOf(record.rows()), ['key web 10.0.0.1 1 3 5'])
    const { seq } = record
    add(record, ...order)
    assert.deepEqual(drain(record.changes(seq, false)), [])
  }
})

test('what another server has sent is passed on only on request', () => {
  const record = small()
  add(record, aRow({ name: 'own' }))
  drain(record.merge({ Rows: [aRow({ name: 'theirs' })], Notes: [] }, false))
  const names = (onlyOwn: boolean) =>
    drain(record.changes(0, onlyOwn)).flatMap(({ Rows }) => Rows.map(({ name }) => name))
  assert.deepEqual([names(true), names(false)], [['own'], ['own', 'theirs']])
})

test('a row lasts for the retention, which is over 90 days', () => {
  const record = small()
  add(record, aRow())
  drain(record.expire(NOW + Math.max(RETENTION_MS, 90 * DAY_MS)))
  assert.equal(record.lastUseOf('a'), NOW)
  drain(record.expire(NOW + RETENTION_MS + 1))
  assert.deepEqual([record.lastUseOf('a'), record.bytes], [0, 0])
})

test('a time in which no server kept the record is a gap, and one of a day starts the record anew', () => {
  const record = small()
  const HOUR = DAY_MS / 24
  const keep = (from: number, to: number) => record.note({ ...recordingNote(NOW + from), lastAt: NOW + to })
  function coverage(at: number) {
    const view = { notes: record.notes, members: [], datacenter: 'dc1', now: NOW + at }
    const gaps = gapsOf(view, NOW, allowAll).map(({ Kind, Until }) => [Kind, Date.parse(Until) - NOW])
    return [recordedSince(record.notes, view.now) - NOW, ...gaps]
  }
  // One server restarts, and then another covers its downtime.
  keep(0, HOUR)
  keep(HOUR + 90_000, 2 * HOUR)
  keep(1.5 * HOUR, 5 * HOUR)
  keep(4 * HOUR, 6 * HOUR)
  assert.deepEqual(coverage(6 * HOUR), [0])
  keep(7 * HOUR, 8 * HOUR)
  assert.deepEqual(coverage(8 * HOUR), [0, ['paused', 7 * HOUR]])
  keep(32 * HOUR, 33 * HOUR)
  assert.deepEqual(coverage(33 * HOUR), [32 * HOUR])
})

test('a jump of the clock does not count as recorded time', () => {
  const first = recordingNote(NOW)
  assert.equal(recordingNote(NOW + 20_000, first).firstAt, NOW)
  assert.equal(recordingNote(NOW + DAY_MS, first).firstAt, NOW + DAY_MS)
})

const FLOODS: Record<string, (n: number) => Partial<UseRow>> = {
  'a token with many addresses': (n) => ({ accessor: 'flood', address: addressOf(n) }),
  'a token with many keys': (n) => ({ accessor: 'flood', kind: 'key', name: `${n % 500}/${n}` }),
  'an address of the same token with many services': (n) => ({ address: '10.9.9.9', name: `s${n}` }),
  'many tokens': (n) => ({ accessor: `flood-${n}` }),
}

for (const [name, rowOf] of Object.entries(FLOODS)) {
  test(`${name} does not push out the older rows of another caller`, () => {
    const record = small()
    const quiet = ['api', 'db', 'web'].map((name) => aRow({ name }))
    add(record, ...quiet)
    for (let n = 1; n <= 10_000; n++) {
      add(record, aRow({ ...rowOf(n), lastAt: NOW + n }))
      assert.ok(record.bytes <= BYTES_MAX)
    }
    const kept = [...record.rows('a')].filter(({ address }) => address === '10.0.0.1')
    assert.deepEqual(textsOf(kept), textsOf(quiet))
    const merged = [...record.rows()].filter(({ node }) => node === '')
    assert.ok(
      merged.length > 0 && merged.some(({ firstAt }) => firstAt < NOW + 200),
      'the early uses are merged, not forgotten',
    )
  })
}

test('deleted tokens are merged first, and the loss of any other is noted', () => {
  const fill = (record: UseRecord) => {
    for (let n = 0; n < 1000; n++) add(record, aRow({ accessor: `t${n}`, lastAt: NOW + n }))
    return record
  }
  const withLogins = fill(small((accessor) => (accessor.endsWith('00') ? '' : undefined)))
  assert.deepEqual([withLogins.notes.get('crowded', ''), withLogins.lastUseOf('t900')], [undefined, NOW + 900])
  const crowded = fill(small())
  const lostAt = crowded.notes.get('crowded', '')!.lastAt
  for (let n = 0; n < 1000; n++) assert.ok((crowded.lastUseOf(`t${n}`) || lostAt) >= NOW + n)
})

test("a group with too many tokens does not push out another's, however new", () => {
  const record = small((accessor) => accessor.slice(0, 3))
  for (let n = 0; n < 3000; n++) add(record, aRow({ accessor: `${n % 100 ? 'pay' : 'shop'}${n}`, lastAt: NOW + n }))
  for (let n = 0; n < 3000; n += 100) assert.equal(record.lastUseOf(`shop${n}`), NOW + n)
  assert.deepEqual(
    Array.from(record.notes.of('crowded'), ({ name }) => name),
    ['pay'],
  )
})
