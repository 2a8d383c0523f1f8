/**
 * A `get` fails if its row is missing, and has no result if the token may not read the row. To hide which of the two
 * holds, a `get` of a name that the token may not read is not run. An ID does not tell whether its row is readable.
 * Beside writes, the `get` is a condition that cannot be dropped, so there it is refused.
 */
import type { TxnError, TxnOp } from '../../../model/txn.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { requirePermission } from '../errors.ts'

function isHidden({ KV, Intention, Node }: TxnOp, authorizer: Authorizer): boolean {
  if (KV !== null) return KV.Verb === 'get' && !authorizer.allowed('key', 'read', KV.DirEnt.Key)
  if (Intention !== null || Node?.Verb !== 'get' || Node.Node.ID !== '' || Node.Node.PeerName) return false
  // The lookup ignores case, and so may find a readable node under a spelling that the rules do not cover.
  const { Node: name } = Node.Node
  return !authorizer.allowed('node', 'read', name) && !authorizer.allowed('node', 'read', name.toLowerCase())
}

/** @throws ConsulError */
export function refuseHiddenGet(op: TxnOp, authorizer: Authorizer): void {
  if (authorizer.all || !isHidden(op, authorizer)) return
  if (op.KV !== null) requirePermission(authorizer, 'key', 'read', op.KV.DirEnt.Key)
  else requirePermission(authorizer, 'node', 'read', op.Node!.Node.Node)
}

export function withoutHiddenGets(ops: TxnOp[], authorizer: Authorizer): TxnOp[] {
  return authorizer.all ? ops : ops.filter((op) => !isHidden(op, authorizer))
}

/** Numbers the errors of `withoutHiddenGets(ops)` as the request's operations are. */
export function renumbered(errors: readonly TxnError[], ops: readonly TxnOp[], authorizer: Authorizer): TxnError[] {
  const positions = ops.flatMap((op, at) => (isHidden(op, authorizer) ? [] : at))
  return errors.map((error) => ({ ...error, OpIndex: positions[error.OpIndex] ?? error.OpIndex }))
}

/** Whether the results count as filtered whatever exists, since a `get-tree` names a key that is not readable. */
export function readsHiddenTree(ops: readonly TxnOp[], authorizer: Authorizer): boolean {
  return ops.some(({ KV }) => KV?.Verb === 'get-tree' && !authorizer.allowed('key', 'read', KV.DirEnt.Key))
}
