/** The read with which secondary datacenters copy the declarations, and the grant that each of these carries. */

import type { Grant } from '../../../model/sites/declarations.ts'
import { declarationRows } from '../../store/sites/declarations.ts'
import { systemMetadataIndex } from '../../store/system-metadata.ts'
import { requirePermission } from '../errors.ts'
import type { Env, MethodTable } from '../table.ts'

/** @param existing the declaration that is being changed, if any */
export function grantFor(existing: Grant | undefined, env: Pick<Env, 'uuid'>): Grant {
  return { ID: existing?.ID ?? env.uuid(), Secret: existing?.Secret ?? env.uuid() }
}

export const declarationMethods = {
  'Sites.Declarations': {
    kind: 'read',
    run(txn, _args, authorizer) {
      const Rows = declarationRows(txn)
      // The rows have secrets. A federation that declares nothing needs no further permission for its replication token.
      if (Rows.length > 0) requirePermission(authorizer, 'acl', 'write', '')
      return { Index: systemMetadataIndex(txn), Rows }
    },
  },
} satisfies Partial<MethodTable>
