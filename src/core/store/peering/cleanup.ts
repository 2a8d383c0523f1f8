/** The commands that remove what an ended peering has left. Source: Consul's agent/consul/leader_peering.go. */

import { node } from '../../../model/catalog/node.ts'
import { NO_SERVICE } from '../../../model/catalog/service.ts'
import type { Command } from '../../../model/command.ts'
import { zeroOf } from '../../../model/fields.ts'
import { type Peering, TERMINATED } from '../../../model/peering/peering.ts'
import type { TxnOp } from '../../../model/txn.ts'
import { hasCaseMismatchedCheck } from '../catalog/catalog.ts'
import { NO_OP } from '../catalog/overwrite.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { fold, nodePrefix, serviceNamePrefix } from '../engine/tables.ts'
import { releaseVirtualIps } from '../mesh/release-virtual-ip.ts'
import { keepsVirtualIp } from '../mesh/virtual-ip.ts'
import { catalogOf } from './imported.ts'

/** Nodes and instances deleted per command: about 2 ms of applying. */
export const CLEANUP_ROWS = 128

/** Returns the next command for a peering that has ended, or undefined if nothing is left to do. */
export function nextCleanup(txn: ReadTxn, { Name, Partition, State }: Peering): Command | undefined {
  const Ops = catalogDeletions(catalogOf(txn, Name), Name)
  if (Ops.length > 0) return { type: 'Txn', body: { Ops } }
  const unused: string[] = []
  for (const { Service } of txn.prefix('service-virtual-ips', serviceNamePrefix(Name))) {
    if (keepsVirtualIp(txn, Service.ServiceName.Name)) continue
    if (unused.push(Service.ServiceName.Name) === CLEANUP_ROWS / 2) break
  }
  if (unused.length > 0) return releaseVirtualIps(Name, unused)
  const body = { Name, Partition }
  if (txn.get('peering-trust-bundles', fold(Name)) !== undefined) return { type: 'PeeringTrustBundleDelete', body }
  // A peering terminated by the peer is kept, so that operators can see it.
  return State === TERMINATED ? undefined : { type: 'PeeringDelete', body }
}

/** Deletes instances before their node, since a node may have any number of them. */
function catalogDeletions(catalog: ReadTxn, PeerName: string): TxnOp[] {
  const ops: TxnOp[] = []
  for (const { Node } of catalog.prefix('nodes', '')) {
    for (const { Service } of catalog.prefix('services', nodePrefix(Node))) {
      if (hasCaseMismatchedCheck(catalog, Node, Service.ID)) continue
      const deletion = { Verb: 'delete', Node, Service: { ...NO_SERVICE, ID: Service.ID, PeerName } } as const
      if (ops.push({ ...NO_OP, Service: deletion }) === CLEANUP_ROWS) return ops
    }
    const deletion = { Verb: 'delete', Node: { ...zeroOf(node), Node, PeerName } } as const
    if (ops.push({ ...NO_OP, Node: deletion }) === CLEANUP_ROWS) break
  }
  return ops
}
