/**
 * The agent's metric instruments, named as in Consul's telemetry reference so that existing dashboards and alerts keep
 * working. Each group is created once, by the component that it measures.
 */

import { detached } from '../../base/cache/heap-size.ts'
import { both, type Instrument, type Labels, type Metrics, NO_INSTRUMENT } from '../../base/metrics/metrics.ts'
import type { Method } from '../../model/rpc.ts'
import type { CachedMethod } from '../../serve/backend.ts'
import type { GrpcMeters } from '../../serve/grpc/stream-call.ts'

/** Metric names of the timed RPC methods, other than the reads in `READ_NAMES`. */
const CALL_NAMES: Partial<Record<Method, string>> = {
  'ACL.TokenSet': 'acl.token.upsert',
  'ACL.TokenClone': 'acl.token.clone',
  'ACL.TokenDelete': 'acl.token.delete',
  'ACL.PolicySet': 'acl.policy.upsert',
  'ACL.PolicyDelete': 'acl.policy.delete',
  'ACL.RoleSet': 'acl.role.upsert',
  'ACL.RoleDelete': 'acl.role.delete',
  'ACL.BindingRuleSet': 'acl.bindingrule.upsert',
  'ACL.BindingRuleDelete': 'acl.bindingrule.delete',
  'ACL.AuthMethodSet': 'acl.authmethod.upsert',
  'ACL.AuthMethodDelete': 'acl.authmethod.delete',
  'ACL.Login': 'acl.login',
  'ACL.Logout': 'acl.logout',
  'KVS.Apply': 'kvs.apply',
  'Catalog.Register': 'catalog.register',
  'Catalog.Deregister': 'catalog.deregister',
  'Session.Apply': 'session.apply',
  'Session.Renew': 'session.renew',
  'Txn.Apply': 'txn.apply',
  'PreparedQuery.Apply': 'prepared-query.apply',
  'ConfigEntry.Apply': 'config_entry.apply',
  'ConfigEntry.Delete': 'config_entry.delete',
  'Intention.Apply': 'intention.apply',
  'FederationState.Apply': 'federation_state.apply',
  'Peering.GenerateToken': 'peering.generate_token',
  'Peering.Establish': 'peering.establish',
  'Peering.ExchangeSecret': 'peering.exchange_secret',
  'Peering.Delete': 'peering.delete',
}

/** Metric names of the timed read methods. The time of a blocking query includes its wait. */
const READ_NAMES: Partial<Record<Method, string>> = {
  'Txn.Read': 'txn.read',
  'PreparedQuery.Execute': 'prepared-query.execute',
  'PreparedQuery.ExecuteRemote': 'prepared-query.execute_remote',
  'PreparedQuery.Explain': 'prepared-query.explain',
  'ConfigEntry.Get': 'config_entry.get',
  'ConfigEntry.List': 'config_entry.list',
  'ConfigEntry.ResolveServiceConfig': 'config_entry.resolve_service_config',
  'DiscoveryChain.Get': 'discovery_chain.get',
  'FederationState.Get': 'federation_state.get',
  'FederationState.List': 'federation_state.list',
  'FederationState.ListMeshGateways': 'federation_state.list_mesh_gateways',
}

/** Read methods that look up the instances of a service. */
const LOOKUPS: Partial<Record<Method, 'catalog' | 'health'>> = {
  'Catalog.ServiceNodes': 'catalog',
  'Health.ServiceNodes': 'health',
}
/** Longer names and tags get no counters. */
const LABEL_LENGTH_MAX = 256

export interface DispatchMeters {
  /** Counts read requests. */
  query: Instrument
  consistentRead: Instrument
  /** The timer of an RPC method other than a read, if it has one. */
  writeTimer(method: Method): Instrument | undefined
  /** The timer of a read method, if it has one. */
  readTimer(method: Method): Instrument | undefined
  /** The function that counts this method's lookups, if it looks up service instances. */
  lookup(method: Method): Lookup | undefined
  /** Counts leadership verifications with a quorum. */
  verified: Instrument
  /** Counts a blocking query as waiting. @returns a function to call when it ends */
  startBlocking(): () => void
}

/** Counts one lookup, given its request and reply. */
export type Lookup = (args: unknown, reply: unknown) => void

interface LookupArgs {
  ServiceName: string
  ServiceTags?: readonly string[] | null
  Connect?: boolean
  Ingress?: boolean
}

export function dispatchMeters(metrics: Metrics): DispatchMeters {
  const named = (names: Partial<Record<Method, string>>) =>
    new Map<Method, Instrument>(Object.entries(names).map(([method, name]) => [method as Method, metrics.sample(name)]))
  const calls = named(CALL_NAMES)
  calls.set('Intention.Apply', both(calls.get('Intention.Apply')!, metrics.sample('consul.intention.apply')))
  const reads = named(READ_NAMES)
  const lookups = new Map(
    Object.entries(LOOKUPS).map(([method, group]) => [method as Method, countLookups(metrics, group)]),
  )
  let blocking = 0
  metrics.gauge('rpc.queries_blocking', () => blocking, {}, 'thread')
  return {
    query: metrics.counter('rpc.query'),
    consistentRead: metrics.sample('rpc.consistentRead'),
    writeTimer: (method) => calls.get(method),
    readTimer: (method) => reads.get(method),
    lookup: (method) => lookups.get(method),
    verified: metrics.counter('raft.verify_leader'),
    startBlocking() {
      blocking += 1
      return () => {
        blocking -= 1
      }
    },
  }
}

/** Metrics of establishing leadership. */
export interface LeadershipMeters {
  barriers: Instrument
  barrier: Instrument
  reconcile: Instrument
}

export function leadershipMeters(metrics: Metrics): LeadershipMeters {
  return {
    barriers: metrics.counter('raft.barrier'),
    barrier: metrics.sample('leader.barrier'),
    reconcile: metrics.sample('leader.reconcile'),
  }
}

/** Durations of the writes that the leader's timers trigger. */
export interface DutyMeters {
  sessionEnded: Instrument
  tombstonesReaped: Instrument
}

/** @param sessions returns the number of sessions with a TTL, on the leader */
export function dutyMeters(metrics: Metrics, sessions: () => number): DutyMeters {
  metrics.gauge('session_ttl.active', sessions)
  return {
    sessionEnded: metrics.sample('session_ttl.invalidate'),
    tombstonesReaped: metrics.sample('leader.reapTombstones'),
  }
}

/** Counts lookups per service: total, by tag, and without results. */
function countLookups(metrics: Metrics, group: 'catalog' | 'health'): Lookup {
  const counted = (name: string) => {
    const counters = metrics.instrumentCache<Instrument>()
    return (service: string, tag?: string) => {
      const key = tag === undefined ? service : `${service.length} ${service}${tag}`
      let counter = counters.get(key)
      if (counter === undefined) {
        counter = metrics.counter(name, tag === undefined ? { service } : { service, tag })
        if (counter !== NO_INSTRUMENT) counters.set(detached(key), counter)
      }
      counter.add(1)
    }
  }
  const ofKind = (kind: string) => ({
    query: counted(`${group}.${kind}.query`),
    tagged: counted(`${group}.${kind}.query-tags`),
    missing: counted(`${group}.${kind}.not-found`),
  })
  const kinds = { service: ofKind('service'), connect: ofKind('connect'), ingress: ofKind('ingress') }
  const list = group === 'catalog' ? 'ServiceNodes' : 'Nodes'
  return (args, reply) => {
    const { ServiceName: service, ServiceTags: tags, Connect, Ingress } = args as LookupArgs
    if (service.length > LABEL_LENGTH_MAX) return
    const count = kinds[Ingress ? 'ingress' : Connect ? 'connect' : 'service']
    count.query(service)
    if (tags?.length) {
      // With several tags, the label is the last one in sort order.
      // biome-ignore lint/complexity/useMathMinMax: these are strings
      const tag = tags.reduce((last, each) => (each > last ? each : last))
      if (tag.length <= LABEL_LENGTH_MAX) count.tagged(service, tag)
    }
    if (!(reply as Record<string, readonly unknown[] | null>)[list]?.length) count.missing(service)
  }
}

/** Metrics of the agent cache, under Consul's names for the cache types. */
export interface CacheMeters {
  hit(method: CachedMethod): void
  /** @param blocking the request waits for a newer value than the cached one */
  missed(method: CachedMethod, blocking: boolean): void
  fetched(method: CachedMethod, succeeded: boolean): void
  /** Counts entries evicted because they were unused. */
  expired: Instrument
}

const CACHE_NAMES: Record<CachedMethod, string> = {
  'Catalog.ListDatacenters': 'catalog-datacenters',
  'Catalog.ListServices': 'catalog-list-services',
  'Catalog.NodeServices': 'node-services',
  'Catalog.ServiceNodes': 'catalog-services',
  'ConnectCA.Roots': 'connect-ca-root',
  'DiscoveryChain.Get': 'compiled-discovery-chain',
  'Health.ServiceNodes': 'health-services',
  'Intention.Match': 'intention-match',
  'PreparedQuery.Execute': 'prepared-query',
}

/** @param size returns the number of entries */
export function cacheMeters(metrics: Metrics, size: () => number): CacheMeters {
  // Each counter is also emitted under its legacy name.
  const counter = (name: string, labels?: Labels) =>
    both(metrics.counter(`cache.${name}`, labels), metrics.counter(`consul.cache.${name}`, labels))
  const counted = (what: string, labels?: Labels) => {
    const counters = new Map<CachedMethod, Instrument>()
    return (method: CachedMethod) => {
      let found = counters.get(method)
      if (found === undefined) {
        found = counter(`${CACHE_NAMES[method]}.${what}`, labels)
        counters.set(method, found)
      }
      found.add(1)
    }
  }
  // Both labels are constant: every fetch returns a full result, and every failure is retried.
  const [successLabels, errorLabels] = [{ result_not_modified: 'false' }, { fatal: 'false' }]
  const [totalSuccesses, totalErrors] = [counter('fetch_success', successLabels), counter('fetch_error', errorLabels)]
  const [missedNew, missedNext] = [counted('miss_new'), counted('miss_block')]
  const [fetched, fetchFailed] = [counted('fetch_success', successLabels), counted('fetch_error', errorLabels)]
  for (const name of ['cache.entries_count', 'consul.cache.entries_count']) metrics.gauge(name, size, {}, 'thread')
  return {
    hit: counted('hit'),
    missed: (method, blocking) => (blocking ? missedNext : missedNew)(method),
    fetched(method, succeeded) {
      ;(succeeded ? totalSuccesses : totalErrors).add(1)
      ;(succeeded ? fetched : fetchFailed)(method)
    },
    expired: counter('evict_expired'),
  }
}

/** Metrics of the server port. */
export interface PortMeters {
  accepted: Instrument
  /** Counts Raft connections. */
  raft: Instrument
  requests: Instrument
  /** Counts requests that were malformed or hit a rate limit. */
  rejections: Instrument
  /** Counts responses with any error. */
  failures: Instrument
}

export function portMeters(metrics: Metrics): PortMeters {
  return {
    accepted: metrics.counter('rpc.accept_conn'),
    raft: metrics.counter('rpc.raft_handoff'),
    requests: metrics.counter('rpc.request'),
    rejections: metrics.counter('rpc.request_error'),
    failures: metrics.counter('rpc.request_failed'),
  }
}

/** @param serverType `internal` for the server port, `external` for the public gRPC ports */
export function grpcMeters(metrics: Metrics, serverType: 'internal' | 'external'): GrpcMeters {
  const labels = { server_type: serverType }
  const open = { connections: 0, streams: 0 }
  const track = (what: keyof typeof open, counters: readonly Instrument[]) => () => {
    for (const counter of counters) counter.add(1)
    open[what] += 1
    return () => {
      open[what] -= 1
    }
  }
  const counter = (name: string) => metrics.counter(`grpc.server.${name}.count`, labels)
  metrics.gauge('grpc.server.connections', () => open.connections, labels, 'thread')
  metrics.gauge('grpc.server.streams', () => open.streams, labels, 'thread')
  const requests = counter('request')
  const stream = track('streams', [counter('stream')])
  return {
    connection: track('connections', [counter('connection')]),
    call(streaming) {
      requests.add(1)
      return streaming ? stream() : () => {}
    },
  }
}
