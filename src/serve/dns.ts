/**
 * The DNS handler: takes the bytes of a query and returns the bytes of the response. It rejects unsupported and
 * malformed messages, runs the resolver against the agent's backend (dns-reads.ts), and turns any internal error into
 * SERVFAIL. It responds synchronously if the backend can serve all reads without waiting (`RpcBackend.peek`).
 */

import { containment } from '../base/containment.ts'
import { currentActivity, startActivity } from '../base/metrics/activity.ts'
import { CallerActivity } from '../base/metrics/callers.ts'
import {
  BAD_VERSION,
  type ClientSubnet,
  type Edns,
  ednsBytes,
  FLAG,
  type Message,
  opcodeOf,
  type Question,
  RCODE,
  rcodeOf,
  STALE_ANSWER,
  UDP_SIZE_DEFAULT,
} from '../core/dns/message.ts'
import type { Answer, Query } from '../core/dns/resolve.ts'
import type { Zone } from '../core/dns/zone.ts'
import type { Address } from '../host/host.ts'
import { DNS_OPERATION } from '../model/acl/denials.ts'
import { ConsulError } from '../model/errors.ts'
import { type Counts, DnsError, decodeHeader, decodeMessage, encodeMessage, measureMessage } from '../wire/dns/dns.ts'
import type { RpcBackend } from './backend.ts'
import { denialDetector, logQuery, recordEmptyAnswer } from './dns-log.ts'
import { type DnsOptions, DnsReads, type Network } from './dns-reads.ts'

export type { DnsOptions, Network }

/** Undefined means no response, for messages that are not queries. */
export type DnsReply = Uint8Array | undefined | Promise<Uint8Array | undefined>

export interface Dns {
  /** @param token replaces the agent's, unless it is empty */
  udp(message: Uint8Array, clientIp?: string, token?: string, clientPort?: number): DnsReply
  tcp(message: Uint8Array, clientIp?: string, token?: string, clientPort?: number): DnsReply
}

const OPCODE_QUERY = 0
/** NOTIFY messages are handled like queries, as in Consul. */
const OPCODE_NOTIFY = 4
const OPCODE_MASK = 0x7800
const TYPE_PTR = 12
/** Flags that are cleared when a message is rejected because of its header; the rest are echoed. */
const CLEARED_ON_REFUSAL = FLAG.authoritative | FLAG.zero | 0xf

export function makeDns(backend: RpcBackend, options: DnsOptions): Dns {
  const env = { random: backend.random, measure: measureMessage, unixTime: 0 }
  const contain = containment({ now: () => backend.now(), metrics: backend.registry }, backend.log)
  const reads = new DnsReads(backend, options, backend.uses)
  const log = backend.log.named('dns')
  const detectDenial = denialDetector(backend, options.reportDenial)
  const names = backend.registry.sample('dns.domain_query', { node: backend.self.nodeName })
  const addresses = backend.registry.sample('dns.ptr_query', { node: backend.self.nodeName })

  function handle(bytes: Uint8Array, network: Network, clientIp: string, token?: string, clientPort = 0): DnsReply {
    const zone = token ? { ...options.zone, token } : options.zone
    const activity = new CallerActivity(backend.callers, DNS_OPERATION, clientIp, 0)
    startActivity(activity)
    activity.identify(zone.token)
    activity.addReceived(bytes.length)
    const response = log.on('debug')
      ? handleAndLog(bytes, network, { host: clientIp, port: clientPort }, zone)
      : handleOrFail(bytes, network, clientIp, zone)
    return response instanceof Promise
      ? response.then((later) => charged(activity, later))
      : charged(activity, response)
  }

  function handleAndLog(bytes: Uint8Array, network: Network, client: Address, zone: Zone): DnsReply {
    const startedAt = backend.now()
    const logged = (response: Uint8Array | undefined) => {
      if (response !== undefined) logQuery(log, { query: bytes, response, network, client }, backend.now() - startedAt)
      return response
    }
    const response = handleOrFail(bytes, network, client.host, zone)
    return response instanceof Promise ? response.then(logged) : logged(response)
  }

  /** Never throws or rejects. */
  function handleOrFail(bytes: Uint8Array, network: Network, clientIp: string, zone: Zone): DnsReply {
    try {
      const request = decodeQuery(bytes)
      if (request === undefined || request instanceof Uint8Array) return request
      const response = answer(request, bytes, network, clientIp, zone)
      return response instanceof Promise ? response.catch((error: unknown) => serverFailure(bytes, error)) : response
    } catch (error) {
      return serverFailure(bytes, error)
    }
  }

  /** Uses only the header, since the exception may come from the rest of the query. */
  function serverFailure(bytes: Uint8Array, error: unknown): Uint8Array | undefined {
    contain('dns', error)
    const header = decodeHeader(bytes)
    return header && errorResponse(header.id, replyFlags(header.flags), RCODE.serverFailure, [])
  }

  function answer(request: Message, bytes: Uint8Array, network: Network, clientIp: string, zone: Zone): DnsReply {
    const { edns } = request
    const udpSize = Math.max(UDP_SIZE_DEFAULT, edns?.udpSize ?? 0)
    const query: Query = { question: request.questions[0]!, network, udpSize, ednsBytes: ednsBytes(edns), clientIp }
    if (edns?.subnet !== undefined) query.subnet = edns.subnet.address
    if ((request.flags & FLAG.recursionDesired) === 0) query.isIterative = true
    env.unixTime = Math.floor(backend.date() / 1000)
    const startedAt = backend.now()
    const meter = query.question.type === TYPE_PTR ? addresses : names
    try {
      const found = reads.resolve(query, zone, env)
      if (found instanceof Promise) {
        const activity = currentActivity()
        return found.then(
          (later) => {
            startActivity(activity)
            meter.add(backend.now() - startedAt)
            return finish(request, later, bytes, query, zone)
          },
          (error: unknown) => internalError(request, error),
        )
      }
      meter.add(backend.now() - startedAt)
      return finish(request, found, bytes, query, zone)
    } catch (error) {
      return internalError(request, error)
    }
  }

  function finish(request: Message, found: Answer, bytes: Uint8Array, query: Query, zone: Zone): DnsReply {
    const { network, clientIp: address } = query
    if (found.answers.length === 0)
      recordEmptyAnswer(backend.denials, { method: DNS_OPERATION, address, token: zone.token }, found)
    // The token of a gRPC call is not the agent's concern.
    if (found.answers.length === 0 && zone === options.zone) detectDenial(found, zone.token)
    if (!found.forward || options.forward === undefined) return reply(request, found)
    return options.forward(bytes, network).then(
      (forwarded) => (forwarded === undefined ? reply(request, found) : fitForwarded(forwarded, request, network)),
      (error: unknown) => {
        backend.log.error('recurse failed', { error: String(error) })
        return reply(request, found)
      },
    )
  }

  function reply(request: Message, found: Answer): Uint8Array {
    try {
      return encodeMessage(responseTo(request, found), options.zone.compress)
    } catch (error) {
      return internalError(request, error)
    }
  }

  function internalError(request: Message, error: unknown): Uint8Array {
    const [question] = request.questions
    const fields = { name: question?.name, type: question?.type }
    if (error instanceof ConsulError)
      backend.log.error('failed to answer DNS query', { ...fields, error: String(error) })
    else contain('dns', error, fields)
    const flags = FLAG.authoritative | RCODE.serverFailure
    const failure = { flags, answers: [], authority: [], additional: [], edns: true, local: false }
    return encodeMessage(responseTo(request, failure), options.zone.compress)
  }

  return {
    udp: (message, clientIp = '', token, clientPort) => handle(message, 'udp', clientIp, token, clientPort),
    tcp: (message, clientIp = '', token, clientPort) => handle(message, 'tcp', clientIp, token, clientPort),
  }
}

function charged(activity: CallerActivity, response: Uint8Array | undefined): Uint8Array | undefined {
  activity.addSent(response?.length ?? 0)
  return response
}

/** @returns the query, or the response that rejects it; undefined if the message is not a query */
function decodeQuery(bytes: Uint8Array): Message | Uint8Array | undefined {
  const header = decodeHeader(bytes)
  if (header === undefined || (header.flags & FLAG.response) !== 0) return undefined
  const { id, flags } = header
  const opcode = opcodeOf(flags)
  if (opcode !== OPCODE_QUERY && opcode !== OPCODE_NOTIFY) {
    return errorResponse(id, flags & ~CLEARED_ON_REFUSAL, RCODE.notImplemented, [])
  }
  const formatError = flags & ~CLEARED_ON_REFUSAL & ~OPCODE_MASK
  if (!plausible(header.counts)) return errorResponse(id, formatError, RCODE.formatError, [])
  let request: Message
  try {
    request = decodeMessage(bytes)
  } catch (error) {
    if (!(error instanceof DnsError)) throw error
    return errorResponse(id, formatError, RCODE.formatError, error.partial?.questions ?? [])
  }
  if (request.questions.length === 0) return errorResponse(id, replyFlags(flags), RCODE.refused, [])
  return request.edns?.version === undefined ? request : badVersion(request, request.edns)
}

/** Tells the client to repeat its query with EDNS version 0 (RFC 6891 section 6.1.3). */
function badVersion({ id, flags, questions }: Message, { udpSize }: Edns): Uint8Array {
  const edns = { udpSize, extendedRcode: BAD_VERSION }
  return encodeMessage({ id, flags: replyFlags(flags), questions, answers: [], authority: [], additional: [], edns })
}

/** Whether the section counts are acceptable for a query. Source: the default accept function of miekg/dns. */
function plausible(counts: Counts): boolean {
  return counts.questions === 1 && counts.answers <= 1 && counts.authority <= 1 && counts.additional <= 2
}

function responseTo(request: Message, found: Omit<Answer, 'forward'>): Message {
  const message: Message = {
    id: request.id,
    flags: replyFlags(request.flags) | found.flags,
    questions: request.questions,
    answers: found.answers,
    authority: found.authority,
    additional: found.additional,
  }
  const local = found.local && rcodeOf(found.flags) === RCODE.success
  if (found.edns && request.edns !== undefined) message.edns = replyEdns(request.edns, local)
  if (found.stale && message.edns !== undefined) message.edns.extendedError = STALE_ANSWER
  return message
}

/** Truncates a recursor's response if it exceeds the client's UDP size, so that the client retries over TCP. */
function fitForwarded(forwarded: Uint8Array, request: Message, network: Network): Uint8Array {
  const { questions, edns } = request
  const size = Math.max(UDP_SIZE_DEFAULT, edns?.udpSize ?? 0)
  const header = decodeHeader(forwarded)
  if (network === 'tcp' || forwarded.length <= size || header === undefined) return forwarded
  const { id, flags } = header
  const cut = { id, flags: flags | FLAG.truncated, questions, answers: [], authority: [], additional: [] }
  return encodeMessage(edns === undefined ? cut : { ...cut, edns: replyEdns(edns) })
}

/** Echoes the opcode, and for queries the RD and CD flags. */
function replyFlags(requestFlags: number): number {
  const echoed = opcodeOf(requestFlags) === OPCODE_QUERY ? FLAG.recursionDesired | FLAG.checkingDisabled : 0
  return FLAG.response | (requestFlags & (OPCODE_MASK | echoed))
}

/**
 * Echoes the client's UDP size and subnet.
 * @param local the answer is valid only for the client's subnet
 */
function replyEdns(requestEdns: Edns, local = false): Edns {
  const { udpSize } = requestEdns
  if (requestEdns.subnet === undefined) return { udpSize }
  const subnet: ClientSubnet = { ...requestEdns.subnet, scopeNetmask: local ? requestEdns.subnet.sourceNetmask : 0 }
  return { udpSize, subnet }
}

function errorResponse(id: number, flags: number, rcode: number, questions: Question[]): Uint8Array {
  const message = { id, flags: flags | FLAG.response | rcode, questions, answers: [], authority: [], additional: [] }
  return encodeMessage(message)
}
