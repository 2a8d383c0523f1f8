/** Tests that reading an entry never yields another one, which an editor would then change or delete. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfigEntries } from '../../../src/api/index.ts'
import { readEntry } from './read.ts'

test('a name whose path leads to another entry is refused', async () => {
  const value = { Kind: 'service-defaults', Name: 'web' }
  const config = { get: async () => ({ value }) } as unknown as ConfigEntries
  assert.equal(await readEntry(config, { kind: value.Kind, name: 'Web' }), value)
  await assert.rejects(readEntry(config, { kind: value.Kind, name: 'x/../web' }), /cannot address/)
})
