/**
 * Detects a token that names an address at which nothing listens. Tokens have the servers' advertised addresses, but
 * the gRPC TLS port is bound to `client_addr`, which is the loopback address by default.
 */
import { socketPath } from '../../base/net/host-port.ts'

export interface OwnListener {
  /** `addresses.grpc_tls`. */
  bound: readonly string[]
  /** This server's host in the token. */
  advertised: string
  /** The addresses of this machine's interfaces. */
  local: readonly string[]
}

/** Whether connections to the advertised address cannot reach the listener. Any foreign address may be NAT. */
export function isUnreachable({ bound, advertised, local }: OwnListener): boolean {
  const hosts = bound.filter((address) => socketPath(address) === undefined)
  if (hosts.some((host) => host === advertised || host === '0.0.0.0' || host === '::')) return false
  return local.includes(advertised) || isLoopback(advertised) || hosts.every(isLoopback)
}

const isLoopback = (host: string): boolean => host.startsWith('127.') || host === '::1'
