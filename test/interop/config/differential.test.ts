/**
 * Compares `consul validate` of Consul 1.16.4 and Proconsul on the same configuration directories. The exit codes must
 * match, and Proconsul must name every key that Consul reports; the wording may differ. Proconsul runs in-process, so
 * that a hundred cases take seconds.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { readSampleFile, SAMPLE_FILES, TESTDATA } from '../../../src/agent/config/whole-files.testing.ts'
import { commands } from '../../../src/cli/commands/validate.ts'
import { CONFIG_CASES, type ConfigCase } from './cases.ts'
import { generateCases } from './random-cases.ts'
import { consulResult, keysIn, saveRecording, type ValidateResult } from './validate-results.ts'

/** Another seed generates other cases, which need Consul's binary. */
const GENERATED = 100
const SEED = Number(process.env.SEED ?? 1)
const CONCURRENCY = 2
/** Consul's validate does not check that certificate files exist, although its agent then fails to start. */
const NO_CERTIFICATE = /: 1 error occurred:\n\t\* \S+: no such (?:file|directory)\s*$/

const WHOLE: ConfigCase[] = SAMPLE_FILES.map(({ name }) => ({ files: { [name]: readSampleFile(name) } }))

suite('consul validate compared with Consul', () => {
  let folder = ''
  before(() => {
    // The files refer to certificates relative to this directory.
    process.chdir(TESTDATA)
    folder = mkdtempSync(join(tmpdir(), 'proconsul-config-'))
  })
  after(() => {
    rmSync(folder, { recursive: true, force: true })
    saveRecording()
  })

  test(`${WHOLE.length} complete files`, () => compare(WHOLE))
  test(`${CONFIG_CASES.length} directories`, () => compare(CONFIG_CASES))
  test(`${GENERATED} random directories`, () => compare(generateCases(GENERATED, SEED)))

  async function compare(cases: readonly ConfigCase[]): Promise<void> {
    const different: string[] = []
    const queue = [...cases.entries()]
    const work = async () => {
      for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
        const [i, one] = next
        const args = writeCase(mkdtempSync(join(folder, `${i}-`)), one)
        const theirs = await consulResult(one, args)
        if (theirs === undefined) {
          different.push(`no recorded result from Consul: ${JSON.stringify(one.files).slice(0, 80)}`)
          continue
        }
        const { text, ...ours } = await runOurs(args)
        const matches =
          NO_CERTIFICATE.test(text) ||
          (ours.code === theirs.code && theirs.keys.every((key) => ours.keys.includes(key)))
        if (matches === (one.explained === undefined)) continue
        const what = one.explained === undefined ? '' : `\n  expected to differ but does not: ${one.explained}`
        different.push(`${JSON.stringify(one.files)}${what}\n  ours:   ${text}\n  theirs: ${JSON.stringify(theirs)}`)
      }
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, work))
    assert.equal(different.length, 0, `${different.length} differ:\n${different.join('\n')}`)
  }
})

function writeCase(folder: string, { files, flags = [] }: ConfigCase): string[] {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  return [...flags, folder]
}

async function runOurs(args: string[]): Promise<ValidateResult & { text: string }> {
  const out: string[] = []
  const io = {
    out: (line: string) => out.push(line),
    outBytes: () => {},
    err: (line: string) => out.push(line),
    stdin: () => new Uint8Array(),
    env: {},
  }
  const code = await commands.validate.run(io as never, args, async () => 1)
  const text = out.join('\n')
  return { code, keys: keysIn(text), text }
}
