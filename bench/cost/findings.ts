/** What the search reports, and its bounds. */

export const MB = 2 ** 20
/** The longest pause of an agent's main thread, in CPU time: half of the shortest leader lease. */
export const PAUSE_MS_MAX = 250

export interface Finding {
  /**
   * `growth` is worse than linear. `retained` memory stays after the client has gone, and `held` memory is taken while
   * it is connected. An `exception` was logged, or kept an operator's request from succeeding.
   */
  kind: 'crash' | 'freeze' | 'exception' | 'pause' | 'growth' | 'retained' | 'held'
  /** The case or load, as `--only` selects it. */
  id: string
  detail: string
}

export type Report = (finding: Finding) => void

export const formatBytes = (bytes: number) =>
  bytes >= MB ? `${(bytes / MB).toFixed(1)} MB` : `${(bytes / 1024).toFixed(1)} kB`
