/**
 * The DNS handler: takes the bytes of a query and returns the bytes of the response. It rejects unsupported and
 * malformed messages, runs the resolver against the agent's backend, and turns any internal error into SERVFAIL. It
 * responds synchronously if the backend can serve all reads without waiting (`Backend.peek`).
 */

import { startActivity } from '../base/activity.ts'
import { containment } from '../base/containment.ts'
import type { Limit, ReportLimit } from '../base/limits.ts'
import { NANOS_PER_MS, type Nanos } from '../base/units.ts'
import {
  type ClientSubnet,
  type Edns,
  ednsBytes,
  FLAG,
  type Message,
  opcodeOf,
  type Question,
  RCODE,
  type Resource,
  rcodeOf,
  typeNumber,
  UDP_SIZE_DEFAULT,
} from '../core/dns/message.ts'
import {
  type Answer,
  type DnsReply as Answered,
  type DnsRequest,
  type Query,
  resolve,
  type Zone,
} from '../core/dns/resolve.ts'
import { ConsulError } from '../model/errors.ts'
import { type Counts, DnsError, decodeHeader, decodeMessage, encodeMessage, measureMessage } from '../wire/dns/dns.ts'
import type { Backend, CachedMethod } from './backend.ts'

export type Network = 'udp' | 'tcp'
/** Undefined means no response, for messages that are not queries. */
export type DnsReply = Uint8Array | undefined | Promise<Uint8Array | undefined>

export interface Dns {
  /** @param clientIp the client's IP address */
  udp(message: Uint8Array, clientIp?: string): DnsReply
  tcp(message: Uint8Array, clientIp?: string): DnsReply
}

export interface DnsOptions {
  /** Read on every query, so it can be replaced on reload. */
  zone: Zone
  /**
   * If set, reads that cannot be served synchronously go through the agent cache with this maximum age; otherwise they
   * go to the servers.
   */
  cache?: { MaxAge: Nanos } | undefined
  /** Forwards a query to the recursors; resolves to undefined if all fail. If absent, they are treated as down. */
  forward?: (message: Uint8Array, network: Network) => Promise<Uint8Array | undefined>
  reportLimit?: ReportLimit
}

type Resolution = Generator<DnsRequest, Answer, Answered>

const OPCODE_QUERY = 0
/** NOTIFY messages are handled like queries, as in Consul. */
const OPCODE_NOTIFY = 4
const OPCODE_MASK = 0x7800
const TYPE_PTR = 12
/** Flags that are cleared when a message is rejected because of its header; the rest are echoed. */
const CLEARED_ON_REFUSAL = FLAG.authoritative | FLAG.zero | 0xf

/**
 * Maximum queries waiting for the servers; further ones get SERVFAIL. Without a leader each waits for seconds and holds
 * some kilobytes, and UDP has no backpressure.
 */
export const WAITING_MAX = 4096
const WAITING: Limit = {
  name: 'dns_max_pending',
  message: 'failed DNS query: too many wait for the servers; check that the cluster has a leader',
}
/** A reply counts as stale after five seconds without leader contact. */
const STALE_NANOS_MIN = 5_000 * NANOS_PER_MS

/** Whether the section counts are acceptable for a query. Source: the default accept function of miekg/dns. */
function plausible(counts: Counts): boolean {
  return counts.questions === 1 && counts.answers <= 1 && counts.authority <= 1 && counts.additional <= 2
}

export function makeDns(backend: Backend, options: DnsOptions): Dns {
  const env = { random: backend.random, measure: measureMessage, unixTime: 0 }
  const contain = containment({ now: () => backend.now(), metrics: backend.registry }, backend.log)
  let waiting = 0
  const names = backend.registry.sample('dns.domain_query', { node: backend.self.nodeName })
  const staleReplies = backend.registry.counter('dns.stale_queries')
  const addresses = backend.registry.sample('dns.ptr_query', { node: backend.self.nodeName })

  /** Never throws or rejects. */
  function handleOrFail(bytes: Uint8Array, network: Network, clientIp: string): DnsReply {
    try {
      const response = handle(bytes, network, clientIp)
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

  function handle(bytes: Uint8Array, network: Network, clientIp: string): DnsReply {
    startActivity(() => ({ name: 'DNS query', from: clientIp }))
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
    return answer(request, bytes, network, clientIp)
  }

  function answer(request: Message, bytes: Uint8Array, network: Network, clientIp: string): DnsReply {
    const { edns } = request
    const udpSize = Math.max(UDP_SIZE_DEFAULT, edns?.udpSize ?? 0)
    const query: Query = {
      question: request.questions[0]!,
      network,
      udpSize,
      ednsBytes: ednsBytes(edns),
      clientIp,
    }
    if (edns?.subnet !== undefined) query.subnet = edns.subnet.address
    env.unixTime = Math.floor(backend.date() / 1000)
    const startedAt = backend.now()
    const meter = query.question.type === TYPE_PTR ? addresses : names
    const resolution = resolve(query, options.zone, env)
    try {
      const found = run(resolution)
      if (found instanceof Promise) {
        return found.then(
          (later) => {
            meter.add(backend.now() - startedAt)
            return finish(request, later, bytes, network)
          },
          (error: unknown) => internalError(request, error),
        )
      }
      meter.add(backend.now() - startedAt)
      return finish(request, found, bytes, network)
    } catch (error) {
      return internalError(request, error)
    }
  }

  /** Runs the resolver and performs the RPCs it yields. Stays synchronous until an RPC has to wait for its reply. */
  function run(resolution: Resolution): Answer | Promise<Answer> {
    let step = resolution.next()
    while (step.done !== true) {
      const rpc = step.value
      let reply: Answered | undefined
      try {
        reply = rpc.method === 'Recurse' ? undefined : backend.peek(rpc.method, rpc.args)
      } catch (error) {
        step = resolution.throw(error)
        continue
      }
      if (reply !== undefined) {
        countStale(rpc, reply)
        step = resolution.next(reply)
      } else if (waiting < WAITING_MAX) return runLater(resolution, rpc)
      else {
        options.reportLimit?.(WAITING, { max: WAITING_MAX })
        step = resolution.throw(new ConsulError('rate-limited'))
      }
    }
    return step.value
  }

  /** Counts replies that were stale but within `max_stale`. */
  function countStale(rpc: DnsRequest, reply: Answered): void {
    if (rpc.method === 'Recurse' || typeof reply === 'string' || !('LastContact' in reply)) return
    const { LastContact } = reply
    if (LastContact > STALE_NANOS_MIN && LastContact <= options.zone.maxStaleMs * NANOS_PER_MS) staleReplies.add(1)
  }

  async function runLater(resolution: Resolution, first: DnsRequest): Promise<Answer> {
    waiting += 1
    try {
      return await runAsync(resolution, first)
    } finally {
      waiting -= 1
    }
  }

  async function runAsync(resolution: Resolution, first: DnsRequest): Promise<Answer> {
    let rpc = first
    for (;;) {
      let reply: Answered | undefined
      let failure: unknown
      try {
        reply = await fetchReply(rpc)
        countStale(rpc, reply)
      } catch (error) {
        failure = error
      }
      const step = reply === undefined ? resolution.throw(failure) : resolution.next(reply)
      if (step.done === true) return step.value
      rpc = step.value
    }
  }

  async function fetchReply(rpc: DnsRequest): Promise<Answered> {
    if (rpc.method === 'Recurse') return recurse(rpc.question, rpc.otherwise)
    const { cache, zone } = options
    // Bypass the cache when retrying a result that was too stale, since it would return the same one.
    const isRetry = zone.allowStale && rpc.args.AllowStale !== true
    if (cache === undefined || isRetry || !isCached(rpc)) return backend.call(rpc.method, rpc.args)
    return (await backend.cached(rpc.method, { ...rpc.args, ...cache })).reply
  }

  async function recurse(question: Question, otherwise: number | undefined): Promise<Resource[]> {
    const found = await queryRecursors(question)
    if (found === undefined) return []
    if (otherwise === undefined || found.some((record) => typeNumber(record) === question.type)) return found
    return (await queryRecursors({ ...question, type: otherwise })) ?? []
  }

  /** Returns undefined if no recursor responds or the name does not exist. */
  async function queryRecursors(question: Question): Promise<Resource[] | undefined> {
    const id = backend.random.int(0x10000)
    const flags = FLAG.recursionDesired
    const bytes = encodeMessage({ id, flags, questions: [question], answers: [], authority: [], additional: [] })
    try {
      const reply = await options.forward?.(bytes, 'udp')
      if (reply === undefined) return undefined
      const found = decodeMessage(reply)
      if (rcodeOf(found.flags) !== RCODE.success) return undefined
      if ((found.flags & FLAG.truncated) === 0) return found.answers
      const full = await options.forward?.(bytes, 'tcp')
      return full === undefined ? found.answers : decodeMessage(full).answers
    } catch (error) {
      backend.log.error('cname recurse failed for name', { name: question.name, error: String(error) })
      return undefined
    }
  }

  function finish(request: Message, found: Answer, bytes: Uint8Array, network: Network): DnsReply {
    if (!found.forward || options.forward === undefined) return reply(request, found)
    return options.forward(bytes, network).then(
      (forwarded) => (forwarded === undefined ? reply(request, found) : fitForwarded(forwarded, request, network)),
      (error: unknown) => {
        backend.log.error('recurse failed', { error: String(error) })
        return reply(request, found)
      },
    )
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

  function reply(request: Message, found: Answer): Uint8Array {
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
    try {
      return encodeMessage(message, options.zone.compress)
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
    const message: Message = {
      id: request.id,
      flags: replyFlags(request.flags) | FLAG.authoritative | RCODE.serverFailure,
      questions: request.questions,
      answers: [],
      authority: [],
      additional: [],
    }
    if (request.edns !== undefined) message.edns = replyEdns(request.edns)
    return encodeMessage(message, options.zone.compress)
  }

  return {
    udp: (message, clientIp = '') => handleOrFail(message, 'udp', clientIp),
    tcp: (message, clientIp = '') => handleOrFail(message, 'tcp', clientIp),
  }
}

type CachedRequest = Extract<DnsRequest, { method: CachedMethod }>

/** Reverse lookups do not use the cache. */
function isCached(rpc: DnsRequest): rpc is CachedRequest {
  const { method } = rpc
  return method === 'Health.ServiceNodes' || method === 'Catalog.NodeServices' || method === 'PreparedQuery.Execute'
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
