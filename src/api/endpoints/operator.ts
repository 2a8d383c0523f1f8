/** The operator API: Raft peers, autopilot configuration, and server health. */

import type { Index } from '../../base/text/units.ts'
import type { AgentlessStatus } from '../../model/catalog/agentless.ts'
import type { BackupStatus } from '../../model/cluster/backup.ts'
import type { FeatureGate, FeatureGateSetResponse } from '../../model/cluster/feature-gates.ts'
import type { FederationReport } from '../../model/cluster/federation.ts'
import type { RebuiltReplica, ReplicaComparison } from '../../model/cluster/replicas.ts'
import type { SkipEntryResult } from '../../model/cluster/skip-entry.ts'
import type { TopReport } from '../../model/cluster/top.ts'
import {
  ApiError,
  bodyText,
  type Caller,
  decodeJson,
  expectOk,
  queryMeta,
  type ReadOptions,
  type Reply,
  type RequestOptions,
} from '../transport/client.ts'
import { type TopOptions, topParameters } from './top.ts'

export interface RaftServer {
  ID: string
  Node: string
  Address: string
  Leader: boolean
  ProtocolVersion: string
  Voter: boolean
  /** Last log index as seen by autopilot; 0 if unknown. Servers before Consul 1.15 omit it. */
  LastIndex?: Index
}

/** Durations are Go duration strings, such as "200ms". */
export interface AutopilotConfiguration {
  CleanupDeadServers: boolean
  LastContactThreshold: string
  MaxTrailingLogs: number
  MinQuorum: number
  ServerStabilizationTime: string
  RedundancyZoneTag: string
  DisableUpgradeMigration: boolean
  UpgradeVersionTag: string
  CreateIndex: Index
  ModifyIndex: Index
}

/** Why a server is unhealthy. Consul does not report it. */
export interface ServerProblem {
  /** certificate, disk, cpu, link or lag. */
  Kind: string
  Detail: string
}

export interface ServerHealth {
  ID: string
  Name: string
  Address: string
  SerfStatus: string
  Version: string
  Leader: boolean
  LastContact: string
  LastTerm: number
  LastIndex: Index
  Healthy: boolean
  Voter: boolean
  StableSince: string
  Problem?: ServerProblem
}

/** A server that autopilot removed because it failed, and that nothing has replaced. Consul does not report it. */
export interface MissingServer {
  ID: string
  Name: string
  Address: string
  /** RFC 3339. */
  RemovedAt: string
  /** Set if more is known than that it failed, such as that its certificate had expired. */
  Problem?: ServerProblem
}

export interface ClusterHealth {
  Healthy: boolean
  FailureTolerance: number
  Servers: ServerHealth[] | null
  /** Omitted if there are none. They do not affect `Healthy`. */
  Missing?: MissingServer[]
}

export interface AutopilotServer {
  ID: string
  Name: string
  Address: string
  /** Gossip status: alive, failed or left. */
  NodeStatus: string
  Version: string
  LastContact: string
  LastTerm: number
  LastIndex: Index
  Healthy: boolean
  StableSince: string
  ReadReplica: boolean
  /** leader, voter or non-voter. */
  Status: string
  Meta: Record<string, string> | null
  NodeType: string
  Problem?: ServerProblem
}

export interface AutopilotState {
  Healthy: boolean
  FailureTolerance: number
  OptimisticFailureTolerance: number
  /** By server ID. */
  Servers: Record<string, AutopilotServer>
  /** The leader's server ID. `Voters` lists server IDs too. */
  Leader: string
  Voters: string[] | null
  /** Omitted if there are none. They do not affect `Healthy`. */
  Missing?: MissingServer[]
}

export interface ServiceUsage {
  Nodes: number
  /** Number of distinct service names. */
  Services: number
  ServiceInstances: number
  /** By kind; `connect-native` for instances without a proxy. */
  ConnectServiceInstances: Record<string, number>
  /** Instances other than proxies, gateways and the `consul` service. */
  BillableServiceInstances: number
}

/** With `stale`, any server may respond. */
export type OperatorReadOptions = RequestOptions & { stale?: boolean }

export interface Operator {
  raftServers(options?: OperatorReadOptions): Promise<RaftServer[]>
  removePeer(peer: { id: string } | { address: string }, options?: RequestOptions): Promise<void>
  autopilot(options?: OperatorReadOptions): Promise<AutopilotConfiguration>
  /**
   * @param cas write only if ModifyIndex still has this value
   * @returns false if the CAS check fails
   */
  setAutopilot(config: Partial<AutopilotConfiguration>, options?: RequestOptions & { cas?: Index }): Promise<boolean>
  health(options?: RequestOptions): Promise<ClusterHealth>
  /** Autopilot's full state of the servers. */
  autopilotState(options?: OperatorReadOptions): Promise<AutopilotState>
  /** Stops reporting a server, given by name or ID, as missing. A Proconsul extension. */
  dismissServer(name: string, options?: RequestOptions): Promise<void>
  /** Usage by datacenter: of the requested one, or with `global` of all reachable ones. */
  usage(options?: OperatorReadOptions & { global?: boolean }): Promise<Record<string, ServiceUsage>>
  /** The callers that recently caused the most load on the servers, or on the one named `node`. */
  top(options?: TopOptions & { node?: string }): Promise<TopReport>
  /** The status of scheduled backups: those of the servers, and of a snapshot agent with the default lock key. */
  backups(options?: ReadOptions): Promise<Reply<BackupStatus[]>>
  /** The names of the RPC methods that the agent knows. */
  rpcMethods(options?: RequestOptions): Promise<string[]>
  featureGates(options?: ReadOptions): Promise<Reply<FeatureGate[]>>
  featureGate(name: string, options?: ReadOptions): Promise<Reply<FeatureGate>>
  /** With `cas`, it is applied only if `PolicyIndex` still has that value. */
  setFeatureGate(
    name: string,
    enabled: boolean,
    options?: RequestOptions & { cas?: Index },
  ): Promise<FeatureGateSetResponse>
  /** The status of leases, external checks and their checkers. A Proconsul extension. */
  agentless(options?: RequestOptions): Promise<AgentlessStatus>
  /** Transfers leadership to the given server, or by default to the most up-to-date one. */
  transferLeader(options?: RequestOptions & { id?: string }): Promise<void>
  /**
   * Resumes the servers that have stalled on a log entry: without it or, if a server has applied it, with that server's
   * state. A Proconsul extension.
   */
  skipEntry(index: Index, options?: RequestOptions & { lostServers?: string[] }): Promise<SkipEntryResult>
  /** What the leader observes of the other datacenters, and of replication. A Proconsul extension. */
  federation(options?: RequestOptions): Promise<FederationReport>
  /** The latest comparison of the servers' states. A Proconsul extension, like the next two. */
  replicas(options?: OperatorReadOptions): Promise<ReplicaComparison>
  /** Compares the servers' states now. */
  compareReplicas(options?: RequestOptions): Promise<ReplicaComparison>
  /**
   * Replaces the state of a server with that of another, and compares again.
   * @param from the name of that other server; by default one whose state is that of the majority
   */
  rebuildReplica(server: string, options?: RequestOptions & { from?: string }): Promise<RebuiltReplica>
}

const gatePath = (name: string) => `/v1/operator/feature/${encodeURIComponent(name)}`

export function makeOperator(caller: Caller): Operator {
  return {
    async raftServers(options) {
      const response = expectOk(await caller.send('GET', '/v1/operator/raft/configuration', options))
      return decodeJson<{ Servers: RaftServer[] | null }>(response).Servers ?? []
    },
    async removePeer(peer, options) {
      expectOk(await caller.send('DELETE', '/v1/operator/raft/peer', options, { ...peer }))
    },
    async autopilot(options) {
      return decodeJson<AutopilotConfiguration>(
        expectOk(await caller.send('GET', '/v1/operator/autopilot/configuration', options)),
      )
    },
    async setAutopilot(config, { cas, ...options } = {}) {
      const path = '/v1/operator/autopilot/configuration'
      const response = expectOk(await caller.send('PUT', path, options, { cas }, JSON.stringify(config)))
      return bodyText(response).trim() === 'true'
    },
    async health(options) {
      const response = await caller.send('GET', '/v1/operator/autopilot/health', options)
      // An unhealthy cluster is reported with status 429.
      if (response.status !== 200 && response.status !== 429) throw new ApiError(response.status, bodyText(response))
      return decodeJson<ClusterHealth>(response)
    },
    async autopilotState(options) {
      return decodeJson<AutopilotState>(expectOk(await caller.send('GET', '/v1/operator/autopilot/state', options)))
    },
    async dismissServer(name, options) {
      expectOk(await caller.send('DELETE', `/v1/operator/autopilot/missing/${encodeURIComponent(name)}`, options))
    },
    async usage(options) {
      const parameters = { global: options?.global || undefined }
      const response = expectOk(await caller.send('GET', '/v1/operator/usage', options, parameters))
      return decodeJson<{ Usage: Record<string, ServiceUsage> }>(response).Usage
    },
    async top(options) {
      const parameters = { ...topParameters(options), node: options?.node }
      return decodeJson<TopReport>(expectOk(await caller.send('GET', '/v1/operator/top', options, parameters)))
    },
    async backups(options) {
      const response = expectOk(await caller.send('GET', '/v1/operator/backups', options))
      return { value: decodeJson<BackupStatus[]>(response), meta: queryMeta(response) }
    },
    async rpcMethods(options) {
      return decodeJson<string[]>(expectOk(await caller.send('GET', '/v1/internal/rpc/methods', options)))
    },
    featureGates: (options) => caller.read('/v1/operator/features', options),
    featureGate: (name, options) => caller.read(gatePath(name), options),
    async setFeatureGate(name, Enabled, { cas, ...options } = {}) {
      const body = JSON.stringify({ Enabled })
      const response = await caller.send('PUT', gatePath(name), options, { cas: cas || undefined }, body)
      return decodeJson<FeatureGateSetResponse>(expectOk(response))
    },
    async agentless(options) {
      return decodeJson<AgentlessStatus>(expectOk(await caller.send('GET', '/v1/operator/agentless', options)))
    },
    async skipEntry(index, options) {
      const parameters = { entry: index, 'lost-server': options?.lostServers }
      return decodeJson<SkipEntryResult>(
        expectOk(await caller.send('POST', '/v1/operator/raft/skip-entry', options, parameters)),
      )
    },
    async federation(options) {
      return decodeJson<FederationReport>(expectOk(await caller.send('GET', '/v1/operator/federation', options)))
    },
    async replicas(options) {
      return decodeJson<ReplicaComparison>(expectOk(await caller.send('GET', '/v1/operator/replicas', options)))
    },
    async compareReplicas(options) {
      return decodeJson<ReplicaComparison>(expectOk(await caller.send('PUT', '/v1/operator/replicas/compare', options)))
    },
    async rebuildReplica(server, options) {
      const parameters = { server, 'from-server': options?.from }
      return decodeJson<RebuiltReplica>(
        expectOk(await caller.send('PUT', '/v1/operator/replicas/rebuild', options, parameters)),
      )
    },
    async transferLeader(options) {
      const parameters = { id: options?.id }
      expectOk(await caller.send('POST', '/v1/operator/raft/transfer-leader', options, parameters))
    },
  }
}
