/**
 * Wraps a host so that its connections to servers use TLS when the configuration requires it, transparently for the
 * caller. The expected certificate name depends on the server's datacenter, which is looked up in gossip.
 */
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { type ServerInfo, serverInfo } from '../../../core/gossip/servers.ts'
import type { Address, Conn, Host } from '../../../host/host.ts'
import { dialFrom } from '../../../host/net/source-address.ts'
import type { ServerDialer } from '../rpc/protocols.ts'
import { awaitAdmission, type Preamble, PreambleRefused, SentAway } from '../rpc/queued-dial.ts'
import type { AgentTls } from './tls.ts'

/** Default timeout of the handshake, and of the dial before it. */
const HANDSHAKE_MS = 10_000
/** A client that is back at a server so soon has failed at the others, which only that server may be able to reach. */
const RETURN_MS: Millis = 30_000

export interface PeersHostDeps {
  host: Host
  tls: Pick<AgentTls, 'secure'>
  datacenter: string
  /** The source of connections within the datacenter. Other datacenters may be behind another interface. */
  bindAddr: string
  /** The known members of all datacenters. Omit it to dial only this datacenter's servers. */
  members?(): readonly SerfMember[]
  /** The servers of this datacenter. Set on a client agent, which may have to wait for its handshake. */
  ownServers?(): readonly SerfMember[]
}

/** @returns a host whose `dial` is only for connections to servers */
export function peersHost({
  host,
  tls,
  datacenter,
  bindAddr,
  members,
  ownServers,
}: PeersHostDeps): Host & ServerDialer {
  const dialLocal = dialFrom(host, bindAddr)
  /** By address. */
  const sentAwayAt = new Map<string, Instant>()

  function datacenterAt(address: string): string {
    const hasAddress = (server: ServerInfo | undefined) => server?.address === address
    const target = members?.().find((member) => hasAddress(serverInfo(member)))
    return target?.tags.dc ?? datacenter
  }

  function knowsPreamble(to: Address): boolean {
    const address = joinHostPort(to.host, to.port)
    const servers = ownServers?.().flatMap((member) => serverInfo(member) ?? []) ?? []
    return servers.some((server) => server.address === address && server.sendsNotices)
  }

  async function dial(
    to: Address,
    timeoutMs: Millis = HANDSHAKE_MS,
    preamble?: Preamble & { stays: boolean },
  ): Promise<Conn> {
    const target = datacenterAt(joinHostPort(to.host, to.port))
    const conn = await (target === datacenter ? dialLocal(to, timeoutMs) : host.dial(to, timeoutMs))
    conn.deadline(host.now() + timeoutMs)
    const secured = await tls.secure(conn, target, preamble && (() => awaitAdmission(host, conn, preamble, timeoutMs)))
    conn.deadline(null)
    return secured
  }

  return {
    ...host,
    dial: (to, timeoutMs) => dial(to, timeoutMs),
    dialQueued(to, timeoutMs, preamble) {
      if (!knowsPreamble(to)) return dial(to, timeoutMs)
      const address = joinHostPort(to.host, to.port)
      for (const [each, at] of sentAwayAt) if (host.now() - at > RETURN_MS) sentAwayAt.delete(each)
      return dial(to, timeoutMs, { ...preamble, stays: sentAwayAt.has(address) }).catch((error: unknown) => {
        if (error instanceof SentAway) sentAwayAt.set(address, host.now())
        if (!(error instanceof PreambleRefused)) throw error
        return dial(to, timeoutMs)
      })
    },
  }
}
