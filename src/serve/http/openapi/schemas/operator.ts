/** Schemas of the operator API: Raft, autopilot, usage, backups and the gossip keyring. */
import { autopilotConfig } from '../../../../wire/structs/autopilot.ts'
import { keyringResponse } from '../../../../wire/structs/keyring.ts'
import { raftServer, serverHealth, serviceUsage } from '../../../../wire/structs/operator.ts'
import {
  body,
  boolean,
  goDuration,
  integer,
  list,
  listOrNull,
  map,
  mapOrNull,
  object,
  orNull,
  ref,
  requestBody,
  requestDuration,
  row,
  string,
  time,
} from './schema.ts'

export const OPERATOR_SCHEMAS = {
  RaftServer: row(raftServer),
  RaftConfiguration: object({ Servers: listOrNull(ref('RaftServer')), Index: integer }),
  AutopilotConfiguration: row(autopilotConfig, {
    as: { LastContactThreshold: goDuration, ServerStabilizationTime: goDuration },
  }),
  GivenAutopilotConfiguration: requestBody(autopilotConfig, {
    as: { LastContactThreshold: requestDuration, ServerStabilizationTime: requestDuration },
  }),
  AutopilotHealth: object({ Healthy: boolean, FailureTolerance: integer, Servers: listOrNull(ref('ServerHealth')) }),
  ServerHealth: row(serverHealth, { as: { SerfStatus: string, LastContact: goDuration } }),
  AutopilotState: object({
    ...{
      Healthy: boolean,
      FailureTolerance: integer,
      OptimisticFailureTolerance: integer,
      Servers: map(ref('AutopilotServer')),
    },
    ...{ Leader: string, Voters: listOrNull(string) },
  }),
  AutopilotServer: object({
    ...{ ID: string, Name: string, Address: string, NodeStatus: string, Version: string, LastContact: goDuration },
    ...{
      LastTerm: integer,
      LastIndex: integer,
      Healthy: boolean,
      StableSince: time,
      ReadReplica: boolean,
      Status: string,
    },
    ...{ Meta: mapOrNull(string), NodeType: string },
  }),
  LeaderTransfer: object({ Success: boolean }),
  Usage: object({
    ...{
      Usage: map(ref('ServiceUsage')),
      Index: integer,
      LastContact: integer,
      KnownLeader: boolean,
      ConsistencyLevel: string,
    },
    ...{ NotModified: boolean, Backend: integer, ResultsFilteredByACLs: boolean },
  }),
  ServiceUsage: row(serviceUsage, { as: { ConnectServiceInstances: map(integer) } }),
  BackupStatuses: list(ref('BackupStatus')),
  BackupStatus: object({
    ...{ Source: string, Writer: string, Status: string, Output: string, Interval: goDuration, AgeSeconds: integer },
    ...{ NextAttempt: time, Failures: integer },
    ...{ LastSuccess: orNull(ref('SavedBackup')), LastFailure: orNull(object({ Time: time, Error: string })) },
  }),
  SavedBackup: object({
    ...{ Time: time, ID: string, Index: integer, Bytes: integer, DurationMs: integer },
    ...{ Encrypted: boolean, Locations: list(string) },
  }),
  Keyring: row(keyringResponse, {
    optional: ['Messages', 'Error'],
    as: { Keys: map(integer), PrimaryKeys: map(integer) },
  }),
  KeyringRequest: body({ Key: string, Token: string, RelayFactor: integer, LocalOnly: boolean }, ['Key']),
}
