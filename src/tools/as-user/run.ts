/** Runs a task (tasks.ts) as another user, in a child process (helper.ts). */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Millis } from '../../base/text/units.ts'
import { DiskError } from '../../host/disk/error.ts'
import { groupsOf, isRoot, type User } from '../../host/process/accounts.ts'
import { type TaskReply, type TaskRequest, userHelperCommand } from './helper.ts'
import type { TaskInput, TaskName, TaskResult } from './tasks.ts'

/** The user can stop the process, or make it read a FIFO. Long work prints its progress. */
const SILENCE_MS_MAX: Millis = 300_000
/** A process that is not ready by then is of no use ahead of time. */
const READY_MS_MAX: Millis = 30_000
/** After the standard streams and the IPC channel. */
const FIRST_PASSED_FD = 4

export interface TaskOptions {
  signal?: AbortSignal
  print?(line: string): void
  /** Descriptors that the task can use by `passedPath`. */
  passed?: readonly number[]
}

/** The path at which a task finds the descriptor at that position of `passed`. */
export const passedPath = (position: number) => `/proc/self/fd/${FIRST_PASSED_FD + position}`

/** The processes that are ready, and have no task yet. */
const spares = new Set<ChildProcess>()

/** It gets neither the operator's terminal, nor the tokens in the operator's environment. */
function startHelper(passed: readonly number[] = []): ChildProcess {
  return spawn(...userHelperCommand(), {
    cwd: '/',
    env: { PATH: process.env.PATH },
    detached: true,
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'ignore', 'ipc', ...passed],
  })
}

/** Starts the processes of the next tasks now, since each start can take a second. Disposal ends the unused ones. */
export async function startHelpersAhead(count: number): Promise<Disposable> {
  await Promise.all(Array.from({ length: count }, addSpare))
  return {
    [Symbol.dispose]() {
      for (const child of spares) child.kill('SIGKILL')
      spares.clear()
    },
  }
}

/** If that fails, the task starts its own process, and reports why. */
function addSpare(): Promise<void> {
  const child = startHelper()
  const timer = setTimeout(() => child.kill('SIGKILL'), READY_MS_MAX)
  return new Promise<void>((resolve) => {
    child.once('message', () => resolve(void spares.add(child)))
    for (const event of ['error', 'exit']) child.once(event, () => resolve(void spares.delete(child)))
  }).finally(() => clearTimeout(timer))
}

/** The process has ended when this settles. If this command is not root, the task has the command's own rights. */
export async function asUser<Name extends TaskName>(
  { uid, gid, groups }: User,
  task: Name,
  input: TaskInput<Name>,
  { signal, print, passed = [] }: TaskOptions = {},
): Promise<TaskResult<Name>> {
  signal?.throwIfAborted()
  const user = isRoot() && uid !== 0 ? { uid, gid, groups: groups ?? groupsOf(uid) } : undefined
  const [spare] = passed.length === 0 ? spares : []
  const child = spare ?? startHelper(passed)
  spares.delete(child)
  let outcome: Extract<TaskReply, { kind: 'result' | 'error' }> | undefined
  const end = (reply: typeof outcome) => {
    outcome ??= reply
    child.kill('SIGKILL')
  }
  const interrupt = () => end({ kind: 'error', message: 'it was interrupted' })
  const silence = `the process of user ${uid} has made no progress in ${SILENCE_MS_MAX / 1000}s`
  const timer = setTimeout(() => end({ kind: 'error', message: silence }), SILENCE_MS_MAX)
  signal?.addEventListener('abort', interrupt)
  child.on('message', (reply: TaskReply) => {
    timer.refresh()
    if (reply.kind === 'progress') print?.(reply.line)
    else if (reply.kind !== 'ready') end(reply)
  })
  // If the process is gone already, its exit says more than a broken channel.
  child.send({ user, task, input } satisfies TaskRequest, () => {})
  const [code, killedBy] = await once(child, 'exit').finally(() => {
    clearTimeout(timer)
    signal?.removeEventListener('abort', interrupt)
  })
  if (outcome?.kind === 'result') return outcome.value as TaskResult<Name>
  if (outcome?.isDenied) throw new DiskError('permission', outcome.message)
  throw new Error(outcome?.message ?? `the process of user ${uid} has ended with ${killedBy ?? `status ${code}`}`)
}
