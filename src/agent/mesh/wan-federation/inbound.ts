/** Hands WAN gossip that arrives on the server port, through mesh gateways, to the WAN pool. */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import type { SecureConn } from '../../../host/tls/secure-conn.ts'
import { PacketFrameReader } from '../../../wire/gossip/packet-frames.ts'
import type { GossipPool } from '../../network/gossip/gossip.ts'
import { GOSSIP_STREAM } from '../../network/rpc/protocols.ts'
import type { AgentTls } from '../../network/tls/tls.ts'

/** Timeout of the next complete packet, as in Consul. */
const IDLE_MS: Millis = 120_000

export interface InboundDeps {
  host: Pick<Host, 'now'>
  tls: Pick<AgentTls, 'isServer'>
  /** Undefined if the WAN pool is disabled. */
  pool: Pick<GossipPool, 'receivePacket' | 'acceptStream'> | undefined
  log: Log
}

export function acceptGossip({ host, tls, pool, log }: InboundDeps, conn: SecureConn): void {
  function reject(reason: string): void {
    log.warn(`rejected WAN gossip: ${reason}`, { conn: `from=${joinHostPort(conn.remote.host, conn.remote.port)}` })
    conn.destroy()
  }
  if (pool === undefined) reject('the WAN pool is disabled (ports.serf_wan)')
  else if (!tls.isServer(conn)) reject('not a server certificate')
  else if (conn.protocol === GOSSIP_STREAM) pool.acceptStream(conn)
  else {
    const reader = new PacketFrameReader()
    conn.deadline(host.now() + IDLE_MS)
    conn.open({
      data(chunk) {
        let packets: Uint8Array[]
        try {
          packets = reader.feed(chunk)
        } catch (error) {
          return reject(messageOf(error))
        }
        if (packets.length > 0) conn.deadline(host.now() + IDLE_MS)
        for (const packet of packets) pool.receivePacket(packet, conn.remote)
      },
      end: () => conn.destroy(),
      close() {},
    })
  }
}
