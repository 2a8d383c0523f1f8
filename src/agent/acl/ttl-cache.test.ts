import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CACHES } from '../../base/cache/cache-budget.ts'
import { TtlCache } from './ttl-cache.ts'

test('the budget of all caches spares an entry only if it is essential', () => {
  const host = { now: () => 0 }
  const caches = [true, false].map((isEssential) => new TtlCache<string>(host, 10, isEssential))
  for (const cache of caches) cache.set('key', 'value', 1000)
  CACHES.resize(0)
  assert.deepEqual(
    caches.map((cache) => cache.get('key')?.value),
    ['value', undefined],
  )
})
