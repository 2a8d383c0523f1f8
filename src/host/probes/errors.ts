/** Probe errors, worded as in Go's `net` package and its syscall errors, which Consul users search for. */

import { systemErrorMessage } from '../../base/errno.ts'
import { joinHostPort, PORT_MAX } from '../../base/net/host-port.ts'
import type { DialTarget } from '../net/dial.ts'
import { lookupPort } from '../net/ports.ts'
import { alertOf } from '../tls/alerts.ts'

/** Describes a dial or lookup error. */
export function dialErrorText(network: string, target: string, error: unknown): string {
  const { syscall, address, port, hostname } = errorFields(error)
  if (syscall === 'getaddrinfo')
    return `dial ${network}: lookup ${hostname ?? hostOf(target)}: ${systemErrorMessage(error)}`
  const peer = address === undefined ? target : port === undefined ? address : joinHostPort(address, port)
  return `dial ${network} ${peer}: ${syscall === undefined ? '' : `${syscall}: `}${systemErrorMessage(error)}`
}

/** Describes a failed TLS handshake. */
export function handshakeErrorText(error: unknown): string {
  const { code, syscall } = errorFields(error)
  if (isNotTls(error)) return 'tls: first record does not look like a TLS handshake'
  const alert = error instanceof Error ? alertOf(error) : undefined
  if (alert !== undefined) return alert.message
  return code === 'ECONNRESET' && syscall === undefined ? 'EOF' : systemErrorMessage(error)
}

/** Whether the peer responded to the handshake with something other than TLS. */
export function isNotTls(error: unknown): boolean {
  const { code } = errorFields(error)
  return code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'EPROTO'
}

interface SystemFields {
  code?: string
  errno?: number
  syscall?: string
  address?: string
  port?: number
  hostname?: string
}

export function errorFields(error: unknown): SystemFields {
  return typeof error === 'object' && error !== null ? (error as SystemFields) : {}
}

function hostOf(target: string): string {
  return target.slice(0, Math.max(0, target.lastIndexOf(':')))
}

/**
 * Parses the "host:port" of a probe. An IPv6 address is in brackets, an empty host means localhost, and the port can be
 * a service name.
 * @throws Error with Go's dial error message
 */
export async function dialTarget(network: 'tcp' | 'udp', address: string): Promise<DialTarget> {
  const match = /^(?:\[([^\]]*)\]|([^:[\]]*)):([^:[\]]*)$/.exec(address)
  const fail = (reason: string) => new Error(`dial ${network}: ${reason}`)
  if (match === null) throw fail(`address ${address}: ${splitHostPortError(address)}`)
  const [, bracketed, plain = '', name = ''] = match
  const port = /^\d*$/.test(name) ? Number(name) : await lookupPort(network, name)
  if (port === undefined) throw fail(`address ${network}/${name}: unknown port`)
  if (port > PORT_MAX) throw fail(`address ${name}: invalid port`)
  return { host: bracketed ?? plain, port }
}

function splitHostPortError(address: string): string {
  if (!address.includes(':') || address.lastIndexOf(']') > address.lastIndexOf(':')) return 'missing port in address'
  if (/^[^[\]]*:[^[\]]*:/.test(address)) return 'too many colons in address'
  return `unexpected '${/^\[?[^[\]]*([[\]])/.exec(address)?.[1] ?? '['}' in address`
}
