/**
 * The methods of virtual addresses (core/store/mesh/virtual-ip.ts). Source: Consul's agent/consul/catalog_endpoint.go and
 * internal_endpoint.go.
 */
import { quoteGo } from '../../base/go-quote.ts'
import { addressOf, manualVirtualIpLosers, virtualIp } from '../store/mesh/virtual-ip.ts'
import { demand, refused } from './refuse.ts'
import type { MethodTable } from './table.ts'

/** Of one service. */
const MANUAL_MAX = 8
const IPV4 = /^((25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(\.(?!$)|$)){4}$/

export const virtualIpMethods = {
  'Catalog.VirtualIPForService': {
    kind: 'read',
    run(txn, { ServiceName, PeerName = '' }, can) {
      demand(can, 'service', 'read', ServiceName)
      const row = virtualIp(txn, ServiceName, PeerName)
      return row === undefined ? '' : addressOf(row)
    },
  },

  'Internal.AssignManualServiceVIPs': {
    kind: 'write',
    inTurn: true,
    propose(txn, { Service, ManualVIPs }, can, env) {
      demand(can, 'mesh', 'write', '')
      const given = ManualVIPs ?? []
      if (given.length > MANUAL_MAX) {
        throw refused(`cannot associate more than ${MANUAL_MAX} manual virtual IPs with the same service`)
      }
      const wrong = given.find((address) => !IPV4.test(address))
      if (wrong !== undefined) throw refused(`${quoteGo(wrong)} is not a valid IPv4 address`)
      // Servers of 1.8 know neither the addresses nor the command: they have no row of the service either.
      if (virtualIp(txn, Service) === undefined || env.olderServer?.() !== undefined) {
        return { response: { Found: false, UnassignedFrom: null } }
      }
      const losers = manualVirtualIpLosers(txn, Service, given)
      const named = { ServiceName: { Name: Service }, Peer: '' }
      const body = { Service: named, IP: null, ManualIPs: ManualVIPs, CreateIndex: 0, ModifyIndex: 0 }
      return { command: { type: 'ManualVirtualIPs', body }, done: { Found: true, UnassignedFrom: losers } }
    },
    reply: () => ({ Found: true, UnassignedFrom: null }),
  },
} satisfies Partial<MethodTable>
