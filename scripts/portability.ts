/**
 * `npm run test:portability -- [ARGUMENTS OF npm test]` checks on Linux that `npm test` passes under a Mac's conditions
 * (portability/like-mac.sh). That is no substitute for a Mac: the kernel, the file system and the options of the shell's
 * tools stay those of Linux. It needs root or user namespaces.
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './test/tiers.ts'

if (process.platform !== 'linux') {
  console.error('this check runs only on Linux')
  process.exit(1)
}

// Not in TMPDIR, since the length of this path matters.
const work = mkdtempSync('/tmp/like-mac-')
try {
  const namespaces = ['--mount', '--net', ...(process.getuid!() === 0 ? [] : ['--map-root-user'])]
  const likeMac = ['sh', join(import.meta.dirname, 'portability/like-mac.sh'), work]
  const tests = [process.execPath, join(ROOT, 'scripts/test/run.ts'), ...process.argv.slice(2)]
  const { status, error } = spawnSync('unshare', [...namespaces, ...likeMac, ...tests], { stdio: 'inherit' })
  console.log(status === 0 ? 'portability: passed' : `portability: FAILED${error ? ` (${error.message})` : ''}`)
  process.exitCode = status === 0 ? 0 : 1
} finally {
  rmSync(work, { recursive: true, force: true })
}
