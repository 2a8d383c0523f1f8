/**
 * Whoever makes certificates. What is asked for each service is done here (quick.ts); the rest in a process of its own: what it
 * needs is large (certificate.ts), and holds up a thread that heartbeats run on. That process starts at the first question, and
 * ends when nobody has asked for a while.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { isSea } from 'node:sea'
import { fileURLToPath } from 'node:url'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import type * as mesh from './mesh.ts'
import { PROGRAM } from './program.ts'
import * as quick from './quick.ts'

type Tasks = Omit<typeof mesh, 'factsOf'> & { factsOf(pem: string): mesh.CertificateFacts }
export type Task = keyof Tasks
export type Wish<T extends Task> = Parameters<Tasks[T]>[0]
export type Made<T extends Task> = Awaited<ReturnType<Tasks[T]>>

/** Long keys take seconds, on a busy machine many. */
const TIME_MS_MAX: Millis = 120_000
const IDLE_MS: Millis = 30_000

export interface Certifier {
  /** Rejects when the wish makes no sense, or is of a kind that cannot be made. */
  make<T extends Task>(task: T, wish: Wish<T>): Promise<Made<T>>
  stop(): void
}

interface Waiting {
  resolve(made: unknown): void
  reject(error: Error): void
  timer: NodeJS.Timeout
}

type Question = { id: number; task: Task; wish: unknown }
type Answer = { id: number; made?: unknown; fault?: string }

export function makeCertifier(): Certifier {
  let child: ChildProcess | undefined
  let idle: NodeJS.Timeout | undefined
  let asked = 0
  const waiting = new Map<number, Waiting>()

  function start(): ChildProcess {
    const [program, ...script] = isSea() ? [ownFile()] : [process.execPath, fileURLToPath(import.meta.url)]
    const started = spawn(program!, [...script, PROGRAM], {
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      // What users tell Node.js is for programs of their own.
      env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('NODE_'))),
    })
    const ended = (why: string) => {
      if (child !== started) return
      child = undefined
      for (const id of waiting.keys()) settle({ id, fault: why })
    }
    started.on('message', (answer) => settle(answer as Answer))
    started.on('error', (error) => ended(error.message))
    started.on('exit', () => ended('the program that makes certificates was ended'))
    return started
  }

  function settle({ id, made, fault }: Answer): void {
    const one = waiting.get(id)
    if (one === undefined) return
    waiting.delete(id)
    clearTimeout(one.timer)
    if (fault === undefined) one.resolve(made)
    else one.reject(new Error(fault))
    if (waiting.size > 0) return
    // Nobody's program is kept from ending by one that waits for work.
    child?.unref()
    child?.channel?.unref()
    idle = setTimeout(stop, IDLE_MS).unref()
  }

  function stop(): void {
    clearTimeout(idle)
    const former = child
    child = undefined
    former?.kill('SIGKILL')
    for (const id of waiting.keys()) settle({ id, fault: 'stopped' })
    clearTimeout(idle)
  }

  function ask<T extends Task>(task: T, wish: Wish<T>): Promise<Made<T>> {
    return new Promise<Made<T>>((resolve, reject) => {
      clearTimeout(idle)
      child ??= start()
      child.ref()
      child.channel?.ref()
      const id = ++asked
      const timer = setTimeout(
        () => settle({ id, fault: `no certificate within ${TIME_MS_MAX / 1000} s` }),
        TIME_MS_MAX,
      )
      waiting.set(id, { resolve: resolve as (made: unknown) => void, reject, timer })
      // A child that could not get descriptors has no channel; its `error` event fails the request.
      if (child.connected) child.send({ id, task, wish } satisfies Question)
    })
  }

  return {
    make: <T extends Task>(task: T, wish: Wish<T>) =>
      QUICK[task] === undefined
        ? ask(task, wish)
        : makeQuickly(task, wish).then<Made<T>>((made) => made ?? ask(task, wish)),
    stop,
  }
}

/** Linux finds the very file that runs, also when an upgrade has put another in its place. */
function ownFile(): string {
  const running = '/proc/self/exe'
  return existsSync(running) ? running : process.execPath
}

const QUICK: { [T in Task]?: (wish: Wish<T>) => Promise<Made<T> | undefined> } = {
  request: quick.request,
  readNames: quick.readNames,
  signLeaf: quick.signLeaf,
  factsOf: async (pem) => quick.factsOf(pem),
}

/** @returns undefined for what is not done here, or is of no kind that is understood here */
async function makeQuickly<T extends Task>(task: T, wish: Wish<T>): Promise<Made<T> | undefined> {
  try {
    return await QUICK[task]?.(wish)
  } catch {
    // The other way will say what is wrong.
    return undefined
  }
}

/** Nobody waits for the answer where the agent has ended meanwhile. */
function tell(answer: Answer): void {
  process.send!(answer, undefined, undefined, () => {})
}

async function serve(): Promise<void> {
  const tasks = import('./mesh.ts')
  process.on('message', async (question) => {
    const { id, task, wish } = question as Question
    try {
      const run = (await tasks)[task] as (wish: unknown) => unknown
      tell({ id, made: await run(wish) })
    } catch (error) {
      tell({ id, fault: messageOf(error) })
    }
  })
}

// Where all is one file, its own name stands in the place of a script's, and may be that of a file that is gone.
const isMain = () => isSea() || process.argv[1] === fileURLToPath(import.meta.url)
if (process.argv[2] === PROGRAM && isMain()) void serve()
