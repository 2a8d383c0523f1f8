/** Codecs of the RPC methods for services without an agent (docs/internals/agentless.md). */
import type {
  AgentlessStatus,
  CheckerSettings,
  CheckerStatus,
  ExtendAllReply,
  ExtendAllRequest,
  ExtendReply,
  Monitor,
  MonitorKind,
  MonitorsReply,
  MonitorsRequest,
  MonitorTotals,
  NodeProbeSettings,
  PollReply,
  PollRequest,
  ProbeJob,
  ProbeReport,
  RenewReply,
  RenewRequest,
} from '../../model/catalog/agentless.ts'
import { type CheckStatus, healthCheckDefinition } from '../../model/catalog/health.ts'
import type { ToDatacenter, WriteRequest } from '../../model/query.ts'
import {
  bool,
  type Codec,
  filled,
  float64,
  int,
  list,
  map,
  sparse,
  struct,
  text,
  textOf,
  WRITE_REQUEST,
} from '../schema.ts'
import { codecOf } from '../structs/fields.ts'

const listOf = <T>(element: Codec<T>) => filled(list(element), (): T[] => [])
const status = textOf<CheckStatus>()

const renewRequest = struct<RenewRequest>({ ...WRITE_REQUEST, Node: text, CheckID: text, Status: status, Output: text })

const pollRequest = struct<PollRequest>({
  ...WRITE_REQUEST,
  Node: text,
  Server: bool,
  Instance: text,
  Settings: struct<CheckerSettings>({
    NodeMeta: filled(map(text), (): Record<string, string> => ({})),
    PassingThreshold: int,
    CriticalThreshold: int,
    ESMService: text,
    NodeProbes: struct<NodeProbeSettings>({
      IntervalMs: int,
      ReconnectTimeoutMs: int,
      KVPath: text,
      UpdatesCoordinates: bool,
    }),
  }),
  PingProblem: text,
  Epoch: text,
  Sequence: int,
  Capacity: int,
  Slots: int,
  Reports: listOf(
    struct<ProbeReport>({
      ID: int,
      Status: status,
      Output: text,
      OutputOmitted: bool,
      Refused: bool,
      Unable: bool,
      RttMs: float64,
    }),
  ),
})

const probeJob = struct<ProbeJob>({
  ID: int,
  DelayMs: int,
  Cost: int,
  Definition: codecOf(healthCheckDefinition),
  Ping: text,
  KnownStatus: text,
})

const monitor = struct<Monitor>({
  Node: text,
  CheckID: text,
  ServiceID: text,
  ServiceName: text,
  Status: text,
  Kind: textOf<MonitorKind>(),
  Checker: text,
  LastAt: text,
  NextAt: text,
  DeregisterAt: text,
  Problem: text,
})

const totals = struct<MonitorTotals>({ Enabled: bool, Total: int, RecentlyFailed: int, DeregistrationPaused: bool })

export const AGENTLESS_CODECS = {
  'Agentless.Renew': {
    args: renewRequest,
    reply: struct<RenewReply>({ Outcome: textOf<RenewReply['Outcome']>() }),
  },
  'Agentless.Extend': {
    args: renewRequest,
    reply: struct<ExtendReply>({ Outcome: textOf<ExtendReply['Outcome']>(), ExpiredAt: sparse(int) }),
  },
  'Agentless.ExtendAll': {
    args: struct<ExtendAllRequest>({ Renewals: listOf(renewRequest), ExpiredAt: sparse(list(int)) }),
    reply: struct<ExtendAllReply>({ Renewed: listOf(bool), ExpiredAt: sparse(list(int)) }),
  },
  'Agentless.Poll': {
    args: pollRequest,
    reply: struct<PollReply>({
      Epoch: text,
      Sequence: int,
      Jobs: listOf(probeJob),
      Cancelled: listOf(int),
      NextPollMs: int,
    }),
  },
  'Agentless.Monitors': {
    args: struct<MonitorsRequest>({ ...WRITE_REQUEST, Node: text, ServiceName: text, ServiceID: text }),
    reply: struct<MonitorsReply>({ Monitors: listOf(monitor), Truncated: bool }),
  },
  'Agentless.Status': {
    args: struct<WriteRequest & ToDatacenter>(WRITE_REQUEST),
    reply: struct<AgentlessStatus>({
      Leader: text,
      Leases: totals,
      Probes: totals,
      Checkers: listOf(
        struct<CheckerStatus>({
          Node: text,
          Server: bool,
          StandingDown: bool,
          Running: int,
          Waiting: int,
          PingProblem: text,
        }),
      ),
    }),
  },
}
