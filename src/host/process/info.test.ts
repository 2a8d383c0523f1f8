import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hostInfo } from './info.ts'

test('host information has the field names of Consul 1.16, and their lower-case forms of 1.8', async () => {
  const info = (await hostInfo(Date.now())) as Record<'Memory' | 'Host', Record<string, unknown>>
  for (const [part, names] of [
    ['Memory', ['swapTotal', 'committedAS', 'writeBackTmp', 'pageTables', 'hugePageSize', 'hugePagesRsvd']],
    ['Host', ['hostId']],
  ] as const) {
    for (const name of names) {
      assert.ok(name in info[part], name)
      assert.equal(info[part][name.toLowerCase()], info[part][name])
    }
  }
})
