/** The prebuilt command of a checkout: the sources are authoritative, and the code cache only affects speed. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { buildStart } from '../../../scripts/command.ts'
import type { BundleSources } from '../../../src/cli/built.ts'
import { codeCacheFile } from '../../../src/cli/bundles.ts'
import { runCommand } from '../../support/process.ts'

const scriptPrinting = (what: string) =>
  `exports.start = async (argv) => { console.log('${what}', ...argv); return 0 }; exports.url = require('./consul.cjs')`

test('the built command handles non-ASCII input', async () => {
  const { stderr } = await runCommand(['debug', '-duration=10µs'])
  assert.match(stderr, /duration must be longer than 10s/)
})

suite('the prebuilt command', () => {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-built-'))
  const folder = join(root, 'built')
  const source = join(root, 'source.cjs')
  const run = () => execFileSync(process.execPath, [join(folder, 'consul.cjs'), 'a b'], { encoding: 'utf8' })

  before(async () => {
    mkdirSync(folder)
    writeFileSync(source, scriptPrinting('source').replace(/;[^;]*$/, ''))
    writeFileSync(join(folder, 'commands.cjs'), scriptPrinting('built'))
    const { size, mtimeMs } = statSync(source)
    const origin: BundleSources = { entry: '../source.cjs', files: [['../source.cjs', size, mtimeMs]] }
    writeFileSync(join(folder, 'commands.json'), JSON.stringify(origin))
    await buildStart(folder, true)
  })
  after(() => rmSync(root, { recursive: true }))

  test('runs with a valid, missing or corrupt code cache', () => {
    assert.equal(run(), 'built a b\n')
    writeFileSync(join(folder, codeCacheFile('commands')), 'nothing that V8 knows')
    assert.equal(run(), 'built a b\n')
  })
  test('falls back to the sources if one has changed', () => {
    writeFileSync(source, scriptPrinting('changed').replace(/;[^;]*$/, ''))
    assert.equal(run(), 'changed a b\n')
  })
})
