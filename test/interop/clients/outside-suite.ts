/** Prepares a run of another project's test suite, and judges its results. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import type { TestContext } from 'node:test'
import { CONSUL } from '../../support/process.ts'

export interface SuiteResults {
  passed: string[]
  skipped: string[]
  /** The innermost failed tests, with the end of their output. Parents of failed subtests are omitted. */
  failed: Map<string, string>
  /** Tests that had not finished at the timeout, whether or not they had started. */
  unfinished: string[]
}

/** @param only full names of the tests to run, possibly with others that they depend on; all by default */
export type Round = (only?: string[]) => Promise<SuiteResults>

/** Names of tests, by reason. */
export type Pending = Readonly<Record<string, readonly string[]>>

export interface Expected {
  /** These must fail. */
  pending?: Pending
  /** These may pass or fail. */
  racing?: Pending
  passedMin?: number
}

/** Runs all tests in the first round, and in each further one those that failed unexpectedly or timed out. */
export async function assertSuitePasses(t: TestContext, rounds: Round[], expected: Expected): Promise<void> {
  const { pending = {}, racing = {}, passedMin = 1 } = expected
  const listed = new Set(Object.values(pending).flat())
  const excused = new Set([...listed, ...Object.values(racing).flat()])
  const passed = new Set<string>()
  const failed = new Set<string>()
  let broken: [name: string, said: string][] = []
  let retry: string[] | undefined
  for (const [round, run] of rounds.entries()) {
    const results: SuiteResults = await run(retry)
    if (round === 0)
      t.diagnostic(
        `${results.passed.length} pass, ${results.failed.size} fail, ${results.skipped.length} skip themselves`,
      )
    for (const name of results.passed) passed.add(name)
    for (const name of results.failed.keys()) failed.add(name)
    broken = [...results.failed].filter(([name]) => !excused.has(name))
    retry = [...broken.map(([name]) => name), ...results.unfinished]
    if (retry.length === 0) break
    t.diagnostic(`failed or timed out in round ${round + 1}: ${retry.join(', ')}`)
  }
  const report = broken.map(([name, output]) => `${name}\n${output}`).join('\n')
  assert.deepEqual(retry, [], `unlisted tests failed or timed out:\n${report}`)
  assert.ok(passed.size >= passedMin, `only ${passed.size} tests passed, and at least ${passedMin} should`)
  // If a test failed before its subtests started, they have failed in a later round.
  const unlisted = [...listed].filter((name) => !failed.has(name))
  assert.deepEqual(unlisted, [], 'listed tests no longer fail: remove them from the list')
}

/**
 * Creates a folder that lasts as long as the test. In `env`, its subfolder `bin` is first on the PATH. The `consul` in
 * there is Proconsul's, unless `SUITE_COMMAND` names another to compare with.
 */
export function suiteFolder(t: TestContext): { folder: string; bin: string; env: Record<string, string> } {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-suite-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const bin = join(folder, 'bin')
  mkdirSync(bin)
  symlinkSync(resolve(process.env.SUITE_COMMAND || CONSUL), join(bin, 'consul'))
  return {
    folder,
    bin,
    env: { PATH: `${bin}${delimiter}${process.env.PATH}`, TMPDIR: folder, CHECKPOINT_DISABLE: '1' },
  }
}
