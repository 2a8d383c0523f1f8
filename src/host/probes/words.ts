/** What goes wrong with a probe, in the words that users of Consul search for (Go's `net` package and its syscalls). */
import { joinHostPort } from '../../base/host-port.ts'
import { systemWords } from '../../base/system-words.ts'
import type { DialTarget } from '../net/dial.ts'
import { portOf } from '../net/ports.ts'

/** The system's own words. */
export function dialFault(network: string, target: string, error: unknown): string {
  const { syscall, address, port, hostname } = fieldsOf(error)
  if (syscall === 'getaddrinfo') return `dial ${network}: lookup ${hostname ?? hostOf(target)}: ${systemWords(error)}`
  const peer = address === undefined ? target : port === undefined ? address : joinHostPort(address, port)
  return `dial ${network} ${peer}: ${syscall === undefined ? '' : `${syscall}: `}${systemWords(error)}`
}

/** Why the other side and we do not come to an understanding over TLS. */
export function handshakeWords(error: unknown): string {
  const { code, syscall } = fieldsOf(error)
  if (isPlain(error)) return 'tls: first record does not look like a TLS handshake'
  return code === 'ECONNRESET' && syscall === undefined ? 'EOF' : systemWords(error)
}

/** What came in answer to a handshake is none of TLS. */
export function isPlain(error: unknown): boolean {
  const { code } = fieldsOf(error)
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

export function fieldsOf(error: unknown): SystemFields {
  return typeof error === 'object' && error !== null ? (error as SystemFields) : {}
}

function hostOf(target: string): string {
  return target.slice(0, Math.max(0, target.lastIndexOf(':')))
}

/**
 * Where a probe of "host:port" goes: an IPv6 address stands in brackets, an empty host is this machine, and the port may
 * have a name.
 * @throws in the words of a failed connection
 */
export async function dialTarget(network: 'tcp' | 'udp', address: string): Promise<DialTarget> {
  const match = /^(?:\[([^\]]*)\]|([^:[\]]*)):([^:[\]]*)$/.exec(address)
  const fail = (why: string) => new Error(`dial ${network}: ${why}`)
  if (match === null) throw fail(`address ${address}: ${splitFault(address)}`)
  const [, bracketed, plain = '', name = ''] = match
  const port = /^\d*$/.test(name) ? Number(name) : await portOf(network, name)
  if (port === undefined) throw fail(`lookup ${network}/${name}: unknown port`)
  if (port > PORT_MAX) throw fail(`address ${name}: invalid port`)
  return { host: bracketed ?? plain, port }
}

const PORT_MAX = 65535

function splitFault(address: string): string {
  if (!address.includes(':') || /\][^:]*$/.test(address)) return 'missing port in address'
  if (/^[^[\]]*:[^[\]]*:/.test(address)) return 'too many colons in address'
  return `unexpected '${/^\[?[^[\]]*([[\]])/.exec(address)?.[1] ?? '['}' in address`
}
