/**
 * Forwards queries outside the Consul domain to the recursors, sequentially or in random order, until one returns
 * NOERROR or NXDOMAIN. Names and records are not interpreted, but EDNS ends here (wire/dns/forwarding.ts). Source: Consul's agent/dns.go (handleRecurse,
 * recursorAddr).
 */

import { isIP, isIPv6 } from 'node:net'
import { attempt } from '../../base/attempt.ts'
import { IGNORE_LIMITS, type Limit } from '../../base/limits/limits.ts'
import { DNS_RECURSIONS_MAX } from '../../base/limits/table.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import { preferIpv4 } from '../../base/net/ip.ts'
import { shuffle } from '../../base/random.ts'
import { FLAG, isConclusive, RCODE, rcodeOf } from '../../core/dns/message.ts'
import type { Address, Host } from '../../host/host.ts'
import { decodeHeader, decodeMessage, encodeMessage } from '../../wire/dns/dns.ts'
import { ForwardedMessage } from '../../wire/dns/forwarding.ts'
import type { DnsConfig } from '../config/runtime.ts'

const DNS_PORT = 53
const IN_FLIGHT_LIMIT: Limit = {
  name: 'dns_max_recursions',
  message: 'failed DNS query: too many wait for recursors; check that the recursors respond',
}

/** For a `recursor_timeout` that is not positive. */
const DEFAULT_TIMEOUT_MS = 2_000

export type RecursorConfig = Pick<DnsConfig, 'recursors' | 'recursorStrategy' | 'recursorTimeout'>

export interface Recursors {
  /** Returns the first usable response. If all recursors fail, it is a SERVFAIL that gives its reason, or undefined. */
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
    const query = new ForwardedMessage(message)
    let explained: Uint8Array | undefined
    inFlight += 1
    try {
      for (const server of inOrder ? servers : shuffle([...servers], host.random)) {
        const recursor = joinHostPort(server.host, server.port)
        try {
          const response = await ask(server, network, query)
          const { flags } = response.message
          const rcode = (response.extendedRcode << 4) | rcodeOf(flags)
          // The lower bits of BADVERS read as NOERROR.
          if (response.extendedRcode === 0 && isConclusive(flags)) {
            log.debug('recurse succeeded for question', { recursor })
            return response.asResponseTo(query)
          }
          if (rcode === RCODE.serverFailure && response.hasExtendedError) explained ??= response.asResponseTo(query)
          log.debug('recurse failed for question', { recursor, rcode })
        } catch (error) {
          log.error('recurse failed', { recursor, error: messageOf(error) })
        }
      }
    } finally {
      inFlight -= 1
    }
    log.error('all resolvers failed for question from client')
    return explained
  }

  /** Decodes the whole response, so that a malformed one is not forwarded. */
  async function ask(server: Address, network: 'udp' | 'tcp', query: ForwardedMessage): Promise<ForwardedMessage> {
    const send = async (bytes: Uint8Array) => {
      const received = await host.exchange!(network, server, bytes, timeoutMs)
      return new ForwardedMessage(network === 'udp' ? repairTruncated(received, bytes) : received)
    }
    const response = await send(query.withoutHopOptions())
    const { flags, edns } = response.message
    // That is how a server without EDNS responds (RFC 6891 section 7). The client cannot learn it, so it cannot retry.
    const lacksEdns = rcodeOf(flags) === RCODE.formatError && edns === undefined && query.message.edns !== undefined
    return lacksEdns ? send(query.withoutEdns()) : response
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
 * A server may truncate a response at any byte. What remains of such a one is replaced by a well-formed response
 * without records, which makes the client retry over TCP.
 */
function repairTruncated(response: Uint8Array, query: Uint8Array): Uint8Array {
  const header = decodeHeader(response)
  if (header === undefined || (header.flags & FLAG.truncated) === 0) return response
  if (attempt(() => decodeMessage(response))?.questions.length === 1) return response
  const { id, questions, edns } = decodeMessage(query)
  const empty = { id, flags: header.flags, questions, answers: [], authority: [], additional: [] }
  return encodeMessage(edns === undefined ? empty : { ...empty, edns: { udpSize: edns.udpSize } })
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
  const first = preferIpv4(found)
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
