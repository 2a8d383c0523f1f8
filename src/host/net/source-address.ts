/** Chooses the source address of outgoing connections. */
import { isIP } from 'node:net'
import type { Host } from '../host.ts'
import { isWildcard } from './wildcard.ts'

/**
 * @returns a `dial` whose connections come from `bindAddr`, unless that is a wildcard or of another family than the
 *   peer
 */
export function dialFrom(host: Pick<Host, 'dial'>, bindAddr: string): Host['dial'] {
  const family = isWildcard(bindAddr) ? undefined : isIP(bindAddr)
  return (to, timeoutMs) => host.dial(to, timeoutMs, isIP(to.host) === family ? bindAddr : undefined)
}
