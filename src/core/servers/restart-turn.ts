/**
 * Decides whether the cluster can spare a server for a restart. A server first claims the turn, and then reads the
 * others' claims, so of two that try at once at least one sees the other. That needs no leader and no stored state.
 */
import { parseGoDuration } from '../../base/go/duration.ts'
import { type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import type { ServerStats } from '../../model/cluster/status.ts'

/** A server counts as current if its state is at most this old. */
const AGE_MS_MAX: Millis = 1_500
/** Consul reports no age. This is the default of its autopilot's `max_trailing_logs`. */
const TRAILING_ENTRIES_MAX = 250

export interface OtherServer {
  name: string
  isVoter: boolean
  /** Whether gossip has it as alive. */
  isAlive: boolean
  /** A stalled server responds with an error. */
  stats: ServerStats | 'error' | 'silent'
}

/** Whether a server leads, or follows the leader closely enough to commit entries without delay. */
export function isCurrent(stats: ServerStats, lastIndex = stats.LastIndex): boolean {
  const { Condition, DiskError, LastContact, LastIndex } = stats
  if (DiskError) return false
  if (Condition) {
    const { KnownLeader, Degraded, AgeMs, DiskMs } = Condition
    return KnownLeader && Degraded === '' && AgeMs !== null && Math.max(AgeMs, DiskMs) <= AGE_MS_MAX
  }
  const silentMs = (parseGoDuration(LastContact) ?? Number.POSITIVE_INFINITY) / NANOS_PER_MS
  return silentMs <= AGE_MS_MAX && lastIndex - LastIndex <= TRAILING_ENTRIES_MAX
}

/**
 * @param self `lastIndex` is the end of its log before it requested the others' stats
 * @returns why this server must not restart now
 */
export function turnObstacle(
  self: { isVoter: boolean; lastIndex: number },
  others: readonly OtherServer[],
): string | undefined {
  // Between two programs, a server cannot report its claim.
  const silent = others.find(({ stats, isAlive }) => stats === 'silent' && isAlive)
  if (silent !== undefined) return `the server ${silent.name} does not respond`
  const claimant = others.find(({ stats }) => typeof stats === 'object' && stats.Restarting)
  if (claimant !== undefined) return `the server ${claimant.name} is restarting, or waiting to`
  const voters = others.filter(({ isVoter }) => isVoter)
  if (!self.isVoter || voters.length === 0) return undefined
  const quorum = Math.floor((voters.length + 1) / 2) + 1
  const unfit = voters.filter(({ stats }) => typeof stats !== 'object' || !isCurrent(stats, self.lastIndex))
  if (voters.length - unfit.length >= quorum) return undefined
  const names = unfit.length === 0 ? '' : `; not healthy: ${unfit.map(({ name }) => name).join(', ')}`
  return `the cluster cannot spare this server: a quorum needs ${quorum} of its ${voters.length + 1} voters${names}`
}
