/** Prepared queries: stored service lookups, executed by name or ID over HTTP and DNS. */

import type { QueryMeta, QueryOptions, QuerySource, RaftIndex, ToDatacenter, WriteRequest } from '../query.ts'
import type { DCSpecificRequest } from './catalog.ts'
import type { CheckServiceNode } from './health-methods.ts'
import type { InstanceSelection } from './selection.ts'

/** Where to fail over if this datacenter has no healthy instance. */
export interface QueryFailover {
  /** Number of nearest datacenters to try first. */
  NearestN: number
  /** Datacenters to try next, in order. */
  Datacenters: string[] | null
  /** An ordered list of targets, used instead of the two fields above. */
  Targets?: QueryFailoverTarget[] | null
}

/** Exactly one field is set. */
export interface QueryFailoverTarget {
  Peer: string
  Datacenter: string
}

export interface ServiceQuery {
  Service: string
  Failover: QueryFailover
  /** Also excludes instances with a warning. */
  OnlyPassing: boolean
  IgnoreCheckIDs: string[] | null
  /** A node name, `_agent` or `_ip`. */
  Near: string
  /** Required tags. A tag prefixed with `!` must be absent. */
  Tags: string[] | null
  NodeMeta: Record<string, string> | null
  ServiceMeta: Record<string, string> | null
  Connect: boolean
  /** Queries the instances imported from this peer instead of the local ones. */
  Peer?: string
  /** Consul Enterprise only; rejected. */
  SamenessGroup?: string
}

/** If `Type` is set, the query is a template that matches every requested name with the query's `Name` as a prefix. */
export interface QueryTemplate {
  Type: string
  /** Go's syntax (RE2). */
  Regexp: string
  RemoveEmptyTags: boolean
}

export const TEMPLATE_TYPE = 'name_prefix_match'

export interface PreparedQuery extends RaftIndex {
  ID: string
  Name: string
  /** The query is deleted when this session is invalidated; "" for none. */
  Session: string
  /** The token used to execute the query; "" to use the caller's. */
  Token: string
  Template: QueryTemplate
  Service: ServiceQuery
  DNS: QueryDNS
}

export interface QueryDNS {
  /** A Go duration, or "". */
  TTL: string
}

/** The empty query. Frozen and shared. */
export const NO_QUERY: PreparedQuery = Object.freeze({
  ID: '',
  Name: '',
  Session: '',
  Token: '',
  Template: { Type: '', Regexp: '', RemoveEmptyTags: false },
  Service: {
    Service: '',
    Failover: { NearestN: 0, Datacenters: null },
    OnlyPassing: false,
    IgnoreCheckIDs: null,
    Near: '',
    Tags: null,
    NodeMeta: null,
    ServiceMeta: null,
    Connect: false,
  },
  DNS: { TTL: '' },
  CreateIndex: 0,
  ModifyIndex: 0,
})

export interface PreparedQueryRequest extends WriteRequest, ToDatacenter {
  Op: 'create' | 'update' | 'delete'
  Query: PreparedQuery | null
}

export interface PreparedQuerySpecificRequest extends QueryOptions, ToDatacenter {
  QueryID: string
}

export interface PreparedQueryExecuteRequest extends QueryOptions, ToDatacenter {
  QueryIDOrName: string
  /** Maximum number of instances to return; 0 for all. */
  Limit?: number
  Connect?: boolean
  Source?: QuerySource
  /** The agent that received the request. */
  Agent?: QuerySource
  /** That agent's settings. Consul's servers ignore them. */
  Selection?: InstanceSelection
}

export interface PreparedQueryExecuteRemoteRequest extends QueryOptions, ToDatacenter {
  /** The complete, rendered query, since the remote datacenter does not store it. */
  Query: PreparedQuery
  Limit?: number
  Connect?: boolean
  /** A failover target does not fail open. */
  Selection?: InstanceSelection
}

export interface IndexedPreparedQueries extends QueryMeta {
  Queries: PreparedQuery[] | null
}

export interface PreparedQueryExecuteResponse extends QueryMeta {
  Service: string
  Nodes: CheckServiceNode[] | null
  DNS: QueryDNS
  /** The datacenter of the instances. */
  Datacenter: string
  /** The peer that the instances were imported from, if any. */
  PeerName?: string
  /** Number of other datacenters that were tried. */
  Failovers: number
  /** Those of the query that concern `Nodes`, for an agent that corrects an old result. The HTTP API does not show it. */
  IgnoreCheckIDs?: string[] | null
}

export interface PreparedQueryExplainResponse extends QueryMeta {
  Query: PreparedQuery
}

export interface PreparedQueryMethods {
  /** Returns the query's ID. */
  'PreparedQuery.Apply': { args: PreparedQueryRequest; reply: string }
  'PreparedQuery.Get': { args: PreparedQuerySpecificRequest; reply: IndexedPreparedQueries }
  'PreparedQuery.List': { args: DCSpecificRequest; reply: IndexedPreparedQueries }
  /** The next three methods never block and return no index. */
  'PreparedQuery.Explain': { args: PreparedQueryExecuteRequest; reply: PreparedQueryExplainResponse }
  'PreparedQuery.Execute': { args: PreparedQueryExecuteRequest; reply: PreparedQueryExecuteResponse }
  'PreparedQuery.ExecuteRemote': { args: PreparedQueryExecuteRemoteRequest; reply: PreparedQueryExecuteResponse }
}
