/** Schemas of KV entries, sessions, transactions, prepared queries and network coordinates. */

import { TXN_OPS_MAX } from '../../../../base/limits/table.ts'
import { healthCheck, healthCheckDefinition } from '../../../../model/catalog/health.ts'
import { node } from '../../../../model/catalog/node.ts'
import type { PreparedQuery } from '../../../../model/catalog/prepared-query.ts'
import { nodeService } from '../../../../model/catalog/service.ts'
import { KV_CONFLICT_REASONS, KV_REPLICATION_STATES } from '../../../../model/sites/kv-replication.ts'
import { coordinate, datacenterMap, nodeCoordinate } from '../../../../wire/structs/coordinate.ts'
import { dirEntry } from '../../../../wire/structs/kv.ts'
import { keyVersion } from '../../../../wire/structs/kv-history.ts'
import { preparedQuery } from '../../../../wire/structs/prepared-query.ts'
import { session } from '../../../../wire/structs/session.ts'
import {
  body,
  boolean,
  bytes,
  choice,
  goDuration,
  integer,
  list,
  listOrNull,
  nanos,
  object,
  orNull,
  ref,
  requestBody,
  requestDuration,
  row,
  string,
  time,
} from './schema.ts'

/** Query metadata that some response bodies repeat from the headers. */
export const META = {
  Index: integer,
  LastContact: integer,
  KnownLeader: boolean,
  ConsistencyLevel: string,
  NotModified: boolean,
  Backend: integer,
  ResultsFilteredByACLs: boolean,
}

const results = {
  Results: listOrNull(ref('TxnResult')),
  Errors: listOrNull(object({ OpIndex: integer, What: string })),
}
const KV_VERBS = [
  ...['set', 'delete', 'delete-cas', 'delete-tree', 'cas', 'lock', 'unlock', 'get', 'get-or-empty', 'get-tree'],
  ...['check-session', 'check-index', 'check-not-exists'],
]
const verb = choice('get', 'set', 'cas', 'delete', 'delete-cas')
const QUERY: readonly (keyof PreparedQuery)[] = ['Service']

export const STATE_SCHEMAS = {
  KVPair: row(dirEntry, { optional: ['Session'], hidden: ['Deadline'], as: { ExpiresAt: time } }),
  KVVersion: row(keyVersion, { optional: ['Session', 'Identity'], as: { Time: orNull(time) } }),
  KVRestore: object(
    {
      Index: integer,
      Created: integer,
      Updated: integer,
      Deleted: integer,
      Changes: list(object({ Key: string, Action: choice('create', 'update', 'delete') })),
      Skipped: list(string),
    },
    ['Skipped'],
  ),
  KVPurge: object({ Purged: integer }),
  KVReplication: object({
    Prefix: string,
    State: choice(...KV_REPLICATION_STATES),
    Source: string,
    LagMs: integer,
    Error: string,
    ConflictCount: integer,
    Conflicts: list(object({ Key: string, Reason: choice(...KV_CONFLICT_REASONS) })),
    SetAside: list(object({ Time: time, Count: integer, Keys: list(string), Server: string, File: string })),
  }),
  KVRetention: object({
    Prefix: string,
    Versions: integer,
    Age: goDuration,
    Bytes: integer,
    UsedVersions: integer,
    UsedBytes: integer,
    OldestIndex: integer,
    OldestTime: orNull(time),
  }),
  Session: row(session, { optional: ['Checks'], hidden: ['Creator'], as: { LockDelay: nanos } }),
  SessionRequest: requestBody(session, {
    hidden: ['Creator'],
    as: { LockDelay: requestDuration, Behavior: choice('', 'release', 'delete') },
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
      KV: body(
        {
          Verb: choice(...KV_VERBS),
          Key: string,
          Value: bytes,
          Flags: integer,
          Index: integer,
          Session: string,
          ExpireAfter: goDuration,
        },
        ['Verb'],
      ),
      Node: body({ Verb: verb, Node: requestBody(node) }),
      Service: body({
        Verb: verb,
        Node: string,
        Service: requestBody(nodeService, {
          as: { Proxy: ref('GivenProxy'), Connect: body({ Native: boolean }) },
        }),
      }),
      Check: body({ Verb: verb, Check: ref('TxnCheck') }),
    }),
  },
  TxnCheck: requestBody(healthCheck, {
    as: {
      Definition: requestBody(healthCheckDefinition, {
        hidden: ['OutputMaxSize', 'ScriptArgs'],
        as: {
          TTL: requestDuration,
          Interval: requestDuration,
          Timeout: requestDuration,
          DeregisterCriticalServiceAfter: requestDuration,
        },
        more: {
          IntervalDuration: requestDuration,
          TimeoutDuration: requestDuration,
          DeregisterCriticalServiceAfterDuration: requestDuration,
        },
      }),
    },
  }),
  PreparedQuery: row(preparedQuery),
  PreparedQueryRequest: requestBody(preparedQuery, { required: QUERY }),
  PreparedQueryResult: object({
    Service: string,
    Nodes: list(ref('FoundInstance')),
    DNS: object({ TTL: string }),
    Datacenter: string,
    PeerName: string,
    Failovers: integer,
    ...META,
  }),
  /** A service instance as the state store returns it: `Checks` is null if it has none. */
  FoundInstance: object({ Node: ref('Node'), Service: ref('NodeService'), Checks: listOrNull(ref('HealthCheck')) }),
  PreparedQueryExplained: object({ Query: ref('PreparedQuery'), ...META }),
  NodeCoordinate: row(nodeCoordinate, { as: { Coord: orNull(ref('Coordinate')) } }),
  DatacenterMap: row(datacenterMap, { as: { Coordinates: list(ref('NodeCoordinate')) } }),
  CoordinateUpdate: body(
    { Datacenter: string, Node: string, Segment: string, Coord: requestBody(coordinate), Token: string },
    ['Node', 'Coord'],
  ),
}
