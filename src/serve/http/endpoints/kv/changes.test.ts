import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'

const QUIET = { Index: 9, Changes: null, Through: 9, ThroughKey: '', Checked: 9, More: false, Gone: null }
const GONE = { ...QUIET, Through: 3, Gone: { Reason: 'no history', OldestIndex: 3, OldestTime: 0 } }

test('a stale feed is gone only if the leader says so, since a follower may not have applied the rule yet', async () => {
  const api = makeTestHttpApi()
  const status = async () => (await api.stream('GET', '/v1/kv-changes/a?stale&after=5', () => {})).status
  api.stubs.set('KVS.Changes', ({ AllowStale }) => (AllowStale ? GONE : QUIET))
  assert.equal(await status(), 200)
  api.stubs.set('KVS.Changes', () => GONE)
  assert.equal(await status(), 410)
})

test('the next batch is requested with the index up to which the backlog was checked', async () => {
  const api = makeTestHttpApi()
  api.stubs.set('KVS.Changes', ({ After }) =>
    After === 6 ? GONE : After ? { ...QUIET, Through: 6, More: true } : QUIET,
  )
  await api.request('GET', '/v1/kv-changes/a?after=5')
  assert.equal(api.calls.at(-1)!.args.Checked, 9)
})

test('an open feed is gone when the cluster has gone back behind its position', async () => {
  const api = makeTestHttpApi()
  api.stubs.set('KVS.Changes', ({ Now }) => {
    if (api.calls.length <= 1) return QUIET
    if (api.calls.length > 10) throw new Error('the feed goes on')
    return Now ? { ...QUIET, Through: 4, Checked: 4 } : { ...QUIET, Checked: 0 }
  })
  assert.match((await api.request('GET', '/v1/kv-changes/a')).text, /event: gone\n.*has not reached this index/)
})
