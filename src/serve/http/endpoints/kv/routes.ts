/** Endpoint declarations: the KV store, sessions and transactions. */

import { KV_VALUE_BODY, OBJECT_BODY, SMALL_BODY, TXN_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, filteredBy, requires, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, put, QUERY_HEADERS, workerGet } from '../common.ts'
import { kvChanges } from './changes.ts'
import { changeRetention, listRetention, purgeHistory, restoreKeys } from './history.ts'
import { kv } from './kv.ts'
import { changeReplication, listReplications } from './replication.ts'
import { createSession, destroySession, listSessions, nodeSessions, renewSession, sessionInfo } from './session.ts'
import { txn } from './txn.ts'

const HISTORY_PARAMS = ['history', 'deleted', 'before', 'limit', 'at'] as const
const GONE = {
  description: 'The history cannot show this point',
  response: 'text',
  headers: ['OldestIndex', 'OldestTime', 'Feature'],
} as const

export const KV_ENDPOINTS: readonly Endpoint[] = [
  {
    path: '/v1/kv/{key}',
    handler: kv,
    bodyLimit: KV_VALUE_BODY,
    literalPath: true,
    readWorkers: true,
    methods: {
      GET: {
        summary: 'Read a key, or all keys with a prefix',
        permission: viaRpc(
          'KVS.Get',
          'KVS.List',
          'KVS.ListKeys',
          'KVS.Page',
          'KVS.Count',
          'KVS.History',
          'KVS.Deleted',
          'KVS.GetAt',
        ),
        parameters: [
          ...BLOCKING_PARAMS,
          'recurse',
          'keys',
          'separator',
          'raw',
          'page-size',
          'after',
          'count',
          ...HISTORY_PARAMS,
        ],
        response: ['KVPair[]', 'KVVersion[]', 'Text[]', 'Integer', 'text'],
        headers: [...QUERY_HEADERS, 'NextAfter', 'Feature'],
        statuses: { 404: { description: 'No key matches', headers: [...QUERY_HEADERS, 'Feature'] }, 410: GONE },
        blocking: true,
      },
      PUT: {
        summary: 'Create or update a key',
        permission: viaRpc('KVS.Apply'),
        parameters: ['dc', 'flags', 'cas', 'acquire', 'release', 'fencing-token', 'expire-after'],
        body: 'binary',
        response: 'Boolean',
        headers: ['FencingToken', 'Feature', 'KvWarning'],
      },
      DELETE: {
        summary: 'Delete a key, or all keys with a prefix',
        permission: viaRpc('KVS.Apply'),
        parameters: ['dc', 'recurse', 'cas'],
        response: 'Boolean',
      },
    },
  },
  {
    path: '/v1/kv-changes/{prefix}',
    handler: kvChanges,
    blockedWith: '/v1/kv/',
    literalPath: true,
    streaming: true,
    methods: {
      GET: {
        summary: 'Follow the single changes of the keys with a prefix, as server-sent events',
        permission: viaRpc('KVS.Changes'),
        parameters: ['dc', 'stale', 'consistent', 'after'],
        response: 'events',
        headers: ['Feature'],
        statuses: { 410: GONE },
      },
    },
  },
  {
    path: '/v1/kv-restore/{key}',
    handler: restoreKeys,
    blockedWith: '/v1/kv/',
    literalPath: true,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Restore a key, or all keys with a prefix, to a point in the history',
        permission: viaRpc('KVS.Restore'),
        parameters: ['dc', 'at', 'recurse', 'dry-run', 'skip-excluded'],
        response: 'KVRestore',
        headers: ['Feature'],
        statuses: {
          409: { description: 'A key is locked, or the restore is too large', response: 'text', headers: ['Feature'] },
          410: GONE,
        },
      },
    },
  },
  {
    path: '/v1/kv-history/{key}',
    handler: purgeHistory,
    blockedWith: '/v1/kv/',
    literalPath: true,
    methods: {
      DELETE: {
        summary: 'Purge the earlier versions of a key, or of all keys with a prefix',
        permission: viaRpc('KVS.Purge'),
        parameters: ['dc', 'recurse'],
        response: 'KVPurge',
        headers: ['Feature'],
      },
    },
  },
  {
    path: '/v1/kv-retention',
    handler: listRetention,
    blockedWith: '/v1/kv/',
    methods: {
      GET: {
        summary: 'List the retention rules of the KV history, with their usage',
        permission: viaRpc('KVS.RetentionList'),
        parameters: BLOCKING_PARAMS,
        response: 'KVRetention[]',
        headers: [...QUERY_HEADERS, 'Feature'],
        blocking: true,
      },
    },
  },
  {
    path: '/v1/kv-retention/{prefix}',
    handler: changeRetention,
    blockedWith: '/v1/kv/',
    literalPath: true,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Set the retention rule of a prefix',
        permission: viaRpc('KVS.RetentionApply'),
        parameters: ['dc', 'versions', 'age', 'bytes'],
        response: 'Boolean',
        headers: ['Feature'],
      },
      DELETE: {
        summary: 'Delete the retention rule of a prefix',
        permission: viaRpc('KVS.RetentionApply'),
        parameters: ['dc'],
        response: 'Boolean',
        headers: ['Feature'],
      },
    },
  },
  {
    path: '/v1/kv-replications',
    handler: listReplications,
    blockedWith: '/v1/kv/',
    methods: {
      GET: {
        summary: 'List the replicated prefixes, with their state in a datacenter',
        permission: viaRpc('KVReplication.List'),
        parameters: ['dc'],
        response: 'KVReplication[]',
        headers: QUERY_HEADERS,
      },
    },
  },
  {
    path: '/v1/kv-replication/{prefix}',
    handler: changeReplication,
    blockedWith: '/v1/kv/',
    literalPath: true,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Replicate a prefix from the primary datacenter to all others',
        permission: viaRpc('KVReplication.Apply'),
        parameters: ['dc'],
        response: 'Boolean',
        statuses: { 409: { description: 'The prefix overlaps a replicated one', response: 'text' } },
      },
      DELETE: {
        summary: 'Stop replicating a prefix, and keep its copies as ordinary keys',
        permission: viaRpc('KVReplication.Apply'),
        parameters: ['dc'],
        response: 'Boolean',
      },
    },
  },
]

export const SESSION_ENDPOINTS: readonly Endpoint[] = [
  put('/v1/session/create', createSession, OBJECT_BODY, {
    summary: 'Create a session',
    permission: viaRpc('Session.Apply'),
    parameters: ['dc'],
    body: 'SessionRequest',
    response: 'Id',
  }),
  put('/v1/session/destroy/{id}', destroySession, SMALL_BODY, {
    summary: 'Destroy a session',
    permission: viaRpc('Session.Apply'),
    parameters: ['dc'],
    response: 'Boolean',
  }),
  put('/v1/session/renew/{id}', renewSession, SMALL_BODY, {
    summary: 'Renew the TTL of a session',
    permission: viaRpc('Session.Renew'),
    parameters: ['dc'],
    response: 'Session[]',
  }),
  workerGet('/v1/session/info/{id}', sessionInfo, {
    summary: 'Read a session; the list is empty if it does not exist',
    permission: viaRpc('Session.Get'),
    parameters: BLOCKING_PARAMS,
    response: 'Session[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/session/node/{node}', nodeSessions, {
    summary: 'List the sessions of a node',
    permission: viaRpc('Session.NodeSessions'),
    parameters: BLOCKING_PARAMS,
    response: 'Session[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/session/list', listSessions, {
    summary: 'List sessions',
    permission: viaRpc('Session.List'),
    parameters: BLOCKING_PARAMS,
    response: 'Session[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
]

export const TXN_ENDPOINTS: readonly Endpoint[] = [
  put('/v1/txn', txn, TXN_BODY, {
    summary: 'Apply several operations atomically',
    permission: {
      ...requires('key:read', 'key:write', 'node:write', 'service:write'),
      ...filteredBy('key:read', 'node:read', 'service:read'),
    },
    parameters: ['dc'],
    body: 'TxnOps',
    response: 'TxnResponse',
    headers: ['ReadKnownLeader', 'ReadLastContact', 'FencingToken', 'Feature'],
    statuses: {
      409: {
        description: 'The transaction was rolled back',
        response: 'TxnResponse',
        headers: ['ReadKnownLeader', 'ReadLastContact', 'Feature'],
      },
    },
  }),
]
