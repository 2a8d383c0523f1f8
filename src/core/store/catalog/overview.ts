/**
 * Bulk reads for the web UI: nodes with their services and checks, and all service instances. Source: Consul's
 * agent/consul/state/catalog.go.
 */
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Node, NodeService, ServiceKind } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { IndexedInstances, IndexedNodeDump, NodeInfo } from '../../../model/catalog/internal.ts'
import type { Found } from '../../../model/query.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { collectRows } from '../engine/slices.ts'
import { isGatewayKind, nodeKey, nodePrefix } from '../engine/tables.ts'
import { readIndex } from '../read-indexes.ts'
import { orNull } from './catalog-reads.ts'
import { instanceOf } from './health-reads.ts'
import { kindIndexKey } from './service-indexes.ts'

export function catalogIndex(txn: ReadTxn): number {
  return Math.max(txn.tableIndex('nodes'), txn.tableIndex('services'), txn.tableIndex('checks'))
}

/** Dumps one node. The list is null if the node does not exist. */
export function* nodeInfo(txn: ReadTxn, name: string): Slices<Found<IndexedNodeDump>> {
  const index = catalogIndex(txn)
  const node = txn.get('nodes', nodeKey(name))
  return { Index: index, Dump: node === undefined ? null : [yield* infoOf(txn, node, new SliceCounter())] }
}

export function* nodeDump(txn: ReadTxn): Slices<Found<IndexedNodeDump>> {
  const index = catalogIndex(txn)
  const dump: NodeInfo[] = []
  const slice = new SliceCounter()
  for (const node of txn.prefix('nodes', '')) {
    dump.push(yield* infoOf(txn, node, slice))
    if (slice.full()) yield
  }
  return { Index: index, Dump: orNull(dump) }
}

function* infoOf(txn: ReadTxn, node: Node, slice: SliceCounter): Slices<NodeInfo> {
  const { ID, Node, Address, TaggedAddresses, Meta, PeerName } = node
  const services: NodeService[] = []
  for (const { Service } of txn.prefix('services', nodePrefix(Node))) {
    services.push(Service)
    if (slice.full()) yield
  }
  const checks = yield* collectRows(txn.prefix('checks', nodePrefix(Node)), undefined, slice)
  return {
    ID,
    Node,
    Address,
    TaggedAddresses,
    Meta,
    Services: orNull(services),
    Checks: orNull(checks),
    ...(PeerName && { PeerName }),
  }
}

/** Lists all instances by node and service ID, optionally only those of one kind. */
export function* serviceDump(txn: ReadTxn, kind?: ServiceKind): Slices<Found<IndexedInstances>> {
  const rest = yield* serviceDumpHead(txn, kind)
  const found: CheckServiceNode[] = []
  const slice = new SliceCounter()
  // The leader and every mesh gateway watch the gateways.
  const rows = kind && isGatewayKind(kind) ? txn.by('gateways-by-kind', `${kind}\0`) : txn.prefix('services', '')
  for (const row of rows) {
    if (slice.full()) yield
    if (kind === undefined || row.Service.Kind === kind) found.push(instanceOf(txn, row))
  }
  return { ...rest, Nodes: orNull(found) }
}

/** `serviceDump` without the instances. */
export function* serviceDumpHead(txn: ReadTxn, kind?: ServiceKind): Slices<Found<IndexedInstances>> {
  const instances =
    kind === undefined ? catalogIndex(txn) : Math.max(txn.tableIndex(kindIndexKey(kind)), readIndex(txn, 'kind', kind))
  const Index = Math.max(instances, txn.tableIndex('gateway-services'))
  const gateways = yield* collectRows(txn.prefix('gateway-services', ''))
  return { Index, Nodes: null, ...(gateways.length > 0 && { Gateways: gateways }) }
}
