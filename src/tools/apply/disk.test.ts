/** Which files of a directory are read. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { readSet, writeSet } from './disk.ts'

/** Each file holds its own path. */
function read(context: TestContext, paths: string[], links: Record<string, string>) {
  const scratch = mkdtempSync(join(tmpdir(), 'proconsul-set-'))
  context.after(() => rmSync(scratch, { recursive: true }))
  const directory = join(scratch, 'set')
  writeSet(
    directory,
    paths.map((path) => ({ path, bytes: Buffer.from(path) })),
  )
  for (const [path, target] of Object.entries(links)) symlinkSync(target, join(directory, path))
  const warnings: string[] = []
  const { files, misspelt } = readSet(directory, (text) => warnings.push(text))
  return { files: Object.fromEntries(files.map(({ path, bytes }) => [path, String(bytes)])), misspelt, warnings }
}

test('litter is skipped, and a misspelt folder is reported', (context) => {
  const paths = ['apply.hcl', 'kv/a/b', 'kv/a/b~', 'kv/.git/config', '.git/config', 'README.md', 'polices/p.hcl']
  assert.deepEqual(read(context, paths, { 'kv/.#b': 'user@host' }), {
    files: { 'apply.hcl': 'apply.hcl', 'kv/a/b': 'kv/a/b' },
    misspelt: ['policies'],
    warnings: ['polices is not read. Did you mean policies?'],
  })
})

test('a ConfigMap can be mounted as the set, or as one of its folders', (context) => {
  const data = '..2027_01_01_06_00_00.123'
  const whole = { '..data': data, 'apply.hcl': '..data/apply.hcl', kv: '..data/kv' }
  assert.deepEqual(read(context, [`${data}/apply.hcl`, `${data}/kv/a`], whole).files, {
    'apply.hcl': `${data}/apply.hcl`,
    'kv/a': `${data}/kv/a`,
  })
  const part = { 'kv/..data': data, 'kv/a': '..data/a' }
  assert.deepEqual(read(context, ['apply.hcl', `kv/${data}/a`], part).files, {
    'apply.hcl': 'apply.hcl',
    'kv/a': `kv/${data}/a`,
  })
})

test('a link is refused if it leaves the set, leads into .git, is broken or forms a cycle', (context) => {
  const paths = ['apply.hcl', 'kv/a', '.git/config', 'kv/sub/.git/config', '../set-other/file']
  const targets = [
    '../../set-other/file',
    '../.git',
    '../.git/config',
    '../.hop/config',
    'sub/.git/config',
    'none',
    'link',
    '.',
    '..',
  ]
  for (const target of targets)
    assert.throws(() => read(context, paths, { '.hop': '.git', 'kv/link': target }), /symbolic link/, target)
})
