import assert from 'node:assert/strict'
import { test } from 'node:test'
import { optionHeaders, optionsOf } from './grpc-methods.ts'

const OPTIONS = { Token: 'secret', MinQueryIndex: 7, MaxQueryTime: 90e9, AllowStale: true, RequireConsistent: true }

const HEADERS = {
  'Consul 1.16': {
    'x-consul-token': 'secret',
    'min-query-index': '7',
    'max-query-time': '1m30s',
    'allow-stale': 'true',
    'require-consistent': 'true',
  },
  'older Proconsul': {
    token: 'secret',
    minqueryindex: '7',
    maxquerytime: '1m30s',
    allowstale: 'true',
    requireconsistent: 'true',
  },
}

for (const [peer, headers] of Object.entries(HEADERS)) {
  test(`query options are exchanged with ${peer} under its header names`, () => {
    assert.deepEqual(optionsOf(headers), OPTIONS)
    assert.partialDeepStrictEqual(optionHeaders(OPTIONS), headers)
  })
}
