/**
 * Bulk reads for the web UI: nodes with their services and checks, and all service instances. Source: Consul's
 * agent/consul/state/catalog.go.
 */
import type { Node, ServiceKind, ServiceRow } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { IndexedInstances, IndexedNodeDump, NodeInfo } from '../../../model/catalog/internal.ts'
import type { Found } from '../../../model/query.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { SliceCounter, type Slices } from '../engine/slices.ts'
import { nodeKey, nodePrefix, nodeServicePrefix } from '../engine/tables.ts'
import { readIndex } from '../read-indexes.ts'
import { nodeOfService, orNull } from './catalog-reads.ts'
import { kindIndexKey } from './service-indexes.ts'

function catalogIndex(txn: ReadTxn): number {
  return Math.max(txn.tableIndex('nodes'), txn.tableIndex('services'), txn.tableIndex('checks'))
}

/** Dumps one node. The list is null if the node does not exist. */
export function nodeInfo(txn: ReadTxn, name: string): Found<IndexedNodeDump> {
  const index = catalogIndex(txn)
  const node = txn.get('nodes', nodeKey(name))
  return { Index: index, Dump: node === undefined ? null : [infoOf(txn, node)] }
}

export function* nodeDump(txn: ReadTxn): Slices<Found<IndexedNodeDump>> {
  const index = catalogIndex(txn)
  const dump: NodeInfo[] = []
  const slice = new SliceCounter()
  for (const node of txn.prefix('nodes', '')) {
    dump.push(infoOf(txn, node))
    if (slice.full()) yield
  }
  return { Index: index, Dump: orNull(dump) }
}

function infoOf(txn: ReadTxn, { ID, Node, Address, TaggedAddresses, Meta, PeerName }: Node): NodeInfo {
  const prefix = nodePrefix(Node)
  const services = Array.from(txn.prefix('services', prefix), ({ Service }) => Service)
  const checks = [...txn.prefix('checks', prefix)]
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
  const instances =
    kind === undefined ? catalogIndex(txn) : Math.max(txn.tableIndex(kindIndexKey(kind)), readIndex(txn, 'kind', kind))
  const index = Math.max(instances, txn.tableIndex('gateway-services'))
  const found: CheckServiceNode[] = []
  const slice = new SliceCounter()
  for (const row of txn.prefix('services', '')) {
    if (slice.full()) yield
    if (kind === undefined || row.Service.Kind === kind) found.push(instanceOf(txn, row))
  }
  const gateways = [...txn.prefix('gateway-services', '')]
  return { Index: index, Nodes: orNull(found), ...(gateways.length > 0 && { Gateways: gateways }) }
}

/** Joins an instance with its node, node checks and service checks. */
function instanceOf(txn: ReadTxn, row: ServiceRow): CheckServiceNode {
  const ofNode = txn.by('checks-by-node-service', nodeServicePrefix(row.Node, ''))
  const own = txn.by('checks-by-node-service', nodeServicePrefix(row.Node, row.Service.ID))
  return { Node: nodeOfService(txn, row), Service: row.Service, Checks: [...ofNode, ...own] }
}
