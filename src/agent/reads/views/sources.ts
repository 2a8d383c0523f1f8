/**
 * Finds or makes the source of a query. All queries about one service with one token share a subscription, whatever
 * their filters. A view that cannot use that gets blocking queries on the server that RPCs go to.
 *
 * An early view of a small service starts with a blocking query, which needs no snapshot, and subscribes only if it is
 * read again after that query's random timeout. With equal timeouts, 2,000 views would subscribe at once, which cuts
 * the rate of DNS answers to a twentieth for several seconds. A `max_query_time` below 5 minutes narrows the spread.
 */

import { detached } from '../../../base/cache/heap-size.ts'
import type { CarryOver } from '../../../base/carry-over.ts'
import { TokenBucket } from '../../../base/limits/token-bucket.ts'
import { fold } from '../../../base/text/text.ts'
import type { Index, Instant, Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Selection } from '../../../core/methods/catalog/health.ts'
import { ANONYMOUS_SECRET, isAuthenticated } from '../../../model/acl/acl.ts'
import type { ServiceSpecificRequest } from '../../../model/catalog/catalog.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller, Reply } from '../../../model/rpc.ts'
import type { ResolvedToken } from '../../acl/resolved-token.ts'
import type { Router } from '../../dispatch/servers/router.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { queryKey } from '../table/keys.ts'
import type { Result } from '../table/methods.ts'
import type { HealthStreams, StreamedInstances } from './health-streams.ts'
import { filterOf, KEY_LENGTH_MAX, type Query } from './queries.ts'
import { QuerySource, type Source, type SourceHost, StreamSource, type StreamSourceDeps } from './source.ts'

/** Rate and burst of the subscriptions that views open. Each costs a server a snapshot, about as much as two reads. */
const SUBSCRIPTIONS_PER_SECOND = 500
const SUBSCRIPTIONS_BURST = 500
/** See `#suitsQuery`. */
const QUERY_INSTANCES_MAX = 16
/** Early views open together, and subscribe when their first query times out. Those timeouts are spread this far. */
const EARLY_SPREAD_MS: Millis = 270_000
/** Timeout of a blocking query beyond its wait. */
const TIMEOUT_MS: Millis = 15_000

/** A view's source, for as long as that stays on one server. */
export interface Attachment {
  readonly source: Source<Result | StreamedInstances>
  readonly server: ServerInfo
  /** The query's filters, for a stream, which has all instances. Absent for blocking queries. */
  readonly selection?: Selection
  /** Until when blocking queries stand in for the stream of an early view. */
  readonly streamAt?: Instant
}

export interface ViewTraits {
  /** False if a stream has proved unsuitable for the query. */
  mayStream: boolean
  /** The view may never be read again, so its source should be cheap to open. */
  isEarly: boolean
}

export interface SourcesDeps {
  host: SourceHost
  datacenter: string
  pool: Pick<Pool, 'call'>
  router: Pick<Router, 'of' | 'contact' | 'monitor'>
  /** The agent's RPC rate limit, which blocking queries and probes count against. */
  limit: Pick<TokenBucket, 'take'>
  /** Undefined if streaming is disabled. */
  streams: (StreamSourceDeps['streams'] & Pick<HealthStreams, 'accepts'>) | undefined
  direct: Pick<Caller, 'call'>
  /** Whether any server has ACLs enabled. */
  serversEnforceAcls(): boolean
  carryOver?: CarryOver
}

export class Sources {
  readonly #deps: SourcesDeps
  readonly #subscriptions: TokenBucket
  readonly #held = new Map<string, StreamSource>()
  /** The index that each stream had reached before `consul restart`, until it is opened again. */
  readonly #inherited: Map<string, Index>

  constructor(deps: SourcesDeps) {
    this.#deps = deps
    this.#subscriptions = new TokenBucket(SUBSCRIPTIONS_PER_SECOND, SUBSCRIPTIONS_BURST, deps.host.now())
    const indexes = () => [...this.#held].map(([key, { index }]) => [key, index] as const)
    this.#inherited = new Map(deps.carryOver?.keep('stream-indexes', indexes))
  }

  /** @returns a source that is idle until it is held; undefined if streaming is disabled, or the key is too long */
  streamOf(args: ServiceSpecificRequest): StreamSource | undefined {
    const { host, streams, direct } = this.#deps
    const { ServiceName, Token = '', Datacenter = '', Connect = false, PeerName = '' } = args
    const key = this.#keyOf(args)
    const held = this.#held.get(key)
    if (held !== undefined || streams === undefined || key.length > KEY_LENGTH_MAX) return held
    // Consul finds the subscriptions that an ACL change affects by their secret, so the anonymous one is spelled out.
    const subject = { ServiceName, Token: Token || ANONYMOUS_SECRET, Datacenter, Connect, PeerName }
    const index = this.#inherited.get(key)
    this.#inherited.delete(key)
    // Copied, because the strings may be slices that keep a whole HTTP request alive.
    return new StreamSource({ host, streams, direct, held: this.#held }, detached(key), structuredClone(subject), index)
  }

  /**
   * @param reply the one from which blocking queries go on
   * @returns undefined if no source can be opened now
   */
  forView(
    query: Query,
    token: ResolvedToken,
    reply: Result,
    { mayStream, isEarly }: ViewTraits,
  ): Attachment | undefined {
    const { host, datacenter, router, streams, serversEnforceAcls } = this.#deps
    const [server] = router.of(datacenter)
    if (server === undefined || server.failed || router.contact.actionFor('new-watch') === 'refuse') return undefined
    const enforced = serversEnforceAcls()
    // Without the stored token, this agent knows neither its expiry nor its permissions.
    if (enforced && token.token === undefined) return undefined
    const canStream = mayStream && streams?.accepts(server) === true && isStreamable(query, token)
    const defersStream = isEarly && server.exactWatches === true && this.#suitsQuery(query, reply)
    if (canStream && !defersStream) {
      const args = query.args as ServiceSpecificRequest
      const [selection, source] = [filterOf(args), this.streamOf(args)]
      if (selection === undefined || source === undefined) return undefined
      if (!source.isHeld && !this.#subscriptions.take(host.now())) return undefined
      const from = source.isHeld ? source.server : server
      return from && { source, server: from, selection }
    }
    // Consul's servers do not end a blocking query when its token is revoked, and do not raise the index of a Connect
    // query on every change.
    if (!server.proconsul && (enforced || query.args.Connect)) return undefined
    const waitMs = POLICIES.view.waitMs + (defersStream ? Math.floor(host.random.float() * EARLY_SPREAD_MS) : 0)
    const timeoutMs = waitMs + TIMEOUT_MS
    const source = new QuerySource<Result>(host, query.method, reply.Index, waitMs, (options, signal, age) => {
      const args = { ...query.args, Datacenter: datacenter, MaxStaleDuration: 0, ...options }
      return this.#call(server.address, query.method, args as never, { signal, age, timeoutMs })
    })
    return canStream ? { source, server, streamAt: host.now() + waitMs } : { source, server }
  }

  /** Whether an early view should subscribe after this change. Frequent changes keep its query from timing out. */
  isStreamDue({ streamAt }: Attachment, query: Query, reply: Result): boolean {
    return streamAt !== undefined && (this.#deps.host.now() >= streamAt || !this.#suitsQuery(query, reply))
  }

  /**
   * Whether a blocking query is the cheaper way to follow this reply for a while. It goes on from the reply, where a
   * new stream needs a snapshot and a comparison, but it transfers the whole result at each change.
   */
  #suitsQuery({ args }: Query, reply: Result): boolean {
    const instances = (reply as Reply<'Health.ServiceNodes'>).Nodes?.length ?? 0
    if (instances > QUERY_INSTANCES_MAX) return false
    return !this.#held.has(this.#keyOf(args as ServiceSpecificRequest))
  }

  /**
   * Whether RPCs go to another server, so that the source should too. One that is watched moves only after a failure.
   */
  isMisplaced({ source, server }: Attachment): boolean {
    return !source.isWatched && this.#deps.router.of(this.#deps.datacenter)[0]?.address !== server.address
  }

  /** Counts a read. @returns an upper bound of the age of the server's state, which may be infinite */
  serverAgeMs({ server }: Attachment, weight: number): Millis {
    return this.#deps.router.monitor.onViewRead(server, weight, this.#deps.limit)
  }

  /** Whether the server tells the age of each source. Consul does not. */
  reportsWatches({ server }: Attachment): boolean {
    return this.#deps.router.monitor.statusOf(server)?.reportsWatches === true
  }

  #keyOf({ ServiceName, Token = '', Datacenter = '', Connect = false, PeerName = '' }: ServiceSpecificRequest): string {
    const folded = { ServiceName: fold(ServiceName), Token, Datacenter, Connect, PeerName: fold(PeerName) }
    return queryKey('Health.ServiceNodes', folded, this.#deps.datacenter)
  }

  readonly #call: Pool['call'] = async (...params) => {
    const { host, limit, pool, router } = this.#deps
    if (!limit.take(host.now())) throw new ConsulError('rate-limited')
    const reply = await pool.call(...params)
    if (!router.contact.admitResult()) throw new ConsulError('refused', 'the catalog may still describe a partition')
    return reply
  }
}

/** A stream does not report that ACLs have hidden an instance, so it suits only tokens that never get that flag. */
function isStreamable({ method, args }: Query, { authorizer }: ResolvedToken): boolean {
  if (method !== 'Health.ServiceNodes' || args.PeerName) return false
  if (authorizer.all || !isAuthenticated(args.Token)) return true
  return authorizer.allowed('node', 'read-all', '') && authorizer.allowed('service', 'read-all', '')
}
