/**
 * Conditional reads, an extension of net/rpc's headers that Consul ignores (docs/internals/rpc.md). A validator is a
 * hash of a result's encoding, so it is equal exactly when the data is, whichever server, token or restored state
 * produced it. Query metadata changes without the data; it travels in the header and is not hashed.
 */
import { createHash } from 'node:crypto'
import type { QueryMeta } from '../../model/query.ts'
import type { Method } from '../../model/rpc.ts'
import { bool, int, sparse, struct } from '../schema.ts'

/** In a request: no result is cached yet. In a response: the result must not be cached. */
export const NO_VALIDATOR = '-'

/** Larger results get no validator: comparing one would take more than a few milliseconds. */
export const RESULT_BYTES_MAX = 1 << 20
/**
 * The limit for a service's instances, which are compared in time slices: half of a cache. DNS reads all of them for
 * each lookup that no view serves.
 */
export const INSTANCES_BYTES_MAX = 16 << 20

/** 132 bits of SHA-256, in base64. */
const VALIDATOR_CHARS = 22

export const queryMeta = struct<QueryMeta>({
  Index: int,
  LastContact: int,
  KnownLeader: bool,
  ResultsFilteredByACLs: sparse(bool),
})

/** The data of a reply: a shallow copy with zero query metadata. */
export function withoutMeta({ ResultsFilteredByACLs: _, ...reply }: QueryMeta): QueryMeta {
  reply.Index = 0
  reply.LastContact = 0
  reply.KnownLeader = false
  return reply
}

/** @param encoded the encoding of `withoutMeta(reply)` */
export function validatorOf(method: Method, encoded: Uint8Array): string {
  if (encoded.length > (method === 'Health.ServiceNodes' ? INSTANCES_BYTES_MAX : RESULT_BYTES_MAX)) return NO_VALIDATOR
  return createHash('sha256').update(method).update(encoded).digest('base64').slice(0, VALIDATOR_CHARS)
}
