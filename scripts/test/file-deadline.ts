/**
 * Ends a test file that hangs. The timeouts of `node:test` apply only to tests and hooks, from within the file's
 * process. They do not end a process that has leaked a listener or a child, or whose main thread is blocked.
 */
import type { ChildProcess } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { readFileSync } from 'node:fs'
import { type RunOptions, run } from 'node:test'
import type { TestEvent } from 'node:test/reporters'
import { attempt } from '../../src/base/attempt.ts'
import { hasExited } from '../../src/host/process/platform/kill.ts'
import { childTree, type TreeSpec } from '../../src/host/process/platform/process-tree.ts'

/**
 * The deadline of each file in a run of several. gate.test.ts compares that of the gate with the recorded times. The
 * other exceeds the longest timeout of a suite, and twice the 40 minutes that the walk on real processes takes.
 */
export const FILE_TIMEOUT_MS = { gate: 600_000, other: 5_400_000 }

/** The failure of a file that was still running at its deadline. */
export class FileTimeout extends Error {}

/**
 * Runs one file and yields its events. At the deadline, its process tree is killed, and the file fails with a
 * `FileTimeout` that lists the processes and the unfinished tests.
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
    const processes = child === undefined ? [] : killAndDescribe(child)
    const unfinished = unfinishedTests(seen).filter((name) => name !== file)
    const lines = [
      'the file timed out, and was killed.',
      `Unfinished tests: ${unfinished.join('; ') || 'none'}.`,
      `Processes: ${processes.join('; ') || 'none found'}.`,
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

/** @returns a description of each killed process, with the child first */
function killAndDescribe(child: ChildProcess): string[] {
  let descriptions: string[] = []
  const onSeen = ({ members = [] }: TreeSpec) => {
    descriptions = members.map(({ pid }) => describeProcess(pid))
  }
  // After its exit, another process may have its ID.
  if (!hasExited(child)) childTree(child, undefined, onSeen).signal('SIGKILL')
  // An orphan that has inherited these pipes would keep the runner alive.
  for (const stream of child.stdio) stream?.destroy()
  return descriptions
}

/** Its ID and, on Linux, its name and the kernel function in which it sleeps. */
function describeProcess(pid: number): string {
  const read = (name: string) => attempt(() => readFileSync(`/proc/${pid}/${name}`, 'utf8').trim()) ?? []
  return [pid, ...['comm', 'wchan'].flatMap(read)].join(' ')
}
