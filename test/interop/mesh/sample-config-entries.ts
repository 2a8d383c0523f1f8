/** One config entry of every user-writable kind, in dependency order. */
import type { Pair } from '../../support/certificates.ts'

export type Fields = Record<string, unknown>
/** The `mesh` entry is a singleton and is written without a name. */
export type Entry = Fields & { Kind: string; Name?: string }

export function entriesOfAllKinds(certificate: Pair): Entry[] {
  const gate = { Kind: 'api-gateway', Name: 'gate' }
  return [
    {
      Kind: 'proxy-defaults',
      Name: 'global',
      Config: { protocol: 'http', n: 1, f: 1.5, l: [1, 'a'], m: { a: true } },
      MeshGateway: { Mode: 'local' },
      AccessLogs: { Enabled: true },
      Meta: { a: 'b' },
    },
    { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } },
    {
      Kind: 'service-defaults',
      Name: 'web',
      Protocol: 'http',
      MaxInboundConnections: 4,
      UpstreamConfig: { Overrides: [{ Name: 'api', Limits: { MaxConnections: 3 } }] },
    },
    { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
    { Kind: 'service-defaults', Name: 'far', Protocol: 'tcp', Destination: { Addresses: ['a.example'], Port: 443 } },
    {
      Kind: 'service-resolver',
      Name: 'api',
      DefaultSubset: 'v1',
      ConnectTimeout: '7s',
      Subsets: { v1: { Filter: 'Service.Meta.v == 1' }, v2: {} },
      LoadBalancer: { Policy: 'maglev' },
    },
    { Kind: 'service-splitter', Name: 'web', Splits: [{ Weight: 33.3 }, { Weight: 66.7, Service: 'api' }] },
    {
      Kind: 'service-router',
      Name: 'web',
      Routes: [{ Match: { HTTP: { PathPrefix: '/a' } }, Destination: { Service: 'api', RequestTimeout: '3s' } }],
    },
    { Kind: 'ingress-gateway', Name: 'in', Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name: '*' }] }] },
    { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'ext', SNI: 'ext.example' }] },
    {
      Kind: 'service-intentions',
      Name: 'web',
      Sources: [{ Name: 'api', Permissions: [{ Action: 'allow', HTTP: { PathExact: '/x' } }] }],
    },
    { Kind: 'inline-certificate', Name: 'paper', Certificate: certificate.cert, PrivateKey: certificate.key },
    { ...gate, Listeners: [{ Name: 'l', Port: 8443, Protocol: 'http' }] },
    {
      Kind: 'http-route',
      Name: 'way',
      Parents: [{ ...gate, SectionName: 'l' }],
      Rules: [{ Services: [{ Name: 'web' }] }],
    },
    { Kind: 'tcp-route', Name: 'road', Parents: [gate], Services: [{ Name: 'far' }] },
    {
      Kind: 'jwt-provider',
      Name: 'keys',
      Issuer: 'i',
      JSONWebKeySet: { Remote: { URI: 'https://127.0.0.1/x', FetchAsynchronously: true } },
    },
  ]
}
