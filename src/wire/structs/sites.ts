/** Wire structs of the declarations for all datacenters (model/sites/declarations.ts). */
import type { QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { DeclarationRow, IndexedDeclarationRows } from '../../model/sites/declarations.ts'
import { filled, list, struct, text } from '../schema.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'

export const DECLARATION_CODECS = {
  'Sites.Declarations': {
    args: struct<QueryOptions & ToDatacenter>({ ...QUERY_OPTIONS, ...TO_DATACENTER }),
    reply: struct<IndexedDeclarationRows & Consistency>({
      ...QUERY_META,
      Rows: filled(list(struct<DeclarationRow>({ Key: text, Value: text })), (): DeclarationRow[] => []),
    }),
  },
}
