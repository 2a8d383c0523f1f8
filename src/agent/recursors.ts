/**
 * Forwards queries outside the Consul domain to the recursors, sequentially or in random order, until one returns
 * NOERROR or NXDOMAIN. Names and records are not interpreted. Source: Consul's agent/dns.go (handleRecurse,
 * recursorAddr).
 */

import { isIP, isIPv6 } from 'node:net'
import { IGNORE_LIMITS, type Limit } from '../base/limits/limits.ts'
import { DNS_RECURSIONS_MAX } from '../base/limits/table.ts'
import { messageOf } from '../base/message-of.ts'
import { joinHostPort } from '../base/net/host-port.ts'
import { shuffle } from '../base/random.ts'
import type { Address, Host } from '../host/host.ts'
import { decodeMessage } from '../wire/dns/dns.ts'
import type { DnsConfig } from './config/runtime.ts'

const DNS_PORT = 53
const RCODE_MASK = 0xf
const NO_ERROR = 0
const NAME_ERROR = 3
const IN_FLIGHT_LIMIT: Limit = {
  name: 'dns_max_recursions',
  message: 'failed DNS query: too many wait for recursors; check that the recursors respond',
}

/** For a `recursor_timeout` that is not positive. */
const DEFAULT_TIMEOUT_MS = 2_000

export type RecursorConfig = Pick<DnsConfig, 'recursors' | 'recursorStrategy' | 'recursorTimeout'>

export interface Recursors {
  /** Returns the first usable response unchanged, or undefined if all recursors fail. */
  forward(message: Uint8Array, network: 'udp' | 'tcp'): Promise<Uint8Array | undefined>
  /**
   * Replaces the recursors.
   * @throws Error for an invalid address, in which case the previous ones are kept
   */
  configure(config: RecursorConfig): Promise<void>
}

export function makeRecursors(
  host: Pick<Host, 'exchange' | 'lookup' | 'log' | 'random'>,
  reportLimit = IGNORE_LIMITS,
): Recursors {
  let servers: Address[] = []
  let timeoutMs = 0
  let inOrder = true
  let inFlight = 0
  const log = host.log.named('dns')

  async function forward(message: Uint8Array, network: 'udp' | 'tcp'): Promise<Uint8Array | undefined> {
    if (host.exchange === undefined) return undefined
    if (inFlight >= DNS_RECURSIONS_MAX) {
      reportLimit(IN_FLIGHT_LIMIT, { max: DNS_RECURSIONS_MAX })
      return undefined
    }
    inFlight += 1
    try {
      for (const server of inOrder ? servers : shuffle([...servers], host.random)) {
        const recursor = joinHostPort(server.host, server.port)
        try {
          const answer = await host.exchange(network, server, message, timeoutMs)
          // Decode the whole message, so that malformed responses are not forwarded.
          const rcode = decodeMessage(answer).flags & RCODE_MASK
          if (rcode === NO_ERROR || rcode === NAME_ERROR) {
            log.debug('recurse succeeded for question', { recursor })
            return answer
          }
          log.debug('recurse failed for question', { recursor, rcode })
        } catch (error) {
          log.error('recurse failed', { recursor, error: messageOf(error) })
        }
      }
    } finally {
      inFlight -= 1
    }
    log.error('all resolvers failed for question from client')
    return undefined
  }

  return {
    forward,
    async configure({ recursors, recursorStrategy, recursorTimeout }) {
      servers = await Promise.all(recursors.map((text) => recursorAddress(text, host.lookup)))
      timeoutMs = recursorTimeout > 0 ? recursorTimeout : DEFAULT_TIMEOUT_MS
      inOrder = recursorStrategy === 'sequential'
    },
  }
}

/**
 * Parses `1.2.3.4`, `1.2.3.4:53`, `::1`, `[::1]:53`, or a host name.
 * @throws Error with Go's message
 */
export async function recursorAddress(text: string, lookup: Host['lookup']): Promise<Address> {
  const { host, port } = splitHostPort(text)
  if (isIP(host) !== 0 || lookup === undefined) return { host, port }
  const found = await lookup(host).catch((error: unknown) => {
    throw invalidAddress(`lookup ${host}: no such host`, error)
  })
  const first = found.find((address) => !isIPv6(address)) ?? found[0]
  if (first === undefined) throw invalidAddress(`lookup ${host}: no such host`)
  return { host: first, port }
}

function splitHostPort(text: string): Address {
  const bracketed = /^\[([^\]]*)(?:(\])(.*))?$/s.exec(text)
  if (bracketed !== null) {
    const [, host = '', closed, rest = ''] = bracketed
    if (closed === undefined) throw invalidAddress(`address ${text}: missing ']' in address`)
    if (rest === '') return { host, port: DNS_PORT }
    if (!rest.startsWith(':')) throw invalidAddress(`address ${text}: missing port in address`)
    return { host, port: readPort(rest.slice(1)) }
  }
  const [host = '', port, more] = text.split(':')
  if (port === undefined) return { host, port: DNS_PORT }
  if (more === undefined) return { host, port: readPort(port) }
  if (isIPv6(text)) return { host: text, port: DNS_PORT }
  throw invalidAddress(`address ${text}: too many colons in address`)
}

function readPort(text: string): number {
  if (!/^\d+$/.test(text)) throw invalidAddress(`address tcp/${text}: unknown port`)
  if (Number(text) > 65535) throw invalidAddress(`address ${text}: invalid port`)
  return Number(text)
}

function invalidAddress(reason: string, cause?: unknown): Error {
  return new Error(`Invalid recursor address: ${reason}`, { cause })
}
