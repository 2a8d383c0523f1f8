/**
 * Recognizes the servers of another cluster that has no cluster ID, such as one of Consul. A cluster has one leader, so
 * a second one that is no peer leads another. Without leaders nobody counts as a stranger, so no mistake can last.
 */
import type { Instant, Millis, ServerId } from '../../base/text/units.ts'
import type { Raft } from '../../core/raft/raft.ts'

/** Bridges an election. */
const RECENT_MS: Millis = 15_000

/** @param addressOf a peer's address in gossip, which may be newer than that in the Raft configuration */
export function strangerCheck(
  host: { now(): Instant },
  raft: Pick<Raft, 'status' | 'quorumAt'>,
  addressOf: (id: ServerId) => string | undefined,
): (address: string) => boolean {
  /**
   * The last address that was let in for lack of a leader. Its own requests must not then count against it. That ends
   * when they no longer would, or when another server leads.
   */
  let admitted: { address: string; lastRequestAt: Instant } | undefined
  return (address) => {
    const now = host.now()
    const { leader, configuration } = raft.status(now)
    const hasOtherLeader = leader !== null && leader.address !== admitted?.address
    if (admitted !== undefined && (hasOtherLeader || now - admitted.lastRequestAt >= RECENT_MS)) admitted = undefined
    if (admitted?.address === address) {
      admitted.lastRequestAt = now
      return false
    }
    // A server that is catching up may not have its leader in the configuration yet.
    if (leader?.address === address || leader?.id === '') return false
    if (configuration.servers.some((peer) => peer.address === address || addressOf(peer.id) === address)) return false
    if (now - (raft.quorumAt(now) ?? Number.NEGATIVE_INFINITY) < RECENT_MS) return true
    admitted = { address, lastRequestAt: now }
    return false
  }
}
