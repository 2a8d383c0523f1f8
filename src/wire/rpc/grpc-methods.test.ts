import assert from 'node:assert/strict'
import { test } from 'node:test'
import { optionHeaders, optionsOf } from './grpc-methods.ts'

const OPTIONS = { Token: 'secret', MinQueryIndex: 7, MaxQueryTime: 90e9, AllowStale: true, RequireConsistent: true }

const HEADERS = {
  'x-consul-token': 'secret',
  'min-query-index': '7',
  'max-query-time': '1m30s',
  'allow-stale': 'true',
  'require-consistent': 'true',
}

test("query options are exchanged under Consul's header names", () => {
  assert.deepEqual(optionsOf(HEADERS), OPTIONS)
  assert.deepEqual(optionHeaders(OPTIONS), HEADERS)
})
