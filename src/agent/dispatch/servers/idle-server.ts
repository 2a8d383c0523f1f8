/** Tells a server with a backlog of TLS handshakes whether its clients would be served sooner elsewhere. */
import type { Millis } from '../../../base/text/units.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import { type ServerInfo, serverInfo } from '../../../core/gossip/servers.ts'
import { serverStatus } from '../../../model/cluster/server-status.ts'
import type { ServerStats } from '../../../model/cluster/status.ts'
import type { Pool } from '../../network/rpc/pool.ts'

/** A server that responds later is not idle. */
const TIMEOUT_MS: Millis = 500
/** Any server has a few handshakes waiting now and then. */
const WAITING_MAX = 8
/** A queue that is shorter by this factor is worth a dial. In a crowd, all are about as long. */
const SHORTER_FACTOR = 4

/**
 * Consul and earlier releases do not report their backlog, so they count as idle if they respond in time.
 * @param others the other servers of this datacenter
 * @param own without a leader, the others need none either
 */
export async function hasIdleServer(
  pool: Pick<Pool, 'call'>,
  others: readonly SerfMember[],
  own: { knowsLeader: boolean; waitingHandshakes: number },
): Promise<boolean> {
  const waitingMax = Math.max(WAITING_MAX, own.waitingHandshakes / SHORTER_FACTOR)
  function isIdle(stats: ServerStats): boolean {
    const { degraded, knownLeader } = serverStatus(stats, 0)
    return degraded === '' && (knownLeader || !own.knowsLeader) && (stats.WaitingHandshakes ?? 0) <= waitingMax
  }
  const ask = ({ address }: ServerInfo) =>
    pool.call(address, 'Status.RaftStats', {}, { timeoutMs: TIMEOUT_MS }).then(isIdle, () => false)
  const alive = others.flatMap((member) => (member.status === 'alive' && serverInfo(member)) || [])
  return (await Promise.all(alive.filter(({ restarting }) => !restarting).map(ask))).includes(true)
}
