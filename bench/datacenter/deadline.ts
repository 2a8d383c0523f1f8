/** Bounds all waits of a scenario. */
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../src/base/message-of.ts'
import { clockMs } from './clock.ts'

const POLL_MS = 200

export class Deadline {
  readonly #atMs: number

  constructor(timeoutMs: number) {
    this.#atMs = clockMs() + timeoutMs
  }

  get leftMs(): number {
    return Math.max(0, Math.ceil(this.#atMs - clockMs()))
  }

  /**
   * Polls until `attempt` neither throws nor returns false.
   * @param what completes "waiting for"
   */
  async until<T>(what: string, attempt: () => Promise<T | false>, pollMs = POLL_MS): Promise<T> {
    for (let cause = ''; ; await sleep(pollMs)) {
      try {
        const result = await attempt()
        if (result !== false) return result
      } catch (error) {
        cause = `: ${messageOf(error)}`
      }
      if (this.leftMs === 0) throw new Error(`timed out waiting for ${what}${cause}`)
    }
  }
}
