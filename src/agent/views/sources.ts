/** Chooses and opens the source of a view, on the server that RPCs go to: an event stream, or blocking queries. */
import { TokenBucket } from '../../base/limits/token-bucket.ts'
import type { Millis } from '../../base/text/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { Selection } from '../../core/methods/catalog/health.ts'
import type { Host } from '../../host/host.ts'
import { ANONYMOUS_SECRET, isAuthenticated } from '../../model/acl/acl.ts'
import type { ServiceSpecificRequest } from '../../model/catalog/catalog.ts'
import { ConsulError } from '../../model/errors.ts'
import { type QueryOptions, UNKNOWN_AGE } from '../../model/query.ts'
import type { CallContext } from '../../model/rpc.ts'
import type { ResolvedToken } from '../acl/resolved-token.ts'
import type { Router } from '../dispatch/router.ts'
import type { Pool } from '../rpc/pool.ts'
import type { HealthStream, HealthStreams } from '../subscribe/health-streams.ts'
import { Heartbeat, type HeartbeatDeps } from './heartbeat.ts'
import { filterOf, type Query, type Result } from './queries.ts'

/** Rate and burst of new subscriptions. Each costs a server a snapshot, about as much as two of the reads that it saves. */
const SUBSCRIPTIONS_PER_SECOND = 500
const SUBSCRIPTIONS_BURST = 500
/** Timeout of a blocking query beyond its wait. */
const TIMEOUT_MS: Millis = 15_000

/** A stream tells neither. The view replaces both when it serves the result. */
const UNKNOWN_META = { LastContact: UNKNOWN_AGE, KnownLeader: false }

export interface Source {
  readonly server: ServerInfo
  readonly heartbeat: Heartbeat
  /** Absent for blocking queries. A stream has all instances, to which the view applies the query's filters. */
  readonly streamed?: { stream: HealthStream; selection: Selection }
}

export interface SourcesDeps {
  host: Pick<Host, 'now'>
  datacenter: string
  pool: Pick<Pool, 'call'>
  router: Pick<Router, 'of'> & HeartbeatDeps['router']
  /** The agent's RPC rate limit, which blocking queries and probes count against. */
  limit: Pick<TokenBucket, 'take'>
  /** Undefined if streaming is disabled. */
  streams: Pick<HealthStreams, 'accepts' | 'open'> | undefined
  /** Whether any server has ACLs enabled. */
  serversEnforceAcls(): boolean
}

export class Sources {
  readonly #deps: SourcesDeps
  readonly #subscriptions: TokenBucket
  /** By address. */
  readonly #heartbeats = new Map<string, Heartbeat>()

  constructor(deps: SourcesDeps) {
    this.#deps = deps
    this.#subscriptions = new TokenBucket(SUBSCRIPTIONS_PER_SECOND, SUBSCRIPTIONS_BURST, deps.host.now())
  }

  /**
   * @param mayStream false if a stream has proved unsuitable for this query
   * @returns undefined if no source can be opened now
   */
  open(query: Query, token: ResolvedToken, mayStream: boolean): Source | undefined {
    const { host, datacenter, router, streams, serversEnforceAcls } = this.#deps
    const [server] = router.of(datacenter)
    if (server === undefined || server.failed) return undefined
    const enforced = serversEnforceAcls()
    // Without the stored token, this agent knows neither its expiry nor its permissions.
    if (enforced && token.token === undefined) return undefined
    if (mayStream && streams?.accepts(server) && isStreamable(query, token)) {
      const args = query.args as ServiceSpecificRequest
      const selection = filterOf(args)
      if (selection === undefined || !this.#subscriptions.take(host.now())) return undefined
      // Consul finds the subscriptions that an ACL change affects by their secret, so the anonymous one is spelled out.
      const stream = streams.open(server, { ...args, Token: args.Token || ANONYMOUS_SECRET })
      return { server, heartbeat: this.#heartbeatOf(server), streamed: { stream, selection } }
    }
    // Consul's servers do not end a blocking query when its token is revoked, and do not raise the index of a Connect
    // query on every change.
    if (!server.proconsul && (enforced || query.args.Connect)) return undefined
    return { server, heartbeat: this.#heartbeatOf(server) }
  }

  /** The source's next state. */
  read({ server, streamed }: Source, query: Query, options: QueryOptions, context: CallContext): Promise<Result> {
    if (streamed !== undefined)
      return streamed.stream.next(context.age).then((state) => ({ ...state, ...UNKNOWN_META }))
    const args = { ...query.args, Datacenter: this.#deps.datacenter, MaxStaleDuration: 0, ...options }
    const timeoutMs = POLICIES.view.waitMs + TIMEOUT_MS
    return this.#call(server.address, query.method, args as never, { ...context, timeoutMs })
  }

  /** Whether RPCs go to the source's server. */
  isPreferred({ server }: Source): boolean {
    return this.#deps.router.of(this.#deps.datacenter)[0]?.address === server.address
  }

  /** Frees the heartbeats. Call when no source is open. */
  clear(): void {
    this.#heartbeats.clear()
  }

  readonly #call: Pool['call'] = (...params) => {
    const { host, limit, pool } = this.#deps
    return limit.take(host.now()) ? pool.call(...params) : Promise.reject(new ConsulError('rate-limited'))
  }

  #heartbeatOf({ address }: ServerInfo): Heartbeat {
    const heartbeat = this.#heartbeats.get(address) ?? new Heartbeat(this.#deps, address)
    this.#heartbeats.set(address, heartbeat)
    return heartbeat
  }
}

/** A stream does not report that ACLs have hidden an instance, so it suits only tokens that never get that flag. */
function isStreamable({ method, args }: Query, { authorizer }: ResolvedToken): boolean {
  if (method !== 'Health.ServiceNodes' || args.PeerName) return false
  if (authorizer.all || !isAuthenticated(args.Token)) return true
  return authorizer.allowed('node', 'read-all', '') && authorizer.allowed('service', 'read-all', '')
}
