/** Wire structs of autopilot's configuration (docs/internals/rpc.md). */
import type { AutopilotConfig, AutopilotSetConfigRequest } from '../../model/cluster/autopilot.ts'
import { bool, int, openStruct, RAFT_INDEX, struct, text, WRITE_REQUEST } from '../schema.ts'

export const autopilotConfig = openStruct<AutopilotConfig>({
  ...RAFT_INDEX,
  CleanupDeadServers: bool,
  LastContactThreshold: int,
  MaxTrailingLogs: int,
  MinQuorum: int,
  ServerStabilizationTime: int,
  RedundancyZoneTag: text,
  DisableUpgradeMigration: bool,
  UpgradeVersionTag: text,
})

export const autopilotSetConfigRequest = struct<AutopilotSetConfigRequest>({
  ...WRITE_REQUEST,
  Config: autopilotConfig,
  CAS: bool,
})
