/**
 * Graceful leave of a server. It leaves gossip, and the leader then removes it from Raft. A leader first transfers
 * leadership, to avoid an election timeout; if that fails, it removes itself. Source: agent/consul/server.go (Leave).
 */
import { formatGoDuration } from '../../base/go-duration.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Millis, NANOS_PER_MS } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'
import { sleep } from '../../host/sleep.ts'
import type { Replica } from './replica.ts'

/** How long to wait for our removal; Consul's `raftRemoveGracePeriod`. */
const REMOVAL_TIMEOUT_MS = 5_000
const REMOVAL_POLL_MS = 50

export interface LeaveDeps {
  host: Pick<Host, 'now' | 'wake'>
  raft: { id: string; replica: Pick<Replica, 'status' | 'role' | 'change' | 'transfer'> }
  leaveGossip(): Promise<void>
  /** Makes requests that would wait here for a leader fail, so that callers try another server. */
  stopHoldingRequests(): void
  /** How long to keep serving RPCs for agents that have not yet learned of the leave; 0 to skip. */
  drainMs: Millis
  log: Log
}

export async function leaveRaft(deps: LeaveDeps): Promise<void> {
  const { host, raft, leaveGossip, stopHoldingRequests, drainMs, log } = deps
  const { id, replica } = raft
  const { servers } = replica.status().configuration
  const hasOtherVoter = servers.some((server) => server.id !== id && server.suffrage === 'voter')
  const isLeader = replica.role().leading && !(hasOtherVoter && (await transferLeadership()))
  if (isLeader && hasOtherVoter) {
    await replica.change({ kind: 'remove', id }).catch((error: Error) => {
      log.error('failed to remove ourself as raft peer', { error: error.message })
    })
  }
  await leaveGossip()
  stopHoldingRequests()
  if (drainMs > 0) {
    log.info('Waiting to drain RPC traffic', { drain_time: formatGoDuration(drainMs * NANOS_PER_MS) })
    await sleep(host, drainMs)
  }
  if (isLeader || servers.length < 2) return
  // We count towards the quorum until the leader has removed us.
  const until = host.now() + REMOVAL_TIMEOUT_MS
  const listed = () => replica.status().configuration.servers.some((server) => server.id === id)
  while (listed() && host.now() < until) {
    await sleep(host, REMOVAL_POLL_MS)
  }
  if (listed()) log.warn('failed to leave raft configuration gracefully, timeout')

  async function transferLeadership(): Promise<boolean> {
    try {
      await replica.transfer()
      return true
    } catch (error) {
      log.warn('failed to transfer leadership', { error: messageOf(error) })
      return false
    }
  }
}
