/**
 * Ends a test file that hangs. The timeouts of `node:test` apply only to tests and hooks, from within the file's
 * process. They do not end a process that has leaked a listener or a child, or whose main thread is blocked.
 */
import { type ChildProcess, spawnSync } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type RunOptions, run } from 'node:test'
import type { TestEvent } from 'node:test/reporters'

const PS_TIMEOUT_MS = 30_000

/** The failure of a file that was still running at its deadline. */
export class FileTimeout extends Error {}

interface ProcessInfo {
  pid: number
  parent: number
  /** Its state, the kernel function in which it sleeps, and its name. */
  description: string
}

/**
 * Runs one file and yields its events. At the deadline, its process and all descendants are killed, and the file fails
 * with a `FileTimeout` that lists them and its unfinished tests.
 */
export async function* runUntil(deadline: AbortSignal, file: string, options: RunOptions): AsyncGenerator<TestEvent> {
  const cancellation = new AbortController()
  const seen: TestEvent[] = []
  let child: ChildProcess | undefined

  // `run` does not reveal the process that it starts.
  function onProcess(message: unknown): void {
    const created = (message as { process: ChildProcess }).process
    created.once('spawn', () => {
      if (created.spawnargs.at(-1) === file) child = created
    })
  }

  function onDeadline(): void {
    const processes = child === undefined ? [] : killTree(child)
    const unfinished = unfinishedTests(seen).filter((name) => name !== file)
    const lines = [
      'the file timed out, and was killed.',
      `Unfinished tests: ${unfinished.join('; ') || 'none'}.`,
      `Processes: ${processes.map(({ description }) => description).join('; ') || 'none found'}.`,
    ]
    cancellation.abort(new FileTimeout(lines.join('\n')))
  }

  subscribe('child_process', onProcess)
  deadline.addEventListener('abort', onDeadline)
  try {
    const events: AsyncIterable<TestEvent> = run({ ...options, files: [file], signal: cancellation.signal })
    for await (const event of events) {
      seen.push(event)
      yield event
    }
    if (cancellation.signal.aborted) yield* unreportedFailures(seen)
  } finally {
    unsubscribe('child_process', onProcess)
    deadline.removeEventListener('abort', onDeadline)
  }
}

function unfinishedTests(events: readonly TestEvent[]): string[] {
  const names: string[] = []
  for (const { type, data } of events) {
    if (type === 'test:dequeue') names.push(data.name)
    else if (type === 'test:complete' && names.includes(data.name)) names.splice(names.lastIndexOf(data.name), 1)
  }
  return names
}

/** `test:fail` comes in the order of declaration, so a test that failed behind a hanging one has none yet. */
function* unreportedFailures(events: readonly TestEvent[]): Generator<TestEvent> {
  const reported = new Set(events.flatMap(({ type, data }) => (type === 'test:fail' ? data.name : [])))
  for (const { type, data } of events) {
    if (type !== 'test:complete' || reported.has(data.name)) continue
    const { error } = data.details
    if (error !== undefined) yield { type: 'test:fail', data: { ...data, details: { ...data.details, error } } }
  }
}

/** @returns the killed processes, with the child first. Without `ps`, only the child is killed, and none is listed. */
function killTree(child: ChildProcess): ProcessInfo[] {
  // After its exit, another process may have its ID.
  const isRunning = child.exitCode === null && child.signalCode === null
  const all = isRunning ? listProcesses() : []
  const tree = all.filter(({ pid }) => pid === child.pid)
  for (const { pid } of tree) {
    for (const each of all) if (each.parent === pid) tree.push(each)
    try {
      process.kill(pid, 'SIGKILL')
    } catch {
      // It has exited since it was listed.
    }
  }
  child.kill('SIGKILL')
  // An orphan that has inherited these pipes would keep the runner alive.
  for (const stream of child.stdio) stream?.destroy()
  return tree
}

function listProcesses(): ProcessInfo[] {
  const columns = ['pid', 'ppid', 'stat', 'wchan', 'comm'].flatMap((name) => ['-o', `${name}=`])
  const { stdout, error } = spawnSync('ps', ['-A', ...columns], { encoding: 'utf8', timeout: PS_TIMEOUT_MS })
  if (error !== undefined) return []
  return (stdout.match(/\S.*/g) ?? []).map((line) => {
    const [pid, parent, ...rest] = line.split(/\s+/)
    return { pid: Number(pid), parent: Number(parent), description: rest.join(' ') }
  })
}
