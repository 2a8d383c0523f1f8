/** The RPC method that reads a batch of the change feed. */
import { readsAnyKey } from '../../acl/readable-keys.ts'
import { kvKey } from '../../store/engine/tables.ts'
import { changesAfter } from '../../store/kv-history/changes.ts'
import { historyIndex } from '../../store/kv-history/reads.ts'
import { requirePermission } from '../errors.ts'
import { type MethodTable, neverCompared, sliced } from '../table.ts'
import { readable } from './kv.ts'
import { withVisibleAuthors } from './version-authors.ts'

const CHANGES_MAX = 10_000

export interface ChangesSettings {
  /** Listing requires `key:list` on the prefix (acl.enable_key_list_policy). */
  needsList?: boolean
  /** The first write turns retention on, as in dev mode. */
  retainsByDefault?: boolean
}

export function kvChangesMethods(settings: ChangesSettings = {}): Pick<MethodTable, 'KVS.Changes'> {
  return neverCompared({
    'KVS.Changes': sliced<'KVS.Changes'>(function* (txn, args, authorizer) {
      const { Key, After, AfterKey, Checked, Now, Limit } = args
      if (settings.needsList) requirePermission(authorizer, 'key', 'list', Key)
      // A feed that can never have a change must not pass for a quiet one.
      if (!readsAnyKey(authorizer, Key)) requirePermission(authorizer, 'key', 'read', Key)
      // Only for the watch set.
      txn.prefix('kvs', kvKey(Key))
      historyIndex(txn)
      const { applied, retention } = txn.history()
      const after = Now ? { index: applied, key: '' } : { index: After, key: AfterKey, checked: Checked }
      if (settings.retainsByDefault && retention === undefined && txn.tableIndex('kvs') === 0) {
        const position = { Through: after.index, ThroughKey: '', Checked: 0 }
        return { Index: after.index, Changes: null, ...position, More: false, Gone: null }
      }
      const limit = Math.min(Limit > 0 ? Limit : CHANGES_MAX, CHANGES_MAX)
      const batch = yield* changesAfter(txn, Key, after, limit, readable(authorizer))
      // A query that blocks on `After` returns exactly if there is something to report.
      const isNews = batch.Changes !== null || batch.Gone !== null
      return {
        ...batch,
        Changes: withVisibleAuthors(batch.Changes, authorizer),
        Index: isNews ? Math.max(after.index + 1, batch.Through, 2) : after.index,
      }
    }),
  })
}
