/** The rows of the DNS name forms and record types. An answer may lag behind a write. */
import { type Change, type DnsStep, dns, own, put, row, unseen } from '../row.ts'
import { EVERYWHERE, INSTANCE, NODE, QUERY } from './catalog.ts'
import { INGRESS, SIDECAR } from './mesh.ts'

const lookup = (step: DnsStep, expected: string, change?: Change) =>
  row(step, expected, { changedBy: change && unseen(change) })
const ADDRESS = '"10.'
const TARGET = '"{node}.node.dc1.consul"'
const Ports = [{ Name: 'metrics', Port: 9187, Default: true }]
const withPorts = put('/v1/catalog/register', {
  Node: 'ports',
  Address: '10.0.0.3',
  Service: { Service: 'ports', Ports },
})

export const DNS_ROWS = [
  lookup(dns('{service}.service.consul'), ADDRESS, INSTANCE),
  lookup(dns('{anyService}.service.consul'), ADDRESS),
  lookup(dns('{service}.service.consul', 'SRV'), '8080', INSTANCE),
  lookup(dns('{service}.service.consul', 'SRV', true), TARGET, INSTANCE),
  lookup(dns('{service}.service.consul', 'AAAA'), '"NOERROR","records":[]'),
  lookup(dns('{service}.service.consul', 'ANY' as DnsStep['type']), ADDRESS),
  lookup(dns('v1.{service}.service.consul'), ADDRESS, INSTANCE),
  lookup(dns('_{service}._v1.service.consul', 'SRV'), '8080', INSTANCE),
  lookup(dns('{service}.service.dc1.consul'), ADDRESS),
  lookup(dns('everywhere.service.consul'), ADDRESS, EVERYWHERE),
  lookup(dns('everywhere.service.consul', 'SRV', true), '8080', EVERYWHERE),
  lookup(dns('{fresh}.service.consul'), 'NXDOMAIN'),
  lookup(dns('{node}.node.consul'), '"{address}"', NODE),
  lookup(dns('{node}.node.consul', 'TXT'), 'rack={rack}', NODE),
  lookup(dns('{query}.query.consul'), ADDRESS, QUERY),
  lookup(dns('_{query}._tcp.query.consul', 'SRV'), '8080'),
  lookup(dns('{meshService}.connect.consul'), ADDRESS, SIDECAR),
  lookup(dns('{meshService}.ingress.consul'), ADDRESS, INGRESS),
  lookup(dns('{meshService}.virtual.consul'), '"240.'),
  lookup(dns('{hexAddress}.addr.dc1.consul'), '"{address}"'),
  lookup(dns('{reverseAddress}.in-addr.arpa', 'PTR'), TARGET, NODE),
  lookup(dns('consul', 'SOA'), 'ns.consul'),
  lookup(dns('consul', 'NS'), 'server.node.dc1.consul'),
  own(row(dns('ports.service.metrics.port.consul', 'SRV'), '9187', { setup: [withPorts] })),
].flat()
