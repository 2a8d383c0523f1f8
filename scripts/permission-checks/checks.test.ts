/** Permission checks are found, record their refusals, and can be disabled one at a time. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { findChecks } from './find.ts'
import { writeInstrumented } from './instrument.ts'
import { readRecord } from './record.ts'

const FILES = {
  'src/guards.ts': `export function demand(authorizer: Authorizer, name: string): void {
    if (!authorizer.allowed('key', 'write', name)) throw Object.assign(new Error('no'), { code: 'permission-denied' })
  }`,
  'src/index.ts': `export { demand } from './guards.ts' // Throws if denied.`,
  'src/methods.ts': `import { demand } from './index.ts'
  export const put = (can, name: string) => { demand(can, name) }
  export const remove = (can, name: string) => { demand(can, name) }
  async function permit(can) { await null; demand(can, 'locked') }
  export const lock = (can) => permit(can)
  export const unlock = (can) => permit(can)
  function* visible(can: Authorizer, names) { yield; return names.filter((name) => can.allowed('key', 'read', name)) }
  export const list = (can, names) => visible(can, names)
  export const count = (can, names) => visible(can, names)
  export function root() { throw new TypeError('permission-denied') }`,
  'a.test.ts': `import * as methods from './src/methods.ts'
  const can = { allowed: (resource, access, name) => name === 'open' }
  const outcome = (run) => (async () => run())().then(() => 'served', () => 'refused')
  const listing = methods.list(can, ['open', 'secret'])
  listing.next()
  methods.remove(can, 'open')
  const outcomes = [() => methods.put(can, 'secret'), () => methods.lock(can), methods.root].map(outcome)
  console.log(...(await Promise.all(outcomes)), ...listing.next().value)`,
}

// Node.js names modules by their real paths, and a Mac's temporary folder is behind a link.
const root = realpathSync(mkdtempSync(join(tmpdir(), 'proconsul-checks-')))
after(() => rmSync(root, { recursive: true }))
mkdirSync(join(root, 'src'))
for (const [file, text] of Object.entries(FILES)) writeFileSync(join(root, file), text)
writeFileSync(join(root, 'package.json'), '{"type":"module"}')
const record = join(root, 'refusals.tsv')
const instrumented = writeInstrumented(root, root)
const lineOf = (id: string) => id.replace(/^src\/|:\d+$/g, '')

function run(env: NodeJS.ProcessEnv): string {
  const args = [`--import=${import.meta.resolve('./preload.ts')}`, 'a.test.ts']
  const options = { cwd: root, env: { PROCONSUL_TEST_INSTRUMENTED: instrumented, ...env }, stdio: 'pipe' as const }
  return execFileSync(process.execPath, args, options).toString().trim()
}

test('each caller of a shared helper is a check of its own, which counts only once it has refused', () => {
  assert.equal(run({ PROCONSUL_TEST_REFUSALS: record }), 'refused refused refused open')
  const tests = Object.fromEntries(readRecord(root, record).map(({ id, tests }) => [lineOf(id), tests.join()]))
  assert.deepEqual(tests, {
    'guards.ts:2': 'a.test.ts',
    'methods.ts:2': 'a.test.ts',
    'methods.ts:3': '',
    'methods.ts:4': 'a.test.ts',
    'methods.ts:5': 'a.test.ts',
    'methods.ts:6': '',
    'methods.ts:7': 'a.test.ts',
    'methods.ts:8': 'a.test.ts',
    'methods.ts:9': '',
    'methods.ts:10': 'a.test.ts',
  })
})

test('a disabled check permits everything, and the others still refuse', () => {
  const { checks } = findChecks(root).get('src/methods.ts')!
  const without = (line: number) =>
    run({ PROCONSUL_TEST_DISABLED: checks.find(({ id }) => lineOf(id) === `methods.ts:${line}`)!.id })
  assert.equal(without(2), 'served refused refused open')
  assert.equal(without(5), 'refused served refused open')
  assert.equal(without(8), 'refused refused refused open secret')
  assert.equal(without(10), 'refused refused served open')
})

test('the verdict fails on a record that lacks a check of the product', () => {
  const empty = join(root, 'empty.tsv')
  writeFileSync(empty, '')
  const { status, stdout } = spawnSync(process.execPath, [join(import.meta.dirname, 'verdict.ts'), empty])
  assert.equal(status, 1)
  assert.match(String(stdout), /at src\/core\/methods\/kv\/kv\.ts:\d+:\d+: .*requirePermission/)
  assert.match(String(stdout), /^0 of \d{3,} permission checks/m)
})
