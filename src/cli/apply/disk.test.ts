/** Which files of a directory are read. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { readSet, writeSet } from './disk.ts'

test('litter is skipped, a misspelt folder is reported, and a symbolic link is refused', (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'proconsul-set-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const paths = ['apply.hcl', 'kv/a/b', 'kv/a/b~', 'kv/.git/config', '.git/config', 'README.md', 'polices/p.hcl']
  writeSet(
    directory,
    paths.map((path) => ({ path, bytes: new Uint8Array() })),
  )
  symlinkSync('user@host', join(directory, 'kv/.#b'))
  const warnings: string[] = []
  const files = readSet(directory, (text) => warnings.push(text))
  assert.deepEqual(
    files.map(({ path }) => path),
    ['apply.hcl', 'kv/a/b'],
  )
  assert.deepEqual(warnings, ['polices is not read. Did you mean policies?'])
  symlinkSync('../README.md', join(directory, 'kv/link'))
  assert.throws(() => readSet(directory, () => {}), /symbolic links are not followed/)
})
