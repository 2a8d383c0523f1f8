/** Tests which servers of another datacenter are called when they disagree on its data. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerInfo } from './servers.ts'
import { withoutStrays } from './stray-servers.ts'

const MINUTE = 60_000

/** Each letter is a server's data ID. A capital one failed at time 0, and `-` has no ID. */
function called(letters: string, now = 0): string {
  const servers = [...letters].map((name) => ({
    name,
    ...(name !== '-' && { dataId: name.toLowerCase() }),
    ...(name !== name.toLowerCase() && { failedAt: 0 }),
  }))
  return withoutStrays(servers as ServerInfo[], now)
    .map(({ name }) => name)
    .join('')
}

test('a minority with other data is not called, unlike a server without an ID', () => {
  assert.equal(called('baa'), 'aa')
  assert.equal(called('-baa'), '-aa')
  assert.equal(called('a--'), 'a--')
})

test('a rebuilt datacenter is called at once, or after five minutes if it has fewer servers', () => {
  assert.equal(called('bbbAAA'), 'bbbAAA')
  assert.equal(called('bAA', 4 * MINUTE), 'AA')
  assert.equal(called('bAA', 5 * MINUTE), 'b')
})
