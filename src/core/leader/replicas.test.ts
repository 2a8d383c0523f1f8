/** Which servers count as different, given their digests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { currentComparison, judge, NO_COMPARISON, parseComparison, withKnownDifferences } from './replicas.ts'

/** @param servers each is a format and the digests of two tables, such as "1ab", or "down" */
const judged = (...servers: string[]) =>
  judge(
    servers.map((each, at) => ({
      ID: `id${at}`,
      Name: `s${at}`,
      digests: each === 'down' ? each : { Format: each[0]!, Tables: { kvs: each[1]!, nodes: each[2]! } },
    })),
  )
const verdicts = (...servers: string[]) => judged(...servers).map(({ Status, Tables }) => Tables?.join() ?? Status)

test('the majority decides, table by table', () => {
  assert.deepEqual(verdicts('1aa', '1aa', '1aa'), ['same', 'same', 'same'])
  assert.deepEqual(verdicts('1bb', '1aa', '1aa'), ['kvs,nodes', 'same', 'same'])
  assert.deepEqual(verdicts('1ba', '1ab', '1aa'), ['kvs', 'nodes', 'same'])
})

test('without a majority, all differ', () => {
  assert.deepEqual(verdicts('1ba', '1aa', 'down'), ['kvs', 'kvs', 'skipped'])
  assert.deepEqual(verdicts('1ba', '1ba', '1aa', '1aa'), ['kvs', 'kvs', 'kvs', 'kvs'])
})

test('only servers of one version are compared', () => {
  assert.deepEqual(verdicts('2bb', '1aa', '1aa'), ['skipped', 'same', 'same'])
  assert.deepEqual(verdicts('2bb', '1aa', 'down'), ['skipped', 'skipped', 'skipped'])
  assert.deepEqual(verdicts('1aa', 'down', 'down'), ['skipped', 'skipped', 'skipped'])
})

test('a difference lasts while its server is skipped, and ends with its removal', () => {
  const before = judged('1ba', '1aa', '1aa')
  const Servers = withKnownDifferences(judged('down', '1aa', '1aa'), before)
  assert.deepEqual(Servers, before)
  const record = { Index: 7, Time: '2026-01-01T00:00:00.000Z', Servers }
  assert.deepEqual(currentComparison(record, ['id1', 'id2']), { ...record, Majority: true, Servers: Servers.slice(1) })
  assert.deepEqual(currentComparison(record, ['other']), { ...NO_COMPARISON, Majority: true })
})

test('an unreadable record counts as none', () => {
  for (const text of [undefined, '', 'null', '{"Index":1}', '{"Index":1,"Time":"2026-01-01","Servers":[null]}'])
    assert.deepEqual(parseComparison(text), NO_COMPARISON)
})
