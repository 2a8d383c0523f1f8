/** Something that only some plans switch on, with its own settings, steps and judges. */
import type { Action } from '../plan.ts'
import type { Steps } from '../steps/step.ts'
import type { Judge, Walk } from '../walk.ts'

export interface Feature {
  /** The share of the seeds that have it. */
  chance: number
  /**
   * It is drawn only with this feature, and `chance` is its share of those seeds. It takes its own random numbers, so
   * that the plans without it do not depend on it.
   */
  extends?: string
  /** Makes the drawn plans longer by this many steps. */
  extraSteps?: number
  /** Whether Consul has all that it needs. */
  isPortable?: boolean
  /** The features that are not drawn if this one is required. */
  excludes?: string[]
  /** Runs before the first agent starts. */
  prepare?(walk: Walk): void
  /** Runs once the cluster has formed. */
  begin?(walk: Walk): Promise<unknown>
  /** @returns why the action must be skipped, if the feature rules it out */
  obstacle?(walk: Walk, action: Action): Promise<string | undefined>
  steps?: Steps
  judges?: Record<string, Judge>
}
