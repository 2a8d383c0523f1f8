/**
 * Implements translate_wan_addrs: replaces the addresses in results from other datacenters with their `wan` tagged
 * addresses. Rows are shared, so changed rows are copied. Source: agent/translate_addr.go.
 */
import type { Node, NodeService, ServiceAddress, ServiceNode } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import type { RpcExchange } from './exchange.ts'

/** Whether results from `datacenter` must be translated. */
function shouldTranslate({ context, backend }: RpcExchange, datacenter: string | undefined): boolean {
  return context.translateWanAddrs && datacenter !== undefined && datacenter !== backend.self.datacenter
}

/** @returns the same array if no translation is needed */
function translateRows<Row>(
  exchange: RpcExchange,
  datacenter: string | undefined,
  rows: readonly Row[],
  translate: (row: Row) => Row,
) {
  return shouldTranslate(exchange, datacenter) ? rows.map(translate) : rows
}

export function translateNodes(exchange: RpcExchange, datacenter: string | undefined, rows: readonly Node[]) {
  return translateRows(exchange, datacenter, rows, wanNode)
}

export function translateServices(exchange: RpcExchange, datacenter: string | undefined, rows: readonly NodeService[]) {
  return translateRows(exchange, datacenter, rows, wanService)
}

export function translateServiceNodes(
  exchange: RpcExchange,
  datacenter: string | undefined,
  rows: readonly ServiceNode[],
) {
  return translateRows(exchange, datacenter, rows, (row) => ({
    ...row,
    Address: row.TaggedAddresses?.wan ?? row.Address,
    ServiceAddress: row.ServiceTaggedAddresses?.wan?.Address ?? row.ServiceAddress,
    ServicePort: row.ServiceTaggedAddresses?.wan?.Port || row.ServicePort,
  }))
}

export function translateInstances(
  exchange: RpcExchange,
  datacenter: string | undefined,
  rows: readonly CheckServiceNode[],
) {
  return translateRows(exchange, datacenter, rows, (row) => ({
    ...row,
    Node: wanNode(row.Node),
    Service: wanService(row.Service),
  }))
}

function wanNode(node: Node): Node {
  const wan = node.TaggedAddresses?.wan
  return wan === undefined ? node : { ...node, Address: wan }
}

function wanService(service: NodeService): NodeService {
  const wan: ServiceAddress | undefined = service.TaggedAddresses?.wan
  return wan === undefined ? service : { ...service, Address: wan.Address, Port: wan.Port || service.Port }
}
