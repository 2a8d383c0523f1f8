/** The test runner: tiers, progress, the counting of results, the list of allowed skips, and CI's verdict. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, relative } from 'node:path'
import { after, run, suite, test } from 'node:test'
import type { TestEvent } from 'node:test/reporters'
import { ALLOWED_SKIPS, readAllowedSkips } from './allowed-skips.ts'
import { fillCompileCache } from './compile-cache.ts'
import { FULL_ONLY, isInGate } from './full-only.ts'
import { LONG_FILES } from './long-files.ts'
import { describeFailures, Progress } from './progress.ts'
import { REPEATS_MAX } from './repeats.ts'
import { noResults, type Results, resultsOf, summary } from './results.ts'
import { runFiles } from './run-files.ts'
import { allTestFiles, batches, ROOT, SOURCE_FOLDERS, select, TIERS, type Tier } from './tiers.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-runner-'))
after(() => rmSync(folder, { recursive: true }))

const sources = new Map(
  globSync(`{${SOURCE_FOLDERS.join()}}/**/*.{ts,tsx}`, { cwd: ROOT }).map((file) => [
    file,
    readFileSync(join(ROOT, file), 'utf8'),
  ]),
)

function runNested(files: string[]) {
  // With this variable, node:test refuses to run files from within a test.
  delete process.env.NODE_TEST_CONTEXT
  return run({ files, execArgv: [] }).toArray()
}

suite('tiers', () => {
  test('each test file is in exactly one', () => {
    assert.deepEqual(TIERS.flatMap((tier) => select([tier])).sort(), allTestFiles().sort())
  })

  test('a file that declares tests is in a tier, or a test or an npm script names it', () => {
    const inTiers = new Set(allTestFiles())
    const names = (text: string, file: string) => ['/', "'"].some((before) => text.includes(before + basename(file)))
    const direct =
      [...inTiers].map((file) => sources.get(file)).join() + readFileSync(join(ROOT, 'scripts/subcommands.ts'))
    // A suite that a test names may be split into further ones.
    const suites = [...sources].filter(([file]) => file.endsWith('.suite.ts') && names(direct, file))
    const users = direct + suites.map(([, text]) => text).join()
    const declaresTests = /^import (?:test\b|\{[^}]*\b(?:test|it|suite|describe)\b[^}]*\} from 'node:test')/m
    const isNamed = (file: string) => names(users, file)
    const orphans = [...sources].filter(
      ([file, text]) => declaresTests.test(text) && !inTiers.has(file) && !isNamed(file),
    )
    assert.deepEqual(
      orphans.map(([file]) => file),
      [],
    )
  })

  test('files are selected by tier, folder or path, and a selector must match', () => {
    const files = ['src/a.test.ts', 'test/e2e/b.test.ts', 'test/interop/c.test.ts', 'test/system/d.test.ts']
    assert.deepEqual(select(['default'], files), files.slice(0, 2))
    assert.deepEqual(select(['test/interop', 'src/a.test.ts'], files), [files[0], files[2]])
    assert.throws(() => select(['test/inter'], files), /no test file matches test\/inter/)
  })

  test('the long files exist, and each of their folders keeps a file in the default tier', () => {
    assert.deepEqual(select(['long']), LONG_FILES)
    const covered = new Set(select(['default']).map(dirname))
    assert.deepEqual(
      LONG_FILES.filter((file) => !covered.has(dirname(file))),
      [],
    )
  })

  test('what only the full run has exists, and is neither in the default tier nor a simulation', () => {
    assert.deepEqual(select(FULL_ONLY).filter(isInGate), [])
    assert.deepEqual(
      select(['default', 'test/sim', 'src']).filter((file) => !isInGate(file)),
      [],
    )
  })

  test('the walks and the soak test run alone, after the rest', () => {
    assert.deepEqual(batches(select(['system'])).slice(1), [
      ['test/system/walk/excuses.test.ts'],
      ['test/system/walk/walk.test.ts'],
      ['test/system/soak/run.ts'],
    ])
  })
})

test('results and progress show each failure once, and results record the reason of each skip', async () => {
  const files = Object.entries({
    'mixed.mjs': `import { before, suite, test } from 'node:test'
      suite('parent', () => {
        test('passes', { skip: false }, () => {})
        test('fails', () => { throw new Error('two\\n lines') })
      })
      suite('setup', () => { before(() => { throw new Error('no leader') }) })
      suite('skipped', { skip: 'for a suite' }, () => {})
      test('skips itself', (t) => t.skip('at run time'))
      test('verbose', () => { throw new Error('exited: ' + 'banner '.repeat(500) + 'the reason') })
      test('silent', { skip: true }, () => {})
      test('later', { todo: 'not yet' }, () => { throw new Error() })`,
    'crashes.mjs': `console.log('last words'); throw new Error('at load')`,
  }).map(([name, text]) => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  })
  const events = await runNested(files)
  const results = resultsOf(events)
  const printed = describeFailures(events)
  const progress = new Progress(files.length, (text) => printed.push(text))
  for (const file of files) progress.finish(file)
  progress.report()
  assert.equal(printed.length, 5, printed.join('\n'))
  assert.match(printed[0]!, /mixed\.mjs:4: fails\n {2}Error: two\n {3}lines\n +at /)
  assert.match(printed[1]!, /mixed\.mjs:6: setup\n/)
  assert.match(printed[3]!, /last words.*Error: at load/s)
  assert.match(printed[4]!, /^2 of 2 files, \d+ s$/)
  assert.equal(results.passed, 1)
  const [shortened] = results.failures.splice(2, 1)
  assert.match(shortened!, /: verbose \(exited: .{0,200} … .{0,600} the reason\)$/)
  assert.deepEqual(
    results.failures.map((failure) => basename(failure)),
    [
      'mixed.mjs: fails (two lines)',
      'mixed.mjs: setup (failed running before hook: no leader)',
      'crashes.mjs (test failed)',
    ],
  )
  assert.deepEqual(
    results.skips.map(({ file, reason }) => `${basename(file)}: ${reason}`),
    ['for a suite', 'at run time', 'no reason given', 'not yet'].map((reason) => `mixed.mjs: ${reason}`),
  )
})

suite('repeats', () => {
  const EXPIRES = `() => { throw new Error('timed out waiting for: a leader') }`

  async function eventsOf(body: string) {
    const file = join(folder, 'case.mjs')
    writeFileSync(file, `import assert from 'node:assert'; import { before, suite, test } from 'node:test'; ${body}`)
    return runNested([file])
  }

  /** Each file has the first body in its first run, and the last body afterwards. */
  async function runCase(bodies: string[], files = ['a.test.ts']) {
    const outcomes: TestEvent[][] = []
    for (const body of bodies) outcomes.push(await eventsOf(body))
    const started: string[] = []
    const runFile = async (file: string) => outcomes.at(started.push(file) > files.length ? -1 : 0)!
    return { results: await runFiles({ files, background: [], concurrency: 2, runFile }), started }
  }

  test('a file that timed out runs again after all others, and the summary names it', async () => {
    const timeouts = `test('waits', ${EXPIRES})
      test('hangs', { timeout: 1 }, () => new Promise((done) => setTimeout(done, 50)))
      suite('setup', () => { before(${EXPIRES}); test('never starts', () => {}) })`
    const { results, started } = await runCase([timeouts, `test('passes', () => {})`], ['a', 'b'])
    assert.deepEqual(started, ['a', 'b', 'a', 'b'])
    assert.match(summary(results), /^REPEATED a: .*a leader\)\nREPEATED b: .*\n2 passed, 0 failed$/)
  })

  test('a second timeout fails the run', async () => {
    const { results, started } = await runCase([`test('waits', ${EXPIRES})`])
    assert.deepEqual([started.length, results.failures.length, results.repeated.length], [2, 1, 1])
  })

  const final: Record<string, [body: string, files?: string[]]> = {
    'a failed assertion beside a timeout': [`test('b', () => assert.fail('timed out waiting'))`],
    'an error whose log mentions a timeout': [`test('b', () => { throw new Error('exited:\\ntimed out waiting') })`],
    'a failed assertion after its test': [`test('b', () => void setImmediate(() => setImmediate(assert.fail)))`],
    'a kill after a timeout': [`test('b', () => new Promise(() => setTimeout(process.kill, 50, process.pid, 9)))`],
    'a timeout in a simulation': ['', ['test/sim/a.test.ts']],
    'a timeout in many files': ['', Array.from({ length: REPEATS_MAX + 1 }, (_, n) => `${n}.test.ts`)],
  }
  for (const [what, [body, files = ['a.test.ts']]] of Object.entries(final)) {
    test(`${what} is final`, async () => {
      const { results, started } = await runCase([`test('a', ${EXPIRES}); ${body}`], files)
      assert.deepEqual([started, results.repeated], [files, []])
      assert.ok(results.failures.length > 0)
    })
  }

  test("a passing file's output is not shown", async () => {
    const events = await eventsOf(`test('a', (t) => { console.log('out'); t.diagnostic('figures') })`)
    assert.deepEqual([resultsOf(events).passed, describeFailures(events)], [1, []])
  })
})

test('a file that exits early fails', () => {
  const file = join(folder, 'exits.test.ts')
  const env = { PROCONSUL_TEST_TIMES: join(folder, 'times') }
  const statuses = ['', 'process.exit(0)'].map((text) => {
    writeFileSync(file, text)
    return spawnSync(process.execPath, ['--import', import.meta.resolve('./record-time.ts'), file], { env }).status
  })
  assert.deepEqual(statuses, [0, 1])
})

test('the compile cache is filled without running a test, and spares its process the type stripper', async () => {
  const [file, ran] = [join(folder, 'cached.mts'), join(folder, 'ran')]
  const loaded = "process.moduleLoadList.some((name: string) => name.includes('amaro'))"
  writeFileSync(file, `import fs from 'node:fs'; fs.writeFileSync(${JSON.stringify(ran)}, String(${loaded}))`)
  const loadsStripper = (cache: string) => {
    spawnSync(process.execPath, [file], { env: { NODE_COMPILE_CACHE: join(folder, cache) } })
    return readFileSync(ran, 'utf8')
  }
  await fillCompileCache([relative(ROOT, file)], [], { NODE_COMPILE_CACHE: join(folder, 'filled') })
  assert.equal(existsSync(ran), false)
  assert.deepEqual([loadsStripper('filled'), loadsStripper('empty')], ['false', 'true'])
})

test(`${ALLOWED_SKIPS} names files that exist, and reasons that tests give`, () => {
  const all = [...sources.values()].join()
  for (const { reason, why, files } of readAllowedSkips()) {
    assert.ok(all.includes(reason), `no test gives the reason "${reason}"`)
    assert.ok(why.length > 0, reason)
    for (const file of files) assert.ok(existsSync(join(ROOT, file)), `${file} does not exist`)
  }
})

suite('the verdict of CI', () => {
  const clean: Results = { ...noResults(), passed: 2 }
  const { reason, files } = readAllowedSkips()[0]!
  const listed = { reason, file: files[0]! }

  /** @returns the exit code and the last line */
  function verdict(system: Partial<Results> | undefined, ...furtherArgs: string[]) {
    const results = mkdtempSync(join(folder, 'results-'))
    const write = (tier: Tier, each: Results) => writeFileSync(join(results, `${tier}.json`), JSON.stringify(each))
    write('default', clean)
    write('long', clean)
    write('interop', clean)
    if (system === undefined) writeFileSync(join(results, 'system.json'), '')
    else write('system', { ...clean, ...system })
    const args = [join(import.meta.dirname, 'verdict.ts'), results, ...furtherArgs]
    const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    return [status, stdout.trimEnd().split('\n').at(-1)]
  }

  test('accepts a listed skip', () => {
    assert.deepEqual(verdict({ skips: [listed] }), [0, '8 passed, 0 failed, 1 skipped'])
  })

  test('accepts a repeated file, except in the full run', () => {
    assert.deepEqual(verdict({ repeated: ['a test'] }), [0, '8 passed, 0 failed'])
    assert.deepEqual(verdict({ repeated: ['a test'] }, '--full'), [1, '8 passed, 1 failed'])
    assert.deepEqual(verdict({}, '--full'), [0, '8 passed, 0 failed'])
  })

  test('fails on a skip in another file, or for another reason', () => {
    const skips = [
      { ...listed, file: 'other.test.ts' },
      { ...listed, reason: 'other' },
    ]
    assert.deepEqual(verdict({ skips }), [1, '8 passed, 2 failed'])
  })

  test('fails on a failed test, a failed step, and a tier without results', () => {
    assert.deepEqual(verdict({ failures: ['a test'] }, 'lint'), [1, '8 passed, 2 failed'])
    assert.deepEqual(verdict(undefined), [1, '6 passed, 1 failed'])
  })
})
