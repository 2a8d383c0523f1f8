/**
 * Child processes that commands run for the user, with or without a shell. They inherit this process's output, and
 * signals are forwarded to them. Source: Consul's agent/exec, agent/signal_unix.go.
 */

import type { ChildProcess } from 'node:child_process'
import { codeOf, errnoMessage, isNotOnPath } from '../base/errno.ts'
import { messageOf } from '../base/message-of.ts'
import { childInput, writeInput } from '../host/process/child-input.ts'
import { commandLine } from '../host/process/command-line.ts'
import { lineOf, spawnLine } from '../host/process/platform/commands.ts'
import { type ProcessTree, processTree } from '../host/process/platform/process-tree.ts'
import { onSignals } from '../host/process/platform/signals.ts'
import type { Io } from './command.ts'

export interface Child {
  pid: number
  /** Resolves when the process has exited. */
  exited: Promise<{ code: number | null; signal: string | null }>
  tree(): ProcessTree
}

export interface ChildOptions {
  args: readonly string[]
  /** Joins the arguments into one shell command line. */
  shell: boolean
  env: Io['env']
  /** Standard input: a string, `inherit` for this process's stdin, or none if omitted. */
  stdin?: string | 'inherit'
}

/** Time between SIGTERM and SIGKILL. */
const KILL_GRACE_MS = 5_000

/** Signals that are forwarded to the child; this process has no use of its own for them. */
const FORWARDED = ['SIGHUP', 'SIGUSR2', 'SIGWINCH', 'SIGCONT'] as const

/** Rejects with Go's error message if the process cannot be started. */
export async function startChild({ args, shell, env, stdin }: ChildOptions): Promise<Child> {
  const command = shell ? { shell: args.join(' ') } : args
  const input = stdin === undefined || stdin === 'inherit' ? undefined : await childInput(stdin)
  const stdinMode = stdin === 'inherit' ? 'inherit' : stdin === undefined ? 'ignore' : (input?.fd ?? 'pipe')
  const notStarted = (error: unknown) => new Error(startError(error, lineOf(command, env).program), { cause: error })
  let child: ChildProcess
  try {
    child = spawnLine(await commandLine(command, env), { env, stdio: [stdinMode, 'inherit', 'inherit'] })
  } catch (error) {
    throw notStarted(error)
  } finally {
    void input?.close()
  }
  const stopForwarding = onSignals(FORWARDED, (signal) => child.kill(signal))
  const exited = new Promise<{ code: number | null; signal: string | null }>((resolve) => {
    child.once('close', (code, signal) => {
      stopForwarding()
      resolve({ code, signal })
    })
  })
  return new Promise((resolve, reject) => {
    // Also emitted for a signal that cannot be delivered.
    child.on('error', (error) => reject(notStarted(error)))
    child.once('spawn', () => {
      if (stdin !== undefined) writeInput(child.stdin, stdin)
      resolve({ pid: child.pid ?? 0, exited, tree: () => processTree(child) })
    })
  })
}

/** Sends SIGTERM to a child and its descendants, and SIGKILL to those that outlast the grace period. */
export async function terminateChild(
  child: Child,
  logVerbose: (line: string) => void = () => {},
  failed: (failure: string) => void = () => {},
): Promise<void> {
  const exited = child.exited.then(exitError)
  logVerbose(`Terminating child pid ${child.pid}`)
  // Signal the whole tree: a shell's children outlive it.
  const tree = child.tree()
  tree.signal('SIGTERM')
  let timer: NodeJS.Timeout | undefined
  const grace = new Promise<'late'>((resolve) => {
    timer = setTimeout(() => resolve('late'), KILL_GRACE_MS)
  })
  const result = await Promise.race([exited.then((failure) => ({ failure })), grace])
  if (result !== 'late') {
    if (result.failure !== undefined) failed(result.failure)
    await Promise.race([tree.exited(), grace])
    clearTimeout(timer)
    tree.signal('SIGKILL')
    logVerbose('Child terminated')
    return
  }
  logVerbose(`Child did not exit after grace period of ${KILL_GRACE_MS / 1000}s`)
  logVerbose(`Killing child pid ${child.pid}`)
  tree.signal('SIGKILL')
  await exited
}

function startError(error: unknown, program: string): string {
  const code = codeOf(error)
  if (isNotOnPath(program, code)) return `exec: ${JSON.stringify(program)}: executable file not found in $PATH`
  const reason = errnoMessage(code)
  return reason === undefined ? messageOf(error) : `fork/exec ${program}: ${reason}`
}

/** Describes the exit status as Go does; undefined on success. */
export function exitError({ code, signal }: { code: number | null; signal: string | null }): string | undefined {
  if (signal !== null) return `signal: ${SIGNAL_DESCRIPTIONS[signal] ?? signal}`
  return code === 0 ? undefined : `exit status ${code}`
}

const SIGNAL_DESCRIPTIONS: Record<string, string> = {
  SIGKILL: 'killed',
  SIGTERM: 'terminated',
  SIGINT: 'interrupt',
  SIGHUP: 'hangup',
  SIGQUIT: 'quit',
  SIGABRT: 'aborted',
  SIGSEGV: 'segmentation fault',
}
