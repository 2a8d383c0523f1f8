/**
 * Creates keys, CSRs and certificates. Service certificates and the usual root are made in this process (fast-path.ts).
 * Everything else runs in a child process, because the library (certificate.ts) is large and would block the thread
 * that sends heartbeats. The child starts with the first request and exits when it is idle.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import { helperCommand, helperEnvironment, isHelperProcess } from '../process/helper-process.ts'
import { ignoreSignals, UNUSED_SIGNALS } from '../process/platform/signals.ts'
import * as quick from './fast-path.ts'
import type * as mesh from './mesh.ts'
import { PROGRAM } from './program.ts'

type Tasks = Omit<typeof mesh, 'factsOf'> & { factsOf(pem: string): mesh.CertificateInfo }
export type Task = keyof Tasks
export type TaskInput<T extends Task> = Parameters<Tasks[T]>[0]
export type TaskResult<T extends Task> = Awaited<ReturnType<Tasks[T]>>

/** Timeout of a task. Generating a long key takes seconds, and much longer on a busy machine. */
const TASK_TIMEOUT_MS: Millis = 120_000
/** The child needs more than half the memory of an idle agent, so it outlives its last task only briefly. */
const IDLE_MS: Millis = 1_000
/** A child that is needed again within this time stays for as long, so that regular tasks do not each start one. */
const RECURRING_IDLE_MS: Millis = 30_000

export interface CertSigner {
  /** Rejects if the input is invalid or unsupported. */
  run<T extends Task>(task: T, input: TaskInput<T>): Promise<TaskResult<T>>
  stop(): void
}

interface PendingTask {
  resolve(result: unknown): void
  reject(error: Error): void
  timer: Timer
}

// IPC messages. Do not rename their fields: after an upgrade, the new binary may run as the child of an older process.
type TaskRequest = { id: number; task: Task; wish: unknown }
type TaskResponse = { id: number; made?: unknown; fault?: string }

export function makeCertSigner(): CertSigner {
  let child: ChildProcess | undefined
  let idle: Timer | undefined
  let idleMs = IDLE_MS
  let lastUsedAt = Number.NEGATIVE_INFINITY
  let lastId = 0
  const pending = new Map<number, PendingTask>()

  function start(): ChildProcess {
    idleMs = performance.now() - lastUsedAt < RECURRING_IDLE_MS ? RECURRING_IDLE_MS : IDLE_MS
    const started = spawn(...helperCommand(PROGRAM, import.meta.url), {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      env: helperEnvironment(),
    })
    const onExit = (reason: string, errorOf?: (message: string) => Error) => {
      if (child !== started) return
      child = undefined
      for (const id of pending.keys()) settle({ id, fault: reason }, errorOf)
    }
    // A task fails because of its input, such as a malformed key, so that is not logged as a bug.
    started.on('message', (response) => settle(response as TaskResponse, refused))
    // An operational error, such as too many open files, which is not logged as a bug.
    started.on('error', (error) => onExit(`failed to start the certificate signing process: ${error.message}`, refused))
    started.on('exit', () => onExit('the certificate signing process exited unexpectedly'))
    return started
  }

  function settle(
    { id, made: result, fault: failure }: TaskResponse,
    errorOf = (message: string) => new Error(message),
  ): void {
    const entry = pending.get(id)
    if (entry === undefined) return
    pending.delete(id)
    clearTimeout(entry.timer)
    if (failure === undefined) entry.resolve(result)
    else entry.reject(errorOf(failure))
    if (pending.size > 0) return
    // An idle child must not keep the parent process alive.
    child?.unref()
    child?.channel?.unref()
    lastUsedAt = performance.now()
    idle = setTimeout(stop, idleMs).unref()
  }

  function stop(): void {
    clearTimeout(idle)
    const former = child
    child = undefined
    former?.kill('SIGKILL')
    for (const id of pending.keys()) settle({ id, fault: 'stopped' }, () => new ConsulError('shutting-down'))
    clearTimeout(idle)
  }

  function runInChild<T extends Task>(task: T, input: TaskInput<T>): Promise<TaskResult<T>> {
    return new Promise<TaskResult<T>>((resolve, reject) => {
      clearTimeout(idle)
      child ??= start()
      child.ref()
      child.channel?.ref()
      const id = ++lastId
      const timer = setTimeout(
        () =>
          settle({ id, fault: `the certificate signing process did not respond within ${TASK_TIMEOUT_MS / 1000} s` }),
        TASK_TIMEOUT_MS,
      )
      pending.set(id, { resolve: resolve as (result: unknown) => void, reject, timer })
      // A child that ran out of file descriptors has no IPC channel; its `error` event fails the request.
      if (child.connected) child.send({ id, task, wish: input } satisfies TaskRequest)
    })
  }

  return {
    run: <T extends Task>(task: T, input: TaskInput<T>) =>
      FAST_PATHS[task] === undefined
        ? runInChild(task, input)
        : runFastPath(task, input).then<TaskResult<T>>((result) => result ?? runInChild(task, input)),
    stop,
  }
}

const FAST_PATHS: { [T in Task]?: (input: TaskInput<T>) => Promise<TaskResult<T> | undefined> } = {
  makeRoot: quick.makeRoot,
  request: quick.request,
  readNames: quick.readNames,
  signLeaf: quick.signLeaf,
  factsOf: async (pem) => quick.factsOf(pem),
}

/** @returns undefined if the fast path does not support the task or its input */
async function runFastPath<T extends Task>(task: T, input: TaskInput<T>): Promise<TaskResult<T> | undefined> {
  try {
    return await FAST_PATHS[task]?.(input)
  } catch {
    // The child process will report the error.
    return undefined
  }
}

/** Ignores send errors: the agent may have exited meanwhile. */
function respond(response: TaskResponse): void {
  process.send!(response, undefined, undefined, () => {})
}

async function serve(): Promise<void> {
  // The agent survives these, also when they are sent to its process group.
  ignoreSignals([...UNUSED_SIGNALS, 'SIGHUP'])
  const tasks = import('./mesh.ts')
  process.on('message', async (request) => {
    const { id, task, wish: input } = request as TaskRequest
    try {
      const run = (await tasks)[task] as (input: unknown) => unknown
      respond({ id, made: await run(input) })
    } catch (error) {
      respond({ id, fault: messageOf(error) })
    }
  })
}

if (isHelperProcess(PROGRAM, import.meta.url)) void serve()
