/**
 * Tells what this thread is working on, so that a pause of the event loop can be attributed (host/process/stalls.ts).
 * The state belongs to the thread, like the event loop, and not to an agent.
 */

export interface ActivityDetails {
  /** An endpoint, an RPC method or a command. It has nothing that a client has chosen. */
  name: string
  /** The secret of the caller's token. */
  token?: string | undefined
  /** The caller's address. */
  from?: string | undefined
}

/** Only called after a pause, so a request pays nothing for its description. */
export type Activity = () => ActivityDetails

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
