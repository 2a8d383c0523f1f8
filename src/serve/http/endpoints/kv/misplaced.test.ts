import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeTestHttpApi } from '../../../../../test/support/http-api.ts'

test('a write with a parameter that it would ignore is refused, and changes nothing', async () => {
  const api = makeTestHttpApi({ dev: false })
  await api.request('PUT', '/v1/kv/k', { body: 'v' })
  const cases = [
    ['DELETE', 'kv/k?history', /DELETE \/v1\/kv-history\//],
    ['DELETE', 'kv/k?at=1', /PUT \/v1\/kv-restore\//],
    ['PUT', 'kv/k?at=1', /PUT \/v1\/kv-restore\//],
    ['PUT', 'kv/k?dry-run', /^dry-run is not valid/],
    ['DELETE', 'kv/?recurse&dry-run', /^dry-run is not valid/],
    ['DELETE', 'kv/?recurse&page-size=1', /^page-size is not valid/],
    ['DELETE', 'kv/?recurse&after=k', /^after is not valid/],
    ['DELETE', 'kv/?recurse&count', /^count is not valid/],
    ['DELETE', 'kv/k?recurse&deleted', /^deleted is not valid/],
    ['DELETE', 'kv-history/k?dry-run', /^dry-run is not valid/],
    ['DELETE', 'kv-history/k?before=5', /^before is not valid/],
    ['DELETE', 'kv-history/k?at=5', /^at is not valid/],
    ['DELETE', 'kv-history/k?limit=1', /^limit is not valid/],
    ['PUT', 'kv-retention/?versions=1&dry-run', /^dry-run is not valid/],
    ['PUT', 'kv-restore/k?at=1&dryrun', /dry-run/],
    ['PUT', 'kv-restore/k?at=1&dry_run', /dry-run/],
    ['PUT', 'kv-restore/?recurse&at=1&after=k', /^after is not valid/],
  ] as const
  for (const [method, url, reason] of cases) {
    const { status, text } = await api.request(method, `/v1/${url}`)
    assert.equal(status, 400, url)
    assert.match(text, reason, url)
  }
  assert.equal((await api.request('GET', '/v1/kv/k?raw')).text, 'v')
})
