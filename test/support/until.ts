/** Polling helper for conditions that have no event to await. */

const POLL_MS = 50
const PAUSE_MS_MAX = 100
/** The share of its length by which a pause may prolong a wait. */
const OVERSHOOT = 0.1

/** The pause before the next poll. It grows with the wait, since each poll takes CPU time from what it waits for. */
export function pollPauseMs(waitedMs: number, minMs: number): number {
  return Math.max(minMs, Math.min(waitedMs * OVERSHOOT, PAUSE_MS_MAX))
}

/** Turns a step of the harness that hangs into an error which names it. The step itself goes on. */
export function withinDeadline<T>(what: string, ms: number, step: Promise<T>, diagnostics = () => ''): Promise<T> {
  return new Promise((done, fail) => {
    const timer = setTimeout(() => fail(new Error(`timed out waiting for: ${what}\n${diagnostics()}`)), ms).unref()
    step.then(done, fail).finally(() => clearTimeout(timer))
  })
}

/** Resolves once the condition is true. An error counts as false. */
export type Until = (what: string, condition: () => Promise<boolean>) => Promise<void>

/** @param diagnostics extra text for the timeout error, such as agent output */
export function makeUntil(waitMs: number, diagnostics: () => string = () => ''): Until {
  return async (what, condition) => {
    const end = Date.now() + waitMs
    while (!(await condition().catch(() => false))) {
      if (Date.now() > end) throw new Error(`timed out waiting for: ${what}\n${diagnostics()}`)
      await new Promise((done) => setTimeout(done, POLL_MS))
    }
  }
}
