/** Schemas of KV entries, sessions, transactions, prepared queries and network coordinates. */

import { healthCheck, healthCheckDefinition } from '../../../../model/health.ts'
import { node } from '../../../../model/node.ts'
import type { PreparedQuery } from '../../../../model/prepared-query.ts'
import { nodeService } from '../../../../model/service.ts'
import { TXN_OPS_MAX } from '../../../../model/txn.ts'
import { coordinate, datacenterMap, nodeCoordinate } from '../../../../wire/structs/coordinate.ts'
import { dirEntry } from '../../../../wire/structs/kv.ts'
import { preparedQuery } from '../../../../wire/structs/prepared-query.ts'
import { session } from '../../../../wire/structs/session.ts'
import {
  anything,
  body,
  bytes,
  choice,
  flag,
  given,
  givenDuration,
  list,
  listOrNull,
  nanos,
  object,
  orNull,
  ref,
  row,
  text,
  whole,
} from './schema.ts'

/** Query metadata that some response bodies repeat from the headers. */
export const META = {
  ...{ Index: whole, LastContact: whole, KnownLeader: flag, ConsistencyLevel: text },
  ...{ NotModified: flag, Backend: whole, ResultsFilteredByACLs: flag },
}

const results = {
  Results: listOrNull(ref('TxnResult')),
  Errors: listOrNull(object({ OpIndex: whole, What: text })),
}
const KV_VERBS = [
  ...['set', 'delete', 'delete-cas', 'delete-tree', 'cas', 'lock', 'unlock', 'get', 'get-or-empty', 'get-tree'],
  ...['check-session', 'check-index', 'check-not-exists'],
]
const verb = choice('get', 'set', 'cas', 'delete', 'delete-cas')
const QUERY: readonly (keyof PreparedQuery)[] = ['Service']

export const STATE_SCHEMAS = {
  KVPair: row(dirEntry, { optional: ['Session'] }),
  Session: row(session, { optional: ['Checks'], as: { LockDelay: nanos } }),
  SessionRequest: given(session, {
    as: { LockDelay: givenDuration, Behavior: choice('', 'release', 'delete') },
  }),
  TxnResult: object({ KV: ref('KVPair'), Node: ref('Node'), Service: ref('NodeService'), Check: ref('HealthCheck') }, [
    'KV',
    'Node',
    'Service',
    'Check',
  ]),
  TxnResponse: object({ ...results, ...META }, Object.keys(META)),
  TxnOps: {
    type: 'array',
    maxItems: TXN_OPS_MAX,
    items: body({
      KV: body({ Verb: choice(...KV_VERBS), Key: text, Value: bytes, Flags: whole, Index: whole, Session: text }, [
        'Verb',
      ]),
      Node: body({ Verb: verb, Node: given(node) }),
      Service: body({
        Verb: verb,
        Node: text,
        Service: given(nodeService, {
          as: { Proxy: ref('GivenProxy'), Connect: anything },
        }),
      }),
      Check: body({ Verb: verb, Check: ref('TxnCheck') }),
    }),
  },
  TxnCheck: given(healthCheck, {
    as: {
      Definition: given(healthCheckDefinition, {
        hidden: ['OutputMaxSize', 'ScriptArgs', 'TTL'],
        as: { Interval: givenDuration, Timeout: givenDuration, DeregisterCriticalServiceAfter: givenDuration },
        more: {
          IntervalDuration: givenDuration,
          TimeoutDuration: givenDuration,
          DeregisterCriticalServiceAfterDuration: givenDuration,
        },
      }),
    },
  }),
  PreparedQuery: row(preparedQuery),
  PreparedQueryRequest: given(preparedQuery, { required: QUERY }),
  PreparedQueryResult: object({
    Service: text,
    Nodes: list(ref('FoundInstance')),
    DNS: object({ TTL: text }),
    Datacenter: text,
    PeerName: text,
    Failovers: whole,
    ...META,
  }),
  /** As stored: `Checks` is null if the instance has none. */
  FoundInstance: object({ Node: ref('Node'), Service: ref('NodeService'), Checks: listOrNull(ref('HealthCheck')) }),
  PreparedQueryExplained: object({ Query: ref('PreparedQuery'), ...META }),
  NodeCoordinate: row(nodeCoordinate, { as: { Coord: orNull(ref('Coordinate')) } }),
  DatacenterMap: row(datacenterMap, { as: { Coordinates: list(ref('NodeCoordinate')) } }),
  CoordinateUpdate: body({ Datacenter: text, Node: text, Segment: text, Coord: given(coordinate), Token: text }, [
    'Node',
    'Coord',
  ]),
}
