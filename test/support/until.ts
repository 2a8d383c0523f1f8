/** Polling helper for conditions that have no event to await. */

const POLL_MS = 50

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
