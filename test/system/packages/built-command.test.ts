/** The command as a checkout has it built: what the sources say counts, and compiled code is only a matter of speed. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { buildStart } from '../../../scripts/command.ts'
import type { Origin } from '../../../src/cli/built.ts'
import { codeOf } from '../../../src/cli/pieces.ts'
import { runCommand } from '../../support/process.ts'

const saying = (what: string) =>
  `exports.start = async (argv) => { console.log('${what}', ...argv); return 0 }; exports.url = require('./consul.cjs')`

test('the command understands what is written in more than ASCII', async () => {
  const { stderr } = await runCommand(['debug', '-duration=10µs'])
  assert.match(stderr, /duration must be longer than 10s/)
})

suite('the command that a checkout has built', () => {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-built-'))
  const folder = join(root, 'built')
  const source = join(root, 'source.cjs')
  const run = () => execFileSync(process.execPath, [join(folder, 'consul.cjs'), 'a b'], { encoding: 'utf8' })

  before(async () => {
    mkdirSync(folder)
    writeFileSync(source, saying('source').replace(/;[^;]*$/, ''))
    writeFileSync(join(folder, 'commands.cjs'), saying('built'))
    const { size, mtimeMs } = statSync(source)
    const origin: Origin = { entry: '../source.cjs', files: [['../source.cjs', size, mtimeMs]] }
    writeFileSync(join(folder, 'commands.json'), JSON.stringify(origin))
    await buildStart(folder, true)
  })
  after(() => rmSync(root, { recursive: true }))

  test('runs, with compiled code or without, or with some that is of no use', () => {
    assert.equal(run(), 'built a b\n')
    writeFileSync(join(folder, codeOf('commands')), 'nothing that V8 knows')
    assert.equal(run(), 'built a b\n')
  })
  test('makes way for a source that has changed', () => {
    writeFileSync(source, saying('changed').replace(/;[^;]*$/, ''))
    assert.equal(run(), 'changed a b\n')
  })
})
