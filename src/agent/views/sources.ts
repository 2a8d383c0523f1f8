/**
 * Finds or makes the source of a query. All queries about one service with one token share a subscription, whatever
 * their filters. A view that cannot use that gets blocking queries on the server that RPCs go to.
 */
import { detached } from '../../base/cache/heap-size.ts'
import { TokenBucket } from '../../base/limits/token-bucket.ts'
import { fold } from '../../base/text/text.ts'
import type { Index, Millis } from '../../base/text/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { Selection } from '../../core/methods/catalog/health.ts'
import { ANONYMOUS_SECRET, isAuthenticated } from '../../model/acl/acl.ts'
import type { ServiceSpecificRequest } from '../../model/catalog/catalog.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import type { ResolvedToken } from '../acl/resolved-token.ts'
import type { Router } from '../dispatch/servers/router.ts'
import { queryKey } from '../live/query-key.ts'
import type { Pool } from '../rpc/pool.ts'
import type { HealthStreams, StreamedInstances } from './health-streams.ts'
import { filterOf, KEY_LENGTH_MAX, type Query, type Result } from './queries.ts'
import { QuerySource, type Source, type SourceHost, StreamSource, type StreamSourceDeps } from './source.ts'

/** Rate and burst of the subscriptions that views open. Each costs a server a snapshot, about as much as two reads. */
const SUBSCRIPTIONS_PER_SECOND = 500
const SUBSCRIPTIONS_BURST = 500
/** Timeout of a blocking query beyond its wait. */
const TIMEOUT_MS: Millis = 15_000

/** A view's source, for as long as that stays on one server. */
export interface Attachment {
  readonly source: Source<Result | StreamedInstances>
  readonly server: ServerInfo
  /** The query's filters, for a stream, which has all instances. Absent for blocking queries. */
  readonly selection?: Selection
}

export interface SourcesDeps {
  host: SourceHost
  datacenter: string
  pool: Pick<Pool, 'call'>
  router: Pick<Router, 'of' | 'monitor'>
  /** The agent's RPC rate limit, which blocking queries and probes count against. */
  limit: Pick<TokenBucket, 'take'>
  /** Undefined if streaming is disabled. */
  streams: (StreamSourceDeps['streams'] & Pick<HealthStreams, 'accepts'>) | undefined
  direct: Pick<Caller, 'call'>
  /** Whether any server has ACLs enabled. */
  serversEnforceAcls(): boolean
}

export class Sources {
  readonly #deps: SourcesDeps
  readonly #subscriptions: TokenBucket
  readonly #held = new Map<string, StreamSource>()

  constructor(deps: SourcesDeps) {
    this.#deps = deps
    this.#subscriptions = new TokenBucket(SUBSCRIPTIONS_PER_SECOND, SUBSCRIPTIONS_BURST, deps.host.now())
  }

  /** @returns a source that is idle until it is held; undefined if streaming is disabled, or the key is too long */
  streamOf(args: ServiceSpecificRequest): StreamSource | undefined {
    const { host, datacenter, streams, direct } = this.#deps
    const { ServiceName, Token = '', Datacenter = '', Connect = false, PeerName = '' } = args
    const folded = { ServiceName: fold(ServiceName), Token, Datacenter, Connect, PeerName: fold(PeerName) }
    const key = queryKey('Health.ServiceNodes', folded, datacenter)
    const held = this.#held.get(key)
    if (held !== undefined || streams === undefined || key.length > KEY_LENGTH_MAX) return held
    // Consul finds the subscriptions that an ACL change affects by their secret, so the anonymous one is spelled out.
    const subject = { ServiceName, Token: Token || ANONYMOUS_SECRET, Datacenter, Connect, PeerName }
    // Copied, because the strings may be slices that keep a whole HTTP request alive.
    return new StreamSource({ host, streams, direct, held: this.#held }, detached(key), structuredClone(subject))
  }

  /**
   * @param index that of the reply from which blocking queries go on
   * @param mayStream false if a stream has proved unsuitable for this query
   * @returns undefined if no source can be opened now
   */
  forView(query: Query, token: ResolvedToken, index: Index, mayStream: boolean): Attachment | undefined {
    const { host, datacenter, router, streams, serversEnforceAcls } = this.#deps
    const [server] = router.of(datacenter)
    if (server === undefined || server.failed) return undefined
    const enforced = serversEnforceAcls()
    // Without the stored token, this agent knows neither its expiry nor its permissions.
    if (enforced && token.token === undefined) return undefined
    if (mayStream && streams?.accepts(server) && isStreamable(query, token)) {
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
    const timeoutMs = POLICIES.view.waitMs + TIMEOUT_MS
    const source = new QuerySource<Result>(host, query.method, index, (options, signal, age) => {
      const args = { ...query.args, Datacenter: datacenter, MaxStaleDuration: 0, ...options }
      return this.#call(server.address, query.method, args as never, { signal, age, timeoutMs })
    })
    return { source, server }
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

  /** Whether the server tells the age of each source. Consul and earlier releases do not. */
  reportsWatches({ server }: Attachment): boolean {
    return this.#deps.router.monitor.statusOf(server)?.reportsWatches === true
  }

  readonly #call: Pool['call'] = (...params) => {
    const { host, limit, pool } = this.#deps
    return limit.take(host.now()) ? pool.call(...params) : Promise.reject(new ConsulError('rate-limited'))
  }
}

/** A stream does not report that ACLs have hidden an instance, so it suits only tokens that never get that flag. */
function isStreamable({ method, args }: Query, { authorizer }: ResolvedToken): boolean {
  if (method !== 'Health.ServiceNodes' || args.PeerName) return false
  if (authorizer.all || !isAuthenticated(args.Token)) return true
  return authorizer.allowed('node', 'read-all', '') && authorizer.allowed('service', 'read-all', '')
}
