/** Tests which servers of another datacenter are called when they disagree on its data. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServerInfo } from './servers.ts'
import { withoutStrays } from './stray-servers.ts'

/** Each letter is a server's data ID. A capital one has failed, and `-` has no ID. */
function called(letters: string, unreachable: number[] = []): string {
  const servers = [...letters].map((name) => ({
    name,
    failed: name !== name.toLowerCase(),
    ...(name !== '-' && { dataId: name.toLowerCase() }),
  })) as ServerInfo[]
  return withoutStrays(servers, (server) => unreachable.includes(servers.indexOf(server)))
    .map(({ name }) => name)
    .join('')
}

test('a minority with other data is not called, unlike a server without an ID', () => {
  assert.equal(called('baa'), 'aa')
  assert.equal(called('baa', [1]), 'aa')
  assert.equal(called('-baa'), '-aa')
  assert.equal(called('a--'), 'a--')
})

test('a datacenter that is rebuilt with fewer servers is called as soon as the old ones are gone', () => {
  assert.equal(called('bAA'), 'b')
  assert.equal(called('baa', [1, 2]), 'baa')
})
