/** Wire structs of the history (model/catalog/history.ts). */
import type { HistoryMethods, HistoryRequest } from '../../model/catalog/history.ts'
import { bool, int, struct, text, WRITE_REQUEST } from '../schema.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

const READ = { ...QUERY_OPTIONS, ...TO_DATACENTER }

export const HISTORY_CODECS = {
  'History.List': {
    args: struct<HistoryRequest>({
      ...READ,
      PeerName: text,
      Node: text,
      ServiceName: text,
      ServiceID: text,
      Since: int,
      Until: int,
      After: text,
      Before: text,
      Limit: int,
    }),
    reply: struct<HistoryMethods['History.List']['reply'] & Consistency>({ ...QUERY_META, Page: text }),
  },
  'History.Status': {
    args: struct<HistoryMethods['History.Status']['args']>(READ),
    reply: struct<{ Status: string }>({ Status: text }),
  },
  'History.Notify': {
    args: struct<HistoryMethods['History.Notify']['args']>({ ...WRITE_REQUEST, Name: text }),
    reply: struct<{ Found: boolean; Error: string }>({ Found: bool, Error: text }),
  },
}
