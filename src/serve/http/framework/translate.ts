/**
 * Implements translate_wan_addrs: replaces the addresses in results from other datacenters with their tagged WAN
 * addresses. Rows are shared, so changed rows are copied. Source: agent/translate_addr.go.
 */
import type { Node, NodeService, ServiceNode } from '../../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { wanAddress } from '../../../model/catalog/wan-address.ts'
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
  return translateRows(exchange, datacenter, rows, (row) => {
    const plain = { Address: row.ServiceAddress, Port: row.ServicePort }
    const { Address, Port } = wanAddress('any', plain, row.ServiceTaggedAddresses ?? {})
    return { ...row, Address: nodeAddress(row), ServiceAddress: Address, ServicePort: Port }
  })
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

function nodeAddress({ Address, TaggedAddresses }: Pick<Node, 'Address' | 'TaggedAddresses'>): string {
  const at = (address: string | undefined) => (address === undefined ? undefined : { Address: address, Port: 0 })
  const { wan, wan_ipv4, wan_ipv6, lan_ipv4, lan_ipv6 } = TaggedAddresses ?? {}
  const tagged = {
    // An agent without a WAN address of its own copies the plain one.
    wan: wan === Address ? undefined : at(wan),
    wan_ipv4: at(wan_ipv4),
    wan_ipv6: at(wan_ipv6),
    lan_ipv4: at(lan_ipv4),
    lan_ipv6: at(lan_ipv6),
  }
  return wanAddress('any', { Address, Port: 0 }, tagged).Address
}

function wanNode(node: Node): Node {
  const Address = nodeAddress(node)
  return Address === node.Address ? node : { ...node, Address }
}

function wanService(service: NodeService): NodeService {
  const { Address, Port } = wanAddress('any', service, service.TaggedAddresses ?? {})
  return Address === service.Address && Port === service.Port ? service : { ...service, Address, Port }
}
