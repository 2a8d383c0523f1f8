/** Cluster-wide metadata that servers store since Consul 1.9, such as the storage format of intentions. */
import type { RaftIndex, ToDatacenter, WriteRequest } from '../query.ts'

export interface SystemMetadata extends RaftIndex {
  Key: string
  Value: string
}

export interface SystemMetadataRequest extends WriteRequest, ToDatacenter {
  Op: 'upsert' | 'delete'
  Entry: SystemMetadata | null
}

/** Once this key has the value `CONFIG_ENTRIES`, servers write intentions to the Raft log only as config entries. */
export const INTENTION_FORMAT = 'intention-format'
export const CONFIG_ENTRIES = 'config-entry'

/** Holds the secret that servers use for their own requests. Each new leader regenerates it. */
export const SERVER_TOKEN = 'server-management-token'

/**
 * Once these keys are set, every server assigns virtual IPs to mesh services and to services behind terminating
 * gateways, respectively.
 */
export const VIRTUAL_IPS = 'virtual-ips'
export const GATEWAY_VIRTUAL_IPS = 'virtual-ips-term-gateway'

/** While this key is set, a service that a gateway lists beside "*" keeps its own settings, unlike in Consul. */
export const KEEP_LISTED_SERVICES = 'proconsul-keep-listed-services'

/** Set for good once this datacenter has joined a primary as a secondary with ACLs. The value names that primary. */
export const ACL_SECONDARY = 'proconsul-acl-secondary'

/** Set in a secondary with token replication from before its first token until it has all of the primary's. */
export const FIRST_TOKEN_COPY = 'proconsul-first-token-copy'

/** The servers that autopilot removed and nothing has replaced (core/leader/missing-servers.ts). */
export const MISSING_SERVERS = 'proconsul-missing-servers'

/** Holds the latest comparison of the servers' states, as JSON. */
export const REPLICA_COMPARISON = 'proconsul-replica-comparison'

/** The ID of the seed from which the cluster was founded (agent/raft/seed.ts). */
export const FOUNDING_SEED = 'proconsul-seed'

/** Starts the key of each drain, whose value is JSON (core/store/catalog/drain-records.ts). */
export const DRAIN_PREFIX = 'proconsul-drain:'

/** Starts the key of each declaration for all datacenters, whose value is JSON (core/store/sites/declarations.ts). */
export const DECLARATION_PREFIX = 'proconsul-declared:'

/** Starts the keys below, which a datacenter's own leader writes. */
export const FAILOVER_PREFIX = 'proconsul-failover'
/** Starts the key of each service that has failed over, whose value is a `FailoverState` as JSON. */
export const FAILOVER_STATE_PREFIX = 'proconsul-failover-state:'
/** Starts the key of each healthy instance of a failover's target, whose value is JSON (core/store/sites/failover.ts). */
export const FAILOVER_ROW_PREFIX = 'proconsul-failover:'
/** The targets of failovers that can be reached, as JSON, and when a leader last vouched for that. */
export const FAILOVER_TARGETS = 'proconsul-failover-targets'
export const FAILOVER_VOUCHED = 'proconsul-failover-vouched'
/** The services whose declaration a target lacks, as JSON: a list of "SERVICE DATACENTER". */
export const FAILOVER_REFUSED = 'proconsul-failover-refused'
/** Starts the key of this datacenter's record of each replicated KV prefix (core/store/sites/copies.ts). */
export const COPY_PREFIX = 'proconsul-copy:'
