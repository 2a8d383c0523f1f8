/** The client: one property for each group of endpoints, and the helpers that are built on them. */

import type { Election, ElectOptions } from './coordination/elect.ts'
import { type HeldSession, holdSession } from './coordination/held-session.ts'
import type { Leader } from './coordination/leader.ts'
import type { Held, LockOptions } from './coordination/lock.ts'
import { type Acl, makeAcl } from './endpoints/acl.ts'
import { type Agent, makeAgent, type ServiceDefinition } from './endpoints/agent.ts'
import { type Callers, makeCallers } from './endpoints/callers.ts'
import { type Catalog, makeCatalog } from './endpoints/catalog.ts'
import { type ConfigEntries, makeConfigEntries } from './endpoints/config.ts'
import { type Mesh, makeMesh } from './endpoints/connect.ts'
import { type Coordinates, makeCoordinates } from './endpoints/coordinate.ts'
import { type DiscoveryChains, makeDiscoveryChains } from './endpoints/discovery-chain.ts'
import { type Drains, makeDrains } from './endpoints/drain.ts'
import { type Enrollment, makeEnrollment } from './endpoints/enrollment.ts'
import { type Events, makeEvents } from './endpoints/event.ts'
import { type Failovers, makeFailovers } from './endpoints/failover.ts'
import { type Health, makeHealth } from './endpoints/health.ts'
import { type History, makeHistory } from './endpoints/history.ts'
import { type Intentions, makeIntentions } from './endpoints/intention.ts'
import { type Federation, makeFederation, makeUi, type Ui } from './endpoints/internal.ts'
import { type Keyring, makeKeyring } from './endpoints/keyring.ts'
import { makeOperator, type Operator } from './endpoints/operator.ts'
import { makePeerings, type Peerings } from './endpoints/peering.ts'
import { makeQueries, type Queries } from './endpoints/query.ts'
import { makeSessions, type SessionRequest, type Sessions } from './endpoints/session.ts'
import { makeSnapshots, type Snapshots } from './endpoints/snapshot.ts'
import { makeStatus, type Status } from './endpoints/status.ts'
import { makeTxn, type Txn } from './endpoints/txn.ts'
import { type KV, makeKV } from './kv/kv.ts'
import { type KVReplications, makeKVReplications } from './kv/replication.ts'
import type { Announced, AnnounceOptions } from './services/announce.ts'
import type { DiscoverOptions, Discovery } from './services/discover.ts'
import {
  type AgentRoute,
  type ClientOptions,
  decodeJson,
  expectOk,
  makeCaller,
  type RequestOptions,
} from './transport/client.ts'
import { agentFeatures } from './transport/features.ts'
import { RETRIED_TIMEOUT_MS } from './transport/timeouts.ts'
import type { WithTokenSource } from './transport/token.ts'
import { type FollowedRead, type FollowOptions, followMany } from './watching/follow-many.ts'
import type { Live, LiveOptions } from './watching/live.ts'
import type { WatchPlan, WatchRun } from './watching/watch.ts'
import type { WatchKeyOptions } from './watching/watch-key.ts'
import type { WatchPrefixOptions } from './watching/watch-prefix.ts'

export interface Consul {
  kv: KV
  kvReplication: KVReplications
  catalog: Catalog
  /** Takes instances and nodes out of service. A Proconsul extension. */
  drains: Drains
  /** Declares the services whose lookups fail over to other datacenters. A Proconsul extension. */
  failover: Failovers
  health: Health
  /** What has happened to services and nodes. A Proconsul extension. */
  history: History
  callers: Callers
  agent: Agent
  /** Runs a watch until its signal aborts (see `parseWatch`). */
  watch(plan: WatchPlan, run: WatchRun): Promise<void>
  session: Sessions
  keyring: Keyring
  status: Status
  event: Events
  coordinate: Coordinates
  operator: Operator
  enrollment: Enrollment
  config: ConfigEntries
  intention: Intentions
  /** The service mesh: its CA and certificates. */
  connect: Mesh
  /** Cluster peerings. */
  peering: Peerings
  discoveryChain: DiscoveryChains
  acl: Acl
  /** The internal endpoints of the web UI. */
  ui: Ui
  federation: Federation
  snapshot: Snapshots
  query: Queries
  /** Atomic transactions. */
  txn: Txn
  /** Follows several reads over one stream: yields the result of each, and then every change. A Proconsul extension. */
  followMany(urls: readonly string[], options?: FollowOptions): AsyncIterable<FollowedRead>
  /** The agent's OpenAPI 3.1 description of its HTTP API. A Proconsul extension. */
  openApi(options?: RequestOptions): Promise<Record<string, unknown>>
  /** The features beyond Consul 1.16 that the agent knows, such as "kv-expiry". Empty for Consul and early releases. */
  features(options?: RequestOptions): Promise<string[]>
  /** Creates a session that renews itself until it is released or lost. */
  hold(request?: SessionRequest, options?: RequestOptions): Promise<HeldSession & AsyncDisposable>
  /** Acquires the lock at a key; null if `tryMs` expires first. */
  lock(key: string, options?: LockOptions): Promise<Held | null>
  /** Acquires one of `limit` slots of the semaphore at a prefix; null if `tryMs` expires first. */
  semaphore(prefix: string, limit: number, options?: LockOptions): Promise<Held | null>
  /** Registers a service with a TTL check and sends its heartbeats until stopped. With `node`, it needs no agent. */
  announce(service: ServiceDefinition, options?: AnnounceOptions): Promise<Announced>
  /** Keeps the healthy instances of a service in memory. Resolves once it has them. */
  discover(service: string, options?: DiscoverOptions): Promise<Discovery>
  /** Keeps the values under a prefix in memory, by their full keys. Resolves once it has them. */
  watchPrefix<T = string>(prefix: string, options?: WatchPrefixOptions<T>): Promise<Live<ReadonlyMap<string, T>>>
  /** Keeps the value of a key in memory, or null while it does not exist. Resolves once it has read it. */
  watchKey<T = string>(key: string, options?: WatchKeyOptions<T>): Promise<Live<T | null>>
  /** Keeps the leader of the election on a key in memory, or null while there is none, without taking part. */
  watchLeader(key: string, options?: LiveOptions): Promise<Live<Leader | null>>
  /** A leader election on a key. Iterate over the result to take part. */
  elect(key: string, options?: ElectOptions): Promise<Election>
}

/** Loaded on first use, so that the command and the web UI do without them. */
const helpers = () => import('./helpers.ts')

export function makeConsul(options: WithTokenSource<ClientOptions> = {}, routes?: AgentRoute[]): Consul {
  const caller = makeCaller(options, routes)
  const retried = <T extends RequestOptions>(callOptions: T | undefined) => ({
    ...callOptions,
    timeoutMs: callOptions?.timeoutMs ?? options.timeoutMs ?? RETRIED_TIMEOUT_MS,
  })
  const health = makeHealth(caller)
  const catalog = makeCatalog(caller)
  const kv = makeKV(caller)
  const agent = makeAgent(caller)
  const session = makeSessions(caller)
  return {
    kv,
    kvReplication: makeKVReplications(caller),
    catalog,
    drains: makeDrains(caller),
    failover: makeFailovers(caller),
    health,
    history: makeHistory(caller),
    callers: makeCallers(caller),
    agent,
    watch: async (plan, run) => (await import('./watching/watch.ts')).runWatch(caller, plan, run),
    session,
    keyring: makeKeyring(caller),
    status: makeStatus(caller),
    event: makeEvents(caller),
    coordinate: makeCoordinates(caller),
    operator: makeOperator(caller),
    enrollment: makeEnrollment(caller),
    peering: makePeerings(caller),
    config: makeConfigEntries(caller),
    intention: makeIntentions(caller),
    connect: makeMesh(caller),
    discoveryChain: makeDiscoveryChains(caller),
    acl: makeAcl(caller),
    ui: makeUi(caller),
    federation: makeFederation(caller),
    snapshot: makeSnapshots(caller),
    query: makeQueries(caller),
    txn: makeTxn(caller),
    followMany: (urls, callOptions) => followMany(caller, urls, callOptions),
    openApi: async (callOptions) => decodeJson(expectOk(await caller.send('GET', '/v1/openapi.json', callOptions))),
    features: (callOptions) => agentFeatures(caller, callOptions),
    hold: (request, callOptions) => holdSession(session, request, callOptions),
    lock: async (key, callOptions) => (await helpers()).acquireLock({ kv, session }, key, callOptions),
    semaphore: async (prefix, limit, callOptions) =>
      (await helpers()).acquireSemaphore({ kv, session }, prefix, limit, callOptions),
    announce: async (service, callOptions) =>
      callOptions?.node === undefined
        ? (await import('./services/announce-on-agent.ts')).announce(caller, agent, service, retried(callOptions))
        : (await helpers()).announceOnNode(catalog, callOptions.node, service, retried(callOptions)),
    discover: async (service, callOptions) => (await helpers()).discover(caller, health, service, retried(callOptions)),
    watchPrefix: async (prefix, callOptions) => (await helpers()).watchPrefix(caller, kv, prefix, retried(callOptions)),
    watchKey: async (key, callOptions) => (await helpers()).watchKey(kv, key, retried(callOptions)),
    watchLeader: async (key, callOptions) => (await helpers()).watchLeader(kv, key, retried(callOptions)),
    elect: async (key, callOptions) => (await helpers()).elect({ kv, session }, key, retried(callOptions)),
  }
}
