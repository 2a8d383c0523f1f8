/**
 * Frees virtual IPs that Consul's rules leave allocated. For example, a sidecar allocates the address of its
 * destination, but Consul frees it only with the last instance of that destination, which may never have had one. All
 * servers must apply the log alike, so the leader frees it with a transaction that adds such an instance and removes
 * it.
 */

import type { NodeService } from '../../../model/catalog/catalog.ts'
import { node } from '../../../model/catalog/node.ts'
import { NO_SERVICE } from '../../../model/catalog/service.ts'
import type { Command } from '../../../model/command.ts'
import { zeroOf } from '../../../model/fields.ts'
import type { TxnOp } from '../../../model/txn.ts'
import { NO_OP } from '../catalog/overwrite.ts'

/** The node of that instance. It exists only inside the transaction, and a peer cannot export a node of this name. */
export const RELEASE_NODE = 'consul:release-virtual-ip'

/** It has no effect on a service for which `keepsVirtualIp` holds. */
export function releaseVirtualIps(PeerName: string, services: readonly string[]): Command {
  const Node = { ...zeroOf(node), Node: RELEASE_NODE, PeerName }
  const isLocal = PeerName === ''
  // A gateway with "*" would link a typical local instance, and the link would keep the address.
  const Kind: NodeService['Kind'] = isLocal ? 'ingress-gateway' : ''
  const instances = services.map((name): TxnOp => {
    const Service = { ...NO_SERVICE, Kind, ID: name, Service: name, PeerName }
    return { ...NO_OP, Service: { Verb: 'set', Node: RELEASE_NODE, Service } }
  })
  const Ops: TxnOp[] = [
    // The transaction fails rather than delete a node that a user has given this name.
    { ...NO_OP, Node: { Verb: isLocal ? 'cas' : 'set', Node } },
    ...instances,
    { ...NO_OP, Node: { Verb: 'delete', Node } },
  ]
  return { type: 'Txn', body: { Ops } }
}
