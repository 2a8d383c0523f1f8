/** npm links only the man pages that package.json lists. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TABLE } from '../../src/main/table.ts'
import { readPage } from '../support/pages.ts'

test('package.json lists the man page of every command', () => {
  const commands = Object.keys(TABLE).filter((name) => !name.includes(' '))
  assert.deepEqual(JSON.parse(readPage('package.json')).man, [
    'dist/man/consul.1',
    ...commands.sort().map((name) => `dist/man/consul-${name}.1`),
  ])
})
