/** Judges the results of one external check: consul-esm's thresholds, and a second checker's word for a failure. */
import type { CheckerSettings } from '../../model/catalog/agentless.ts'
import type { CheckStatus } from '../../model/catalog/health.ts'

/** `unconfirmed`: the check would be critical if another checker agreed. */
export type Verdict = 'same' | 'below-threshold' | 'unconfirmed' | 'change'

export type Thresholds = Pick<CheckerSettings, 'PassingThreshold' | 'CriticalThreshold'>

export class Tally {
  #failures = 0
  #successes = 0
  /** The checker of the last result, if that was a failure. */
  failedAt: string | undefined
  /** The last two results were failures at different checkers, or there is no second one. */
  isConfirmed = false

  /** @param isAlone no other checker can run the check */
  add(stored: string, status: CheckStatus, checker: string, settings: Thresholds, isAlone: boolean): Verdict {
    const hasFailed = status === 'critical'
    this.isConfirmed = hasFailed && (isAlone || (this.failedAt !== undefined && this.failedAt !== checker))
    this.failedAt = hasFailed ? checker : undefined
    if (status === stored) {
      this.#failures = Math.max(0, this.#failures - 1)
      this.#successes = Math.max(0, this.#successes - 1)
      return 'same'
    }
    if (!hasFailed) {
      this.#successes = Math.min(this.#successes, settings.PassingThreshold) + 1
      return this.#successes > settings.PassingThreshold ? 'change' : 'below-threshold'
    }
    this.#failures = Math.min(this.#failures, settings.CriticalThreshold) + 1
    if (this.#failures <= settings.CriticalThreshold) return 'below-threshold'
    return this.isConfirmed ? 'change' : 'unconfirmed'
  }

  /** The stored status has changed. */
  reset(): void {
    this.#failures = 0
    this.#successes = 0
  }
}
