/** Wire structs of failovers (model/sites/failover.ts). */
import type {
  FailedOver,
  FailoverMethods,
  FailoverUpdates,
  FollowedService,
  IndexedFailovers,
  ListedFailover,
  ServiceUpdate,
} from '../../model/sites/failover.ts'
import { bool, type Codec, filled, int, list, sparse, struct, text, WRITE_REQUEST } from '../schema.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

type Args<M extends keyof FailoverMethods> = FailoverMethods[M]['args']

const listOf = <T>(element: Codec<T>) => filled(list(element), (): T[] => [])
const texts = listOf(text)
const DECLARED = { Service: text, Datacenters: texts, Nearest: bool, Tags: texts }
const VERSION = { Service: text, Version: text, Index: int }
const QUERY = { ...QUERY_OPTIONS, ...TO_DATACENTER }
const failedOver = struct<FailedOver>({ Tag: text, Datacenter: text, OnlyPassing: sparse(bool) })

export const FAILOVER_CODECS = {
  'Failover.Set': {
    args: struct<Args<'Failover.Set'>>({ ...WRITE_REQUEST, ...DECLARED }),
    reply: struct<{ Changed: boolean }>({ Changed: bool }),
  },
  'Failover.Delete': {
    args: struct<Args<'Failover.Delete'>>({ ...WRITE_REQUEST, Service: text }),
    reply: struct<{ Found: boolean }>({ Found: bool }),
  },
  'Failover.List': {
    args: struct<Args<'Failover.List'>>({ ...QUERY, Service: sparse(text) }),
    reply: struct<IndexedFailovers & Consistency>({
      ...QUERY_META,
      Failovers: listOf(struct<ListedFailover>({ ...DECLARED, FailedOver: listOf(failedOver), Reachable: texts })),
    }),
  },
  'Failover.Updates': {
    args: struct<Args<'Failover.Updates'>>({
      ...QUERY,
      Services: listOf(struct<FollowedService>({ ...VERSION, Secret: text })),
    }),
    reply: struct<FailoverUpdates & Consistency>({
      ...QUERY_META,
      Updates: listOf(struct<ServiceUpdate>({ ...VERSION, Hashes: texts, Instances: texts })),
      Refused: texts,
      HasMore: bool,
    }),
  },
}
