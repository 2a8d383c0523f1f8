/** The request and response of the snapshot protocol (docs/internals/rpc.md). */

import type { SnapshotRequest } from '../../model/cluster/snapshot.ts'
import type { QueryMeta } from '../../model/query.ts'
import { bool, int, sparse, struct, text } from '../schema.ts'
import { type Consistency, QUERY_META, TO_DATACENTER } from './query.ts'

/** `Op` on the wire: 0 is save, 1 is restore. */
export type WireSnapshotRequest = Omit<SnapshotRequest, 'Op'> & { Op: number }

export const SNAPSHOT_OPS: Record<SnapshotRequest['Op'], number> = { save: 0, restore: 1 }

export const snapshotRequest = struct<WireSnapshotRequest>({ ...TO_DATACENTER, Token: text, AllowStale: bool, Op: int })

export type WireSnapshotResponse = QueryMeta & Consistency & { Error: string; PreviousState?: string }

export const snapshotResponse = struct<WireSnapshotResponse>({
  ...QUERY_META,
  Error: text,
  PreviousState: sparse(text),
})
