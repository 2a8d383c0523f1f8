/**
 * Tells what this thread is working on, so that its time can be attributed: a pause of the event loop to an operation
 * (host/process/stalls.ts), and every request to its caller (callers.ts). The state belongs to the thread, like the
 * event loop, and not to an agent.
 */
import type { Identity } from '../limits/fair-queue.ts'
import type { Millis } from '../text/units.ts'

export interface Activity {
  /** An endpoint, an RPC method or a command. It has nothing that a client has chosen. */
  readonly method: string
  /** The secret of the caller's token. */
  readonly token?: string | null
  /** Reading it resolves the token, so only work that has to wait does. */
  readonly identity?: Identity
  /** The caller's address. */
  readonly from?: string
  /** Tells apart the callers that share a token, and their kinds of request. */
  readonly source?: string
  /** Called each time that the activity ends. */
  addTime?(ms: Millis): void
  /** Set for a watch: tells the record of use what it is still reading. */
  noteReads?: (() => void) | undefined
}

let current: Activity | undefined
let observer: ((ended: Activity | undefined) => void) | undefined

/** The activity lasts until the next one starts, or the current callback and its promise jobs have run. */
export function startActivity(activity: Activity | undefined): void {
  if (observer === undefined || activity === current) return
  const ended = current
  current = activity
  observer(ended)
}

/** For work that continues in a later callback, which passes the result to `startActivity`. */
export function currentActivity(): Activity | undefined {
  return current
}

/** @param onSwitch called at each change of the activity. Without it, none is tracked */
export function observeActivities(onSwitch: typeof observer): void {
  observer = onSwitch
  current = undefined
}
