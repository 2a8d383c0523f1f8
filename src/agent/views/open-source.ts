/** Chooses and opens the source of a view, on the server that RPCs go to. */
import { TokenBucket } from '../../base/token-bucket.ts'
import type { Millis } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import { selectionOf } from '../../core/methods/catalog/health.ts'
import type { Host } from '../../host/host.ts'
import { ANONYMOUS_SECRET, isAuthenticated } from '../../model/acl/acl.ts'
import type { ServiceSpecificRequest } from '../../model/catalog/catalog.ts'
import { ConsulError } from '../../model/errors.ts'
import type { ResolvedToken } from '../acl/resolved-token.ts'
import type { Router } from '../dispatch/router.ts'
import type { Pool } from '../rpc/pool.ts'
import type { Streams } from '../subscribe/streamed-health.ts'
import { Heartbeat } from './heartbeat.ts'
import type { Query, Result } from './queries.ts'
import type { ReadViewDeps } from './read-view.ts'
import type { Budget } from './size.ts'
import { blockingSource, type Source, streamSource } from './sources.ts'

/** Rate and burst of new subscriptions. Each costs a server a snapshot. */
const SUBSCRIPTIONS_PER_SECOND = 20
const SUBSCRIPTIONS_BURST = 100
const PROBE_TIMEOUT_MS: Millis = 15_000

export interface SourceOpenerDeps {
  host: Pick<Host, 'now'>
  datacenter: string
  pool: Pick<Pool, 'call'>
  router: Pick<Router, 'of'>
  /** The agent's RPC rate limit, which blocking queries and probes count against. */
  limit: Pick<TokenBucket, 'take'>
  /** Undefined if streaming is disabled. */
  streams: Streams | undefined
  /** Whether any server has ACLs enabled. */
  serversEnforceAcls(): boolean
}

export interface SourceOpener extends Pick<ReadViewDeps, 'open' | 'isPreferred'> {
  /** Frees the heartbeats. Call when no source is open. */
  clear(): void
}

export function makeSourceOpener(deps: SourceOpenerDeps, budget: Budget): SourceOpener {
  const { host, datacenter, pool, router, limit, streams } = deps
  const subscriptions = new TokenBucket(SUBSCRIPTIONS_PER_SECOND, SUBSCRIPTIONS_BURST, host.now())
  /** By connection: a server's streams and its RPCs use different ones. */
  const heartbeats = new Map<string, Heartbeat>()

  const call: Pool['call'] = (...params) =>
    limit.take(host.now()) ? pool.call(...params) : Promise.reject(new ConsulError('rate-limited'))

  function heartbeatOf(server: ServerInfo, over: Streams | undefined): Heartbeat {
    const key = `${over === undefined ? 'rpc' : 'grpc'} ${server.address}`
    let heartbeat = heartbeats.get(key)
    if (heartbeat === undefined) {
      heartbeat = new Heartbeat({
        host,
        call: (method, args) => call(server.address, method, args, { timeoutMs: PROBE_TIMEOUT_MS }),
        ping: over && (() => over.ping(server, PROBE_TIMEOUT_MS)),
      })
      heartbeats.set(key, heartbeat)
    }
    return heartbeat
  }

  function openStream(over: Streams, server: ServerInfo, args: ServiceSpecificRequest): Source | undefined {
    let select: ReturnType<typeof selectionOf>
    try {
      select = selectionOf(args)
    } catch {
      // A filter that only Consul's servers accept.
      return undefined
    }
    if (!subscriptions.take(host.now())) return undefined
    // Consul finds the subscriptions that an ACL change affects by their secret, so the anonymous one is spelled out.
    const stream = over.subscribe(server, { ...args, Token: args.Token || ANONYMOUS_SECRET })
    return streamSource({ server, heartbeat: heartbeatOf(server, over), budget }, stream, select)
  }

  function openBlocking(server: ServerInfo, { method, args }: Query, seed: Result): Source {
    return blockingSource({ server, heartbeat: heartbeatOf(server, undefined), budget }, seed, (blocking, options) => {
      const request = { ...args, Datacenter: datacenter, MaxStaleDuration: 0, ...blocking }
      return call(server.address, method, request as never, options)
    })
  }

  return {
    open(query, token, seed, mayStream) {
      const [server] = router.of(datacenter)
      if (server === undefined || server.failed) return undefined
      const enforced = deps.serversEnforceAcls()
      // Without the stored token, this agent knows neither its expiry nor its permissions.
      if (enforced && token.token === undefined) return undefined
      if (mayStream && streams?.supports(server) && isStreamable(query, token))
        return openStream(streams, server, query.args as ServiceSpecificRequest)
      // Consul's servers do not end a blocking query when its token is revoked, and do not raise the index of a Connect
      // query on every change.
      if (!server.proconsul && (enforced || query.args.Connect)) return undefined
      return openBlocking(server, query, seed)
    },
    isPreferred: ({ server }) => router.of(datacenter)[0]?.address === server.address,
    clear: () => heartbeats.clear(),
  }
}

/** A stream does not report that ACLs have hidden an instance, so it suits only tokens that never get that flag. */
function isStreamable({ method, args }: Query, { authorizer }: ResolvedToken): boolean {
  if (method !== 'Health.ServiceNodes' || args.PeerName) return false
  if (authorizer.all || !isAuthenticated(args.Token)) return true
  return authorizer.allowed('node', 'read-all', '') && authorizer.allowed('service', 'read-all', '')
}
