/** The parts of a full run add up to one result for one commit: resume.ts and .ci/resume.sh. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { readAllowedSkips } from './allowed-skips.ts'
import { noResults, type Results, summary } from './results.ts'
import { earlierFailures, resume } from './resume.ts'
import { ROOT } from './tiers.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-resume-'))
after(() => rmSync(folder, { recursive: true }))

const passed: Results = { ...noResults(), passed: 2 }
const { reason, files: skipping } = readAllowedSkips().find((each) => each.reason.includes('Consul 1.16.4'))!

function newRecord(): string {
  const path = join(mkdtempSync(join(folder, 'record-')), 'record')
  writeFileSync(path, '')
  return path
}

test('only the files without a pass run again, and an earlier failure stays visible', () => {
  const path = newRecord()
  const wanted = ['passes', 'fails', 'unlisted', 'listed', 'empty', 'unfinished']
  const { record } = resume(path, wanted)
  record!('passes', passed)
  record!('fails', { ...passed, failures: ['fails: a test'] })
  record!('unlisted', { ...passed, skips: [{ file: 'unlisted', reason }] })
  record!('listed', { ...noResults(), skips: [{ file: skipping[0]!, reason }] })
  record!('empty', noResults())
  const second = resume(path, wanted)
  assert.deepEqual(second.files, ['fails', 'unlisted', 'empty', 'unfinished'])
  assert.equal(second.earlier.length, 2)
  assert.deepEqual(earlierFailures(path), [])
  second.record!('fails', passed)
  writeFileSync(path, '{"name":"unfinished","fail', { flag: 'a' })
  assert.deepEqual(resume(path, wanted).files, ['unlisted', 'empty', 'unfinished'])
  assert.deepEqual(earlierFailures(path), ['FAILED EARLIER fails: a test'])
})

test('the runner and the verdict add up the parts', () => {
  const [first, second] = ['src/base/text/controls.test.ts', 'src/tools/take-over/unit-file.test.ts']
  const path = newRecord()
  const results = mkdtempSync(join(folder, 'results-'))
  const { NODE_TEST_CONTEXT: _, ...inherited } = process.env
  const env = {
    ...inherited,
    PROCONSUL_TEST_RECORD: path,
    PROCONSUL_TEST_RESULTS: join(results, 'run'),
    PROCONSUL_TEST_TIMES: '',
  }
  const node = (script: string, ...args: string[]) =>
    execFileSync(process.execPath, [join(import.meta.dirname, script), ...args], { cwd: ROOT, env, encoding: 'utf8' })
  const { record } = resume(path, [])
  record!(first, { ...passed, passed: 1000 })
  record!(second, { ...passed, failures: ['a test'] })
  node('run.ts', first, second)
  const verdict = node('verdict.ts', '--full', results)
  assert.match(verdict, /^FAILED EARLIER a test\n10\d\d passed, 0 failed\n$/)
  node('run.ts', first, second)
  assert.equal(node('verdict.ts', '--full', results), verdict)
  assert.equal(readFileSync(path, 'utf8').match(/\n/g)?.length, 3)
})

test('steps are recorded for a clean tree, by commit', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  const repository = join(folder, 'repository')
  mkdirSync(repository)
  const env = { PATH: process.env.PATH, HOME: folder }
  const bash = (script: string) => spawnSync('bash', ['-uc', script], { cwd: repository, env, encoding: 'utf8' })
  const commit = 'git add . && git -c user.name=a -c user.email=a@example.com commit --quiet --allow-empty -m a'
  /** @returns the steps that have run. The output ends only when the record is written. */
  const part = (before = '', between = '') =>
    bash(`${before}
      source ${ROOT}/.ci/resume.sh; open_record ${folder}/copy >/dev/null; ${between}
      step lint echo lint; step types sh -c 'echo types; test -e ../fixed' || echo failed; wait`)
      .stdout.replace(/^ci: .*\n/gm, '')
      .trim()
      .split('\n')
      .join()
  assert.equal(bash(`git init --quiet; echo .cache >.gitignore; ${commit}`).status, 0)
  assert.equal(part(), 'lint,types,failed')
  assert.equal(part('touch ../fixed'), 'types')
  assert.equal(part(), '')
  assert.deepEqual(earlierFailures(join(folder, 'copy')), ['FAILED EARLIER types'])
  assert.equal(part('touch new'), 'lint,types')
  // The tree changes during the first run of the next commit, which so leaves no result.
  assert.equal(part(commit, 'echo more >>new'), 'lint,types')
  assert.equal(part('git checkout --quiet new'), 'lint,types')
  assert.equal(part('REAL_CONSUL_1_16=/consul'), 'lint,types')
})

test('the summary counts the skips for lack of Consul 1.16.4 above its last line', () => {
  const skips = [...['a', 'a', 'b'].map((file) => ({ file, reason })), { file: 'c', reason: 'other' }]
  assert.deepEqual(summary({ ...passed, skips, failures: ['x'] }).split('\n'), [
    'skipped 1: other',
    'FAILED x',
    'skipped for lack of Consul 1.16.4 (REAL_CONSUL_1_16): 3 tests or suites in 2 files',
    '2 passed, 1 failed, 4 skipped',
  ])
})
