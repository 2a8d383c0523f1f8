/** A host's clocks and timers, moved by hand. */
import { setImmediate as settle } from 'node:timers/promises'
import type { Millis } from '../base/text/units.ts'
import { TimerQueue } from '../base/time/timer-queue.ts'
import { StepLog } from './wall-steps.ts'

export function manualClock() {
  const timers = new TimerQueue<() => unknown>()
  let now = 0
  let offsetMs = 0
  const wallSteps = new StepLog(0, (run) => timers.add(now, run))
  const clocks = {
    now: () => now,
    date: () => now + offsetMs,
    wallSteps,
    wake(at: number, run: () => void) {
      let isWanted = true
      timers.add(at, () => isWanted && run())
      return () => {
        isWanted = false
      }
    },
  }

  /** Runs the timers of this time, and after each what it has started. */
  async function advance(ms: Millis): Promise<void> {
    const end = now + ms
    await settle()
    for (let at = timers.next(); at !== undefined && at <= end; at = timers.next()) {
      now = Math.max(now, at)
      timers.takeDue(now)?.()
      await settle()
    }
    now = end
    await settle()
  }

  /** Moves only the wall clock, as the freeze of a virtual machine does. */
  function step(ms: Millis): Promise<void> {
    offsetMs += ms
    wallSteps.observe(++now, offsetMs)
    return advance(0)
  }

  return { clocks, advance, step }
}
