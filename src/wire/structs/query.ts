/** The fields common to all read requests and replies (docs/internals/rpc.md). */
import type { QuerySource } from '../../model/query.ts'
import { bool, int, optional, sparse, struct, text } from '../schema.ts'

export const QUERY_OPTIONS = {
  Token: text,
  MinQueryIndex: int,
  MaxQueryTime: int,
  AllowStale: bool,
  RequireConsistent: bool,
  UseCache: bool,
  MaxStaleDuration: int,
  MaxAge: int,
  MustRevalidate: bool,
  StaleIfError: int,
  Filter: text,
  AllowNotModifiedResponse: optional(bool),
  NoLowerIndex: sparse(bool),
  RereadAfterLoss: sparse(bool),
}

export const TO_DATACENTER = { Datacenter: text }

/** Consul 1.8.7 always writes this field, and always empty. */
export interface Consistency {
  ConsistencyLevel?: string
}

export const QUERY_META = {
  Index: int,
  LastContact: int,
  KnownLeader: bool,
  ConsistencyLevel: text,
  ResultsFilteredByACLs: sparse(bool),
}

export const querySource = struct<QuerySource>({ Datacenter: text, Segment: text, Node: text, Ip: text })
