/** How join addresses are resolved and compared. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { distinctAddresses, type ResolverHost, resolveJoin } from './addresses.ts'

test('a lookup that never ends fails at its deadline', async () => {
  const host: ResolverHost = {
    now: () => 0,
    lookup: () => new Promise(() => {}),
    wake(_at, run) {
      queueMicrotask(run)
      return () => {}
    },
  }
  assert.deepEqual(await resolveJoin(host, 'a.test', 8301), {
    at: [],
    problem: 'Failed to resolve a.test: lookup a.test: i/o timeout',
  })
})

test('two spellings of an IPv6 address are one address, and two ports are two', () => {
  const addresses = [
    { host: '2001:DB8:0::1', port: 1 },
    { host: '2001:db8::1', port: 1 },
    { host: '2001:db8::1', port: 2 },
  ]
  assert.deepEqual(distinctAddresses(addresses), addresses.slice(1))
})
