/**
 * The response of `/v1/agent/diagnostics`: what only an agent can observe about itself and its way to the servers. It
 * has facts and no secrets, and `consul doctor` judges them. Consul has neither the endpoint nor the RPC method.
 */

import type { Millis, WallMs } from '../../base/text/units.ts'
import type { AclDenial } from '../acl/denials.ts'
import type { SelectionPolicy } from '../catalog/selection.ts'
import type { ToDatacenter } from '../query.ts'

/** The token that an agent uses for one purpose. */
export interface TokenState {
  /** The key in `acl.tokens` that supplies it, `service` for a service's own token, or `anonymous` if none is set. */
  Source: string
  /**
   * `unresolved` means that no server could be asked, or that only the primary datacenter knows it so far. `local` is
   * for a replication token, which is of no use unless it is global.
   */
  Status: 'valid' | 'not-found' | 'unresolved' | 'local'
  /** "" unless the token is valid or local. */
  AccessorID: string
  /** RFC 3339; "" if it does not expire. */
  ExpirationTime: string
  /** The permissions that the purpose needs and the token lacks, such as `node:write`. */
  Lacks: string[]
}

/** A local service that its token cannot register. */
export interface DeniedService {
  ID: string
  Service: string
  /** Whether the configuration files define it. */
  IsConfigured: boolean
  Token: TokenState
}

/** One of several instances that use the same service ID on an agent. */
export interface RivalInstance {
  Service: string
  /** "HOST:PORT", without a host if it is the node's; or the path of a socket. */
  Address: string
}

export interface Rivalry {
  instances: RivalInstance[]
  /** Whether the configuration files define them, rather than requests. */
  isConfigured: boolean
}

/** The result of contacting another agent on new connections. Each field is an error, or "" for success. */
export interface LinkReport {
  /** The name of the other agent in its gossip pool. */
  Node: string
  Pool: 'lan' | 'wan'
  Address: string
  GossipPort: number
  GossipTcp: string
  GossipUdp: string
  /** 0 unless the other agent is a server of this datacenter. */
  RpcPort: number
  Rpc: string
}

/** The latest of the log records that have one logger and message. */
export interface LoggedProblem {
  Level: string
  Logger: string
  Message: string
  Fields: Record<string, string>
  Count: number
  AgeMs: Millis
  /** The latest records that have followed each other within a few minutes. */
  Series: { Count: number; SpanMs: Millis; LongestPauseMs: Millis }
}

export interface OwnCertificate {
  /** "" if the servers issue it. */
  File: string
  /** RFC 3339. */
  NotBefore: string
  /** RFC 3339: the first expiry in its chain. */
  NotAfter: string
  /** Set if that is the expiry of a CA. */
  LimitedBy?: { Subject: string; File: string }
}

/** How an agent's configuration files differ from what it runs with. The first three lists are of keys. */
export interface ConfigurationReport {
  /** Why the agent cannot load the files now; "" if it can. */
  Error: string
  NeedsReload: string[]
  NeedsRestart: string[]
  /** A token that was set over HTTP is used instead. */
  Overridden: string[]
  Warnings: string[]
}

/** How an agent lists a member of a gossip pool. */
export interface MemberView {
  Node: string
  Pool: 'lan' | 'wan'
  Address: string
  Port: number
  Status: string
  /** Set if it has just answered a ping, although it is listed as failed or left. */
  Responds?: boolean
}

/** What an agent logs when anti-entropy undoes a deregistration. */
export const SERVICE_RESTORED = 'Service is missing from the catalog but still registered here, syncing it again'

export interface AgentReport {
  Node: string
  /** The agent's clock when it finished the report. */
  Time: WallMs
  /** The sections `Config`, `DebugConfig` and `Stats` of `/v1/agent/self`, without services and checks. */
  Self: Record<string, Record<string, unknown>>
  /** Empty without ACLs. `replication` is only reported by the servers of a secondary datacenter. */
  Tokens: { agent?: TokenState; dns?: TokenState; replication?: TokenState }
  /** Whether requests without a token may change ACLs, through the default or the anonymous token. */
  IsDefaultTokenPrivileged: boolean
  DeniedServices: DeniedService[]
  /** The service IDs under which instances overwrite each other. Absent if there are none. */
  SharedIDs?: { ID: string; IsConfigured: boolean; Instances: RivalInstance[] }[]
  Certificates: OwnCertificate[]
  /** The file system of the data directory. Absent in dev mode. `Error` is set if it cannot be examined. */
  Disk?: { Path: string; UsedPercent: number; AvailableBytes: number; Error: string }
  /** The paths of the states that a server has set aside, the oldest first. Absent if there are none. */
  SetAside?: string[]
  Memory?: { UsedPercent: number; LimitBytes: number }
  /** File descriptors; absent unless the system reports them. */
  Files?: { Open: number; Max: number }
  /**
   * The gossip address that a server advertises, if no packet has arrived through it. Only the agent that was asked
   * tests that, and for a brief report it waits only half a second.
   */
  UnreachedAddress?: { Address: string; Port: number }
  /** The same for the WAN pool, which every server tests for a full report. */
  UnreachedWanAddress?: { Address: string; Port: number }
  /** Absent in a brief report, and if the files were not read in time. */
  Configuration?: ConfigurationReport
  /** The entries of `proconsul.instance_selection` in effect, by precedence. Absent if there are none. */
  InstanceSelection?: SelectionPolicy[]
  /** The datacenter's servers, the agent that asks, and members that are wrongly taken for gone. */
  Members?: MemberView[]
  Links: LinkReport[]
  /** The warnings and errors of the last hour, newest first. */
  Log: LoggedProblem[]
  /** Up to 200 rows of what ACLs have refused in the last hour, the latest first. */
  Denials: AclDenial[]
}

export interface ServerReport {
  Node: string
  /** Why there is no report; "" if there is one. */
  Error: string
  Report?: AgentReport
  /** The least by which that server's clock is ahead of the agent's, or if negative, behind it. */
  ClockOffsetMs: Millis
}

export interface Diagnostics {
  Agent: AgentReport
  /** The other servers of the agent's datacenter. */
  Servers: ServerReport[]
}

export interface DiagnosticsQuery {
  Token?: string
  /** Leaves out whatever may have to wait: the tokens, the disk, the configuration files and the links. */
  Brief: boolean
}

/** Both functions reject unless the token has `agent:read` on this agent. */
export interface Diagnostician {
  report(request: DiagnoseRequest): Promise<AgentReport>
  withServers(query: DiagnosticsQuery): Promise<Diagnostics>
}

export interface DiagnoseRequest extends DiagnosticsQuery, ToDatacenter {
  /** The name of the calling agent. If it is a member of the LAN pool, the server tests its link to it too. */
  From: string
}

export interface DiagnoseReply {
  /** An `AgentReport` as JSON. */
  Report: string
}
