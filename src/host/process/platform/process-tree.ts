/**
 * Process trees. Killing a shell leaves its children running, so they are signalled too. Descendants are read from
 * /proc on Linux, and found by `taskkill` on Windows; on other systems the tree holds only the root.
 */
import type { ChildProcess } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { attempt } from '../../../base/attempt.ts'
import { backoffMs } from '../../../base/time/backoff.ts'
import { killTree } from './kill.ts'
import { isWindows } from './os.ts'

/** Polling interval: there is no exit notification for processes that are not our children. */
const POLL_INTERVAL_MS = 50

export interface ProcessTree {
  /** Signals the processes that are running now. Windows has no signals: there it kills them. */
  signal(signal: NodeJS.Signals): void
  /** @returns whether all processes have exited in that time */
  exited(withinMs: number): Promise<boolean>
}

/** Identifies a tree, also to another process. */
export interface TreeSpec {
  /** The processes that are known to belong to it. */
  members?: readonly ProcessRef[] | undefined
  marker?: Marker | undefined
}

interface ProcessRef {
  pid: number
  /** Start time in clock ticks since boot, to detect PID reuse. Undefined without /proc. */
  startTime: string | undefined
}

/**
 * Finds the processes whose parent has exited, by a variable that they have inherited. A daemon leaves the session, and
 * thereby the tree.
 */
interface Marker {
  /** `NAME=value` */
  variable: string
  session: number | undefined
}

interface ProcessInfo extends ProcessRef {
  parent: number
  session: number
  /** Whether another process group is in the foreground of its terminal. */
  isInBackground: boolean
  hasExited: boolean
}

export const refOf = (pid: number): ProcessRef => ({ pid, startTime: infoOf(pid)?.startTime })

/** Whether this process is a background job of its terminal. False without /proc. */
export const isInBackground = (): boolean => infoOf(process.pid)?.isInBackground ?? false

/** For the children of this process that get the variable. */
export const markerOf = (variable: string): Marker => ({ variable, session: infoOf(process.pid)?.session })

/** Call it as soon as the child has started. */
export function childTree(child: ChildProcess, marker?: Marker, onSeen?: (tree: TreeSpec) => void): ProcessTree {
  if (isWindows) return { signal: () => void killTree(child), exited: () => killTree(child).then(() => true) }
  return processTree({ members: [refOf(child.pid!)], marker }, onSeen)
}

/**
 * A process that was once seen in the tree stays in it, even if its parent exits.
 * @param onSeen gets the tree at the start, and after each search. A signal may orphan members, so it comes afterwards.
 */
export function processTree({ members = [], marker }: TreeSpec, onSeen?: (tree: TreeSpec) => void): ProcessTree {
  onSeen?.({ members, marker })

  function refresh(): readonly ProcessRef[] {
    const all = allProcesses()
    const found = new Map(members.filter(isRunning).map((member) => [member.pid, member]))
    for (const each of all) if (marker !== undefined && isMarked(each, marker)) found.set(each.pid, each)
    // The iteration includes the entries that it adds.
    for (const pid of found.keys()) for (const each of all) if (each.parent === pid) found.set(each.pid, each)
    members = [...found.values()]
    onSeen?.({ members, marker })
    return members
  }

  return {
    signal(signal) {
      // A process may have just exited, or belong to another user.
      for (const { pid } of refresh()) attempt(() => process.kill(pid, signal))
    },
    exited: (ms) => pollUntil(() => !members.some(isRunning) && refresh().length === 0, ms),
  }
}

/** Whether the process has a handler for the signal. Undefined without /proc. */
export function catchesSignal(pid: number, signalNumber: number): boolean | undefined {
  const mask = /^SigCgt:\s(\w+)$/m.exec(read(`/proc/${pid}/status`) ?? '')?.[1]
  return mask === undefined ? undefined : ((BigInt(`0x${mask}`) >> BigInt(signalNumber - 1)) & 1n) === 1n
}

async function pollUntil(isDone: () => boolean, withinMs: number): Promise<boolean> {
  const deadline = performance.now() + withinMs
  for (let polls = 1; !isDone(); polls++) {
    if (performance.now() >= deadline) return false
    await delay(backoffMs({ firstMs: 1, maxMs: POLL_INTERVAL_MS }, polls))
  }
  return true
}

function isRunning({ pid, startTime }: ProcessRef): boolean {
  const info = infoOf(pid)
  // The system may lack /proc, or hide a program like sudo there.
  if (info === undefined) return attempt(() => process.kill(pid, 0)) === true
  return !info.hasExited && info.startTime === startTime
}

function isMarked({ pid, session }: ProcessInfo, marker: Marker): boolean {
  return session === marker.session && (read(`/proc/${pid}/environ`)?.split('\0').includes(marker.variable) ?? false)
}

/** The `children` files would be cheaper, but each has only those of one thread, and not every kernel has them. */
function allProcesses(): ProcessInfo[] {
  const names = attempt(() => readdirSync('/proc')) ?? []
  const all = names.flatMap((name) => (/^\d+$/.test(name) ? (infoOf(Number(name)) ?? []) : []))
  return all.filter(({ hasExited }) => !hasExited)
}

/** Source: proc_pid_stat(5). */
function infoOf(pid: number): ProcessInfo | undefined {
  // The command name is in parentheses and may contain any character. The state is the first field after it.
  const line = read(`/proc/${pid}/stat`)
  const fields = line?.slice(line.lastIndexOf(')') + 2).split(' ')
  if (fields === undefined) return undefined
  // A process whose main thread has exited is a zombie too.
  const hasExited = fields[0] === 'Z' && Number(fields[17]) <= 1
  const isInBackground = Number(fields[5]) > 0 && fields[5] !== fields[2]
  return {
    pid,
    parent: Number(fields[1]),
    session: Number(fields[3]),
    startTime: fields[19],
    isInBackground,
    hasExited,
  }
}

function read(path: string): string | undefined {
  return attempt(() => readFileSync(path, 'latin1'))
}
