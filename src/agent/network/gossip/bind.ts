/** Binds a gossip pool's port for both UDP and TCP, failing with Consul's error messages. */

import { type Limit, limitReporter } from '../../../base/limits/limits.ts'
import { GOSSIP_STREAMS_MAX } from '../../../base/limits/table.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { GossipAddress } from '../../../core/gossip/serf.ts'
import type { Conn, Host, Listener, UdpPort } from '../../../host/host.ts'
import { withListenError } from '../../../host/net/listen-error.ts'
import type { PoolName } from './pool.ts'

const STREAMS: Limit = {
  name: 'gossip_max_streams',
  message: 'rejected gossip connection: too many are open; check what connects to the Serf port',
}
/** Attempts to find an ephemeral port that is free for both protocols. */
const PORT_TRIES = 20

export interface BindDeps {
  host: Pick<Host, 'listen' | 'udp' | 'now' | 'log' | 'metrics'>
  role: 'server' | 'client'
  pool: PoolName
  /** Port 0 selects a free port. */
  bind: GossipAddress
}

/** @throws an error with Consul's message, after closing anything that it opened */
export async function bindBoth(
  deps: BindDeps,
  receive: (bytes: Uint8Array, from: GossipAddress) => void,
  accept: (conn: Conn) => void,
): Promise<{ udp: UdpPort; tcp: Listener }> {
  const { host, bind } = deps
  const limits = { connectionsMax: GOSSIP_STREAMS_MAX, connectionsLimit: STREAMS, reportLimit: limitReporter(host) }
  for (let tries = 1; ; tries++) {
    const tcp = await withListenError('tcp', bind, host.listen(bind, accept, limits)).catch((error: unknown) => {
      throw startError(deps, 'TCP', error)
    })
    try {
      const at = { host: bind.host, port: tcp.address.port }
      const udp = await withListenError('udp', at, host.udp(at, receive))
      return { udp, tcp }
    } catch (error) {
      await tcp.close()
      if (bind.port !== 0 || tries >= PORT_TRIES) throw startError(deps, 'UDP', error)
    }
  }
}

function startError({ role, pool, bind }: BindDeps, protocol: 'TCP' | 'UDP', error: unknown): Error {
  const listener = `Failed to start ${protocol} listener on "${bind.host}" port ${bind.port}: ${messageOf(error)}`
  const transport = 'Failed to create memberlist: Could not set up network transport: failed to obtain an address: '
  const serf = role === 'server' ? `${pool.toUpperCase()} Serf` : `${pool} serf`
  const what = `Failed to start Consul ${role}: Failed to start ${serf}: ${pool === 'lan' ? transport : ''}`
  return new Error(what + listener, { cause: error })
}
