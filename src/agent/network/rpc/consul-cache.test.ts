import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { QueryOptions } from '../../../model/query.ts'
import { recognizeConsulCache, withIndexForConsulCache } from './consul-cache.ts'

const CACHE: QueryOptions = { AllowNotModifiedResponse: false, MaxQueryTime: 600e9 }
const STORE = { applied: 120, lastRestore: { at: 100 } }

function indexFor(options: QueryOptions, MinQueryIndex: number, Index = 10): number {
  const args = { ...options, MinQueryIndex }
  recognizeConsulCache(args)
  // A second server gets it with another wait.
  const forwarded = { ...args, MaxQueryTime: args.MaxQueryTime ? 2e9 : 600e9 }
  recognizeConsulCache(forwarded)
  return withIndexForConsulCache(Object.freeze({ Index }), forwarded, STORE).Index
}

test("the index of Consul's cache rises at a restore, and does not fall afterwards", () => {
  assert.equal(indexFor(CACHE, 50), 100)
  assert.equal(indexFor(CACHE, 100), 100)
  assert.equal(indexFor(CACHE, 110), 110)
})

test('an unchanged result, a newer one and that of a lagging server keep their index', () => {
  assert.equal(indexFor(CACHE, 10), 10)
  assert.equal(indexFor(CACHE, 50, 60), 60)
  assert.equal(indexFor(CACHE, 130), 10)
})

test("our own agents and Consul's replication get the lower index", () => {
  assert.equal(indexFor({ MaxQueryTime: 600e9 }, 50), 10)
  assert.equal(indexFor({ AllowNotModifiedResponse: false }, 50), 10)
})
