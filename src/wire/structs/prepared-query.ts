/** Wire structs of prepared queries (docs/internals/rpc.md). */
import type {
  IndexedPreparedQueries,
  PreparedQuery,
  PreparedQueryExecuteRemoteRequest,
  PreparedQueryExecuteRequest,
  PreparedQueryExecuteResponse,
  PreparedQueryExplainResponse,
  PreparedQueryRequest,
  PreparedQuerySpecificRequest,
  QueryDNS,
  QueryFailover,
  QueryFailoverTarget,
  QueryTemplate,
  ServiceQuery,
} from '../../model/catalog/prepared-query.ts'
import type { InstanceSelection, SelectionPolicy } from '../../model/catalog/selection.ts'
import {
  bool,
  int,
  list,
  map,
  openStruct,
  pointer,
  RAFT_INDEX,
  sparse,
  struct,
  text,
  textOf,
  WRITE_REQUEST,
} from '../schema.ts'
import { checkServiceNode } from './instances.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, querySource, TO_DATACENTER } from './query.ts'

const dns = openStruct<QueryDNS>({ TTL: text })

export const serviceQuery = openStruct<ServiceQuery>({
  Service: text,
  Failover: openStruct<QueryFailover>({
    NearestN: int,
    Datacenters: list(text),
    Targets: sparse(list(openStruct<QueryFailoverTarget>({ Peer: text, Datacenter: text }))),
  }),
  OnlyPassing: bool,
  IgnoreCheckIDs: list(text),
  Near: text,
  Tags: list(text),
  NodeMeta: map(text),
  ServiceMeta: map(text),
  Connect: bool,
  Peer: sparse(text),
  SamenessGroup: sparse(text),
})

export const preparedQuery = openStruct<PreparedQuery>({
  ...RAFT_INDEX,
  ID: text,
  Name: text,
  Session: text,
  Token: text,
  Template: openStruct<QueryTemplate>({ Type: text, Regexp: text, RemoveEmptyTags: bool }),
  Service: serviceQuery,
  DNS: dns,
})

export const preparedQueryRequest = struct<PreparedQueryRequest>({
  ...WRITE_REQUEST,
  Op: textOf<PreparedQueryRequest['Op']>(),
  Query: pointer(preparedQuery),
})

export const preparedQuerySpecificRequest = struct<PreparedQuerySpecificRequest>({
  ...QUERY_OPTIONS,
  ...TO_DATACENTER,
  QueryID: text,
})

const selection = struct<InstanceSelection>({
  Region: text,
  Zone: text,
  Policies: list(
    struct<SelectionPolicy>({
      Service: text,
      Prefer: sparse(textOf<NonNullable<SelectionPolicy['Prefer']>>()),
      MinHealthy: sparse(int),
      MinHealthyPercent: sparse(int),
      Weighted: sparse(bool),
      FailOpen: sparse(bool),
      FailOpenExcept: sparse(list(text)),
    }),
  ),
})

const EXECUTE = { ...QUERY_OPTIONS, ...TO_DATACENTER, Limit: int, Connect: bool, Selection: sparse(selection) }

export const preparedQueryExecuteRequest = struct<PreparedQueryExecuteRequest>({
  ...EXECUTE,
  QueryIDOrName: text,
  Source: querySource,
  Agent: querySource,
})

export const preparedQueryExecuteRemoteRequest = struct<PreparedQueryExecuteRemoteRequest>({
  ...EXECUTE,
  Query: preparedQuery,
})

export const indexedPreparedQueries = struct<IndexedPreparedQueries & Consistency>({
  ...QUERY_META,
  Queries: list(preparedQuery),
})

export const preparedQueryExecuteResponse = struct<PreparedQueryExecuteResponse & Consistency>({
  ...QUERY_META,
  Service: text,
  Nodes: list(checkServiceNode),
  DNS: dns,
  Datacenter: text,
  PeerName: sparse(text),
  Failovers: int,
  IgnoreCheckIDs: sparse(list(text)),
})

export const preparedQueryExplainResponse = struct<PreparedQueryExplainResponse & Consistency>({
  ...QUERY_META,
  Query: preparedQuery,
})
