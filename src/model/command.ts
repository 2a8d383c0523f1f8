/**
 * The commands of the Raft log. Consul's types and bodies are used (docs/internals/fsm-and-snapshots.md), because an
 * unknown type crashes a Consul server unless it is marked as ignorable.
 */

import type { Index, WallMs } from '../base/text/units.ts'
import type {
  AclAuthMethodBatchDeleteRequest,
  AclAuthMethodBatchSetRequest,
  AclBindingRuleBatchDeleteRequest,
  AclBindingRuleBatchSetRequest,
  AclPolicyBatchDeleteRequest,
  AclPolicyBatchSetRequest,
  AclRoleBatchDeleteRequest,
  AclRoleBatchSetRequest,
  AclTokenBatchDeleteRequest,
  AclTokenBatchSetRequest,
  AclTokenBootstrapRequest,
  LegacyAclRequest,
} from './acl/acl.ts'
import type { DeregisterRequest, RegisterRequest } from './catalog/catalog.ts'
import type { NodeCoordinate } from './catalog/coordinate.ts'
import type { Origin } from './catalog/origin.ts'
import type { PreparedQueryRequest } from './catalog/prepared-query.ts'
import type { AutopilotSetConfigRequest } from './cluster/autopilot.ts'
import type { ResourceRequest } from './cluster/resource.ts'
import type { SystemMetadataRequest } from './cluster/system-metadata.ts'
import type { ConfigEntryRequest } from './config-entries/config-entry.ts'
import type { KVHistoryCommand, KVRestoreCommand } from './kv/history.ts'
import type { KVSRequest, TombstoneRequest } from './kv/kv.ts'
import type { SessionRequest } from './kv/session.ts'
import type { CaLeafRequest, CaRequest } from './mesh/connect-ca.ts'
import type { FederationStateRequest } from './mesh/federation-state.ts'
import type { IntentionRequest } from './mesh/intention.ts'
import type { ServiceVirtualIp } from './mesh/virtual-ip.ts'
import type {
  PeeringNameRequest,
  PeeringSecretsRequest,
  PeeringTrustBundle,
  PeeringWriteRequest,
} from './peering/peering.ts'
import type { TxnOutcome, TxnRequest } from './txn.ts'
import type { LoggedWrite } from './write-id.ts'

export const COMMAND_NUMBERS = {
  Register: 0,
  Deregister: 1,
  KVS: 2,
  Session: 3,
  ACL: 4,
  Tombstone: 5,
  CoordinateBatchUpdate: 6,
  PreparedQuery: 7,
  Txn: 8,
  Autopilot: 9,
  ACLBootstrap: 11,
  Intention: 12,
  ConnectCA: 13,
  ACLTokenSet: 17,
  ACLTokenDelete: 18,
  ACLPolicySet: 19,
  ACLPolicyDelete: 20,
  ConnectCALeaf: 21,
  ConfigEntry: 22,
  ACLRoleSet: 23,
  ACLRoleDelete: 24,
  ACLBindingRuleSet: 25,
  ACLBindingRuleDelete: 26,
  ACLAuthMethodSet: 27,
  ACLAuthMethodDelete: 28,
  FederationState: 30,
  SystemMetadata: 31,
  PeeringWrite: 35,
  PeeringDelete: 36,
  PeeringTerminateByID: 37,
  PeeringTrustBundleWrite: 38,
  PeeringTrustBundleDelete: 39,
  PeeringSecretsWrite: 40,
  Resource: 42,
  ManualVirtualIPs: 43,
  /** Proconsul's own, and ignorable. */
  KVHistory: 119,
} as const

/** Flag on a type number: a server that does not know the type may skip it. */
export const IGNORABLE = 128

/**
 * When and by whom a command was proposed. Only a feature that needs it adds one, so that other logs stay as Consul
 * writes them. Protobuf commands cannot have one (wire/raft/stamp.ts).
 */
export interface Stamp {
  /** The leader's clock, in whole milliseconds. It can go back between commands. */
  time: WallMs
  /** The accessor ID of the request's token; "" without ACLs and for the leader's own commands. */
  accessor: string
  /** Who has logged in for that token, if it came from a login. */
  identity?: string
  /** Turns on dev mode's retention, unless retention was ever set. The value is `KVHistoryCommand.LoadedIndex`. */
  devRetention?: Index
  /** Why the command removes something from the catalog. */
  origin?: Origin
  /** The name of the server that announces its election with this command. */
  leader?: string
}

/**
 * `write` identifies the call that the command performs. Protobuf commands cannot have that either. `origin` and
 * `identity` are logged only as parts of the stamp that the leader adds. `isUnvalidated` marks a query or config entry that a leader of 0.7.0
 * or earlier has proposed (core/store/unvalidated.ts).
 */
export type Command = CommandBody & {
  stamp?: Stamp
  write?: LoggedWrite
  origin?: Origin
  identity?: string
  isUnvalidated?: true
}

/** It changes nothing, in any version. */
export const EMPTY_COMMAND: Command = { type: 'Txn', body: { Datacenter: '', Token: '', Ops: null } }

type CommandBody =
  | { type: 'Register'; body: RegisterRequest }
  | { type: 'Deregister'; body: DeregisterRequest }
  | { type: 'KVS'; body: KVSRequest }
  | { type: 'Session'; body: SessionRequest }
  /** The legacy ACL system, from before Consul 1.4. */
  | { type: 'ACL'; body: LegacyAclRequest }
  | { type: 'Tombstone'; body: TombstoneRequest }
  | { type: 'CoordinateBatchUpdate'; body: NodeCoordinate[] }
  | { type: 'PreparedQuery'; body: PreparedQueryRequest }
  | { type: 'Txn'; body: TxnRequest }
  | { type: 'Autopilot'; body: AutopilotSetConfigRequest }
  | { type: 'ACLBootstrap'; body: AclTokenBootstrapRequest }
  | { type: 'Intention'; body: IntentionRequest }
  | { type: 'ConnectCA'; body: CaRequest }
  | { type: 'ACLTokenSet'; body: AclTokenBatchSetRequest }
  | { type: 'ACLTokenDelete'; body: AclTokenBatchDeleteRequest }
  | { type: 'ACLPolicySet'; body: AclPolicyBatchSetRequest }
  | { type: 'ACLPolicyDelete'; body: AclPolicyBatchDeleteRequest }
  | { type: 'ConnectCALeaf'; body: CaLeafRequest }
  | { type: 'ConfigEntry'; body: ConfigEntryRequest }
  | { type: 'ACLRoleSet'; body: AclRoleBatchSetRequest }
  | { type: 'ACLRoleDelete'; body: AclRoleBatchDeleteRequest }
  | { type: 'ACLBindingRuleSet'; body: AclBindingRuleBatchSetRequest }
  | { type: 'ACLBindingRuleDelete'; body: AclBindingRuleBatchDeleteRequest }
  | { type: 'ACLAuthMethodSet'; body: AclAuthMethodBatchSetRequest }
  | { type: 'ACLAuthMethodDelete'; body: AclAuthMethodBatchDeleteRequest }
  | { type: 'FederationState'; body: FederationStateRequest }
  /** This and the following types exist since Consul 1.9, and crash a 1.8.7 server. */
  | { type: 'SystemMetadata'; body: SystemMetadataRequest }
  | { type: 'PeeringWrite'; body: PeeringWriteRequest }
  | { type: 'PeeringDelete'; body: PeeringNameRequest }
  | { type: 'PeeringTerminateByID'; body: { ID: string } }
  | { type: 'PeeringTrustBundleWrite'; body: { PeeringTrustBundle: PeeringTrustBundle | null } }
  | { type: 'PeeringTrustBundleDelete'; body: PeeringNameRequest }
  | { type: 'PeeringSecretsWrite'; body: PeeringSecretsRequest }
  | { type: 'Resource'; body: ResourceRequest }
  | { type: 'ManualVirtualIPs'; body: ServiceVirtualIp }
  | { type: 'KVHistory'; body: KVHistoryCommand }
  /** Has the type number of `Txn`. */
  | { type: 'KVRestore'; body: KVRestoreCommand }

export type CommandType = Command['type']

/**
 * The result of applying a command, returned to the caller that proposed it. Each server computes the result itself; it
 * is not replicated.
 */
export type Result =
  | { kind: 'done' }
  | { kind: 'bool'; value: boolean }
  | { kind: 'text'; value: string }
  /** If the response has errors, nothing was changed. */
  | ({ kind: 'txn' } & TxnOutcome)
  | { kind: 'number'; value: number }
  | { kind: 'failed'; message: string }
