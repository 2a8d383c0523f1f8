/**
 * How a client selects the protocol of a connection to the server port: by the first byte, or by ALPN if it starts with
 * native TLS, as it must through mesh gateways.
 */
import type { Millis } from '../../../base/text/units.ts'
import type { Address, Conn, Host } from '../../../host/host.ts'
import { NOTICE_MS_MAX, type Preamble, type QueueListener } from './queued-dial.ts'

export const RPC_TYPES = {
  'consul/rpc-single': 0,
  'consul/raft': 1,
  'consul/rpc-multi': 4,
  'consul/rpc-snapshot': 5,
  'consul/rpc-grpc': 8,
}

export type RpcProtocol = keyof typeof RPC_TYPES

/** The first byte that is equivalent to an ALPN protocol. */
export const ALPN_RPC_TYPES: ReadonlyMap<string, number> = new Map(Object.entries(RPC_TYPES))

/** WAN gossip, which has no such byte. */
export const GOSSIP_PACKETS = 'consul/wan-gossip/packet'
export const GOSSIP_STREAM = 'consul/wan-gossip/stream'

export function isGossip(protocol: string): boolean {
  return protocol === GOSSIP_PACKETS || protocol === GOSSIP_STREAM
}

/** Connects through a mesh gateway. @returns undefined for a server that is dialed directly */
export type RpcTunnel = (to: Address, protocol: RpcProtocol) => Promise<Conn> | undefined

export interface ServerDialer extends Pick<Host, 'dial'> {
  tunnel?: RpcTunnel | undefined
  /** Like `dial`, with the preamble if the server knows it and TLS is used. Only client agents have it. */
  dialQueued?(to: Address, timeoutMs: Millis | undefined, preamble: Preamble): Promise<Conn>
}

/**
 * @param timeoutMs of a direct connection, and again of its TLS handshake
 * @param listener of the server's notices while the handshake waits, each of which begins that time again
 * @returns a connection, not yet opened, whose protocol has been selected
 */
export async function dialServer(
  dialer: ServerDialer,
  to: Address,
  protocol: RpcProtocol,
  timeoutMs?: Millis,
  listener?: QueueListener,
): Promise<Conn> {
  const tunneled = dialer.tunnel?.(to, protocol)
  if (tunneled !== undefined) return tunneled
  const protocolByte = RPC_TYPES[protocol]
  const noticeMsMax = protocol === 'consul/rpc-grpc' ? NOTICE_MS_MAX.streams : NOTICE_MS_MAX.calls
  const queued = listener && dialer.dialQueued?.(to, timeoutMs, { protocolByte, noticeMsMax, listener })
  const conn = await (queued ?? dialer.dial(to, timeoutMs))
  conn.write(Uint8Array.of(protocolByte))
  return conn
}
