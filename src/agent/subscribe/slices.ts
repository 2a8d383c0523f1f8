/** A cooperative scheduler that interleaves long tasks in short time slices, so that none blocks the event loop. */
import type { OnException } from '../../base/containment.ts'
import type { Host } from '../../host/host.ts'

/** Length of a time slice. */
const SLICE_MS = 3
/**
 * Maximum steps per slice. The time limit alone is not enough: a step's writes cost about 40 µs each, but are flushed
 * only after the slice.
 */
const STEPS_MAX = 32
/** Maximum bytes sent per slice, since they too are flushed only after it. A 16 KiB chunk costs about 200 µs. */
const SENT_BYTES_MAX = 64 << 10
/** Steps that a task runs before the next task gets its turn. */
const STEPS_PER_TASK = 16

/** A task that runs in steps. A step may yield the number of bytes that it sent. */
export type Steps = Iterator<unknown>

/** Schedules a task, which then runs to completion. If a step throws, `onException` ends the task's subscriptions. */
export type Schedule = (task: Steps, onException: OnException) => void

export function makeSlices(host: Pick<Host, 'now' | 'soon'>): Schedule {
  const tasks: Task[] = []

  function run(): void {
    const until = host.now() + SLICE_MS
    let steps = 0
    let sent = 0
    const hasBudget = () => steps < STEPS_MAX && sent < SENT_BYTES_MAX && host.now() < until
    while (tasks.length > 0 && hasBudget()) {
      const task = tasks.shift()!
      let done = false
      for (const last = steps + STEPS_PER_TASK; steps < last && !done && hasBudget(); steps++) {
        const step = stepOf(task)
        done = step.done === true
        if (typeof step.value === 'number') sent += step.value
      }
      if (!done) tasks.push(task)
    }
    if (tasks.length > 0) host.soon(run)
  }

  return (steps, onException) => {
    if (tasks.push({ steps, onException }) === 1) host.soon(run)
  }
}

interface Task {
  steps: Steps
  onException: OnException
}

function stepOf({ steps, onException }: Task): IteratorResult<unknown> {
  try {
    return steps.next()
  } catch (error) {
    onException(error)
    return { done: true, value: undefined }
  }
}
