/** The rows of config entries, intentions, the CA, gateways and peerings. */
import { ingressOf } from '../data.ts'
import { type Change, consul, del, get, own, post, put, read, row, unseen } from '../row.ts'

const Meta = { revision: '{fresh}' }
const entry = (Kind: string, content: object, Name = '{service}') => put('/v1/config', { Kind, Name, Meta, ...content })
const createEntry = entry('service-defaults', { Protocol: 'http' }, '{fresh}')
const deleteEntry = del('/v1/config/service-defaults/{fresh}')
const EXACT = '/v1/connect/intentions/exact'
const createIntention = put(`${EXACT}?source={fresh}&destination={service}`, { Action: 'allow' })
const deleteIntention = del(`${EXACT}?source={fresh}&destination={service}`)
const createById = post('/v1/connect/intentions', {
  SourceName: '{service}',
  DestinationName: '{fresh}',
  Action: 'allow',
})
const updateById = put('/v1/connect/intentions/{intention}', {
  SourceName: 'svc-0',
  DestinationName: 'legacy',
  Action: 'allow',
  Description: '{fresh}',
})
const deleteById = del('/v1/connect/intentions/{ID}')
const caConfig = {
  Provider: 'consul',
  Config: { LeafCertTTL: '{number}h', IntermediateCertTTL: '8760h', CSRMaxPerSecond: 0 },
}
const createPeering = post('/v1/peering/token', { PeerName: '{fresh}' })
const deletePeering = del('/v1/peering/{fresh}')
const putIngress = put('/v1/config', ingressOf(['{fresh}.example']))
const exportOne = entry(
  'exported-services',
  { Services: [{ Name: 'svc-0', Consumers: [{ Peer: 'east' }] }] },
  'default',
)

const DEFAULTS: Change = { write: entry('service-defaults', { Protocol: 'http' }), shows: '{fresh}' }
const RESOLVER: Change = { write: entry('service-resolver', { ConnectTimeout: '{number}s' }) }
const INTENTION: Change = {
  write: put(`${EXACT}?source={source}&destination={service}`, { Action: 'allow', Description: '{fresh}' }),
  shows: '{fresh}',
}
const CA: Change = { write: put('/v1/connect/ca/configuration', caConfig), shows: '{number}h' }
const PEERING: Change = { write: createPeering, shows: '{fresh}', undo: deletePeering }
export const INGRESS: Change = { write: putIngress, shows: '{fresh}' }
const nodeCheck = (Node: string): Change => ({
  write: put('/v1/catalog/register', {
    Node,
    SkipNodeUpdate: true,
    Check: { Name: 'disk', Status: 'passing', Output: '{fresh}' },
  }),
  shows: '{fresh}',
})
export const SIDECAR = nodeCheck('{meshNode}')
const SIDECAR_NODE: Change = {
  write: put('/v1/txn', [
    { Node: { Verb: 'set', Node: { Node: 'node-0', Address: '10.1.0.0', Meta: { rack: 'rack-0', ...Meta } } } },
  ]),
  shows: '{fresh}',
}
const authorize = (domain: string) =>
  post('/v1/agent/connect/authorize', {
    Target: '{service}',
    ClientCertURI: `spiffe://${domain}/ns/default/dc/dc1/svc/{source}`,
  })

export const MESH_ROWS = [
  read('/v1/config/service-defaults', '"{service}"', DEFAULTS),
  read('/v1/config/service-defaults/{service}', '"http"', DEFAULTS),
  row(DEFAULTS.write, 'true', { note: 'service-defaults' }),
  row(RESOLVER.write, 'true', { note: 'service-resolver' }),
  row(entry('service-router', { Routes: [{ Match: { HTTP: { PathPrefix: '/{fresh}' } } }] }), 'true', {
    note: 'service-router',
    after: [del('/v1/config/service-router/{service}')],
  }),
  row(entry('service-splitter', { Splits: [{ Weight: 100 }] }), 'true', {
    note: 'service-splitter',
    after: [del('/v1/config/service-splitter/{service}')],
  }),
  row(entry('service-intentions', { Sources: [{ Name: '{source}', Action: 'allow' }] }), 'true', {
    note: 'service-intentions',
  }),
  row(entry('proxy-defaults', { Config: { local_connect_timeout_ms: 1000 } }, 'global'), 'true', {
    note: 'proxy-defaults',
    scans: true,
  }),
  row(putIngress, 'true', { note: 'ingress-gateway' }),
  row(exportOne, 'true', { note: 'exported-services' }),
  row(deleteEntry, '', { before: [createEntry] }),
  read('/v1/discovery-chain/{service}', '"StartNode"', RESOLVER),
  row(post('/v1/discovery-chain/{service}', { OverrideProtocol: 'tcp' }), '"StartNode"', { changedBy: RESOLVER }),

  read('/v1/connect/intentions', '"{service}"', INTENTION),
  read(`${EXACT}?source={source}&destination={service}`, '"allow"', INTENTION),
  read('/v1/connect/intentions/match?by=destination&name={service}', '"{source}"', INTENTION),
  read('/v1/connect/intentions/match?by=source&name={source}', '"{service}"', INTENTION),
  read('/v1/connect/intentions/check?source={source}&destination={service}', 'true', unseen(INTENTION)),
  row(authorize('{TrustDomain}'), '"Authorized":true', {
    setup: [get('/v1/connect/ca/roots')],
    changedBy: unseen(INTENTION),
  }),
  row(authorize('a.consul'), '"Authorized":true', { note: 'from another trust domain' }),
  read('/v1/connect/intentions/{intention}', '"legacy"', { write: updateById, shows: '{fresh}' }),
  row(createIntention, 'true', { after: [deleteIntention] }),
  row(deleteIntention, 'true', { before: [createIntention] }),
  row(createById, '"ID"', { after: [deleteById] }),
  row(updateById, ''),
  row(deleteById, 'true', { before: [createById] }),

  read('/v1/connect/ca/roots', 'BEGIN CERTIFICATE'),
  read('/v1/agent/connect/ca/roots', 'BEGIN CERTIFICATE'),
  read('/v1/agent/connect/ca/leaf/{service}', '/svc/{service}'),
  read('/v1/agent/connect/ca/leaf/{fresh}', '/svc/{fresh}'),
  read('/v1/connect/ca/configuration', '"consul"', CA),
  row(CA.write, ''),

  read('/v1/catalog/connect/svc-0', '"svc-0-sidecar-proxy"', SIDECAR_NODE),
  read('/v1/health/connect/{meshService}', '"{meshService}-sidecar-proxy"', SIDECAR),
  read('/v1/health/ingress/{meshService}', '"ingress-gateway"', nodeCheck('node-0')),
  read('/v1/catalog/gateway-services/ingress', '"{meshService}"', INGRESS),
  read('/v1/internal/ui/gateway-services-nodes/ingress', '"{meshService}"', INGRESS),
  read('/v1/internal/ui/gateway-intentions/ingress', '"svc-0"', unseen(INTENTION), {
    differs: 'Consul drops all but one of the intentions without an ID',
  }),
  read('/v1/internal/ui/service-topology/{meshService}?kind=', '"Upstreams"', unseen(SIDECAR)),
  row(put('/v1/internal/service-virtual-ip', { Service: '{meshService}', ManualVIPs: ['10.9.0.{number}'] }), '"Found"'),
  read('/v1/internal/federation-states', '['),
  read('/v1/internal/federation-states/mesh-gateways', '{'),
  read('/v1/internal/federation-state/dc1', '"dc1"'),

  read('/v1/peerings', '"east"', PEERING),
  read('/v1/peering/east', '"east"', unseen(PEERING)),
  read('/v1/internal/ui/exported-services?peer=east', '"svc-0"', { write: exportOne }),
  row(createPeering, '"PeeringToken"', { after: [deletePeering] }),
  row(deletePeering, '', { before: [createPeering] }),

  row(consul('config list -kind=service-defaults'), '{service}'),
  row(consul('config read -kind=service-defaults -name={service}'), '"http"'),
  row(
    consul('config write entry.hcl', { 'entry.hcl': 'Kind = "service-defaults" Name = "{fresh}" Protocol = "http"' }),
    '{fresh}',
    { after: [deleteEntry] },
  ),
  row(consul('config delete -kind=service-defaults -name={fresh}'), '{fresh}', { before: [createEntry] }),
  row(consul('intention list'), '{service}'),
  row(consul('intention get {source} {service}'), 'allow'),
  row(consul('intention check {source} {service}'), 'Allowed'),
  row(consul('intention match {service}'), '{source}'),
  row(consul('intention create {service} {fresh}'), 'Created', {
    after: [del('/v1/config/service-intentions/{fresh}')],
  }),
  row(consul('intention delete {fresh} {service}'), 'deleted', { before: [createIntention] }),
  row(consul('connect ca get-config'), '"consul"'),
  row(consul('connect ca set-config -config-file=ca.json', { 'ca.json': caConfig }), 'updated'),
  row(consul('connect envoy -bootstrap -proxy-id=local-proxy -grpc-addr={serverGrpc}'), '"local_agent"'),
  row(consul('connect expose -ingress-gateway={fresh} -service={fresh} -port=8443'), '{fresh}', {
    after: ['ingress-gateway', 'service-intentions'].map((kind) => del(`/v1/config/${kind}/{fresh}`)),
  }),
  row(consul('peering list'), 'east'),
  row(consul('peering read -name=east'), 'east'),
  row(consul('peering generate-token -name={fresh}'), 'ey', { after: [deletePeering] }),
  row(consul('peering delete -name={fresh}'), '{fresh}', { before: [createPeering] }),
  row(consul('services export -name={fresh} -consumer-peers=east'), '{fresh}', { after: [exportOne] }),

  own(
    read('/v1/exported-services', '"svc-0"', { write: exportOne }),
    read('/v1/imported-services', ''),
    row(consul('connect ca roots'), 'BEGIN CERTIFICATE'),
    row(consul('peering exported-services -name=east'), ''),
    row(consul('services exported-services'), 'svc-0'),
    row(consul('services imported-services'), ''),
  ),
].flat()
