/** The response of `/v1/agent/dns/explain`: why a DNS name has its answer. */

export const DNS_EXPLAINED_TYPES = ['A', 'AAAA', 'SRV', 'PTR'] as const
export type DnsExplainedType = (typeof DNS_EXPLAINED_TYPES)[number]

/** How many instances of each group are listed. */
export const DNS_LISTED_DEFAULT = 10
export const DNS_LISTED_MAX = 1000

/** Why an instance is in the answer or not, in the order of the groups. docs/reference/doctor.md describes each. */
export const DNS_REASONS = [
  'included',
  'failing-open',
  'outdated',
  'service-denied',
  'node-denied',
  'denied',
  'not-synced',
  'drained',
  'node-maintenance',
  'service-maintenance',
  'node-check',
  'service-check',
  'warning',
  'unusable-address',
  'not-yet-seen',
  'other-family',
  'host-name',
  'not-selected',
  'query-filter',
  'port',
  'tag',
] as const
export type DnsReason = (typeof DNS_REASONS)[number]

/** What is wrong with the name as a whole. docs/reference/doctor.md describes each. */
export const DNS_PROBLEMS = [
  'inexpressible-name',
  'outside-domain',
  'invalid-name',
  'unknown-datacenter',
  'unknown-token',
  'permission-denied',
  'lookup-failed',
  'not-found',
] as const
export type DnsProblem = (typeof DNS_PROBLEMS)[number]

/** The first of the agent's tokens that is set. */
export type DnsTokenKind = 'dns' | 'default' | 'anonymous'

export interface DnsExplanation {
  /** With its domain and a trailing dot. */
  Name: string
  Type: DnsExplainedType
  Lookup: DnsLookup
  Agent: DnsAgent
  /** Absent unless the caller may read all services and nodes, since it would reveal hidden ones. */
  Answer?: { Code: string; Records: number; UdpRecords: number }
  Problem?: DnsProblem
  /** The error of the lookup. */
  Error?: string
  /** A similar name. */
  Suggestion?: string
  /** If no instance has the name's tag: the first 100 tags of the instances that the caller may read. */
  Tags?: string[]
  /** Set if the name has failed over: the datacenter of the instances in the answer. Those left out are local. */
  FailedOverTo?: string
  /** Set if the answer is a last known one, or from a server that has lost contact with the leader. */
  Stale?: { LastKnown: boolean; AgeMs: number }
  /** The instances that the caller may read, by reason. For a node's name, the node is the only instance. */
  Groups: DnsGroup[]
  /** Permissions without which the caller may not see everything, such as `node:read`. */
  MissingPermissions: string[]
  /** Why the catalog could not be read for comparison. */
  CatalogError?: string
}

/** How the name is understood. A part that it lacks is "". */
export interface DnsLookup {
  /** `service`, `node`, `query`, `connect`, `ingress`, `api-gateway`, `virtual`, or `other`. */
  Kind: string
  /** The name of the service, node or query. */
  Target: string
  Tag: string
  Port: string
  Datacenter: string
  Peer: string
}

export interface DnsAgent {
  Node: string
  Datacenter: string
  Domain: string
  /** As `host:port`; empty if DNS is disabled. */
  Addresses: string[]
  /** Absent without ACLs. */
  Token?: DnsTokenKind
  AccessorID?: string
}

export interface DnsGroup {
  Reason: DnsReason
  InAnswer: boolean
  Count: number
  /** The first few. */
  Instances: DnsInstance[]
}

export interface DnsInstance {
  Node: string
  /** "" for a node. */
  ID: string
  Address: string
  Port: number
  /**
   * The first few that do not pass. A long output is cut. For maintenance mode, it is the reason; a drain's has its
   * author and end too.
   */
  Checks: { CheckID: string; Status: string; Output: string }[]
}
