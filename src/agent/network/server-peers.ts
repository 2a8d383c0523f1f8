/** Tells the connections of other servers, of any datacenter, from those of client agents and other callers. */
import type { Conn } from '../../host/host.ts'
import type { SecureConn } from '../../host/tls/secure-conn.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { AgentTls } from './tls/tls.ts'

interface Member {
  addr: string
  tags: Readonly<Record<string, string>>
}

/** Where servers' certificates are verified, only they count. Otherwise a server's gossip address does. */
export function serverPeers(
  config: Pick<RuntimeConfig, 'tls'>,
  tls: Pick<AgentTls, 'isServer'>,
  members: () => readonly Member[],
): (conn: Conn, secured: SecureConn | undefined) => boolean {
  const { verifyIncoming, verifyServerHostname } = config.tls.internalRpc
  return ({ remote }, secured) => {
    if (secured !== undefined && tls.isServer(secured)) return true
    if (verifyIncoming && verifyServerHostname) return false
    return members().some(({ addr, tags }) => addr === remote.host && tags.role === 'consul')
  }
}
