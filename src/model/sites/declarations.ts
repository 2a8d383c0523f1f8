/**
 * What an operator declares once for all datacenters: the services that fail over, and the KV prefixes that are copied
 * (docs/internals/sites.md). Consul has neither.
 */
import type { QueryMeta, QueryOptions, ToDatacenter } from '../query.ts'

export interface ServiceFailover {
  Service: string
  /** The targets in order of preference. A datacenter skips itself. Empty with `Nearest`. */
  Datacenters: string[]
  /** The targets are all other datacenters, by round-trip time. */
  Nearest: boolean
  /** Lookups with these tags fail over too. */
  Tags: string[]
}

export interface ReplicatedPrefix {
  Prefix: string
}

/** What servers add to a declaration. Both fields last until it is removed, also when it is changed. */
export interface Grant {
  /** Tells a declaration from an earlier one of the same name. */
  ID: string
  /**
   * With it, the leader of any datacenter may read what the declaration covers in any other, without a token: the
   * primary has no replication token, and a secondary's cannot be resolved while the primary is lost.
   */
  Secret: string
}

export interface StoredDeclarations {
  failover: ServiceFailover & Grant
  /** `Origin` is the datacenter in which it was declared. */
  prefix: ReplicatedPrefix & Grant & { Origin?: string }
}

export type DeclarationKind = keyof StoredDeclarations

/** A declaration as it is stored, so that a secondary also copies the fields that it does not know. */
export interface DeclarationRow {
  Key: string
  Value: string
}

export interface IndexedDeclarationRows extends QueryMeta {
  Rows: DeclarationRow[]
}

export interface DeclarationMethods {
  'Sites.Declarations': { args: QueryOptions & ToDatacenter; reply: IndexedDeclarationRows }
}
