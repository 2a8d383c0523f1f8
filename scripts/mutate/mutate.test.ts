/** Checks which mutants a module has, and runs a trial on a project of one module. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Candidates } from './candidates.ts'
import { mutantsOf } from './mutants.ts'
import { Sandbox } from './sandbox.ts'
import { runTrial } from './trial.ts'

const PROJECT = {
  'package.json': '{ "type": "module" }',
  'age.ts': 'export const isAdult = (years: number): boolean => years >= 18',
  'broken.mjs': "import './age.ts'\nprocess.exit(1)",
  'adult.mjs': "import { isAdult } from './age.ts'\nprocess.exit(isAdult(30) && !isAdult(3) ? 0 : 1)",
  'loop.ts': 'export function wait(): void { while (false); }',
  'loop.mjs': "import { wait } from './loop.ts'\nwait()",
}

function project(context: { after(cleanup: () => void): void }): { root: string; sandbox: Sandbox } {
  const root = mkdtempSync(join(tmpdir(), 'project-'))
  for (const [name, text] of Object.entries(PROJECT)) writeFileSync(join(root, name), text)
  const sandbox = new Sandbox(root, Object.keys(PROJECT), [])
  context.after(() => {
    sandbox.close()
    rmSync(root, { recursive: true })
  })
  return { root, sandbox }
}

test('assertions, check() and logging have no mutants', () => {
  const source = `class Core {
    check(): void { this.part.check() }
    step(size: number): void {
      assert(size > 0, 'empty')
      if (size > 9) this.log('warn', 'large')
      if (size < this.room) this.take(size)
    }
  }`
  assert.deepEqual(
    mutantsOf('core.ts', source).map(({ id, after }) => `${id} ${after}`),
    [
      'core.ts:6:11:true true',
      'core.ts:6:11:false false',
      'core.ts:6:11:operator size <= this.room',
      'core.ts:6:29:removal undefined',
    ],
  )
})

test('a test kills the mutant that it notices, and one that always fails kills none', async (context) => {
  const { root, sandbox } = project(context)
  const [survivor] = mutantsOf('age.ts', PROJECT['age.ts'])
  const tests = ['broken.mjs', 'adult.mjs'].map((path) => ({ path, seconds: 1 }))
  const results = await runTrial([survivor!, { ...survivor!, id: 'negated', after: 'years < 18' }], {
    sandbox,
    candidates: new Candidates(root, tests),
    budgetSeconds: 2,
    timeoutMs: () => 60_000,
    log() {},
  })
  assert.deepEqual(
    results.map(({ mutant, killer, passed }) => [mutant.after, killer, [...passed]]),
    [
      ['years > 18', undefined, ['adult.mjs']],
      ['years < 18', 'adult.mjs', []],
    ],
  )
  assert.equal(readFileSync(join(root, 'age.ts'), 'utf8'), PROJECT['age.ts'])
})

test('a run that hangs is ended at its deadline', async (context) => {
  const { verdict } = await project(context).sandbox.run(
    { path: 'loop.mjs' },
    mutantsOf('loop.ts', PROJECT['loop.ts']),
    'after',
    200,
  )
  assert.equal(verdict, 'timed out')
})
