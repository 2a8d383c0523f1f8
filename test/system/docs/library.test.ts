/** Runs the programs of docs/reference/library.md, and compares their output with the comments in them. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { Agent } from '../../../src/index.ts'
import { startTestAgent } from '../../../src/testing.ts'
import { freePorts, ROOT, runCommand } from '../../support/process.ts'

const PAGE = readFileSync(join(ROOT, 'docs/reference/library.md'), 'utf8')
const PROGRAMS = [...PAGE.matchAll(/^```ts\n([\s\S]*?)^```$/gm)]

suite('the programs of library.md', () => {
  let agent: Agent
  before(async () => {
    assert.ok(PROGRAMS.length >= 7)
    agent = await startTestAgent()
  })
  after(() => agent?.stop())

  for (const { 1: program, index } of PROGRAMS) {
    const heading = [...PAGE.slice(0, index).matchAll(/^#+ (.*)/gm)].at(-1)![1]!
    test(heading, async () => {
      const text = program!.replaceAll('8443', String((await freePorts()).http))
      const args = ['--conditions=proconsul-source', '--input-type=module-typescript', '--eval', text]
      const env = { CONSUL_HTTP_ADDR: agent.http }
      const result = await runCommand(args, { command: process.execPath, cwd: ROOT, env, timeoutMs: 120_000 })
      const shown = Array.from(program!.matchAll(/console\.log\(.*\/\/ (.*)/g), ([, line]) => `${line}\n`)
      assert.ok(shown.length > 0)
      assert.deepEqual(result, { code: 0, stdout: shown.join(''), stderr: '' })
    })
  }
})
