/**
 * Frees the virtual IP of an imported service that is gone. An imported sidecar allocates the address for its
 * destination, but Consul frees it only with the last instance of that destination, which may never have had one. All
 * servers must apply the log alike, so the leader frees it with a transaction that adds such an instance and removes it.
 */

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
  const instances = services.map((name): TxnOp => {
    const Service = { ...NO_SERVICE, ID: name, Service: name, PeerName }
    return { ...NO_OP, Service: { Verb: 'set', Node: RELEASE_NODE, Service } }
  })
  const Ops: TxnOp[] = [
    { ...NO_OP, Node: { Verb: 'set', Node } },
    ...instances,
    { ...NO_OP, Node: { Verb: 'delete', Node } },
  ]
  return { type: 'Txn', body: { Ops } }
}
