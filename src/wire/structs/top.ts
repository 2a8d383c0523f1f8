/** Codecs of `Operator.Top`. */
import type {
  TopAgent,
  TopCaller,
  TopDimension,
  TopReport,
  TopRequest,
  TopSort,
  TopUsage,
} from '../../model/cluster/top.ts'
import { bool, type Codec, filled, float64, int, list, struct, text, textOf } from '../schema.ts'
import { TO_DATACENTER } from './query.ts'

const listOf = <T>(element: Codec<T>) => filled(list(element), (): T[] => [])

const USAGE = { Requests: int, MainThreadMs: float64, WorkerMs: float64, BytesIn: int, BytesOut: int, Watches: int }

export const topRequest = struct<TopRequest>({
  ...TO_DATACENTER,
  Token: text,
  GroupBy: listOf(textOf<TopDimension>()),
  Sort: textOf<TopSort>(),
  Limit: int,
  Node: text,
  Local: bool,
})

export const topReport = struct<TopReport>({
  Callers: listOf(
    struct<TopCaller>({ Node: text, Accessor: text, Description: text, Address: text, Method: text, ...USAGE }),
  ),
  Total: struct<TopUsage>(USAGE),
  Agents: listOf(struct<TopAgent>({ Node: text, WindowSeconds: int, Error: text })),
})
