/** Starts the processes under test, and reads their CPU time and memory from Linux's /proc. */
import type { ChildProcess } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import type { Disposables } from '../../src/base/disposables.ts'
import { Launched } from '../../test/support/launch.ts'
import { residentMb } from '../targets.ts'

const MS_PER_TICK = 10
const POLL_MS = 50
const OUTPUT_CHARS_MAX = 4000

export interface Process {
  /** Its name in reports, for example "server" or "client". */
  role: string
  pid: number
  child: ChildProcess
  /** Polls `check` until it returns true. Throws, with the process's output, after an exit or a timeout. */
  until(what: string, check: () => Promise<boolean>): Promise<void>
}

/** Starts a process that is killed with `disposables`, or when the benchmark exits. */
export function startProcess(
  disposables: Disposables,
  role: string,
  [command, ...args]: string[],
  ipc = false,
): Process {
  const { child, kill, until } = new Launched(command!, args, {
    channel: ipc ? 'ipc' : undefined,
    outputCharsMax: OUTPUT_CHARS_MAX,
  })
  if (child.pid === undefined) throw new Error(`cannot start ${command}`)
  disposables.defer(() => kill())
  return { role, pid: child.pid, child, until: (what, check) => until(`${what} (${role})`, check, { pollMs: POLL_MS }) }
}

/**
 * Parses /proc/PID/stat.
 * @returns user and system time, of the process itself and of the children that it has reaped
 */
export function parseStat(stat: string): { ownMs: number; reapedMs: number } {
  // The command name is in parentheses, and may contain any character.
  const fields = stat.slice(stat.lastIndexOf(') ') + 2).split(' ')
  const sumAt = (at: number) => (Number(fields[at]) + Number(fields[at + 1])) * MS_PER_TICK
  return { ownMs: sumAt(11), reapedMs: sumAt(13) }
}

/** CPU time of all threads of the process and of its descendants. */
export function treeCpuMs(pid: number): number {
  return sumOverTree(pid, (member) => {
    const { ownMs, reapedMs } = parseStat(readFileSync(`/proc/${member}/stat`, 'utf8'))
    return ownMs + reapedMs
  })
}

/** The same with the scheduler's resolution, for light loads. Threads and children that have exited are left out. */
export function preciseCpuMs(pid: number): number {
  const threadNs = (member: number, thread: string) =>
    unlessExited(() => Number.parseInt(readFileSync(`/proc/${member}/task/${thread}/schedstat`, 'utf8'), 10)) ?? 0
  const processNs = (member: number) =>
    readdirSync(`/proc/${member}/task`).reduce((sum, thread) => sum + threadNs(member, thread), 0)
  return sumOverTree(pid, processNs) / 1e6
}

export function mainThreadCpuMs(pid: number): number {
  return parseStat(readFileSync(`/proc/${pid}/task/${pid}/stat`, 'utf8')).ownMs
}

/** Sum of VmRSS of the process and its descendants. Pages that they share count once for each. */
export function treeResidentMb(pid: number): number {
  return sumOverTree(pid, (member) => residentMb(member).all)
}

/** Sum of RssAnon, the resident memory that no file backs, of the process and its descendants. */
export function treePrivateMb(pid: number): number {
  return sumOverTree(pid, (member) => residentMb(member).anonymous)
}

/** Sum of VmHWM, the highest VmRSS since the start, of the process and its descendants. */
export function treePeakMb(pid: number): number {
  const peakKb = (member: number) =>
    Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${member}/status`, 'utf8'))?.[1] ?? 0)
  return sumOverTree(pid, peakKb) / 1024
}

function sumOverTree(pid: number, measure: (pid: number) => number): number {
  const children = readdirSync(`/proc/${pid}/task`)
    .flatMap(
      (thread) => unlessExited(() => readFileSync(`/proc/${pid}/task/${thread}/children`, 'utf8').match(/\d+/g)) ?? [],
    )
    .map((child) => unlessExited(() => sumOverTree(Number(child), measure)) ?? 0)
  return children.reduce((sum, value) => sum + value, measure(pid))
}

/** Threads and children may exit between being listed and being read. */
function unlessExited<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}
