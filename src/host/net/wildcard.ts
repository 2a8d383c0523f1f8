/**
 * Wildcard addresses. As in Go, `0.0.0.0` and `::` both stand for all addresses of both families, which one IPv6 socket
 * serves. It reports IPv4 peers as `::ffff:a.b.c.d`.
 */
import { codeOf } from '../../base/errno.ts'

export const ANY_IPV4 = '0.0.0.0'
export const ANY_IPV6 = '::'
export const MAPPED_PREFIX = '::ffff:'

const NO_IPV6 = new Set<unknown>(['EAFNOSUPPORT', 'EPROTONOSUPPORT', 'EADDRNOTAVAIL', 'ENOTSUP'])

export function isWildcard(host: string): boolean {
  return host === ANY_IPV4 || host === ANY_IPV6
}

/** Whether listeners on these addresses conflict if they have the same port. */
export function overlap(a: string, b: string): boolean {
  return a === b || isWildcard(a) || isWildcard(b)
}

/**
 * Binds a wildcard to both families, or else to IPv4 alone: on a host without IPv6, and for `0.0.0.0` also if another
 * program has the port on an IPv6 address. Any other address is bound as it is.
 */
export async function bindDualStack<T>(host: string, bind: (host: string) => Promise<T>): Promise<T> {
  if (!isWildcard(host)) return bind(host)
  try {
    return await bind(ANY_IPV6)
  } catch (error) {
    if (host === ANY_IPV6 && !NO_IPV6.has(codeOf(error))) throw error
    return bind(ANY_IPV4)
  }
}

/** Omits the IPv6 addresses of a list that has `0.0.0.0`, which covers them. Binding them too would fail. */
export function withoutCovered(hosts: readonly string[]): readonly string[] {
  return hosts.includes(ANY_IPV4) ? hosts.filter((host) => host.includes('/') || !host.includes(':')) : hosts
}

/** Converts an IPv4-mapped IPv6 address to IPv4. */
export function plainIp(address: string): string {
  return address.startsWith(MAPPED_PREFIX) && address.includes('.') ? address.slice(MAPPED_PREFIX.length) : address
}

/**
 * Makes a socket report an IPv4 peer as IPv4. Needed for each new `Socket` object of a connection, such as its TLS
 * socket.
 */
export function unmapPeer<S extends { remoteAddress?: string | undefined }>(socket: S): S {
  const { remoteAddress = '' } = socket
  const value = plainIp(remoteAddress)
  return value === remoteAddress ? socket : Object.defineProperty(socket, 'remoteAddress', { value })
}
