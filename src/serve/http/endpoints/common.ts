/** The shapes, query parameters and response headers that many endpoint declarations share. */

import type { RpcBackend } from '../../backend.ts'
import type { BodyLimit, Endpoint, Operation } from '../framework/endpoint.ts'
import type { Handler } from '../framework/exchange.ts'

/** Declares an endpoint whose only method is GET. */
export function get(path: Endpoint['path'], handler: Handler, GET: Operation): Endpoint {
  return { path, handler, methods: { GET } }
}

/** Like `get`, for an endpoint that `readWorkers` serve. */
export function workerGet(path: Endpoint['path'], handler: Handler<RpcBackend>, GET: Operation): Endpoint {
  return { path, handler, readWorkers: true, methods: { GET } }
}

/** Declares an endpoint whose only method is PUT. */
export function put(path: Endpoint['path'], handler: Handler, bodyLimit: BodyLimit, PUT: Operation): Endpoint {
  return { path, handler, bodyLimit, methods: { PUT } }
}

/** Declares an endpoint whose only method is POST. */
export function post(path: Endpoint['path'], handler: Handler, bodyLimit: BodyLimit, POST: Operation): Endpoint {
  return { path, handler, bodyLimit, methods: { POST } }
}

export const READ_PARAMS = ['dc', 'stale', 'max_stale', 'consistent', 'pretty'] as const
export const BLOCKING_PARAMS = [...READ_PARAMS, 'index', 'wait'] as const
export const LIST_PARAMS = [...BLOCKING_PARAMS, 'filter'] as const
/** For lists that can be sorted and filtered by node. */
export const NODE_LIST_PARAMS = [...LIST_PARAMS, 'near', 'node-meta'] as const
export const CACHED_LIST_PARAMS = [...NODE_LIST_PARAMS, 'cached'] as const

/** Sent by every read of the state store. */
export const QUERY_HEADERS = ['Index', 'KnownLeader', 'LastContact', 'Backend', 'Filtered'] as const
/** For reads that also report their effective consistency mode. */
export const CONSISTENCY_HEADERS = [...QUERY_HEADERS, 'Consistency'] as const
export const CACHED_HEADERS = [...CONSISTENCY_HEADERS, 'Cache', 'Age'] as const
