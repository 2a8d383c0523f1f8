/** The RPC method behind `/v1/exported-services`. Consul 1.16 has neither. */
import { exportsWildcard, resolveExports } from '../../../model/peering/exported-services.ts'
import { entriesOf } from '../../store/mesh/chain-entries.ts'
import { CONFIG_INDEX_KEY } from '../../store/mesh/config-entry.ts'
import { meshLinks } from '../../store/mesh/mesh-links.ts'
import { serviceNamesIndex } from '../../store/read-indexes.ts'
import { requirePermission } from '../errors.ts'
import { type MethodTable, sliced } from '../table.ts'

export const exportedServicesMethods = {
  'ConfigEntry.ResolveExports': sliced<'ConfigEntry.ResolveExports'>(function* (txn, _args, authorizer) {
    requirePermission(authorizer, 'mesh', 'read', '')
    const entries = [...entriesOf(txn, 'exported-services')]
    const entryIndex = txn.tableIndex(CONFIG_INDEX_KEY)
    if (!exportsWildcard(entries)) return { Index: entryIndex, Services: resolveExports(entries, []) }
    const Index = Math.max(entryIndex, serviceNamesIndex(txn))
    return { Index, Services: resolveExports(entries, [...(yield* meshLinks(txn)).typical.values()]) }
  }),
} satisfies Partial<MethodTable>
