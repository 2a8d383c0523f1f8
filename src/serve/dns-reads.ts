/**
 * Performs the reads that the DNS resolver yields: from the backend, its cache, its last known answers or the
 * recursors.
 */

import type { Limit, ReportLimit } from '../base/limits/limits.ts'
import { DNS_WAITING_MAX } from '../base/limits/table.ts'
import { currentActivity, startActivity } from '../base/metrics/activity.ts'
import type { Instrument } from '../base/metrics/metrics.ts'
import { type Millis, NANOS_PER_MS, type Nanos } from '../base/text/units.ts'
import {
  EXTENDED_ERROR_BYTES,
  FLAG,
  type Question,
  RCODE,
  type Resource,
  rcodeOf,
  typeNumber,
} from '../core/dns/message.ts'
import { type Answer, type DnsReply, type DnsRequest, type Query, resolve, type Zone } from '../core/dns/resolve.ts'
import type { Resolution, ResolverEnv } from '../core/dns/task.ts'
import type { Scheduler } from '../host/scheduler.ts'
import type { UseSink } from '../model/cluster/use-sink.ts'
import { ConsulError } from '../model/errors.ts'
import type { CallContext, CancelSignal, Reply } from '../model/rpc.ts'
import { decodeMessage, encodeMessage } from '../wire/dns/dns.ts'
import type { CachedMethod, RpcBackend } from './backend.ts'
import { KnownDatacenters } from './dns-datacenters.ts'
import type { ReportDenial } from './dns-log.ts'
import type { AnswerOptions, Fetched } from './last-known.ts'
import { isCurrent } from './own-instances.ts'

export type Network = 'udp' | 'tcp'

export interface DnsOptions {
  /** Read on every query, so it can be replaced on reload. */
  zone: Zone
  /**
   * If set, reads that neither the state nor a view can serve go through the agent cache with this maximum age;
   * otherwise they go to the servers.
   */
  cache?: { MaxAge: Nanos } | undefined
  /** Forwards a query to the recursors; resolves to undefined if all fail. If absent, they are treated as down. */
  forward?: (message: Uint8Array, network: Network) => Promise<Uint8Array | undefined>
  /** Bounds the wait for the list of datacenters. */
  sleep?: (ms: Millis) => Promise<void>
  reportLimit?: ReportLimit
  /** Called for each answer that ACLs have emptied. */
  reportDenial?: ReportDenial
}

/** What the HTTP API knows of the agent's DNS server. */
export interface DnsSettings extends Pick<DnsOptions, 'zone' | 'cache'> {
  /** Where it listens, as `host:port`. */
  addresses: string[]
}

const WAITING: Limit = {
  name: 'dns_max_pending',
  message: 'failed DNS query: too many wait for the servers; check that the cluster has a leader',
}
/** A reply counts as stale after five seconds without leader contact. */
const STALE_NANOS_MIN = 5_000 * NANOS_PER_MS

/** RFC 8767 wants a TTL above 0. A longer one would hide failures, and the servers' return. */
const STALE_TTL_SECONDS = { min: 1, max: 5 }

/** One resolution of a query. */
interface Lookup {
  query: Query
  zone: Zone
  env: ResolverEnv
  /** See `AnswerOptions`. */
  waits: boolean
  /** Whether it has used a last known answer, or a reply that the agent has corrected. */
  isStale: boolean
}

export class DnsReads {
  readonly #backend: RpcBackend
  readonly #options: DnsOptions
  readonly #staleReplies: Instrument
  readonly #scheduler: Scheduler
  readonly #datacenters: KnownDatacenters
  readonly #uses: UseSink | undefined
  #waiting = 0

  /** @param uses absent for lookups that are no use of a service, such as an explanation */
  constructor(backend: RpcBackend, options: DnsOptions, uses?: UseSink) {
    this.#uses = uses
    this.#backend = backend
    this.#options = options
    this.#scheduler = backend.scheduler
    this.#datacenters = new KnownDatacenters(backend, options.sleep)
    this.#staleReplies = backend.registry.counter('dns.stale_queries')
  }

  /**
   * Runs the resolver and performs the RPCs it yields. Stays synchronous until it has to wait for a reply or a time
   * slice.
   */
  resolve(query: Query, zone: Zone, env: ResolverEnv, waits = false): Answer | Promise<Answer> {
    const lookup = { query, zone, env, waits, isStale: false }
    const resolution = resolve(query, zone, env)
    let step = resolution.next()
    while (step.done !== true) {
      const rpc = step.value
      if (!rpc) {
        // Beyond the limit, finishing the work is what frees the waiting queries.
        if (!this.#scheduler.hasTime() && this.#waiting < DNS_WAITING_MAX)
          return this.#runLater(lookup, resolution, undefined)
        step = resolution.next()
        continue
      }
      let reply: DnsReply | undefined
      try {
        reply = rpc.method === 'Recurse' ? undefined : this.#peek(lookup, rpc)
      } catch (error) {
        step = resolution.throw(error)
        continue
      }
      if (reply !== undefined) {
        this.#count(lookup, rpc, reply)
        step = resolution.next(reply)
      } else if (this.#waiting < DNS_WAITING_MAX) return this.#runLater(lookup, resolution, rpc)
      else {
        this.#options.reportLimit?.(WAITING, { max: DNS_WAITING_MAX })
        step = resolution.throw(new ConsulError('rate-limited'))
      }
    }
    return this.#finish(lookup, step.value)
  }

  #finish({ query, zone, env, waits, isStale }: Lookup, answer: Answer): Answer | Promise<Answer> {
    if (!isStale) return answer
    const rcode = rcodeOf(answer.flags)
    // Resolvers cache NXDOMAIN, so only a server may give it.
    if (rcode === RCODE.nameError && !waits) return this.resolve(query, zone, env, true)
    if (rcode !== RCODE.success) return answer
    const { min, max } = STALE_TTL_SECONDS
    const limited = (records: Resource[]) =>
      records.map((record) => ({ ...record, ttl: Math.min(Math.max(record.ttl, min), max) }))
    const { answers, authority, additional } = answer
    return {
      ...answer,
      answers: limited(answers),
      authority: limited(authority),
      additional: limited(additional),
      stale: true,
    }
  }

  #peek(lookup: Lookup, rpc: RpcRequest): DnsReply | undefined {
    const { method, args } = rpc
    if (method === 'Catalog.ListDatacenters') return this.#datacenters.peek()
    const reply = this.#backend.peek(method, args)
    if (reply !== undefined)
      return typeof reply === 'string' || isCurrent(reply) ? reply : this.#replyOf(lookup, rpc, { reply })
    const cached = this.#usesCache(lookup, rpc)
      ? this.#backend.peekCached?.(rpc.method, this.#cacheArgs(rpc))
      : undefined
    const { lastKnown } = this.#backend
    if (!lastKnown?.covers('dns', method, args)) return cached && this.#replyOf(lookup, rpc, cached)
    const options = optionsOf(lookup)
    const answered = cached ? lastKnown.accept(method, args, options, cached) : lastKnown.peek(method, args, options)
    return answered && this.#replyOf(lookup, rpc, answered)
  }

  /** A reply that the agent's own instances contradict is corrected, and then is stale like a last known answer. */
  #replyOf(lookup: Lookup, rpc: RpcRequest, answered: { reply: RpcReply; isStale?: boolean }): DnsReply {
    const { query, zone } = lookup
    const { method, args } = rpc
    // The lookup of a node does not use its services.
    const own = answered.isStale || method === 'Catalog.NodeServices' ? undefined : this.#backend.ownInstances
    const from = this.#usesCache(lookup, rpc) ? 'cache' : 'call'
    const reply = own?.correct(method, args, answered.reply, from, zone.onlyPassing) ?? answered.reply
    // The name was empty after a correction, and there is still no leader to confirm that.
    if (lookup.waits && reply !== answered.reply) throw new ConsulError('no-leader')
    const isStale = answered.isStale === true || reply !== answered.reply
    // Trimming must leave room for the extended error.
    if (isStale && !lookup.isStale && !lookup.waits && query.ednsBytes > 0) query.ednsBytes += EXTENDED_ERROR_BYTES
    lookup.isStale ||= isStale
    return reply
  }

  #usesCache({ waits }: Lookup, rpc: RpcRequest): rpc is CachedRequest {
    const { cache, zone } = this.#options
    // Bypass the cache when retrying a result that was too stale or empty, since it would return the same one.
    const isRetry = waits || (zone.allowStale && rpc.args.AllowStale !== true)
    return cache !== undefined && !isRetry && isCached(rpc)
  }

  #cacheArgs({ args }: CachedRequest): CachedRequest['args'] {
    return { ...args, MaxAge: this.#options.cache!.MaxAge }
  }

  /** Notes the use, and counts replies that were stale but within `max_stale`. */
  #count({ query }: Lookup, rpc: DnsRequest, reply: DnsReply): void {
    if (rpc.method === 'Recurse') return
    this.#uses?.replied('dns', query.clientIp ?? '', rpc.method, rpc.args, reply as RpcReply)
    if (typeof reply === 'string' || !('LastContact' in reply)) return
    const { LastContact } = reply
    if (LastContact > STALE_NANOS_MIN && LastContact <= this.#options.zone.maxStaleMs * NANOS_PER_MS)
      this.#staleReplies.add(1)
  }

  async #runLater(lookup: Lookup, resolution: Resolution<Answer>, first: DnsRequest | undefined): Promise<Answer> {
    const activity = currentActivity()
    this.#waiting += 1
    try {
      for (let rpc = first; ;) {
        let reply: DnsReply | undefined
        let failure: unknown
        try {
          if (rpc === undefined) await this.#scheduler.turn('requests')
          else {
            reply = await this.#fetchReply(lookup, rpc, { activity })
            this.#count(lookup, rpc, reply)
          }
        } catch (error) {
          failure = error
        }
        startActivity(activity)
        const step = rpc !== undefined && reply === undefined ? resolution.throw(failure) : resolution.next(reply)
        if (step.done === true) return this.#finish(lookup, step.value)
        rpc = step.value || undefined
      }
    } finally {
      this.#waiting -= 1
    }
  }

  async #fetchReply(lookup: Lookup, rpc: DnsRequest, { activity }: CallContext): Promise<DnsReply> {
    if (rpc.method === 'Recurse') return this.#recurse(rpc.question, rpc.otherwise)
    if (rpc.method === 'Catalog.ListDatacenters') return this.#datacenters.read()
    const { method, args } = rpc
    const backend = this.#backend
    if (!backend.lastKnown?.covers('dns', method, args)) {
      const fetched = this.#usesCache(lookup, rpc)
        ? await backend.cached(rpc.method, this.#cacheArgs(rpc))
        : { reply: await backend.call(method, args, { activity }) }
      return this.#replyOf(lookup, rpc, fetched)
    }
    const fetch = (signal: CancelSignal): Promise<Fetched<RpcRequest['method']>> =>
      this.#usesCache(lookup, rpc)
        ? backend.cached(rpc.method, this.#cacheArgs(rpc), { signal })
        : backend.call(method, args, { activity, signal }).then((reply) => ({ reply }))
    return this.#replyOf(lookup, rpc, await backend.lastKnown.read(method, args, optionsOf(lookup), fetch))
  }

  async #recurse(question: Question, otherwise: number | undefined): Promise<Resource[]> {
    const found = await this.#queryRecursors(question)
    if (found === undefined) return []
    if (otherwise === undefined || found.some((record) => typeNumber(record) === question.type)) return found
    return (await this.#queryRecursors({ ...question, type: otherwise })) ?? []
  }

  /** Returns undefined if no recursor responds or the name does not exist. */
  async #queryRecursors(question: Question): Promise<Resource[] | undefined> {
    const id = this.#backend.random.int(0x10000)
    const flags = FLAG.recursionDesired
    const bytes = encodeMessage({ id, flags, questions: [question], answers: [], authority: [], additional: [] })
    try {
      const reply = await this.#options.forward?.(bytes, 'udp')
      if (reply === undefined) return undefined
      const found = decodeMessage(reply)
      if (rcodeOf(found.flags) !== RCODE.success) return undefined
      if ((found.flags & FLAG.truncated) === 0) return found.answers
      const full = await this.#options.forward?.(bytes, 'tcp')
      return full === undefined ? found.answers : decodeMessage(full).answers
    } catch (error) {
      this.#backend.log.error('cname recurse failed for name', { name: question.name, error: String(error) })
      return undefined
    }
  }
}

type RpcRequest = Exclude<DnsRequest, { method: 'Recurse' }>
type RpcReply = Reply<RpcRequest['method']>
type CachedRequest = Extract<DnsRequest, { method: Exclude<CachedMethod, 'Catalog.ListDatacenters'> }>

function optionsOf({ zone, waits }: Lookup): AnswerOptions {
  return { isDns: true, maxAgeMs: zone.maxStaleMs, onlyPassing: zone.onlyPassing, waits }
}

/** Reverse lookups do not use the cache. */
function isCached(rpc: DnsRequest): rpc is CachedRequest {
  const { method } = rpc
  return method === 'Health.ServiceNodes' || method === 'Catalog.NodeServices' || method === 'PreparedQuery.Execute'
}
