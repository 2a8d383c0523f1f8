/** A small mesh, built in steps, and the topology queries that follow each step. */

export interface Step {
  does: string
  /** Config entries, catalog registrations and deregistrations are applied in this order. */
  entries?: object[]
  register?: object[]
  deregister?: object[]
  drop?: string[]
}

const SERVICES = [
  ...['web', 'api', 'db', 'legacy', 'old', 'spare', 'native', 'free', 'mixed', 'outside', 'ghost', 'consul', 'gate'],
]

export const QUERIES: string[] = [
  ...SERVICES.map((name) => `${name}?kind=`),
  ...['gate?kind=ingress-gateway', 'nobody?kind=ingress-gateway'],
  // These are rejected.
  ...['web', 'web?kind=mesh-gateway', '?kind='],
]

function instance(Node: string, Service: Record<string, unknown>, status = 'passing'): object {
  const ID = Service.ID ?? Service.Service
  const Check = { CheckID: `${String(ID)} up`, Name: 'up', Status: status, ServiceID: ID }
  return { Node, Address: `10.0.0.${Node.length}`, Service, Checks: [Check] }
}

function proxied(Node: string, name: string, upstreams: string[], extra: object = {}, status?: string): object {
  const Upstreams = upstreams.map((each, i) => {
    const [DestinationName, DestinationType = 'service'] = each.split(':')
    return { DestinationName, DestinationType, LocalBindPort: 9000 + i }
  })
  const proxy = { DestinationServiceName: name, Upstreams, ...extra }
  const head = { Service: `${name}-sidecar-proxy`, Kind: 'connect-proxy', Port: 21000 }
  return instance(Node, { ...head, Proxy: proxy }, status)
}

const Sources = (...sources: [Name: string, Action: string][]) => sources.map(([Name, Action]) => ({ Name, Action }))
const Intentions = (Name: string, ...sources: [string, string][]) => ({
  Kind: 'service-intentions',
  Name,
  Sources: Sources(...sources),
})

export const STEPS: Step[] = [
  {
    does: 'services with proxies that name their upstreams',
    register: [
      instance('a', { Service: 'web', Tags: ['v2', 'v1'], Meta: { 'external-source': 'nomad' } }),
      proxied('a', 'web', ['api', 'db', 'old', 'ghost', 'some-query:prepared_query']),
      instance('a', { Service: 'api' }),
      instance('bb', { Service: 'api' }, 'warning'),
      proxied('bb', 'api', ['db'], {}, 'critical'),
      instance('bb', { Service: 'db' }, 'critical'),
      proxied('bb', 'db', []),
      instance('a', { Service: 'legacy' }),
      proxied('a', 'legacy', ['old']),
    ],
  },
  {
    does: 'protocols, and entries that lead elsewhere',
    entries: [
      { Kind: 'service-defaults', Name: 'web', Protocol: 'http' },
      { Kind: 'service-defaults', Name: 'old', Protocol: 'http' },
      { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
      { Kind: 'service-defaults', Name: 'spare', Protocol: 'http' },
      { Kind: 'service-resolver', Name: 'old', Redirect: { Service: 'api' } },
      { Kind: 'service-resolver', Name: 'api', Failover: { '*': { Service: 'spare' } } },
    ],
  },
  {
    does: 'a gateway into the mesh',
    entries: [
      {
        Kind: 'ingress-gateway',
        Name: 'gate',
        Listeners: [
          { Port: 8080, Protocol: 'http', Services: [{ Name: 'web', Hosts: ['web.test'] }, { Name: 'old' }] },
        ],
      },
    ],
    register: [instance('a', { Service: 'gate', Kind: 'ingress-gateway', Port: 8443 })],
  },
  {
    does: 'services that may call any other',
    register: [
      instance('a', { Service: 'native', Port: 80, Connect: { Native: true } }),
      instance('a', { Service: 'free' }),
      proxied('a', 'free', ['web'], { Mode: 'transparent' }),
      instance('a', { Service: 'mixed' }),
      proxied('a', 'mixed', [], { Mode: 'transparent' }),
      proxied('bb', 'mixed', []),
    ],
  },
  {
    does: 'intentions',
    entries: [
      Intentions('db', ['web', 'deny'], ['free', 'allow'], ['*', 'deny']),
      Intentions('*', ['native', 'deny']),
      {
        Kind: 'service-intentions',
        Name: 'api',
        Meta: { 'external-source': 'kubernetes' },
        Sources: [{ Name: 'web', Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/' } }] }],
      },
    ],
  },
  {
    does: 'a gateway out of the mesh',
    entries: [{ Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'outside' }] }],
    register: [
      instance('a', { Service: 'outside' }),
      instance('a', { Service: 'exit', Kind: 'terminating-gateway', Port: 8444 }),
      proxied('a', 'legacy', ['outside', 'old']),
    ],
  },
  {
    does: 'proxies and services leave',
    deregister: [
      { Node: 'a', ServiceID: 'legacy-sidecar-proxy' },
      { Node: 'a', ServiceID: 'mixed-sidecar-proxy' },
      { Node: 'bb', ServiceID: 'db' },
    ],
    drop: ['service-resolver/old'],
  },
]
