/**
 * The state's tables and the transactions that read and write them. memory.ts implements them.
 *
 * Keys are `byteKey` strings (base/text/text.ts): one character per byte, ordered by `<`. Rows are immutable after
 * `put`, so readers may keep them. KV entries are stored as bytes and each read creates a new object, so compare them
 * by value, not by identity. `put` copies a KV value, which may therefore be a slice of a long-lived buffer.
 */
import type { SliceCounter, Slices } from '../../../base/slices.ts'
import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../../model/acl/acl.ts'
import type { Node, ServiceRow } from '../../../model/catalog/catalog.ts'
import type { NodeCoordinate } from '../../../model/catalog/coordinate.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { PreparedQuery } from '../../../model/catalog/prepared-query.ts'
import type { AutopilotConfig } from '../../../model/cluster/autopilot.ts'
import type { Resource } from '../../../model/cluster/resource.ts'
import type { UnknownRecord } from '../../../model/cluster/snapshot.ts'
import type { SystemMetadata } from '../../../model/cluster/system-metadata.ts'
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import type { DirEntry, Tombstone } from '../../../model/kv/kv.ts'
import type { Session } from '../../../model/kv/session.ts'
import type { CaConfiguration, CaProviderState, CaRoot } from '../../../model/mesh/connect-ca.ts'
import type { FederationState } from '../../../model/mesh/federation-state.ts'
import type { MappingRow } from '../../../model/mesh/gateway.ts'
import type { Intention } from '../../../model/mesh/intention.ts'
import type { FreeVirtualIp, ServiceVirtualIp } from '../../../model/mesh/virtual-ip.ts'
import type { Peering, PeeringSecrets, PeeringTrustBundle } from '../../../model/peering/peering.ts'
import type { Entries, PinnedEntries } from '../../../model/txn.ts'
import type { History, HistoryView } from '../kv-history/history.ts'

/** Tables and their rows. Key and index functions are declared as data in `tables.ts`. */
export interface Tables {
  kvs: DirEntry
  tombstones: Tombstone
  nodes: Node
  services: ServiceRow
  checks: HealthCheck
  /** Catalogs imported from peers, keyed by peer name. Access them through `imported.ts`. */
  'imported-nodes': Node
  'imported-services': ServiceRow
  'imported-checks': HealthCheck
  sessions: Session
  /** Links each session to the checks that it depends on. */
  'session-checks': { Node: string; CheckID: string; Session: string }
  coordinates: NodeCoordinate
  'prepared-queries': PreparedQuery
  autopilot: AutopilotConfig
  'federation-states': FederationState
  'config-entries': ConfigEntry
  /**
   * Derived index: each row records that the config entry `Kind`/`Name` routes, splits, redirects or fails over to
   * `Service` (`config-index.ts`).
   */
  'config-references': { Service: string; Kind: ConfigEntry['Kind']; Name: string }
  /**
   * Derived: destinations of service-intentions entries that currently may fail discovery chain validation. Those
   * marked `invalid` always fail; those marked `crossing` fail only while they are exported to a peer.
   */
  'chain-problems': { Name: string; Problem: 'invalid' | 'crossing' }
  /** Derived from gateway config entries and service instances. */
  'gateway-services': MappingRow
  /** Includes the intentions derived from service-intentions entries. */
  intentions: Intention
  'system-metadata': SystemMetadata
  'service-virtual-ips': ServiceVirtualIp
  'free-virtual-ips': FreeVirtualIp
  peerings: Peering
  'peering-trust-bundles': PeeringTrustBundle
  'peering-secrets': PeeringSecrets
  /** Resources of Consul's v2 catalog: stored, but never read. */
  resources: Resource
  'ca-roots': CaRoot
  'ca-provider-state': CaProviderState
  'ca-config': CaConfiguration
  'acl-tokens': AclToken
  'acl-policies': AclPolicy
  'acl-roles': AclRole
  'acl-binding-rules': AclBindingRule
  'acl-auth-methods': AclAuthMethod
  /** Snapshot records of unknown types, written by later versions. */
  'unknown-records': UnknownRecord
  /** Derived from commits: indexes for changes that the index table does not record (`read-indexes.ts`). */
  'read-indexes': { Key: string; Value: number }
  /** Consul's index table (docs/internals/fsm-and-snapshots.md). */
  index: { Key: string; Value: number }
}
export type TableName = keyof Tables

/** Secondary indexes, each over one table. The comments give the layout of each index key. */
export interface Indexes {
  /** Lower-cased node id \0 node, of nodes that have one. */
  'nodes-by-id': 'nodes'
  /** address \0 node */
  'nodes-by-address': 'nodes'
  /** The labels of the node's name from right to left, of names with a dot. */
  'nodes-by-domain': 'nodes'
  /** service name \0 node \0 service id */
  'services-by-name': 'services'
  /** service name \0 node \0 check id, checks of services only */
  'checks-by-service': 'checks'
  /** node \0 check id, checks with a `SessionName` only */
  'checks-of-sessions': 'checks'
  /** node \0 service id \0 check id; service id "" for checks of the node */
  'checks-by-node-service': 'checks'
  /** status \0 node \0 check id */
  'checks-by-status': 'checks'
  /**
   * destination name \0 node \0 service id, of proxies (their destination) and Connect-native services (their own name)
   * only
   */
  'services-by-destination': 'services'
  /** kind \0 node \0 service id, of gateways only */
  'gateways-by-kind': 'services'
  // Like the local catalog's indexes, prefixed with the peer name and \0.
  'imported-nodes-by-id': 'imported-nodes'
  'imported-nodes-by-address': 'imported-nodes'
  'imported-nodes-by-domain': 'imported-nodes'
  'imported-services-by-name': 'imported-services'
  'imported-services-by-destination': 'imported-services'
  'imported-gateways-by-kind': 'imported-services'
  'imported-checks-by-service': 'imported-checks'
  'imported-checks-of-sessions': 'imported-checks'
  'imported-checks-by-node-service': 'imported-checks'
  'imported-checks-by-status': 'imported-checks'
  /** service name \0 gateway name \0 port */
  'gateway-services-by-service': 'gateway-services'
  /** destination \0 source \0 primary key */
  'intentions-by-ends': 'intentions'
  /** source namespace \0 source name \0 primary key, of sources in this cluster */
  'intentions-by-source': 'intentions'
  /** drain id \0 key, of the rows that hold drains */
  'drains-by-id': 'system-metadata'
  /** name \0 id */
  'peerings-by-name': 'peerings'
  /** accessor id \0 secret id, of tokens that have one */
  'acl-tokens-by-accessor': 'acl-tokens'
  /** auth method name \0 secret id, of tokens issued by one */
  'acl-tokens-by-auth-method': 'acl-tokens'
  /** start of a policy's or role's id \0 secret id, for each link of a token */
  'acl-tokens-by-link': 'acl-tokens'
  /** name \0 id */
  'acl-policies-by-name': 'acl-policies'
  /** name \0 id */
  'acl-roles-by-name': 'acl-roles'
  /** node \0 session id */
  'sessions-by-node': 'sessions'
  /** session id \0 key, of locked keys only */
  'kvs-by-session': 'kvs'
  /** session id \0 node \0 check id */
  'session-checks-by-session': 'session-checks'
  /** Lower-cased name \0 id, of queries that have one. */
  'queries-by-name': 'prepared-queries'
  /** Lower-cased name \0 id, of templates; one of them may have no name. */
  'queries-by-template': 'prepared-queries'
  /** session id \0 id */
  'queries-by-session': 'prepared-queries'
}
export type IndexName = keyof Indexes

/** See row-counts.ts. Service names are counted without regard to case. */
export type CountName =
  'nodes' | 'service names' | 'instances' | 'billable instances' | `instances of ${string}` | `entries of ${string}`

/**
 * A consistent view. Iterables are lazy and valid until the transaction ends. Inside a write they resume after the last
 * row returned, so rows may be put and deleted during iteration.
 */
export interface ReadTxn {
  get<T extends TableName>(table: T, key: string): Tables[T] | undefined
  /**
   * Rows whose key starts with `prefix`, in key order.
   * @param after a longer prefix; iteration starts after the last row that matches it
   */
  prefix<T extends TableName>(table: T, prefix: string, after?: string): Iterable<Tables[T]>
  /**
   * Returns the maximum of `known` and the ModifyIndex of all KV entries under a prefix, or undefined if only a full
   * scan could determine it. No scan is needed if one of the entries was written recently.
   * @param table `tombstones` for the Index of the tombstones instead
   */
  highestUnder(prefix: string, known: number, table?: 'kvs' | 'tombstones'): number | undefined
  /** The KV table, for reads that need no values or that outlast this transaction. They are not watched. */
  entries(): EntriesView
  /** Rows whose index key starts with `prefix`, in index order. @param after as for `prefix` */
  by<I extends IndexName>(index: I, prefix: string, after?: string): Iterable<Tables[Indexes[I]]>
  /** Returns an entry of the index table, or 0 if it does not exist. */
  tableIndex(name: string): number
  /** The counts of the local catalog and of config entries. They are not watched, and one that is absent is 0. */
  counts(): ReadonlyMap<CountName, number>
  /** The KV history. It is not a table: it has no watches, and its changes are neither listed nor rolled back. */
  history(): HistoryView
}

export interface EntriesView extends Entries {
  /** Takes constant time, and is allowed inside a write. */
  pin(): PinnedEntries
  /** Like `ReadTxn.prefix`, with null for each value. */
  withoutValues(prefix: string, after?: string): Iterable<DirEntry>
}

export interface WriteTxn extends ReadTxn {
  put<T extends TableName>(table: T, row: Tables[T]): void
  delete<T extends TableName>(table: T, key: string): void
  /** Deletes all rows whose key starts with `prefix`, faster than one by one. */
  deleteUnder(table: TableName, prefix: string): void
  history(): History
  /** Counts the work of a command that can touch any number of rows. The store sets its size (write-costs.ts). */
  slice: SliceCounter
}

export interface Change {
  table: TableName
  key: string
  before?: unknown
  after?: unknown
  /** Set if rows with the prefix `key` were deleted or restored in bulk, and are not listed individually. */
  range?: DeletedRange
}

/** A range of rows deleted in bulk. Valid only while its commit is being published. */
export interface DeletedRange {
  has(key: string): boolean
  hasUnder(prefix: string): boolean
  /** Restores the rows when the write is rolled back. */
  restore(): Slices<void>
}

export interface RowsSnapshot extends ReadTxn {
  release(): void
}

/**
 * A new set of rows that will replace the current one. It can be loaded over many ticks and is invisible until
 * `commit`.
 */
export interface Replacement {
  readonly txn: WriteTxn
  /** Swaps the new rows in. Open snapshots keep the old ones. Without this call, the replacement is discarded. */
  commit(): void
}

/** Hides a series of writes over several ticks from readers, until all of them are done. */
export interface Freeze {
  /** The rows as readers see them meanwhile. */
  readonly before: ReadTxn
  /** The rows as written so far. */
  readonly current: ReadTxn
  /** Rolls back the latest writes, given their changes in order, and empties that list. */
  undo(changes: Change[]): Slices<void>
  /** Shows the writes to readers. `before` stays valid. */
  thaw(): void
  /** Thaws too, and ends `before`. */
  release(): void
}

/** The storage engine. It has a single writer, and a write that throws is rolled back. */
export interface Rows {
  read<T>(run: (txn: ReadTxn) => T): T
  /** @param changes receives every change in order, including table indexes; emptied if `run` throws */
  write<T>(run: (txn: WriteTxn) => T, changes?: Change[]): T
  /** Returns the number of rows in a table. */
  count(table: TableName): number
  /** The memory that the KV entries and their history hold outside the heap, with its free space. */
  packedBytes(): number
  /**
   * One short step of housekeeping, which no read can notice. It frees rows that were deleted in bulk or kept for a
   * snapshot, as each write also does. Once none are left, it gives up the memory between the remaining rows.
   * @returns whether more may remain
   */
  reclaim(): boolean
  /** Returns an immutable view that later writes do not affect. Must not be called inside a write. */
  snapshot(): RowsSnapshot
  freeze(): Freeze
  readonly isFrozen: boolean
  /** The history that writes change, also during a freeze. */
  readonly history: History
  replace(): Replacement
  /** Removes all rows. */
  clear(): void
}
