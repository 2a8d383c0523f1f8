/** Runs the tasks of subscriptions in time slices. */
import type { OnException } from '../../base/containment.ts'
import { type EventLoop, schedulerOf } from '../../host/scheduler.ts'

export type Steps = Iterator<unknown>

/** Schedules a task, which then runs to completion. If a step throws, `onException` ends the task's subscriptions. */
export type Schedule = (task: Steps, onException: OnException) => void

export function makeSlices(host: EventLoop): Schedule {
  const scheduler = schedulerOf(host)
  return (steps, onException) => scheduler.start('streams', steps, onException)
}
