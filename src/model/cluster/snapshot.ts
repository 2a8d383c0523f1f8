/**
 * Types for saving and restoring a datacenter's state: the request, and the response header that precedes the archive.
 */
import type { QueryMeta } from '../query.ts'

export interface SnapshotRequest {
  Datacenter: string
  Token: string
  /** Allows any server to take the snapshot from its local state. */
  AllowStale: boolean
  Op: 'save' | 'restore'
}

export interface SnapshotResponse {
  /** `Index` is the index of the archive, or 0 after a restore. */
  meta: QueryMeta
  /** The archive's bytes; empty after a restore. */
  archive: AsyncIterable<Uint8Array>
  /** After a restore, a sentence that says where the replaced state is. Consul's servers and dev mode keep none. */
  previousState?: string | undefined
}

/** The HTTP header with `previousState`, which is percent-encoded since a path may have any character. */
export const PREVIOUS_STATE_HEADER = 'X-Consul-Previous-State'

/** A snapshot record of an unknown type. It is preserved unchanged for versions that understand it. */
export interface UnknownRecord {
  /** Zero-based position among the unknown records, in the order they were read. */
  Place: number
  Type: number
  /**
   * The record came before all node records in the snapshot, which is the position of records that other records depend
   * on.
   */
  Leads: boolean
  /** The msgpack-encoded value. */
  Data: Uint8Array
}

/**
 * Saves or restores a snapshot; rejects with a `ConsulError`.
 * @param archive read to its end for a restore, not read for a save
 */
export type SnapshotCaller = (request: SnapshotRequest, archive: AsyncIterable<Uint8Array>) => Promise<SnapshotResponse>

export async function* noArchive(): AsyncGenerator<Uint8Array> {}
