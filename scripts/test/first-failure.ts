/** Runs one test file against a mutant, and stops it at its first failure. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { attempt } from '../../src/base/attempt.ts'
import { hasExited } from '../../src/host/process/platform/kill.ts'
import { childTree } from '../../src/host/process/platform/process-tree.ts'
import { tierOf } from './tiers.ts'

export interface TestRun {
  /** The test file, from `cwd`. */
  path: string
  /** The arguments of Node.js, including that file. */
  args: string[]
  cwd: string
  env: NodeJS.ProcessEnv
  timeoutMs: number
}

export interface Verdict {
  verdict: 'passed' | 'failed' | 'timed out'
  /** The name of the first test that has failed. */
  failedTest: string | undefined
}

/** How the reporter `spec` prints a failed test. */
const FAILURE = /✖ (.*) \([\d.]+ms\)/

export async function runToFirstFailure({ path, args, cwd, env, timeoutMs }: TestRun): Promise<Verdict> {
  const child = spawn(process.execPath, args, { cwd, env, stdio: ['ignore', 'pipe', 'ignore'], detached: true })
  const kill = () => {
    if (!hasExited(child)) childTree(child).signal('SIGKILL')
  }
  let isLate = false
  let failedTest: string | undefined
  const timer = setTimeout(() => {
    isLate = true
    kill()
  }, timeoutMs)
  process.prependListener('exit', kill)
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    failedTest ??= FAILURE.exec(text)?.[1]
    // System tests must finish, to remove their mounts and namespaces.
    if (failedTest !== undefined && tierOf(path) !== 'system') kill()
  })
  const [code] = await once(child, 'exit')
  clearTimeout(timer)
  process.off('exit', kill)
  // A test that has crashed may have left agents behind in its process group.
  attempt(() => process.kill(-child.pid!, 'SIGKILL'))
  child.stdout.destroy()
  return { verdict: code === 0 ? 'passed' : isLate ? 'timed out' : 'failed', failedTest }
}
