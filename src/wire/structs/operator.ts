/** Wire structs of the operator methods (docs/internals/rpc.md). */
import type { BackupRecords } from '../../model/cluster/backup.ts'
import type {
  AutopilotServer,
  AutopilotState,
  DismissServerRequest,
  MissingServer,
  OperatorHealthReply,
  RaftConfigurationResponse,
  RaftRemovePeerRequest,
  RaftServer,
  ServerHealth,
  ServerProblem,
  ServiceUsage,
  TransferLeaderRequest,
  Usage,
  UsageRequest,
} from '../../model/cluster/operator.ts'
import type {
  EntryStatus,
  EntryStepRequest,
  SkipEntryRequest,
  SkipEntryResult,
} from '../../model/cluster/skip-entry.ts'
import { time, ZERO_TIME } from '../go-time.ts'
import {
  bool,
  type Codec,
  type Fields,
  filled,
  int,
  list,
  map,
  pointer,
  sparse,
  struct,
  text,
  textOf,
  WRITE_REQUEST,
} from '../schema.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, querySource, TO_DATACENTER } from './query.ts'

const RAFT_SERVER = { ID: text, Node: text, Address: text, Leader: bool, ProtocolVersion: text, Voter: bool }
const plainServer = struct<RaftServer>(RAFT_SERVER as Fields<RaftServer>)
const serverWithIndex = struct<RaftServer>({ ...RAFT_SERVER, LastIndex: int })

/** Older versions omit `LastIndex`. */
export const raftServer: Codec<RaftServer> = {
  ...serverWithIndex,
  write: (w, value) => (value?.LastIndex === undefined ? plainServer : serverWithIndex).write(w, value),
  read(r) {
    const { LastIndex, ...server } = serverWithIndex.read(r)
    return LastIndex === 0 ? server : { ...server, LastIndex }
  },
}

const raftServers: Codec<RaftServer[] | null> = {
  ...list(pointer(raftServer)),
  read: (r) =>
    list(pointer(raftServer))
      .read(r)
      ?.filter((each) => each !== null) ?? null,
} as Codec<RaftServer[] | null>

export const raftConfigurationResponse = struct<RaftConfigurationResponse>({ Servers: raftServers, Index: int })

export const raftRemovePeerRequest = struct<RaftRemovePeerRequest>({
  ...WRITE_REQUEST,
  ...TO_DATACENTER,
  Address: text,
  ID: text,
})

/** Go's zero time means "never". */
const stableSince: Codec<ServerHealth['StableSince']> = {
  write: (w, value) => time.write(w, value ?? ZERO_TIME),
  read(r) {
    const found = time.read(r)
    return found.seconds === ZERO_TIME.seconds ? null : found
  },
  zero: () => null,
  fields: 0,
  shape: { kind: 'time' },
}

export const serverProblem = struct<ServerProblem>({ Kind: textOf(), Detail: text })

export const serverHealth = struct<ServerHealth>({
  ID: text,
  Name: text,
  Address: text,
  SerfStatus: int,
  Version: text,
  Leader: bool,
  LastContact: int,
  LastTerm: int,
  LastIndex: int,
  Healthy: bool,
  Voter: bool,
  StableSince: stableSince,
  Problem: sparse(serverProblem),
})

export const missingServer = struct<MissingServer>({
  ID: text,
  Name: text,
  Address: text,
  RemovedAt: text,
  Problem: sparse(serverProblem),
})

export const dismissServerRequest = struct<DismissServerRequest>({ ...WRITE_REQUEST, ...TO_DATACENTER, Name: text })
export const dismissServerResponse = struct<{ Dismissed: boolean }>({ Dismissed: bool })

export const operatorHealthReply = struct<OperatorHealthReply>({
  Healthy: bool,
  FailureTolerance: int,
  Servers: list(serverHealth),
  Missing: sparse(list(missingServer)),
})

export const autopilotState = struct<AutopilotState>({
  Healthy: bool,
  FailureTolerance: int,
  Servers: map(
    struct<AutopilotServer>({
      Server: struct<AutopilotServer['Server']>({
        ID: text,
        Name: text,
        Address: text,
        NodeStatus: text,
        Version: text,
        Meta: map(text),
        RaftVersion: int,
        IsLeader: bool,
        NodeType: text,
      }),
      State: text,
      Stats: struct<AutopilotServer['Stats']>({ LastContact: int, LastTerm: int, LastIndex: int }),
      Health: struct<AutopilotServer['Health']>({
        Healthy: bool,
        StableSince: stableSince,
        Problem: sparse(serverProblem),
      }),
    }),
  ),
  Leader: text,
  Voters: list(text),
  Missing: sparse(list(missingServer)),
})

export const transferLeaderRequest = struct<TransferLeaderRequest>({ ...WRITE_REQUEST, ...TO_DATACENTER, ID: text })
export const transferLeaderResponse = struct<{ Success: boolean }>({ Success: bool })

const serverNames = filled(list(text), () => [])
export const skipEntryRequest = struct<SkipEntryRequest>({
  ...WRITE_REQUEST,
  ...TO_DATACENTER,
  Index: int,
  LostServers: list(text),
})
export const skipEntryResult = struct<SkipEntryResult>({ Skipped: bool, AppliedBy: text, Servers: serverNames })
export const entryStepRequest = struct<EntryStepRequest>({
  ...WRITE_REQUEST,
  ...TO_DATACENTER,
  Step: text as Codec<EntryStepRequest['Step']>,
  Index: int,
  Term: int,
  Coordinator: text,
  Source: text,
})
export const entryStatus = struct<EntryStatus>({
  State: text as Codec<EntryStatus['State']>,
  Term: int,
  StalledAt: int,
  Servers: serverNames,
})

export const usageRequest = struct<UsageRequest>({
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  NodeMetaFilters: map(text),
  Source: querySource,
  Global: bool,
})

export const serviceUsage = struct<ServiceUsage>({
  Services: int,
  ServiceInstances: int,
  ConnectServiceInstances: map(int),
  BillableServiceInstances: int,
  Nodes: int,
})

export const usage = struct<Usage & Consistency>({ ...QUERY_META, Usage: filled(map(serviceUsage), () => ({})) })

export const backupRecords = struct<BackupRecords & Consistency>({ ...QUERY_META, Servers: text, SnapshotAgent: text })
