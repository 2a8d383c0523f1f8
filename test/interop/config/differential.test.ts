/**
 * `consul validate`, the real command of 1.16.4 and ours, over the same directories of configuration. Both must exit alike,
 * and what the real one complains of or warns of, ours names too: the sentences are each one's own. Ours runs in this
 * process, so that a hundred of them take seconds.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { BESIDE, readWholeFile, WHOLE_FILES } from '../../../src/agent/config/whole-files.testing.ts'
import { commands } from '../../../src/cli/commands/validate.ts'
import { CONFIG_CASES, type ConfigCase } from './cases.ts'
import { generateCases } from './random-cases.ts'
import { type Answer, keepAnswers, keysIn, realAnswer } from './validate-results.ts'

/** Another seed makes others, for which the real one must be there. */
const GENERATED = 100
const SEED = Number(process.env.SEED ?? 1)
const AT_ONCE = 2
/** The real command does not look for certificates, and its agent then does not start. */
const NO_CERTIFICATE = /: 1 error occurred:\n\t\* \S+: no such (?:file|folder)\s*$/

const WHOLE: ConfigCase[] = WHOLE_FILES.map(({ name }) => ({ files: { [name]: readWholeFile(name) } }))

suite('configuration side by side', () => {
  let folder = ''
  before(() => {
    // From there they find the certificates that they name.
    process.chdir(BESIDE)
    folder = mkdtempSync(join(tmpdir(), 'proconsul-config-'))
  })
  after(() => {
    rmSync(folder, { recursive: true, force: true })
    keepAnswers()
  })

  test(`${WHOLE.length} whole files`, () => compare(WHOLE))
  test(`${CONFIG_CASES.length} directories`, () => compare(CONFIG_CASES))
  test(`${GENERATED} directories made by chance`, () => compare(generateCases(GENERATED, SEED)))

  async function compare(cases: readonly ConfigCase[]): Promise<void> {
    const different: string[] = []
    const left = [...cases.entries()]
    const work = async () => {
      for (let next = left.shift(); next !== undefined; next = left.shift()) {
        const [i, one] = next
        const args = writeCase(mkdtempSync(join(folder, `${i}-`)), one)
        const theirs = await realAnswer(one, args)
        if (theirs === undefined) {
          different.push(`no answer of the real one is recorded: ${JSON.stringify(one.files).slice(0, 80)}`)
          continue
        }
        const { text, ...ours } = await runOurs(args)
        const alike =
          NO_CERTIFICATE.test(text) ||
          (ours.code === theirs.code && theirs.keys.every((key) => ours.keys.includes(key)))
        if (alike === (one.explained === undefined)) continue
        const what = one.explained === undefined ? '' : `\n  explained, and the same: ${one.explained}`
        different.push(`${JSON.stringify(one.files)}${what}\n  ours:   ${text}\n  theirs: ${JSON.stringify(theirs)}`)
      }
    }
    await Promise.all(Array.from({ length: AT_ONCE }, work))
    assert.equal(different.length, 0, `${different.length} differ:\n${different.join('\n')}`)
  }
})

function writeCase(folder: string, { files, flags = [] }: ConfigCase): string[] {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  return [...flags, folder]
}

async function runOurs(args: string[]): Promise<Answer & { text: string }> {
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
