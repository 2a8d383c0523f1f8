/**
 * `proconsul/api`: a typed client of the HTTP API. It works with Consul and Proconsul, in Node.js and in browsers.
 *
 *     const consul = connect({ address: 'http://127.0.0.1:8500' })
 *     await consul.kv.put('config/colour', 'green')
 *     for await (const { value } of follow((options) => consul.health.service('web', options))) console.log(value)
 */
import { type Acl, makeAcl } from './acl.ts'
import { type Agent, makeAgent, type ServiceDefinition } from './agent.ts'
import { type Announced, type AnnounceOptions, announce } from './announce.ts'
import { type Catalog, makeCatalog } from './catalog.ts'
import { type ClientOptions, decodeJson, expectOk, makeCaller, type RequestOptions } from './client.ts'
import { type ConfigEntries, makeConfigEntries } from './config.ts'
import { type Mesh, makeMesh } from './connect.ts'
import { type Coordinates, makeCoordinates } from './coordinate.ts'
import { type DiscoveryChains, makeDiscoveryChains } from './discovery-chain.ts'
import { type Events, makeEvents } from './event.ts'
import { agentFeatures } from './features.ts'
import { type FollowedRead, type FollowOptions, followMany } from './follow-many.ts'
import { type Health, makeHealth } from './health.ts'
import { type HeldSession, holdSession } from './held-session.ts'
import { type Intentions, makeIntentions } from './intention.ts'
import { type Federation, makeFederation, makeUi, type Ui } from './internal.ts'
import { type Keyring, makeKeyring } from './keyring.ts'
import { type KV, makeKV } from './kv.ts'
import { acquireLock, acquireSemaphore, type Held, type LockOptions } from './lock.ts'
import { makeOperator, type Operator } from './operator.ts'
import { makePeerings, type Peerings } from './peering.ts'
import { makeQueries, type Queries } from './query.ts'
import { makeSessions, type SessionRequest, type Sessions } from './session.ts'
import { makeSnapshots, type Snapshots } from './snapshot.ts'
import { makeStatus, type Status } from './status.ts'
import { makeTxn, type Txn } from './txn.ts'
import { runWatch, type WatchPlan, type WatchRun } from './watch.ts'

export type { BackupSource, BackupStatus, SavedBackup } from '../model/backup.ts'
export type * from '../model/certificates.ts'
export type { ServicePort } from '../model/service.ts'
export type { Acl, AclFilter, AclWriteOptions } from './acl.ts'
export type * from './acl-types.ts'
export type {
  Agent,
  AgentMember,
  AgentService,
  AgentTokenKind,
  CheckDefinition,
  ProfileKind,
  ServiceDefinition,
} from './agent.ts'
export type { Announced, AnnounceOptions } from './announce.ts'
export type {
  Catalog,
  CatalogDeregistration,
  CatalogRegistration,
  GatewayServiceRow,
  Node,
  NodeService,
  ServiceNode,
} from './catalog.ts'
export type {
  ApiRequest,
  ApiResponse,
  ClientOptions,
  QueryMeta,
  ReadOptions,
  Reply,
  RequestOptions,
  Transport,
} from './client.ts'
export { ApiDecodeError, ApiError, fetchTransport, follow } from './client.ts'
export type { ConfigEntries, ConfigEntry, ConfigKind } from './config.ts'
export type {
  AuthorizeRequest,
  CaConfiguration,
  CaConfigurationInput,
  CaRoot,
  CaRoots,
  LeafCertificate,
  Mesh,
} from './connect.ts'
export {
  type Coordinate,
  type CoordinateEntry,
  type Coordinates,
  type DatacenterCoordinates,
  roundTripMs,
} from './coordinate.ts'
export type * from './deprecated.ts'
export type { ChainOverrides, DiscoveryChain, DiscoveryChains } from './discovery-chain.ts'
export type { EventInput, Events, UserEvent } from './event.ts'
export { UnsupportedFeatureError } from './features.ts'
export type { FollowedRead, FollowOptions } from './follow-many.ts'
export type { CheckServiceNode, Health, HealthCheck, InstanceFilters } from './health.ts'
export type { HeldSession } from './held-session.ts'
export type { Intention, IntentionInput, IntentionJwt, IntentionPermission, Intentions } from './intention.ts'
export type {
  Federation,
  FederationState,
  HealthChange,
  HealthHistory,
  HealthHistoryFilters,
  ServiceTopology,
  TimedCheck,
  TopologyEnd,
  TopologyKind,
  Ui,
  UiNode,
  UiService,
} from './internal.ts'
export type { Keyring, KeyringOptions, KeyringResponse } from './keyring.ts'
export type { DeleteOptions, FencedWrite, KV, KVPair, PutOptions } from './kv.ts'
export type { ChangesOptions, KVChange } from './kv-changes.ts'
export type {
  HistoryOptions,
  KVHistory,
  KVPoint,
  KVRestore,
  KVRetention,
  KVRetentionRule,
  KVVersion,
  PastOptions,
  RestoreOptions,
  RetentionLimits,
} from './kv-history.ts'
export { HistoryGoneError } from './kv-history.ts'
export type { KVPages, Page, PageOptions, ScanOptions } from './kv-pages.ts'
export { type Held, LockConflict, type LockOptions } from './lock.ts'
export type { AutopilotConfiguration, ClusterHealth, Operator, RaftServer, ServerHealth } from './operator.ts'
export type {
  ExportedService,
  Peering,
  PeeringInvitation,
  PeeringStream,
  Peerings,
  PeeringTokenOptions,
} from './peering.ts'
export type { PreparedQuery, Queries, QueryResult } from './query.ts'
export type { Session, SessionRequest, Sessions } from './session.ts'
export type { Snapshots } from './snapshot.ts'
export type { Status } from './status.ts'
export type { CatalogOp, KVOp, Txn, TxnOp, TxnResponse } from './txn.ts'
export { type Plain, parseWatch, WatchError, type WatchPlan, type WatchRun, writePlain } from './watch.ts'

export interface Consul {
  kv: KV
  catalog: Catalog
  health: Health
  agent: Agent
  /** Runs a watch until its signal aborts (see `parseWatch`). */
  watch(plan: WatchPlan, run: WatchRun): Promise<void>
  session: Sessions
  keyring: Keyring
  status: Status
  event: Events
  coordinate: Coordinates
  operator: Operator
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
  hold(request?: SessionRequest, options?: RequestOptions): Promise<HeldSession>
  /** Acquires the lock at a key; null if `tryMs` expires first. */
  lock(key: string, options?: LockOptions): Promise<Held | null>
  /** Acquires one of `limit` slots of the semaphore at a prefix; null if `tryMs` expires first. */
  semaphore(prefix: string, limit: number, options?: LockOptions): Promise<Held | null>
  /** Registers a service with a TTL check and sends its heartbeats until stopped. */
  announce(service: ServiceDefinition, options?: AnnounceOptions): Promise<Announced>
}

export function connect(options?: ClientOptions): Consul {
  const caller = makeCaller(options)
  const kv = makeKV(caller)
  const agent = makeAgent(caller)
  const session = makeSessions(caller)
  return {
    kv,
    catalog: makeCatalog(caller),
    health: makeHealth(caller),
    agent,
    watch: (plan, run) => runWatch(caller, plan, run),
    session,
    keyring: makeKeyring(caller),
    status: makeStatus(caller),
    event: makeEvents(caller),
    coordinate: makeCoordinates(caller),
    operator: makeOperator(caller),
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
    lock: (key, callOptions) => acquireLock({ kv, session }, key, callOptions),
    semaphore: (prefix, limit, callOptions) => acquireSemaphore({ kv, session }, prefix, limit, callOptions),
    announce: (service, callOptions) => announce(agent, service, callOptions),
  }
}
