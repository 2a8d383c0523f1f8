/** Options and metadata common to all RPC reads and writes. See docs/internals/rpc.md for the wire format. */
import { type Index, type Millis, NANOS_PER_MS, type Nanos } from '../base/text/units.ts'

export interface QueryOptions {
  Token?: string
  /** If above 0, the read blocks until its index exceeds this or `MaxQueryTime` has passed. */
  MinQueryIndex?: Index
  /** Defaults to 300 s if 0 or absent, and is capped at 600 s. */
  MaxQueryTime?: Nanos
  AllowStale?: boolean
  RequireConsistent?: boolean
  UseCache?: boolean
  MaxStaleDuration?: Nanos
  MaxAge?: Nanos
  MustRevalidate?: boolean
  StaleIfError?: Nanos
  Filter?: string
  /** Present only in the requests of Consul's agents. */
  AllowNotModifiedResponse?: boolean
  /** A Proconsul extension between servers (agent/network/rpc/consul-cache.ts). */
  NoLowerIndex?: boolean
  /**
   * A Proconsul extension for blocking queries that keep a copy current. If the query loses its server, it is sent again
   * without its index: the next server may have another history, in which that index is far off or means another result.
   */
  RereadAfterLoss?: boolean
}

export interface QueryMeta {
  /** Never 0 in a successful response. */
  Index: Index
  /** An upper bound of the result's age; 0 on the leader. Consul reports the time since it heard from the leader. */
  LastContact: Nanos
  KnownLeader: boolean
  /** Results were omitted because the token may not read them. */
  ResultsFilteredByACLs?: boolean
}

/**
 * The `LastContact` of a restarted server that has not caught up with a leader, whose state may be of any age: 100
 * days. That exceeds any real `max_stale`, but not the ten years that stand for no limit in DNS.
 */
export const UNKNOWN_AGE: Nanos = 100 * 86_400e9

export interface WriteRequest {
  Token?: string
}

export interface ToDatacenter {
  /** Defaults to the agent's own datacenter. */
  Datacenter?: string
}

/** The origin for sorting results by network distance. */
export interface QuerySource {
  Datacenter?: string
  Segment?: string
  Node?: string
  Ip?: string
}

export interface RaftIndex {
  CreateIndex: Index
  ModifyIndex: Index
}

/** The result of a read, without the fields that the dispatcher adds. */
export type Found<Reply extends QueryMeta> = Omit<Reply, 'LastContact' | 'KnownLeader'>

/** Data imported from a peer carries the peering's name, and is never treated as local. */
export interface Imported {
  PeerName?: string
}

/**
 * Maximum wait of a blocking query whose index predates a snapshot restore. The restored indexes are lower, so the
 * query could otherwise block for its whole timeout. Returning at once would make a client that never lowers its index
 * busy-loop.
 */
export const OUTDATED_INDEX_WAIT_MS = 250

/** The wait time of a blocking query, without jitter. A negative one counts as unset, as in Consul. */
export function waitMsOf(
  { MaxQueryTime = 0 }: QueryOptions,
  { defaultQueryTime, maxQueryTime }: { defaultQueryTime: Nanos; maxQueryTime: Nanos },
): Millis {
  return Math.min(MaxQueryTime > 0 ? MaxQueryTime : defaultQueryTime, maxQueryTime) / NANOS_PER_MS
}
