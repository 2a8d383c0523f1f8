/**
 * Services without an agent: leases, and the checks of external nodes (docs/internals/agentless.md). Consul has none of
 * these RPC methods.
 */
import type { Index, Millis } from '../../base/text/units.ts'
import type { ToDatacenter, WriteRequest } from '../query.ts'
import type { CheckStatus, HealthCheckDefinition } from './health.ts'

/** consul-esm's defaults: the metadata of the nodes whose checks it runs, and the service as which it registers. */
export const EXTERNAL_NODE_META: Readonly<Record<string, string>> = Object.freeze({ 'external-node': 'true' })
export const ESM_SERVICE = 'consul-esm'

/** The check that holds the result of pinging a node with `external-probe`. */
export const NODE_PROBE_CHECK = 'externalNodeHealth'

export const NODE_PROBE_INTERVAL_MS_MIN: Millis = 1_000
export const NODE_PROBE_DEFAULTS: Readonly<NodeProbeSettings> = {
  IntervalMs: 10_000,
  ReconnectTimeoutMs: 259_200_000,
  KVPath: 'consul-esm/',
  UpdatesCoordinates: true,
}

/** The first output of a probe on the shared node, whose client expects an agent to run it. */
export const NOT_RUN_YET = 'Not run yet. It needs an agent with proconsul.external_checks.allowed_networks.'

/** `lease`: a catalog check with a TTL. `probe`: one with a target, which a checker contacts. */
export type MonitorKind = 'lease' | 'probe'

export interface RenewRequest extends WriteRequest, ToDatacenter {
  Node: string
  CheckID: string
  Status: CheckStatus
  Output: string
}

export interface RenewReply {
  /** `unknown`: the node has no such check. `no-ttl`: the check is not a lease. */
  Outcome: 'renewed' | 'unknown' | 'no-ttl'
}

export interface ExtendReply {
  /** `needs-write`: the stored check differs or is being written, so the caller must send `Agentless.Renew`. */
  Outcome: RenewReply['Outcome'] | 'needs-write'
  /** With `needs-write`, the `ModifyIndex` of a lease that has expired. The caller may revive it in a batch instead. */
  ExpiredAt?: Index
}

export const BATCHED_RENEWALS_MAX = 64

/** It has no token or datacenter of its own, and is never forwarded. */
export interface ExtendAllRequest {
  Renewals: RenewRequest[]
  /** For each renewal, the `ExpiredAt` of an earlier reply. A lease whose row is still that one is revived. */
  ExpiredAt?: Index[] | null
}

export interface ExtendAllReply {
  /** For each renewal. False says nothing about it: the caller must send it as `Agentless.Extend`. */
  Renewed: boolean[]
  /** For each renewal, as in `ExtendReply`, or 0. Absent if no lease has expired. */
  ExpiredAt?: Index[] | null
}

/** One execution of a check. */
export interface ProbeJob {
  ID: number
  /** How long to wait before it starts. */
  DelayMs: Millis
  /** In plain probes. */
  Cost: number
  Definition: HealthCheckDefinition
  /** The address of a node to ping, in which case `Definition` has only a timeout; or "". */
  Ping: string
  /** The status whose output the leader does not need; "" if it needs any. */
  KnownStatus: string
}

export interface ProbeReport {
  ID: number
  Status: CheckStatus
  Output: string
  /** `Output` was left out, because the status is the job's `KnownStatus`. */
  OutputOmitted: boolean
  /** The target is outside the checker's networks, or it is `Unable`. */
  Refused: boolean
  /** The checker cannot send such a probe. `Output` has the cause. */
  Unable: boolean
  /** The round-trip time of a ping; otherwise 0. */
  RttMs: Millis
}

export interface NodeProbeSettings {
  IntervalMs: Millis
  /** A node that has failed for this long is deregistered. */
  ReconnectTimeoutMs: Millis
  /** The key `probes/NODE` under this prefix holds the start of a failure. */
  KVPath: string
  UpdatesCoordinates: boolean
}

/** The settings of a checker that the leader applies. */
export interface CheckerSettings {
  /** It runs the checks of the nodes that have all of this metadata. */
  NodeMeta: Record<string, string>
  /** The results that a change of status needs beyond the first. */
  PassingThreshold: number
  CriticalThreshold: number
  /** It stands down while this service has a healthy instance. */
  ESMService: string
  NodeProbes: NodeProbeSettings
}

export const REPORTS_MAX = 256

/** A checker reports its results to the leader, and gets its next jobs. */
export interface PollRequest extends WriteRequest, ToDatacenter {
  Node: string
  Server: boolean
  /** Changes with each start of the agent, and with each change of its settings. */
  Instance: string
  Settings: CheckerSettings
  /** Why it cannot open an ICMP socket; "" if it can. */
  PingProblem: string
  /** Those of the last reply that arrived, from which the leader learns of a lost one. */
  Epoch: string
  Sequence: number
  /** The cost of the jobs that it can take now, in plain probes, and their number. */
  Capacity: number
  Slots: number
  Reports: ProbeReport[]
}

export interface PollReply {
  /** When it changes, all earlier jobs are void. */
  Epoch: string
  Sequence: number
  Jobs: ProbeJob[]
  /** The IDs of earlier jobs whose results are no longer wanted. */
  Cancelled: number[]
  NextPollMs: Millis
}

export const MONITORS_MAX = 1_000

/** At least one of `Node` and `ServiceName` is set. */
export interface MonitorsRequest extends WriteRequest, ToDatacenter {
  Node: string
  ServiceName: string
  /** Narrows the result to one instance, and its node's own checks. It needs `Node`. */
  ServiceID: string
}

/** How the cluster watches one check. Times are RFC 3339 by the leader's clock, or "" if there is none. */
export interface Monitor {
  Node: string
  CheckID: string
  ServiceID: string
  ServiceName: string
  Status: string
  Kind: MonitorKind
  /** The agent that last ran the probe, or the leader that holds the lease; "" if there is none. */
  Checker: string
  /** The last probe or renewal since the leader's election. */
  LastAt: string
  /** The next probe, or the expiry of the lease. */
  NextAt: string
  /** The earliest time at which the service, or the node of a ping, is deregistered if the check stays critical. */
  DeregisterAt: string
  /** Why the check is not watched, or its deregistration is held; "" otherwise. */
  Problem: string
}

export interface MonitorsReply {
  Monitors: Monitor[]
  /** There are more than `MONITORS_MAX`. */
  Truncated: boolean
}

export interface MonitorTotals {
  /** For leases, the leader's setting. For probes, whether a checker is active. */
  Enabled: boolean
  Total: number
  /** Those that became critical recently, and count towards a pause. */
  RecentlyFailed: number
  DeregistrationPaused: boolean
}

export interface CheckerStatus {
  Node: string
  Server: boolean
  /** A consul-esm is healthy. */
  StandingDown: boolean
  /** Probes in flight, and those that are due but wait for its capacity. */
  Running: number
  Waiting: number
  /** Why it cannot ping nodes with `external-probe`; "" if it can. */
  PingProblem: string
}

export interface AgentlessStatus {
  Leader: string
  Leases: MonitorTotals
  Probes: MonitorTotals
  Checkers: CheckerStatus[]
}

export interface AgentlessMethods {
  'Agentless.Renew': { args: RenewRequest; reply: RenewReply }
  /** A renewal that writes nothing, and so may be repeated. */
  'Agentless.Extend': { args: RenewRequest; reply: ExtendReply }
  'Agentless.ExtendAll': { args: ExtendAllRequest; reply: ExtendAllReply }
  'Agentless.Poll': { args: PollRequest; reply: PollReply }
  'Agentless.Monitors': { args: MonitorsRequest; reply: MonitorsReply }
  'Agentless.Status': { args: WriteRequest & ToDatacenter; reply: AgentlessStatus }
}
