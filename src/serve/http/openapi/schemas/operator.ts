/** Schemas of the operator API: Raft, autopilot, usage and the gossip keyring. */
import { autopilotConfig } from '../../../../wire/structs/autopilot.ts'
import { keyringResponse } from '../../../../wire/structs/keyring.ts'
import { raftServer, serverHealth, serviceUsage } from '../../../../wire/structs/operator.ts'
import {
  body,
  flag,
  given,
  givenDuration,
  goDuration,
  listOrNull,
  map,
  mapOrNull,
  object,
  ref,
  row,
  text,
  time,
  whole,
} from './schema.ts'

export const OPERATOR_SCHEMAS = {
  RaftServer: row(raftServer),
  RaftConfiguration: object({ Servers: listOrNull(ref('RaftServer')), Index: whole }),
  AutopilotConfiguration: row(autopilotConfig, {
    as: { LastContactThreshold: goDuration, ServerStabilizationTime: goDuration },
  }),
  GivenAutopilotConfiguration: given(autopilotConfig, {
    as: { LastContactThreshold: givenDuration, ServerStabilizationTime: givenDuration },
  }),
  AutopilotHealth: object({ Healthy: flag, FailureTolerance: whole, Servers: listOrNull(ref('ServerHealth')) }),
  ServerHealth: row(serverHealth, { as: { SerfStatus: text, LastContact: goDuration } }),
  AutopilotState: object({
    ...{
      Healthy: flag,
      FailureTolerance: whole,
      OptimisticFailureTolerance: whole,
      Servers: map(ref('AutopilotServer')),
    },
    ...{ Leader: text, Voters: listOrNull(text) },
  }),
  AutopilotServer: object({
    ...{ ID: text, Name: text, Address: text, NodeStatus: text, Version: text, LastContact: goDuration },
    ...{ LastTerm: whole, LastIndex: whole, Healthy: flag, StableSince: time, ReadReplica: flag, Status: text },
    ...{ Meta: mapOrNull(text), NodeType: text },
  }),
  LeaderTransfer: object({ Success: flag }),
  Usage: object({
    ...{ Usage: map(ref('ServiceUsage')), Index: whole, LastContact: whole, KnownLeader: flag, ConsistencyLevel: text },
    ...{ NotModified: flag, Backend: whole, ResultsFilteredByACLs: flag },
  }),
  ServiceUsage: row(serviceUsage, { as: { ConnectServiceInstances: map(whole) } }),
  Keyring: row(keyringResponse, {
    optional: ['Messages', 'Error'],
    as: { Keys: map(whole), PrimaryKeys: map(whole) },
  }),
  KeyringRequest: body({ Key: text, Token: text, RelayFactor: whole, LocalOnly: flag }, ['Key']),
}
