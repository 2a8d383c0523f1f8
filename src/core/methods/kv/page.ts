/** The RPC methods that read a page of keys and count keys. */
import { readableKeys } from '../../acl/readable-keys.ts'
import { kvCountSlices, kvPageSlices } from '../../store/kv/pages.ts'
import { requirePermission } from '../errors.ts'
import { type MethodTable, neverCompared, sliced } from '../table.ts'

/** @param needsList listing requires `key:list` on the prefix (acl.enable_key_list_policy) */
export function kvPageMethods(needsList: boolean): Pick<MethodTable, 'KVS.Page' | 'KVS.Count'> {
  return neverCompared({
    'KVS.Page': sliced<'KVS.Page'>((txn, args, authorizer) => {
      if (needsList) requirePermission(authorizer, 'key', 'list', args.Prefix)
      return kvPageSlices(txn, args, readableKeys(authorizer, args.Prefix))
    }),
    'KVS.Count': sliced<'KVS.Count'>((txn, args, authorizer) => {
      if (needsList) requirePermission(authorizer, 'key', 'list', args.Prefix)
      return kvCountSlices(txn, args, readableKeys(authorizer, args.Prefix))
    }),
  })
}
