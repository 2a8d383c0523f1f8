/**
 * Lets an agent keep a check's status current with its own token, after the token that registered the check is gone.
 * `node:write` could already delete the check, or fail the whole node.
 *
 * The command is an ordinary registration of the stored row, in the form of an agent's sync, so every server applies it
 * alike. It creates nothing: while a removal of the check, its service or its node is pending, the leader holds the
 * command back, and then runs this method again (write-scope.ts).
 */
import { quoteGo } from '../../../base/go/quote.ts'
import { type HealthCheck, SERF_HEALTH } from '../../../model/catalog/health.ts'
import { sentBy } from '../../../model/catalog/sender.ts'
import { checkKey, fold, nodeKey } from '../../store/engine/tables.ts'
import { refused } from '../errors.ts'
import type { Write } from '../table.ts'
import { authorizeNode } from './acl.ts'
import { limitCheck } from './repetition-limits.ts'

export const updateCheck: Write<'Catalog.UpdateCheck'> = {
  kind: 'write',
  propose(txn, { Node, NodeID, CheckID, ServiceID, Status, Output }, authorizer, { datacenter: Datacenter }) {
    authorizeNode(txn, authorizer, Node)
    const node = txn.get('nodes', nodeKey(Node))
    const stored = txn.get('checks', checkKey(Node, CheckID))
    // Another agent may have taken the name.
    const isOwnNode = node !== undefined && NodeID !== '' && fold(node.ID) === fold(NodeID)
    if (!isOwnNode || stored?.ServiceID !== ServiceID || !isRunByAgent(stored))
      throw refused(`Unknown check ID ${quoteGo(CheckID)}`, 'unknown-check')
    // Every server copies the tags from the service.
    const check = { ...stored, Status, Output, ...(ServiceID !== '' && { ServiceTags: null }) }
    limitCheck(txn, check)
    if (stored.Status === Status && stored.Output === Output) return { response: {} }
    const ofNode = { ID: node.ID, Node: node.Node, Address: node.Address, NodeMeta: node.Meta, SkipNodeUpdate: true }
    const body = { Datacenter, ...ofNode, ...sentBy('own-agent'), Service: null, Check: null, Checks: [check] }
    return { command: { type: 'Register', body } }
  },
  reply: () => ({}),
}

/** Leases, external checks and session checks have a definition, and other parties may share their node. */
function isRunByAgent({ CheckID, Definition }: HealthCheck): boolean {
  const isDefined = Object.values(Definition).some((value) => typeof value !== 'object' && Boolean(value))
  return !isDefined && fold(CheckID) !== fold(SERF_HEALTH)
}
