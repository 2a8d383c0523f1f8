/** Wire structs of drains (model/catalog/drain.ts). */
import type {
  DrainCommand,
  DrainListRequest,
  DrainStartReply,
  DrainStartRequest,
  DrainStopRequest,
  IndexedDrains,
  ListedDrain,
  StoredDrain,
} from '../../model/catalog/drain.ts'
import { bool, type Codec, filled, int, list, sparse, struct, text, WRITE_REQUEST } from '../schema.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

const listOf = <T>(element: Codec<T>) => filled(list(element), (): T[] => [])
const COMMON = { Node: text, ServiceID: text, ServiceName: text, Reason: text, Author: text }
const STORED = { ...COMMON, ID: text, AccessorID: text, Identity: sparse(text), StartedAt: int, EndsAt: int }
const stored = listOf(struct<StoredDrain>(STORED))
const listed = listOf(struct<ListedDrain>({ ...STORED, Registered: bool }))

export const drainCommand = struct<DrainCommand>({ Start: stored, Force: bool, Stop: stored })

export const DRAIN_CODECS = {
  'Drain.Start': {
    args: struct<DrainStartRequest>({
      ...WRITE_REQUEST,
      ...COMMON,
      Tag: text,
      Duration: int,
      Force: bool,
      DryRun: bool,
    }),
    reply: struct<DrainStartReply>({ Drains: listed, LastHealthy: listOf(text) }),
  },
  'Drain.Stop': {
    args: struct<DrainStopRequest>({ ...WRITE_REQUEST, ID: text }),
    reply: struct<{ Found: boolean }>({ Found: bool }),
  },
  'Drain.List': {
    args: struct<DrainListRequest>({
      ...QUERY_OPTIONS,
      ...TO_DATACENTER,
      Node: text,
      ServiceName: text,
      ForAgent: bool,
    }),
    reply: struct<IndexedDrains & Consistency>({ ...QUERY_META, Drains: listed }),
  },
}
