/**
 * What the state's rows are, and the transactions in which the rules read and write them. They live in memory (memory.ts).
 *
 * Keys are `byteKey` strings (base/text.ts): one character a byte, ordered by `<`. Rows are never changed after `put`;
 * whoever wants a change makes a new object, so readers may keep what they got. Entries of the key/value store are held as
 * bytes, and a new object is made for each read: compare rows by what they say, not by identity. Their value is copied by
 * `put`, so it may be cut from a buffer that lives on.
 */
import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../../model/acl.ts'
import type { AutopilotConfig } from '../../../model/autopilot.ts'
import type { Node, ServiceRow } from '../../../model/catalog.ts'
import type { ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import type { CaConfiguration, CaProviderState, CaRoot } from '../../../model/connect-ca.ts'
import type { NodeCoordinate } from '../../../model/coordinate.ts'
import type { FederationState } from '../../../model/federation-state.ts'
import type { GatewayService } from '../../../model/gateway.ts'
import type { HealthCheck } from '../../../model/health.ts'
import type { Intention } from '../../../model/intention.ts'
import type { DirEntry, Tombstone } from '../../../model/kv.ts'
import type { Peering, PeeringSecrets, PeeringTrustBundle } from '../../../model/peering.ts'
import type { PreparedQuery } from '../../../model/prepared-query.ts'
import type { Resource } from '../../../model/resource.ts'
import type { Session } from '../../../model/session.ts'
import type { UnknownRecord } from '../../../model/snapshot.ts'
import type { SystemMetadata } from '../../../model/system-metadata.ts'
import type { FreeVirtualIp, ServiceVirtualIp } from '../../../model/virtual-ip.ts'

/** Tables and their rows. Key and index functions are declared as data in `tables.ts`. */
export interface Tables {
  kvs: DirEntry
  tombstones: Tombstone
  nodes: Node
  services: ServiceRow
  checks: HealthCheck
  /** The catalogs of other clusters, by the names of their peerings: read and written through `imported.ts`. */
  'imported-nodes': Node
  'imported-services': ServiceRow
  'imported-checks': HealthCheck
  sessions: Session
  /** Which checks hold up which sessions. */
  'session-checks': { Node: string; CheckID: string; Session: string }
  coordinates: NodeCoordinate
  'prepared-queries': PreparedQuery
  autopilot: AutopilotConfig
  'federation-states': FederationState
  'config-entries': ConfigEntry
  /** Derived: the entry `Kind`/`Name` routes, splits, redirects or fails over to `Service` (`config-index.ts`). */
  'config-references': { Service: string; Kind: ConfigEntry['Kind']; Name: string }
  /**
   * Derived: destinations of service-intentions entries that validation may reject as they stand. `invalid` ones always
   * fail; `crossing` ones only while they are exported.
   */
  'chain-problems': { Name: string; Problem: 'invalid' | 'crossing' }
  /** Derived from the entries of gateways and from the instances. */
  'gateway-services': GatewayService
  /** Also those that follow from entries of kind service-intentions. */
  intentions: Intention
  'system-metadata': SystemMetadata
  'service-virtual-ips': ServiceVirtualIp
  'free-virtual-ips': FreeVirtualIp
  peerings: Peering
  'peering-trust-bundles': PeeringTrustBundle
  'peering-secrets': PeeringSecrets
  /** Of the second catalog: kept, and read by nobody here. */
  resources: Resource
  'ca-roots': CaRoot
  'ca-provider-state': CaProviderState
  'ca-config': CaConfiguration
  'acl-tokens': AclToken
  'acl-policies': AclPolicy
  'acl-roles': AclRole
  'acl-binding-rules': AclBindingRule
  'acl-auth-methods': AclAuthMethod
  /** What snapshots of later versions held besides. */
  'unknown-records': UnknownRecord
  /** The named counters of the index table (docs/internals/fsm-and-snapshots.md). */
  index: { Key: string; Value: number }
}
export type TableName = keyof Tables

/** Secondary indexes, each over one table. */
export interface Indexes {
  /** Lower-cased node id \0 node, of nodes that have one. */
  'nodes-by-id': 'nodes'
  /** service name \0 node \0 service id */
  'services-by-name': 'services'
  /** service name \0 node \0 check id, checks of services only */
  'checks-by-service': 'checks'
  /** node \0 service id \0 check id; service id "" for checks of the node */
  'checks-by-node-service': 'checks'
  /** status \0 node \0 check id */
  'checks-by-status': 'checks'
  /**
   * name of the service \0 node \0 service id: of proxies the one they stand for, of those that need no proxy their own;
   * no others
   */
  'services-by-destination': 'services'
  // As those of this cluster's own catalog, with the name of the peering and \0 before them.
  'imported-nodes-by-id': 'imported-nodes'
  'imported-services-by-name': 'imported-services'
  'imported-services-by-destination': 'imported-services'
  'imported-checks-by-service': 'imported-checks'
  'imported-checks-by-node-service': 'imported-checks'
  'imported-checks-by-status': 'imported-checks'
  /** service name \0 gateway name \0 port */
  'gateway-services-by-service': 'gateway-services'
  /** both ends, destination first */
  'intentions-by-ends': 'intentions'
  /** source namespace \0 source name \0 primary key, of sources in this cluster */
  'intentions-by-source': 'intentions'
  /** name \0 id */
  'peerings-by-name': 'peerings'
  /** accessor id \0 secret id, of tokens that have one */
  'acl-tokens-by-accessor': 'acl-tokens'
  /** name of the auth method \0 secret id, of tokens given by one */
  'acl-tokens-by-auth-method': 'acl-tokens'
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

/**
 * One consistent view. Iterables are lazy and valid until the transaction ends. Within a write they go on after the last
 * row that they gave, so rows may be put and deleted meanwhile.
 */
export interface ReadTxn {
  get<T extends TableName>(table: T, key: string): Tables[T] | undefined
  /**
   * Rows whose key starts with `prefix`, in key order.
   * @param behind a longer prefix: what comes after the last row that it fits
   */
  prefix<T extends TableName>(table: T, prefix: string, behind?: string): Iterable<Tables[T]>
  /**
   * The highest of `known` and the ModifyIndex of all `kvs` under a prefix, if that can be told without a look at them. It can
   * when one of them was written lately.
   */
  highestUnder(prefix: string, known: number): number | undefined
  /** Rows whose index key starts with `prefix`, in index order. */
  by<I extends IndexName>(index: I, prefix: string): Iterable<Tables[Indexes[I]]>
  /** A counter of the index table, 0 when it does not exist. */
  counter(name: string): number
}

export interface WriteTxn extends ReadTxn {
  put<T extends TableName>(table: T, row: Tables[T]): void
  delete<T extends TableName>(table: T, key: string): void
  /** Deletes all rows whose key starts with `prefix`: cheaper than one by one. */
  deleteUnder(table: TableName, prefix: string): void
}

export interface Change {
  table: TableName
  key: string
  before?: unknown
  after?: unknown
  /** All rows whose key begins with `key` went at once: so many that they are not told one by one. */
  range?: RangeGone
}

/** What can be asked of rows that went at once, while the commit is told; later they are forgotten. */
export interface RangeGone {
  held(key: string): boolean
  heldUnder(prefix: string): boolean
  /** Brings them back: the write is undone. */
  undo(): void
}

export interface RowsSnapshot extends ReadTxn {
  release(): void
}

/** Rows that are to replace all others: put in as many turns of the event loop as it takes, seen by nobody until then. */
export interface Replacement {
  readonly txn: WriteTxn
  /** From here on these are the rows. Snapshots keep showing the old ones. Not called: nothing comes of it. */
  commit(): void
}

/** One writer; a write that throws leaves nothing behind. */
export interface Rows {
  read<T>(run: (txn: ReadTxn) => T): T
  /** @param changes is given every change in order, counters included; emptied when `run` throws */
  write<T>(run: (txn: WriteTxn) => T, changes?: Change[]): T
  /** How many rows a table has. */
  count(table: TableName): number
  /** Off-heap memory of deleted rows that new rows will reuse. */
  freeBytes(): number
  /** Frees a few rows of deleted key trees, as each write does. @returns whether more remain */
  reclaim(): boolean
  /** A view that stays as it is while writes go on. Not to be taken within a write. */
  snapshot(): RowsSnapshot
  replace(): Replacement
  /** Lets go of all of them. */
  clear(): void
}
