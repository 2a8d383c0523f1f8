/**
 * Features that Consul 1.16 lacks: those of later versions, and Proconsul's own. A server without the feature drops its
 * fields or stores them without effect, so requests that use one are refused while such a server is a member
 * (agent/dispatch/feature-gate.ts).
 */

export interface FeatureInfo {
  /** A plural noun for messages. */
  title: string
  /** The first Consul version with the feature, as major and minor. Absent if no version has it. */
  consul?: readonly [number, number]
  /** The first value of Proconsul's `FEATURE_LEVEL` with the feature. Absent if only `PREVIOUS_LEVEL` and above count. */
  level?: number
  /** It has an RPC method of its own and is not gated, since a server without the method refuses it. */
  isUngated?: true
  /** Whether the agent that configures a proxy needs it too. */
  configuresProxies?: true
}

/** The Serf tag in which Proconsul advertises `FEATURE_LEVEL`. */
export const FEATURE_TAG = 'proconsul_ft'
/** The Serf tag of a server with `proconsul.agentless.leases`. */
export const LEASES_TAG = 'proconsul_leases'
/** The Serf tag of a server whose `default_intention_policy` is `deny`. */
export const DENIES_TAG = 'proconsul_deny'
/** A server's `primary_datacenter`, if its configuration sets one. */
export const PRIMARY_TAG = 'proconsul_primary'
/** Raise it with the first release that adds a feature below. */
export const FEATURE_LEVEL = 14
/**
 * The level of the previous release. A member below it is outdated (cluster/release.ts): as with Consul's agents, nothing
 * is negotiated with it. A feature that is stored keeps its own, lower level, since agents that take it for absent would
 * switch off what a cluster already uses, such as its drains. Raise this after each release.
 */
export const PREVIOUS_LEVEL = 13
/** From this level on, a server loads the gateway mappings of a snapshot, and follows `KEEP_LISTED_SERVICES`. */
export const EXACT_GATEWAYS_LEVEL = 5

/** The kinds, fields and values that this version added to config entries (config-entries/later-uses.ts). */
const entriesOf = (major: number, minor: number): FeatureInfo => ({
  title: `config entry settings of Consul ${major}.${minor}`,
  consul: [major, minor],
  level: 6,
  configuresProxies: true,
})

export const FEATURES = {
  'templated-policies': { title: 'templated policies', consul: [1, 17], level: 1 },
  'policy-bindings': { title: 'binding rules of type "policy"', consul: [1, 18], level: 1 },
  'service-ports': { title: 'named service ports', consul: [1, 22], level: 1 },
  'entries-1.17': entriesOf(1, 17),
  'entries-1.18': entriesOf(1, 18),
  'entries-1.19': entriesOf(1, 19),
  'entries-1.20': entriesOf(1, 20),
  'entries-1.21': entriesOf(1, 21),
  'entries-1.22': entriesOf(1, 22),
  'entries-2.0': entriesOf(2, 0),
  'entries-2.1': entriesOf(2, 1),
  'kv-history': { title: 'KV versions', level: 2 },
  'kv-expiry': { title: 'expiring keys', level: 2 },
  'kv-paging': { title: 'KV pages and counts', level: 2 },
  'cluster-peering': { title: 'cluster peerings', consul: [1, 14], level: 2 },
  agentless: { title: 'leases and external checks', level: 4 },
  /** Reported instead of refused (agent/dispatch/reads/ignored-selection.ts). */
  'instance-selection': { title: 'instance selection policies in prepared queries' },
  'feature-gates': { title: 'feature gates', level: 6 },
  'token-names': { title: 'token names', consul: [2, 0], level: 6 },
  'session-checks': { title: 'session checks', consul: [1, 21], level: 6 },
  'virtual-ip-ranges': { title: 'configured networks of virtual IPs', level: 6 },
  /** Never refused: an agent sends a write without an identity instead (agent/dispatch/writes/identified-writes.ts). */
  'exactly-once': { title: 'writes with an identity' },
  drains: { title: 'drains', level: 9 },
  /** Never refused: an agent sends each renewal alone instead (agent/network/rpc/renewal-batches.ts). */
  'renewal-batches': { title: 'batches of lease renewals' },
  /** Never refused: an agent removes its unsynced checks itself instead (core/local/unsynced-reporter.ts). */
  'unsynced-reports': { title: 'unsynced reports' },
  /** Never refused: the leader names none instead, since an earlier one would leave them outdated (core/leader/unsynced.ts). */
  'unsynced-causes': { title: 'causes of unsynced checks', level: 14 },
  /** Consul 1.16 has them. A server without them rejects the log entry that the others apply. */
  'template-conditions': { title: 'conditions in query templates', consul: [1, 9], level: 14 },
  /** Never refused: a session is stored without its creator instead (core/methods/kv/session-end.ts). */
  'session-creators': { title: "records of sessions' creators", level: 14 },
  /** Never refused: a token or a drain is stored without the identity instead (core/methods/acl/login-token.ts). */
  'login-identities': { title: 'identities of logins', level: 14 },
  /** Never refused: an agent withdraws a failing instance instead (core/local/sync-instance.ts). */
  'check-updates': { title: "updates of checks with the agent's token", level: 14 },
  /** A server without it would forget that a token has been rotated. Other datacenters need only the expiry. */
  'token-rotation': { title: 'token rotations', level: 14 },
  /** Only `consul acl team create` refuses it. A server without it ignores the rules, which then grant nothing. */
  'role-rules': { title: 'ACL rules for roles', level: 14 },
  'service-failover': { title: 'failovers of services', level: 14 },
  'kv-replication': { title: 'replicated KV prefixes', level: 14 },
  'acl-cas': { title: 'conditional ACL writes', isUngated: true },
} as const satisfies Record<string, FeatureInfo>

/** The response header with which an agent confirms that a request's feature took effect. */
export const FEATURE_HEADER = 'X-Consul-Feature'

export type Feature = keyof typeof FEATURES

/** A write's use of a feature. */
export interface FeatureUse {
  feature: Feature
  /** Whether other datacenters replicate or resolve the object, so that their servers need the feature too. */
  federated?: boolean
}
