/** Tells a server with a backlog of TLS handshakes whether its clients would be served sooner elsewhere. */
import type { Millis } from '../../../base/text/units.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import { type ServerInfo, serverInfo } from '../../../core/gossip/servers.ts'
import type { Pool } from '../../network/rpc/pool.ts'

/** A server that responds later is not idle. */
const TIMEOUT_MS: Millis = 500

/** @param others the other servers of this datacenter */
export async function hasIdleServer(pool: Pick<Pool, 'call'>, others: readonly SerfMember[]): Promise<boolean> {
  const isIdle = ({ address }: ServerInfo) =>
    pool.call(address, 'Status.RaftStats', {}, { timeoutMs: TIMEOUT_MS }).then(
      ({ Condition, WaitingHandshakes }) => Condition?.Degraded === '' && Condition.KnownLeader && !WaitingHandshakes,
      () => false,
    )
  const alive = others.flatMap((member) => (member.status === 'alive' && serverInfo(member)) || [])
  // Consul and earlier releases do not report their backlog.
  const candidates = alive.filter(({ sendsNotices, restarting }) => sendsNotices && !restarting)
  return (await Promise.all(candidates.map(isIdle))).includes(true)
}
