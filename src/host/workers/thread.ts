/** Starts a worker thread that runs this same program, and measures a thread's load. */
import { statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { MessageChannel, Transferable } from 'node:worker_threads'
import type { Millis } from '../../base/text/units.ts'
import { threadClock } from '../clock.ts'
import { WORKER_MARKER } from './marker.ts'

/** Loaded on demand: most agents never start a thread. */
const threads = () => process.getBuiltinModule('node:worker_threads')

/** The asset of the single executable that holds its entry script. */
const ENTRY_ASSET = 'consul.cjs'

export interface Thread {
  /** Resolves when the thread has ended, with the error that ended it. */
  exited: Promise<Error | undefined>
  terminate(): void
}

export function newMessageChannel(): MessageChannel {
  return new (threads().MessageChannel)()
}

/**
 * @param script a file URL; ignored in the single executable
 * @throws if the script has changed since the process started, since its threads must run the same version
 */
export function startThread(script: string, data: unknown, transferList: Transferable[]): Thread {
  const { isSea, getAsset } = process.getBuiltinModule('node:sea')
  const { Worker } = threads()
  const options = {
    workerData: { data, clock: threadClock.memory },
    transferList,
    argv: [WORKER_MARKER],
    name: 'reads',
  }
  const worker = isSea()
    ? new Worker(getAsset(ENTRY_ASSET, 'utf8'), { ...options, eval: true })
    : new Worker(unchanged(fileURLToPath(script)), { ...options, execArgv: inheritedFlags() })
  let failure: Error | undefined
  worker.on('error', (error: Error) => {
    failure = error
  })
  return {
    exited: new Promise((resolve) => worker.once('exit', () => resolve(failure))),
    terminate: () => void worker.terminate(),
  }
}

/** Uses ctime, because package managers preserve the mtime of the files that they install. */
function unchanged(path: string): string {
  if (statSync(path).ctimeMs <= performance.timeOrigin) return path
  throw new Error('the program was replaced on disk: restart the agent')
}

/** An embedding program's other flags, such as `--import` and `--eval`, are not meant for our threads. */
function inheritedFlags(): string[] {
  return process.execArgv.filter((flag) => /^--(?:disable-warning=|no-warnings$|cpu-prof)/.test(flag))
}

/**
 * Adopts the parent's clock.
 * @returns the data that `startThread` was given; undefined unless it started this thread
 */
export function joinParent(): unknown {
  const start = process.argv[2] === WORKER_MARKER ? threads().workerData : null
  if (start === null) return undefined
  threadClock.join(start.clock)
  return start.data
}

/** @returns a function that gives the time for which this thread's event loop was busy since its previous call */
export function busyMeter(): () => Millis {
  let previous = performance.eventLoopUtilization().active
  return () => {
    const { active } = performance.eventLoopUtilization()
    const busyMs = active - previous
    previous = active
    return busyMs
  }
}
