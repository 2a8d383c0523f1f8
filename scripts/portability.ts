/**
 * `npm run test:portability -- [ARGUMENTS OF npm test]` checks on Linux that `npm test` starts on Node.js 22, and that
 * it passes under a Mac's conditions (portability/like-mac.sh). That is no substitute for a Mac: the kernel, the file
 * system and the options of the shell's tools stay those of Linux. It needs root or user namespaces.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { installed, needs } from '../test/support/programs.ts'
import { ROOT } from './test/tiers.ts'

const RUNNER = join(ROOT, 'scripts/test/run.ts')
/** What runs on Node.js 22 unless paths are given: unit tests, and agents in this process and in their own. */
const SAMPLE = [
  'src/core/filter',
  'test/e2e/agent/instance-selection.test.ts',
  'test/e2e/cluster/source-address.test.ts',
]

const args = process.argv.slice(2)
const node22 = installed('node-fallback', 'bin/node')
if (process.platform !== 'linux' || node22 === undefined) {
  console.error(`this check runs only on Linux, and ${needs('node-fallback')}`)
  process.exit(1)
}

const failed: string[] = []
function step(name: string, command: string, words: string[], env = {}): void {
  console.log(`portability: ${name}`)
  const { status, error } = spawnSync(command, words, { stdio: 'inherit', env: { ...process.env, ...env } })
  if (status !== 0) failed.push(error === undefined ? name : `${name} (${error.message})`)
}

const helper = (name: string) => join(import.meta.dirname, 'portability', name)
const sample = args.every((word) => word.startsWith('-')) ? SAMPLE : []
step('the syntax of Node.js 22', node22, ['--experimental-vm-modules', '--no-warnings', helper('syntax.ts')])
step('tests on Node.js 22', node22, [RUNNER, ...args, ...sample], {
  PROCONSUL_NODE: node22,
  PATH: `${dirname(node22)}:${process.env.PATH}`,
})

// Not in TMPDIR, since the length of this path matters.
const work = mkdtempSync('/tmp/like-mac-')
try {
  const namespaces = ['--mount', '--net', ...(process.getuid!() === 0 ? [] : ['--map-root-user'])]
  step("tests under a Mac's conditions", 'unshare', [
    ...namespaces,
    'sh',
    helper('like-mac.sh'),
    work,
    process.execPath,
    RUNNER,
    ...args,
  ])
} finally {
  rmSync(work, { recursive: true, force: true })
}
console.log(failed.length === 0 ? 'portability: passed' : `portability: FAILED ${failed.join('; ')}`)
process.exitCode = failed.length === 0 ? 0 : 1
