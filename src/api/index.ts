/**
 * `proconsul/api`: a typed client of the HTTP API. It works with Consul and Proconsul, in Node.js and in browsers.
 *
 *     const consul = connect({ address: 'http://127.0.0.1:8500' })
 *     await consul.kv.put('config/colour', 'green')
 *     await using web = await consul.discover('web')
 *     console.log(web.pick()?.address)
 */

import { type Consul, makeConsul } from './consul.ts'
import type { ClientOptions } from './transport/client.ts'
import type { WithTokenSource } from './transport/token.ts'

export type {
  AclDenial,
  AclDenialKind,
  AclDenialOrigin,
  AclDenials,
  AclDenialsAgent,
  AclMissingPermission,
} from '../model/acl/denials.ts'
export type {
  AgentlessStatus,
  CheckerStatus,
  Monitor,
  MonitorKind,
  MonitorsReply,
  MonitorTotals,
} from '../model/catalog/agentless.ts'
export type { ConditionalTagState } from '../model/catalog/conditional-tag-state.ts'
export type {
  DnsExplainedType,
  DnsExplanation,
  DnsGroup,
  DnsInstance,
  DnsProblem,
  DnsReason,
} from '../model/catalog/dns-explanation.ts'
export type { ServicePort } from '../model/catalog/service.ts'
export type { BackupSource, BackupStatus, SavedBackup } from '../model/cluster/backup.ts'
export type * from '../model/cluster/certificates.ts'
export type {
  AgentReport,
  DeniedService,
  Diagnostics,
  LinkReport,
  LoggedProblem,
  OwnCertificate,
  ServerReport,
  TokenState,
} from '../model/cluster/diagnostics.ts'
export type {
  Confirmation,
  CreatedJoinToken,
  EnrolledNode,
  EnrollmentStatus,
  JoinToken,
  LaggingAgent,
  NodeRole,
  RotationKind,
  RotationProgress,
} from '../model/cluster/enrollment.ts'
export type { FeatureGate, FeatureGateSetResponse } from '../model/cluster/feature-gates.ts'
export type { FederationReport, RemoteDatacenter, ReplicationFailure } from '../model/cluster/federation.ts'
export type { ComparedServer, RebuiltReplica, ReplicaComparison } from '../model/cluster/replicas.ts'
export type { SkipEntryResult } from '../model/cluster/skip-entry.ts'
export type { TopAgent, TopCaller, TopDimension, TopReport, TopSort, TopUsage } from '../model/cluster/top.ts'
export type { ImportedService } from '../model/peering/exported-services.ts'
export type { Consul } from './consul.ts'
export type { Election, ElectOptions, Leadership } from './coordination/elect.ts'
export type { HeldSession } from './coordination/held-session.ts'
export type { Leader } from './coordination/leader.ts'
export type { Held, LockOptions } from './coordination/lock.ts'
export { LockConflict } from './coordination/lock-format.ts'
export type { Acl, AclFilter, AclWriteOptions } from './endpoints/acl.ts'
export type * from './endpoints/acl-types.ts'
export type {
  Agent,
  AgentMember,
  AgentService,
  AgentTokenKind,
  CheckDefinition,
  ConditionalTagDefinition,
  ProfileKind,
  ServiceDefinition,
} from './endpoints/agent.ts'
export type {
  Callers,
  CallersSubject,
  CallerUse,
  CallerUses,
  UnseenToken,
  UnseenTokens,
  UseGap,
} from './endpoints/callers.ts'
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
} from './endpoints/catalog.ts'
export type { ConfigEntries, ConfigEntry, ConfigKind } from './endpoints/config.ts'
export type {
  AuthorizeRequest,
  CaConfiguration,
  CaConfigurationInput,
  CaRoot,
  CaRoots,
  LeafCertificate,
  Mesh,
} from './endpoints/connect.ts'
export {
  type Coordinate,
  type CoordinateEntry,
  type Coordinates,
  type DatacenterCoordinates,
  roundTripMs,
} from './endpoints/coordinate.ts'
export type { ChainOverrides, DiscoveryChain, DiscoveryChains } from './endpoints/discovery-chain.ts'
export type { Drain, DrainRequest, Drains, StartedDrains } from './endpoints/drain.ts'
export type { ConfirmationRequest, Enrollment, JoinTokenRequest, RotationRequest } from './endpoints/enrollment.ts'
export type { EventInput, Events, UserEvent } from './endpoints/event.ts'
export type { FailedOver, FailoverRequest, Failovers, ListedFailover, ServiceFailover } from './endpoints/failover.ts'
export type { CheckServiceNode, Health, HealthCheck, InstanceFilters } from './endpoints/health.ts'
export type {
  DestinationStatus,
  History,
  HistoryEvent,
  HistoryFilters,
  HistoryPage,
  HistoryStatus,
} from './endpoints/history.ts'
export type { Intention, IntentionInput, IntentionJwt, IntentionPermission, Intentions } from './endpoints/intention.ts'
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
} from './endpoints/internal.ts'
export type { Keyring, KeyringOptions, KeyringResponse } from './endpoints/keyring.ts'
export type {
  AutopilotConfiguration,
  ClusterHealth,
  MissingServer,
  Operator,
  RaftServer,
  ServerHealth,
  ServerProblem,
} from './endpoints/operator.ts'
export type {
  ExportedService,
  Peering,
  PeeringInvitation,
  PeeringStream,
  Peerings,
  PeeringTokenOptions,
} from './endpoints/peering.ts'
export type { PreparedQuery, Queries, QueryResult } from './endpoints/query.ts'
export type { Session, SessionRequest, Sessions } from './endpoints/session.ts'
export type { Snapshots } from './endpoints/snapshot.ts'
export type { Status } from './endpoints/status.ts'
export type { TopOptions } from './endpoints/top.ts'
export type { CatalogOp, KVOp, Txn, TxnOp, TxnResponse } from './endpoints/txn.ts'
export type { ChangesOptions, KVChange } from './kv/changes.ts'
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
} from './kv/history.ts'
export { HistoryGoneError } from './kv/history.ts'
export type { DeleteOptions, FencedWrite, KV, KVPair, PutOptions } from './kv/kv.ts'
export type { KVPages, Page, PageOptions, ScanOptions } from './kv/pages.ts'
export type { KVConflict, KVReplication, KVReplicationState, KVReplications, KVSetAside } from './kv/replication.ts'
export type { Announced, AnnounceOptions, InstanceChanges } from './services/announce.ts'
export type { DiscoverOptions, Discovery, Instance } from './services/discover.ts'
export type {
  ApiRequest,
  ApiResponse,
  ClientOptions,
  QueryMeta,
  ReadOptions,
  Reply,
  RequestOptions,
  Transport,
} from './transport/client.ts'
export { ApiDecodeError, ApiError, fetchTransport, follow } from './transport/client.ts'
export { UnsupportedFeatureError } from './transport/features.ts'
export type { TokenSource, WithTokenSource } from './transport/token.ts'
export type { FollowedRead, FollowOptions } from './watching/follow-many.ts'
export { PermissionLostError } from './watching/hidden.ts'
export type { Live, LiveOptions } from './watching/live.ts'
export { type Plain, parseWatch, WatchError, type WatchPlan, type WatchRun, writePlain } from './watching/watch.ts'
export type { WatchKeyOptions } from './watching/watch-key.ts'
export type { WatchPrefixOptions } from './watching/watch-prefix.ts'

export function connect(options?: WithTokenSource<ClientOptions>): Consul {
  return makeConsul(options)
}
