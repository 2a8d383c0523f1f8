/** Query parameters and response headers that many endpoint declarations share. */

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
