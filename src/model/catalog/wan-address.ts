/** Chooses among the tagged addresses of a node or service for a client in another datacenter. */
import { parseIp } from '../../base/net/ip.ts'
import type { ServiceAddress } from './catalog.ts'

export type AddressFamily = 'ipv4' | 'ipv6' | 'any'

/**
 * IPv6 comes before IPv4, and both before `wan`, as in Consul's agent/translate_addr.go. But agents copy the plain
 * address into `wan_ipv4` or `wan_ipv6`, and neither such a copy nor a LAN address may hide a configured WAN address.
 */
export function wanAddress(
  family: AddressFamily,
  plain: ServiceAddress,
  { wan, wan_ipv4, wan_ipv6, lan_ipv4, lan_ipv6 }: Record<string, ServiceAddress | undefined>,
): ServiceAddress {
  const [wantsV4, wantsV6] = [family !== 'ipv6', family !== 'ipv4']
  const withPort = ({ Address, Port }: ServiceAddress) => ({ Address, Port: Port || wan?.Port || plain.Port })
  if (wantsV6 && wan_ipv6?.Address && wan_ipv6.Address !== plain.Address) return withPort(wan_ipv6)
  if (wantsV4 && wan_ipv4?.Address && wan_ipv4.Address !== plain.Address) return withPort(wan_ipv4)
  if (wan?.Address && isOfFamily(wan.Address, family)) return withPort(wan)
  const [v4, v6] = [(wan_ipv4 ?? lan_ipv4)?.Address, (wan_ipv6 ?? lan_ipv6)?.Address]
  // The port of `wan` belongs to its address, if it has one.
  const Port = (!wan?.Address && wan?.Port) || plain.Port
  return { Address: (wantsV6 && v6) || (wantsV4 && v4) || plain.Address, Port }
}

/** A host name suits every family. */
function isOfFamily(address: string, family: AddressFamily): boolean {
  const ip = family === 'any' ? undefined : parseIp(address)
  return ip === undefined || (typeof ip === 'number') === (family === 'ipv4')
}
