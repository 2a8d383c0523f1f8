/** The operator RPC methods: Raft configuration, server health, autopilot and usage. */

import type { Index, Nanos, Term } from '../../base/text/units.ts'
import type { AclDenials, DenialsRequest } from '../acl/denials.ts'
import type { DCSpecificRequest } from '../catalog/catalog.ts'
import type { FederationState } from '../mesh/federation-state.ts'
import type { QueryMeta, ToDatacenter, WriteRequest } from '../query.ts'
import type { AutopilotConfig, AutopilotSetConfigRequest } from './autopilot.ts'
import type { BackupRecords } from './backup.ts'
import type { DiagnoseReply, DiagnoseRequest } from './diagnostics.ts'
import type { FeatureGateMethods } from './feature-gates.ts'
import type { ReplicaMethods } from './replicas.ts'
import type { EntryStatus, EntryStepRequest, SkipEntryRequest, SkipEntryResult } from './skip-entry.ts'
import type { TopReport, TopRequest } from './top.ts'

export interface RaftServer {
  ID: string
  /** Its node name, or "(unknown)" if it is not a gossip member. */
  Node: string
  Address: string
  Leader: boolean
  /** From its gossip tag, or "unknown" if it is not a gossip member. */
  ProtocolVersion: string
  Voter: boolean
  /** Its last log index as last seen by autopilot. Absent on followers and at the start of a term. */
  LastIndex?: Index
}

export interface RaftConfigurationResponse {
  Servers: RaftServer[] | null
  /** The Raft index of the configuration. Always 0 in Consul 1.8.7. */
  Index: Index
}

/** Set either the address or the ID. */
export interface RaftRemovePeerRequest extends WriteRequest, ToDatacenter {
  Address: string
  ID: string
}

/** Why a server is unhealthy. */
export interface ServerProblem {
  Kind: 'certificate' | 'disk' | 'cpu' | 'link' | 'lag'
  /** A clause for the operator. */
  Detail: string
}

export interface ServerHealth {
  ID: string
  Name: string
  Address: string
  /** Serf's member status: 0 none, 1 alive, 2 leaving, 3 left, 4 failed. */
  SerfStatus: number
  /** From its build tag, such as "1.8.7"; "" if it is not a gossip member. */
  Version: string
  Leader: boolean
  /** -1 if it has never heard from a leader or did not respond. */
  LastContact: Nanos
  LastTerm: Term
  LastIndex: Index
  Healthy: boolean
  Voter: boolean
  /** When `Healthy` last changed. Null is Go's zero time, for a server that did not respond. */
  StableSince: FederationState['UpdatedAt'] | null
  /** Proconsul only; set unless it is healthy. */
  Problem?: ServerProblem | undefined
}

/** A server that autopilot removed because it failed, and that nothing has replaced. */
export interface MissingServer {
  ID: string
  Name: string
  Address: string
  /** RFC 3339. */
  RemovedAt: string
  /** Set if more is known than that it failed. */
  Problem?: ServerProblem | undefined
}

export interface DismissServerRequest extends WriteRequest, ToDatacenter {
  /** The name or ID of a missing server. */
  Name: string
}

export interface OperatorHealthReply {
  Healthy: boolean
  /** Number of healthy voters that can fail without losing quorum. */
  FailureTolerance: number
  Servers: ServerHealth[] | null
  /** Proconsul only; absent if there are none. */
  Missing?: MissingServer[] | null | undefined
}

/** Autopilot's view of a server, with the field names of github.com/hashicorp/raft-autopilot. */
export interface AutopilotServer {
  Server: {
    ID: string
    Name: string
    Address: string
    /** Its gossip status: unknown, alive, failed or left. */
    NodeStatus: string
    Version: string
    /** Its node metadata in the catalog. */
    Meta: Record<string, string> | null
    RaftVersion: number
    IsLeader: boolean
    NodeType: string
  }
  /** none, leader, voter, non-voter or staging. */
  State: string
  Stats: Pick<ServerHealth, 'LastContact' | 'LastTerm' | 'LastIndex'>
  Health: Pick<ServerHealth, 'Healthy' | 'StableSince' | 'Problem'>
}

export interface AutopilotState {
  Healthy: boolean
  FailureTolerance: number
  /** By ID. */
  Servers: Record<string, AutopilotServer> | null
  /** ID of the leader. */
  Leader: string
  /** Voter IDs: the leader first, then healthy servers, then by longest stable time. */
  Voters: string[] | null
  /** Proconsul only; absent if there are none. */
  Missing?: MissingServer[] | null | undefined
}

export interface TransferLeaderRequest extends WriteRequest, ToDatacenter {
  /** The target server; "" for the most up-to-date one. */
  ID: string
}

export interface UsageRequest extends DCSpecificRequest {
  /** Collects the usage of every datacenter. */
  Global?: boolean
}

export interface ServiceUsage {
  /** Number of distinct service names. */
  Services: number
  ServiceInstances: number
  /** By kind; `connect-native` counts native integrations. */
  ConnectServiceInstances: Record<string, number> | null
  /** Instances other than proxies, gateways and the `consul` service. */
  BillableServiceInstances: number
  Nodes: number
}

export interface Usage extends QueryMeta {
  /** By datacenter. */
  Usage: Record<string, ServiceUsage>
}

export interface OperatorMethods extends FeatureGateMethods, ReplicaMethods {
  'Operator.RaftGetConfiguration': { args: DCSpecificRequest; reply: RaftConfigurationResponse }
  'Operator.RaftRemovePeerByAddress': { args: RaftRemovePeerRequest; reply: Record<string, never> }
  'Operator.RaftRemovePeerByID': { args: RaftRemovePeerRequest; reply: Record<string, never> }
  'Operator.AutopilotGetConfiguration': { args: DCSpecificRequest; reply: AutopilotConfig }
  'Operator.AutopilotSetConfiguration': { args: AutopilotSetConfigRequest; reply: boolean }
  'Operator.ServerHealth': { args: DCSpecificRequest; reply: OperatorHealthReply }
  'Operator.AutopilotState': { args: DCSpecificRequest; reply: AutopilotState }
  'Operator.Backups': { args: DCSpecificRequest; reply: BackupRecords }
  /** A Proconsul extension. */
  'Operator.DismissServer': { args: DismissServerRequest; reply: { Dismissed: boolean } }
  /** A Proconsul extension. */
  'Operator.Denials': { args: DenialsRequest; reply: AclDenials }
  'Operator.Top': { args: TopRequest; reply: TopReport }
  /** A Proconsul extension: the report of the server that is called. */
  /** `Report` is a `FederationReport` as JSON. */
  'Operator.Federation': { args: DCSpecificRequest; reply: DiagnoseReply }
  'Operator.Diagnose': { args: DiagnoseRequest; reply: DiagnoseReply }
  'Operator.RaftSkipEntry': { args: SkipEntryRequest; reply: SkipEntryResult }
  'Operator.RaftEntryStep': { args: EntryStepRequest; reply: EntryStatus }
  'Operator.Usage': { args: UsageRequest; reply: Usage }
  /** A Proconsul extension. Consul servers use gRPC for this. */
  'Operator.TransferLeader': { args: TransferLeaderRequest; reply: { Success: boolean } }
}
