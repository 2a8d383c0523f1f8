/**
 * Builds DNS records from catalog data: health filtering, address selection and weights. Pure functions; RPCs and CNAME
 * resolution start in `resolve.ts`. Source: agent/dns.go and agent/translate_addr.go of Consul 1.8.7; RFC 1464 for
 * attributes in TXT records.
 */

import { formatIp, hexOfIp, parseIp } from '../../base/net/ip.ts'
import { byteKey } from '../../base/text/text.ts'
import type { Node, ServiceAddress } from '../../model/catalog/catalog.ts'
import { NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { isHealthy } from '../../model/catalog/selection.ts'
import { wanAddress } from '../../model/catalog/wan-address.ts'
import { type Resource, type SRVRecord, TYPE } from './message.ts'
import { isEncodable, isHostName, isPeer } from './name.ts'
import type { Zone } from './zone.ts'

/** Returns a new array of the instances without a critical check, or with `onlyPassing` those whose checks all pass. */
export function healthy(instances: CheckServiceNode[], onlyPassing: boolean): CheckServiceNode[] {
  const rule = { onlyPassing }
  return instances.filter((instance) => isHealthy(instance, rule))
}

/**
 * The SRV weight of an instance, according to its health status.
 * @param failsOpen gives a critical instance its passing weight instead of 0
 */
export function weightOf({ Service, Checks }: CheckServiceNode, failsOpen = false): number {
  let warning = false
  let maintenance = false
  for (const check of Checks ?? []) {
    if (check.ServiceName !== Service.Service && check.ServiceName !== '') continue
    if (check.CheckID === NODE_MAINTENANCE || check.CheckID.startsWith(SERVICE_MAINTENANCE_PREFIX)) maintenance = true
    else if (check.Status === 'warning') warning = true
    else if (check.Status === 'critical' && failsOpen) return (Service.Weights?.Passing ?? 1) & 0xffff
    // A custom status has no configured weight.
    else if (check.Status !== 'passing') return check.Status === 'critical' ? 0 : 1
  }
  if (maintenance) return 0
  const weight = warning ? (Service.Weights?.Warning ?? 1) : (Service.Weights?.Passing ?? 1)
  return weight & 0xffff
}

/**
 * Picks the tagged address that matches the query type, or else the plain one. An A query never gets the IPv6 address.
 */
function pick(type: number, plain: string, v4: string | undefined, v6: string | undefined): string {
  if (type !== TYPE.A && v6) return v6
  if (type !== TYPE.AAAA && v4) return v4
  return plain
}

/** The node's address for a query type, with WAN translation for nodes in other datacenters. */
export function nodeAddress(zone: Zone, type: number, node: Node): string {
  const tagged = node.TaggedAddresses
  if (tagged === null || tagged === undefined) return node.Address
  const wan = zone.translateWanAddrs && node.Datacenter !== zone.datacenter
  if (!wan) return pick(type, node.Address, tagged.lan_ipv4, tagged.lan_ipv6)
  const v4 = tagged.wan_ipv4 ?? tagged.lan_ipv4
  return pick(type, tagged.wan ?? node.Address, v4, tagged.wan_ipv6 ?? tagged.lan_ipv6)
}

type Reachable = Pick<CheckServiceNode['Service'], 'Address' | 'Port' | 'TaggedAddresses'>

/**
 * The service's address and port for a query type. The address is "" if the service has none of its own.
 * @param datacenter the service's datacenter
 */
export function serviceAddress(zone: Zone, type: number, service: Reachable, datacenter: string): ServiceAddress {
  const { Address: plain, Port, TaggedAddresses: tagged } = service
  if (tagged === null || tagged === undefined) return service
  if (zone.translateWanAddrs && datacenter !== zone.datacenter)
    return wanAddress(type === TYPE.A ? 'ipv4' : type === TYPE.AAAA ? 'ipv6' : 'any', service, tagged)
  return { Address: pick(type, plain, tagged.lan_ipv4?.Address, tagged.lan_ipv6?.Address), Port }
}

/** Returns undefined if the address family does not match the query type. */
export function addressRecord(
  type: number,
  name: string,
  address: number | Uint8Array,
  ttl: number,
): Resource | undefined {
  const wanted = type === TYPE.SRV || type === TYPE.ANY
  if (typeof address === 'number') {
    return wanted || type === TYPE.A ? { type: 'A', name, ttl, address } : undefined
  }
  return wanted || type === TYPE.AAAA ? { type: 'AAAA', name, ttl, address } : undefined
}

/** Appends the trailing dot if it is missing. */
export function toFqdn(name: string): string {
  return name.endsWith('.') && !name.endsWith('\\.') ? name : `${name}.`
}

/** An instance's IP address. */
export interface AddressEndpoint {
  kind: 'address'
  address: number | Uint8Array
  /** Equal for equal addresses. */
  key: number | string
  /** For SRV lookups: the `.node` or `.addr` name, without the domain. */
  below: string
}

/** An instance's host name. */
interface NameEndpoint {
  kind: 'name'
  target: string
  /** The node's address, which avoids a loop if the service's address is the queried name itself. */
  fallback: AddressEndpoint | undefined
}

/** How an instance appears in answers. */
export type Endpoint = AddressEndpoint | NameEndpoint

/**
 * @param own the service's own address, or ""
 * @param datacenter the queried datacenter, which appears in the target name
 * @param byAddress whether an SRV target is the `.addr` name even if the node's would do
 * @returns undefined if neither the service nor the node has an address, or if it is an invalid host name
 */
export function endpointOf(
  zone: Zone,
  type: number,
  node: Node,
  own: string,
  datacenter: string,
  byAddress = false,
): Endpoint | undefined {
  const at = (address: number | Uint8Array, label: 'node' | 'addr'): AddressEndpoint => {
    const key = typeof address === 'number' ? address : formatIp(address)
    if (type !== TYPE.SRV) return { kind: 'address', address, key, below: '' }
    const named = label === 'node' && !byAddress ? nodeName('', node, datacenter) : ''
    const isUsable = isHostName(named) && isEncodable(named + zone.domain) && isEncodable(named + zone.altDomain)
    const below = isUsable ? named : addrName(address, datacenter)
    return { kind: 'address', address, key, below }
  }
  const ownIp = parseIp(own)
  if (ownIp !== undefined) return at(ownIp, 'addr')
  const host = nodeAddress(zone, type, node)
  const hostIp = parseIp(host)
  if (own !== '') return nameEndpoint(own, hostIp === undefined ? undefined : at(hostIp, 'node'))
  if (hostIp !== undefined) return at(hostIp, host === node.Address ? 'node' : 'addr')
  return host === '' ? undefined : nameEndpoint(host, undefined)
}

function nameEndpoint(host: string, fallback: AddressEndpoint | undefined): NameEndpoint | undefined {
  const target = toFqdn(host)
  return isHostName(target) ? { kind: 'name', target, fallback } : undefined
}

export function nodeName(domain: string, node: Node, datacenter: string): string {
  return `${node.Node}.node.${datacenter}.${domain}`
}

function addrName(address: number | Uint8Array, datacenter: string): string {
  const hex = hexOfIp(address)
  return isPeer(datacenter) ? `${hex}.addr.` : `${hex}.addr.${datacenter}.`
}

export function srvRecord(name: string, ttl: number, weight: number, port: number, target: string): SRVRecord {
  return { type: 'SRV', name, ttl, priority: 1, weight, port: port & 0xffff, target }
}

/** One TXT record per node metadata entry: `key=value`, or only the value for keys that start with "rfc1035-". */
export function metaRecords(name: string, node: Node, ttl: number): Resource[] {
  const { Meta: meta } = node
  if (meta === null || meta === undefined) return []
  let texts = metaTexts.get(meta)
  if (texts === undefined) {
    texts = Object.entries(meta).map(([key, value]) => [
      byteKey(key.toLowerCase().startsWith('rfc1035-') ? value : attribute(key, value)),
    ])
    metaTexts.set(meta, texts)
  }
  if (texts.length === 0 || !isEncodable(name)) return []
  return texts.map((each) => ({ type: 'TXT', name, ttl, texts: each }))
}

/** The data of the TXT records, by a node's metadata. */
const metaTexts = new WeakMap<object, string[][]>()

const quoteSpaces = (spaces: string): string => '` '.repeat(spaces.length)

/** RFC 1464: a backtick escapes itself, "=", and leading or trailing spaces in the key. */
function attribute(key: string, value: string): string {
  const quoted = key
    .replaceAll('`', '``')
    .replaceAll('=', '`=')
    .replace(/^ +/, quoteSpaces)
    .replace(/(?<! ) +$/, quoteSpaces)
  return `${quoted}=${value.replaceAll('`', '``')}`
}
