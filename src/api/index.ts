/**
 * `proconsul/api`: a typed client of the HTTP API. It works with Consul and Proconsul, in Node.js and in browsers.
 *
 *     const consul = connect({ address: 'http://127.0.0.1:8500' })
 *     await consul.kv.put('config/colour', 'green')
 *     await using web = await consul.discover('web')
 *     console.log(web.pick()?.address)
 */
import type { ClientOptions } from './client.ts'
import { type Consul, makeConsul } from './consul.ts'

export type {
  AgentlessStatus,
  CheckerStatus,
  Monitor,
  MonitorKind,
  MonitorsReply,
  MonitorTotals,
} from '../model/catalog/agentless.ts'
export type { ServicePort } from '../model/catalog/service.ts'
export type { BackupSource, BackupStatus, SavedBackup } from '../model/cluster/backup.ts'
export type * from '../model/cluster/certificates.ts'
export type { SkipEntryResult } from '../model/cluster/skip-entry.ts'
export type { TopAgent, TopCaller, TopDimension, TopReport, TopSort, TopUsage } from '../model/cluster/top.ts'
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
  CatalogCheck,
  CatalogDeregistration,
  CatalogRegistration,
  CatalogRegistrationInput,
  GatewayServiceRow,
  MonitorSelector,
  Node,
  NodeService,
  RenewOptions,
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
export type { Consul } from './consul.ts'
export {
  type Coordinate,
  type CoordinateEntry,
  type Coordinates,
  type DatacenterCoordinates,
  roundTripMs,
} from './coordinate.ts'
export type * from './deprecated.ts'
export type { DiscoverOptions, Discovery, Instance } from './discover.ts'
export type { ChainOverrides, DiscoveryChain, DiscoveryChains } from './discovery-chain.ts'
export type { Election, ElectOptions, Leadership } from './elect.ts'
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
export type { Live, LiveOptions } from './live.ts'
export type { Held, LockOptions } from './lock.ts'
export { LockConflict } from './lock-format.ts'
export type {
  AutopilotConfiguration,
  ClusterHealth,
  Operator,
  RaftServer,
  ServerHealth,
  ServerProblem,
} from './operator.ts'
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
export type { TopOptions } from './top.ts'
export type { CatalogOp, KVOp, Txn, TxnOp, TxnResponse } from './txn.ts'
export { type Plain, parseWatch, WatchError, type WatchPlan, type WatchRun, writePlain } from './watch.ts'
export type { WatchPrefixOptions } from './watch-prefix.ts'

export function connect(options?: ClientOptions): Consul {
  return makeConsul(options)
}
