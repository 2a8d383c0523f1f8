/**
 * Child processes that commands run for the user, with or without a shell. They inherit this process's output, and
 * signals are forwarded to them. Source: Consul's agent/exec, agent/signal_unix.go.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { codeOf, errnoMessage, isNotOnPath } from '../base/errno.ts'
import { withRawBytes } from '../host/process/child-bytes.ts'
import { childInput, writeInput } from '../host/process/child-input.ts'
import { withOriginalFileLimit } from '../host/process/open-files.ts'
import type { Io } from './command.ts'

export interface Child {
  pid: number
  /** Resolves when the process has exited. */
  exited: Promise<{ code: number | null; signal: string | null }>
  kill(signal: NodeJS.Signals): void
}

export interface ChildOptions {
  args: readonly string[]
  /** Joins the arguments into one shell command line. The shell is $SHELL, or /bin/sh. */
  shell: boolean
  env: Io['env']
  /** Standard input: a string, `inherit` for this process's stdin, or none if omitted. */
  stdin?: string | 'inherit'
  /** Runs the child in its own process group, and sends signals to the whole group. */
  group?: boolean
}

/** Signals that are forwarded to the child; this process has no use of its own for them. */
const FORWARDED = ['SIGHUP', 'SIGUSR2', 'SIGWINCH', 'SIGCONT'] as const

/** Rejects with Go's error message if the process cannot be started. */
export async function startChild({ args, shell, env, stdin, group = false }: ChildOptions): Promise<Child> {
  const line = shell ? [env.SHELL || '/bin/sh', '-c', args.join(' ')] : args
  const [program = '', ...rest] = await withOriginalFileLimit(await withRawBytes(line, env))
  const input = stdin === undefined || stdin === 'inherit' ? undefined : await childInput(stdin)
  const stdinMode = stdin === 'inherit' ? 'inherit' : stdin === undefined ? 'ignore' : (input?.fd ?? 'pipe')
  const child = spawn(program, rest, {
    env: env as NodeJS.ProcessEnv,
    stdio: [stdinMode, 'inherit', 'inherit'],
    detached: group,
  })
  void input?.close()
  const kill = (signal: NodeJS.Signals) => signalChild(child, signal, group)
  const forward = FORWARDED.map((signal) => [signal, () => kill(signal)] as const)
  for (const [signal, run] of forward) process.on(signal, run)
  const exited = new Promise<{ code: number | null; signal: string | null }>((resolve) => {
    child.once('close', (code, signal) => {
      for (const [name, run] of forward) process.off(name, run)
      resolve({ code, signal })
    })
  })
  return new Promise((resolve, reject) => {
    child.once('error', (error) => reject(new Error(startError(error, program))))
    child.once('spawn', () => {
      if (stdin !== undefined) writeInput(child.stdin, stdin)
      resolve({ pid: child.pid ?? 0, exited, kill })
    })
  })
}

function signalChild(child: ChildProcess, signal: NodeJS.Signals, group: boolean): void {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
  try {
    process.kill(group ? -child.pid : child.pid, signal)
  } catch {
    // The process has just exited.
  }
}

function startError(error: Error, program: string): string {
  const code = codeOf(error)
  if (isNotOnPath(program, code)) return `exec: ${JSON.stringify(program)}: executable file not found in $PATH`
  const reason = errnoMessage(code)
  return reason === undefined ? error.message : `fork/exec ${program}: ${reason}`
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
