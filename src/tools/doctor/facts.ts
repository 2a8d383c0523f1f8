/** What `consul doctor` has observed. gather.ts and local.ts collect it, and the checks only judge it. */
import type { AutopilotConfiguration, AutopilotState } from '../../api/endpoints/operator.ts'
import type {
  AgentMember,
  AgentReport,
  BackupStatus,
  CaRoots,
  FederationReport,
  HealthCheck,
  HistoryEvent,
  HistoryStatus,
  KeyringResponse,
  KVReplication,
  LinkReport,
  Node,
  NodeService,
  Peering,
  RaftServer,
  ReplicaComparison,
  ServerReport,
} from '../../api/index.ts'
import type { KnownMessage } from '../../cli/manual/messages.ts'
import type { EmptyNameRule, UnknownRuleWord } from '../../model/acl/rule-words.ts'
import type { Finding, Unchecked } from './finding.ts'
import type { Failing } from './status/read.ts'

/** The fields of `/v1/agent/self` that the checks use. Consul has them too, but older versions not all of them. */
export interface AgentSelf {
  Config: { NodeName: string; NodeID?: string; Datacenter: string; PrimaryDatacenter?: string; Server: boolean }
  DebugConfig: {
    DevMode?: boolean
    GRPCPort?: number
    GRPCTLSPort?: number
    ConnectEnabled?: boolean
    UIConfig?: { Enabled?: boolean }
    AdvertiseAddrLAN?: string
    BindAddr?: string
    HTTPAddrs?: string[] | null
    HTTPSAddrs?: string[] | null
    DNSAddrs?: string[] | null
    DNSRecursors?: string[] | null
    RetryJoinLAN?: string[] | null
    RetryJoinWAN?: string[] | null
    ACLsEnabled?: boolean
    ACLResolverSettings?: { ACLDefaultPolicy: string }
    EnableRemoteScriptChecks?: boolean
    AllowWriteHTTPFrom?: string[] | null
    DisableRemoteExec?: boolean
    TLS?: Record<
      'InternalRPC' | 'HTTPS',
      Record<'VerifyIncoming' | 'VerifyOutgoing' | 'VerifyServerHostname', boolean>
    > & { GRPC?: { CertFile?: string; UseAutoCert?: boolean } }
  }
  Stats: Partial<Record<string, Partial<Record<string, string>>>>
}

/** The examined agent, or one of its servers. */
export interface Examined extends AgentSelf {
  name: string
  /** Absent for Consul and earlier releases. */
  report?: AgentReport
}

/** One address of `retry_join`, contacted with the configuration's gossip key. */
export interface JoinAttempt {
  address: string
  error: string
}

/** From the configuration files, and from this machine. */
export interface LocalFacts {
  paths: readonly string[]
  /** Why an agent would refuse the configuration. If set, nothing else is known. */
  configError?: string
  /** The agent's user, if it can replace the file of that error. Root must then not edit it. */
  configEditor?: string | undefined
  warnings: string[]
  /** What holds the data directory, if anything: a phrase such as "by process 42". */
  inUse?: string | undefined
  /** That process, on Linux. */
  process?: { pid: number; isStopped: boolean; filesOpen: number; filesMax: number } | undefined
  /** Why the agent cannot use its data directory, or bind its ports. */
  obstacles: Finding[]
  /** The error of the unit's latest start, from the journal. */
  lastFailure?: string | undefined
  /** Set if the folder of `consul cluster init` cannot start a cluster. */
  voidPermit?: { directory: string; state: 'used' | 'copied' } | undefined
  /** Whether the running agent's data directory still has the state of `consul snapshot restore -data-dir`. */
  isPrepared?: boolean
  /** Absent if the agent has joined. */
  join?: {
    attempts: JoinAttempt[]
    /** The live members that those addresses know. */
    members: Pick<AgentMember, 'Name' | 'Tags'>[]
    /** Why the members would refuse this agent. */
    refusal?: string | undefined
    /** Set if this file's keys fail while the key in `encrypt` works. */
    staleKeyring?: string | undefined
    /** Each server's RPC port. */
    servers: { Node: string; Address: string; RpcPort: number; Rpc: string }[]
    /** What the servers reply to a request for a certificate, if the agent needs one. */
    certificateRefusal?: string | undefined
  }
  agent?: { name: string; advertised: string; isServer: boolean; lacksAgentToken: boolean }
  /** The keys that the files set, and the `DebugConfig` and the service IDs of an agent that runs with them. */
  written?: { keys: readonly string[]; DebugConfig: AgentSelf['DebugConfig']; services: string[] }
}

/** The services and checks of one node. */
export interface Registrations {
  services: NodeService[]
  checks: HealthCheck[]
}

/** An upstream of one of the agent's proxies, in this datacenter. */
export interface Upstream {
  source: string
  destination: string
  problem: 'denied' | 'absent' | undefined
}

export interface Federation extends FederationReport {
  /** Set if the leader has not reported, so that only reachability and the replication of ACLs are known. */
  isPartial?: true
}

/** A field is absent if it could not be read, or does not apply. */
export interface Facts {
  nowMs: number
  /** The address of the agent's HTTP API, without a password. */
  address: string
  /** This machine's IP addresses. */
  ownAddresses: readonly string[]
  /** Whether this machine has the systemd unit `consul`, as the other agents' machines then probably do. */
  hasUnit: boolean
  /** Why the agent gave no response, or none that an agent gives. */
  connectionError?: Error
  /** If so, and the address is this machine's: where else something listens at its port. */
  otherListeners?: string[]
  /** Why the caller's token could not be resolved. */
  tokenError?: string
  /** Whether the caller has no token, while ACLs deny by default. */
  isAnonymous?: boolean
  local?: LocalFacts
  /** The leader's address; "" if there is none. */
  leader?: string
  /** Why the agent could not ask a server for the leader. */
  leaderError?: string
  /** Whether that is only a timeout, which load can cause too. */
  isLeaderLate?: boolean
  /** The addresses in the Raft configuration, which need no token. */
  peers?: string[]
  /** The examined agent first. */
  agents: Examined[]
  serverReports: ServerReport[]
  /** From this machine to the servers, if the agent runs here and has not reported on its own links. */
  machineLinks?: LinkReport[] | undefined
  /** Set if the agent runs on this machine, and does not respond to a DNS query. */
  closedDnsPort?: Finding | undefined
  members?: AgentMember[]
  wanMembers?: AgentMember[]
  raft?: RaftServer[]
  autopilot?: AutopilotState
  replicas?: ReplicaComparison
  keyring?: KeyringResponse[]
  roots?: CaRoots
  backups?: BackupStatus[]
  history?: HistoryStatus
  peerings?: Peering[]
  federation?: Federation
  policies?: { ID: string; Name: string; words: UnknownRuleWord[]; emptyNames?: EmptyNameRule[] }[]
  copies?: KVReplication[]
  failing?: Failing
  autopilotSettings?: AutopilotConfiguration
  /** What the agent has, and what the catalog has for its node. */
  registered?: Registrations
  listed?: Registrations
  /** The IDs of the agent's instances of containers, if one of their syncs is not connected to it. */
  unsyncedContainers?: string[]
  /** The owners of those instances, and how many syncs are connected. */
  syncs?: { owners: string[]; connected: number }
  /** The catalog's nodes, each with the status of its `serfHealth`, if it has one. */
  nodes?: (Pick<Node, 'ID' | 'Node' | 'Address'> & { health: string | undefined })[]
  /** The recent removals of instances, failures of nodes and elections, oldest first. */
  events?: HistoryEvent[]
  /** The names in the catalog, if an instance was removed recently. */
  serviceNames?: string[]
  upstreams?: Upstream[]
  /** The intentions whose source is not a peer's, if there are any, and the names in the catalog. */
  intentions?: { pairs: { source: string; destination: string }[]; services: string[] }
  /** The reads that have failed for another reason than a permission or the agent's version. */
  failedReads?: Unchecked[]
  /** What the troubleshooting guide says about messages, each with its section. */
  knownMessages?: readonly (KnownMessage & { manual: string })[]
  /** A second look, which is taken if a comparison has found a difference. */
  later?: Facts
}

/** A finding that accounts for whatever else is wrong with the agents that it `explains`. */
export interface Diagnosis extends Finding {
  explains?: readonly string[]
  /** It reports a difference that may be a change on its way, so a second look must confirm it. */
  mayPass?: boolean
}

/** @param explained the agents whose trouble an earlier check has found, so that its symptoms are not listed too */
export type Check = (facts: Facts, explained: ReadonlySet<string>) => Iterable<Diagnosis>

/** In `explains`: the agent could not be examined, or has no servers, for a reason that has been found. */
export const THIS_AGENT = ''

/** In `explains`: why prepared servers have not started their cluster has been found. */
export const NO_CLUSTER = '(no cluster)'

/** In `explains`: why the primary datacenter is unknown, or why replication from it fails, has been found. */
export const PRIMARY = '(primary)'
export const REPLICATION = '(replication)'

/** How far back the history is read. */
export const RECENT_MINUTES = 10

const ALIVE = 1
const FAILED = 4

export const isAlive = ({ Status }: AgentMember): boolean => Status === ALIVE
export const hasFailed = ({ Status }: AgentMember): boolean => Status === FAILED
export const isServer = ({ Tags }: Pick<AgentMember, 'Tags'>): boolean => Tags.role === 'consul'

export const hasLeader = ({ leader }: Facts): boolean => Boolean(leader)

export const statusOf = ({ Status }: AgentMember): string => ['', 'alive', 'leaving', 'left', 'failed'][Status] ?? ''

/** Whether ACLs hide none of the agent's members. */
export function seesAllMembers({ members, agents: [own] }: Facts): boolean {
  return members !== undefined && members.length >= Number(own?.Stats.serf_lan?.members)
}

/** The differences that the second look shows too, if there was one. They must have no field that changes by itself. */
export function lasting<Difference>(facts: Facts, compare: (facts: Facts) => Iterable<Difference>): Difference[] {
  const again = facts.later && new Set(Array.from(compare(facts.later), (each) => JSON.stringify(each)))
  return [...compare(facts)].filter((each) => again?.has(JSON.stringify(each)) ?? true)
}

/** The agents that have reported on themselves. */
export function reportsOf({ agents }: Facts): (Examined & { report: AgentReport })[] {
  return agents.flatMap(({ report, ...agent }) => (report === undefined ? [] : { ...agent, report }))
}
