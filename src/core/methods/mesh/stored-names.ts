/**
 * Config entries and intentions are found by name without regard to case, while ACL rules match exact names. A request
 * that spells a name differently must also be authorized for the stored spelling.
 */
import type { Authorizer } from '../../acl/authorizer.ts'
import { requirePermission, requireStoredPermission } from '../../acl/denied.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { configKey } from '../../store/engine/tables.ts'
import { CHAIN_KINDS } from '../../store/mesh/chain-entries.ts'
import { intentionsTo, storedIntentions } from '../../store/mesh/service-intentions.ts'

const SERVICE_KINDS = ['service-defaults', ...CHAIN_KINDS, 'ingress-gateway', 'terminating-gateway']

/**
 * Requires read permission on a service, under the requested name and under the names in its stored config entries. For
 * reads derived from those entries.
 * @throws ConsulError permission-denied
 */
export function authorizeServiceRead(txn: ReadTxn, authorizer: Authorizer, name: string): void {
  if (authorizer.all) return
  requirePermission(authorizer, 'service', 'read', name)
  for (const kind of SERVICE_KINDS) {
    const stored = txn.get('config-entries', configKey(kind, name))
    if (stored !== undefined) requireStoredPermission(authorizer, 'service', 'read', stored.Name)
  }
}

/**
 * Requires access to the intentions of a destination service, under the requested name and the stored one.
 * @throws ConsulError permission-denied
 */
export function authorizeIntentions(
  txn: ReadTxn,
  authorizer: Authorizer,
  access: 'read' | 'write',
  destination: string,
): void {
  if (authorizer.all) return
  requirePermission(authorizer, 'intention', access, destination)
  const entry = storedIntentions(txn, destination)
  const names = entry === undefined ? intentionsTo(txn, destination).map((row) => row.DestinationName) : [entry.Name]
  for (const name of names) requireStoredPermission(authorizer, 'intention', access, name)
}
