/** Runs a command as a shell runs a job: in a process group of its own, so that a test can signal the group. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { attempt } from '../../src/base/attempt.ts'

export interface ShellJob {
  child: ChildProcess
  /** Standard output and error so far. */
  output(): string
  printed(pattern: RegExp): Promise<void>
  /** The exit code, or the signal that has ended the process. */
  exited: Promise<number | NodeJS.Signals>
  /** The same, once every process that has inherited the output is gone. */
  closed: Promise<number | NodeJS.Signals>
  signalGroup(signal: NodeJS.Signals): void
}

export interface ShellJobOptions {
  env?: Record<string, string>
  /** Shell commands that run first, such as `trap "" HUP`. */
  setup?: string
}

/**
 * With `detached` the group would be orphaned, and the kernel would discard SIGTSTP. A shell needs a terminal for it.
 */
const IN_NEW_GROUP = ['perl', '-e', 'setpgrp; exec @ARGV']

export function startShellJob(argv: readonly string[], { env, setup = '' }: ShellJobOptions = {}): ShellJob {
  const script = `ulimit -c 0\n${setup}\nexec "$@"`
  const child = spawn('sh', ['-c', script, 'sh', ...IN_NEW_GROUP, ...argv], { env: { ...process.env, ...env } })
  const statusAt = (event: string) => once(child, event).then(([code, signal]) => signal ?? code)
  const closed = statusAt('close')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk) => {
      output += chunk
      child.emit('output')
    })
  }
  return {
    child,
    output: () => output,
    async printed(pattern) {
      while (!pattern.test(output)) {
        const hasEnded = await Promise.race([once(child, 'output').then(() => false), closed.then(() => true)])
        if (hasEnded && !pattern.test(output)) throw new Error(`ended without printing ${pattern}:\n${output}`)
      }
    },
    exited: statusAt('exit'),
    closed,
    signalGroup: (signal) => void attempt(() => process.kill(-child.pid!, signal)),
  }
}
