/**
 * What the checkers of a run share. Each starts its applications, and returns a function that judges them at the end.
 */
import type { Millis } from '../../../src/base/text/units.ts'
import type { Allowance } from './allowance.ts'
import type { Cluster } from './cluster.ts'
import type { Versions } from './versions.ts'

export interface Run {
  cluster: Cluster
  allowance: Allowance
  versions: Versions
  /** Records a duration for the report, which shows the longest of each name. */
  measure(name: string, ms: Millis): void
}

export type Checker = (run: Run) => Promise<() => void | Promise<void>>
