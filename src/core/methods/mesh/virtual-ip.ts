/**
 * RPC methods for virtual IPs (core/store/mesh/virtual-ip.ts). Source: Consul's agent/consul/catalog_endpoint.go and
 * internal_endpoint.go.
 */

import { quoteGo } from '../../../base/go/quote.ts'
import { parseIpv6 } from '../../../base/net/ip.ts'
import { addressOf, manualVirtualIpHolders, virtualIp, virtualRanges } from '../../store/mesh/virtual-ip.ts'
import { importedAuthorizer } from '../catalog/imported.ts'
import { refused, requirePermission } from '../errors.ts'
import type { MethodTable } from '../table.ts'

/** Maximum number of manual virtual IPs per service. */
const MANUAL_MAX = 8
const IPV4 = /^((25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(\.(?!$)|$)){4}$/

export const virtualIpMethods = {
  'Catalog.VirtualIPForService': {
    kind: 'read',
    run(txn, { ServiceName, PeerName = '', IPv6 }, authorizer) {
      requirePermission(PeerName ? importedAuthorizer(authorizer) : authorizer, 'service', 'read', ServiceName)
      const row = virtualIp(txn, ServiceName, PeerName)
      // Proxies know only the IPv4 address of an imported service.
      return row === undefined || (IPv6 && PeerName) ? '' : addressOf(txn, row, IPv6 ? 'v6' : 'v4')
    },
  },

  'Internal.AssignManualServiceVIPs': {
    kind: 'write',
    serialized: 'mesh',
    propose(txn, { Service, ManualVIPs }, authorizer, env) {
      requirePermission(authorizer, 'mesh', 'write', '')
      const addresses = ManualVIPs ?? []
      if (addresses.length > MANUAL_MAX) {
        throw refused(`cannot associate more than ${MANUAL_MAX} manual virtual IPs with the same service`)
      }
      const isDualStack = virtualRanges(txn).v6 !== ''
      const invalid = addresses.find((address) => !IPV4.test(address) && !(isDualStack && parseIpv6(address)))
      if (invalid !== undefined) throw refused(`${quoteGo(invalid)} is not a valid IPv4 address`)
      // Consul 1.8 servers support neither virtual IPs nor this command, so with one present the service counts as not
      // found.
      const row = virtualIp(txn, Service)
      if (row === undefined || env.olderServer?.() !== undefined) {
        return { response: { Found: false, UnassignedFrom: null } }
      }
      // Controllers repeat this call, and each write would wake the proxies.
      if (String(row.ManualIPs?.toSorted() ?? []) === String(addresses.toSorted()))
        return { response: { Found: true, UnassignedFrom: [] } }
      const unassignedFrom = manualVirtualIpHolders(txn, Service, addresses)
      const named = { ServiceName: { Name: Service }, Peer: '' }
      const body = { Service: named, IP: null, ManualIPs: ManualVIPs, CreateIndex: 0, ModifyIndex: 0 }
      return { command: { type: 'ManualVirtualIPs', body }, done: { Found: true, UnassignedFrom: unassignedFrom } }
    },
    reply: () => ({ Found: true, UnassignedFrom: null }),
  },
} satisfies Partial<MethodTable>
