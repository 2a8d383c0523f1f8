/** Churn of nodes, services, checks, prepared queries and the mesh. */
import type { Churn } from './cycle.ts'

const ADDRESS = '192.0.2.250'
const COORDINATE = { Vec: Array(8).fill(0), Error: 1.5, Adjustment: 0, Height: 0.00001 }

const isEmpty = (list: unknown[]) => list.length === 0

export const externalNodes: Churn = async (cycle) => {
  const [Node, Service] = [cycle.name('external'), cycle.name('database')]
  const [ID, NodeMeta] = [cycle.uuid(), cycle.meta()]
  const register = (Status: string) =>
    cycle.call('PUT /v1/catalog/register', {
      ID,
      Node,
      Address: ADDRESS,
      NodeMeta,
      Service: { Service, Tags: [cycle.text(10, 60)], Meta: cycle.meta() },
      Checks: [
        { CheckID: Service, Name: Service, ServiceID: Service, Status, Output: cycle.text(10, 4000) },
        { CheckID: Node, Name: Node, Status: 'passing', Definition: { TTL: '60s' } },
      ],
    })
  await register('passing')
  await cycle.call('PUT /v1/coordinate/update', { Node, Coord: COORDINATE })
  await cycle.call(`PUT /v1/catalog/renew/${Node}?node=${Node}`)
  const filter = encodeURIComponent(`Node.Node matches "^${Node}"`)
  for (const path of [
    `health/service/${Service}`,
    `health/service/${Service}?filter=${filter}`,
    `catalog/node/${Node}`,
  ])
    await cycle.read(`/v1/${path}`)
  for (const name of [`${Service}.service`, `${Node}.node`, `${cycle.name('unknown')}.service`])
    await cycle.lookUp(`${name}.consul`)
  await register('critical')
  await cycle.call('PUT /v1/catalog/deregister', { Node })
}

/** With a sidecar, a virtual IP and a leaf certificate. */
export const localServices: Churn = async (cycle) => {
  const [Name, agent] = [cycle.name('web'), cycle.anyAgent()]
  const Upstreams = [{ DestinationName: cycle.name('upstream'), LocalBindPort: 9000 }]
  const service = {
    Name,
    Port: 80,
    Meta: cycle.meta(),
    Check: { TTL: '60s', DeregisterCriticalServiceAfter: '1h' },
    Connect: { SidecarService: { Proxy: { Upstreams }, Checks: [{ Name, AliasService: Name }] } },
  }
  await cycle.call('PUT /v1/agent/service/register', service, agent)
  await cycle.call(
    `PUT /v1/agent/check/update/service:${Name}`,
    { Status: 'passing', Output: cycle.text(9, 4000) },
    agent,
  )
  await cycle.until<unknown[]>(`/v1/health/connect/${Name}?passing`, (found) => found.length === 1)
  await cycle.call(`GET /v1/agent/connect/ca/leaf/${Name}`, '', agent)
  await cycle.call(`GET /v1/internal/ui/service-topology/${Name}?kind=`)
  await cycle.lookUp(`${Name}.virtual.consul`)
  await cycle.call(`PUT /v1/agent/service/maintenance/${Name}?enable=true`, '', agent)
  await cycle.call(`PUT /v1/agent/service/deregister/${Name}`, '', agent)
  await cycle.until(`/v1/catalog/service/${Name}`, isEmpty)
}

/** Its virtual IP is not freed by the removal of an instance. */
export const sidecarsWithoutService: Churn = async (cycle) => {
  const [Node, name] = [cycle.name('sidecar-node'), cycle.name('absent')]
  const Service = { Kind: 'connect-proxy', Service: `${name}-proxy`, Port: 80, Proxy: { DestinationServiceName: name } }
  await cycle.call('PUT /v1/catalog/register', { Node, Address: ADDRESS, Service })
  await cycle.call('PUT /v1/catalog/deregister', { Node })
}

export const preparedQueries: Churn = async (cycle) => {
  const Name = cycle.name('query')
  const Template = { Type: 'name_prefix_match', Regexp: `^${Name}-(.*)$` }
  const Service = { Service: `${Name}-\${match(1)}`, Tags: [cycle.text(10, 300)] }
  const { ID } = await cycle.call<{ ID: string }>('POST /v1/query', { Name, Template, Service })
  await cycle.call(`GET /v1/query/${Name}-a/execute`)
  await cycle.lookUp(`${Name}-b.query.consul`)
  await cycle.call(`DELETE /v1/query/${ID}`)
}

export const configEntries: Churn = async (cycle) => {
  const [Name, other, gateway] = [cycle.name('routed'), cycle.name('other'), cycle.name('gateway')]
  const Routes = [{ Match: { HTTP: { PathRegex: `/${Name}/.*` } }, Destination: { ServiceSubset: 'v1' } }]
  const parent = { Kind: 'api-gateway', Name: `${gateway}-api` }
  const entries = [
    { Kind: 'service-defaults', Name, Protocol: 'http', Meta: cycle.meta() },
    { Kind: 'service-resolver', Name, Subsets: { v1: { Filter: `Service.Meta.version == "${Name}"` } } },
    { Kind: 'service-splitter', Name, Splits: [{ Weight: 100, ServiceSubset: 'v1' }] },
    { Kind: 'service-router', Name, Routes },
    { Kind: 'service-intentions', Name, Sources: [{ Name: other, Action: 'allow', Description: cycle.text(9, 400) }] },
    { Kind: 'terminating-gateway', Name: `${gateway}-out`, Services: [{ Name: other }] },
    { Kind: 'ingress-gateway', Name: gateway, Listeners: [{ Port: 80, Protocol: 'http', Services: [{ Name }] }] },
    { ...parent, Listeners: [{ Name: 'http', Port: 80, Protocol: 'http' }] },
    { Kind: 'http-route', Name: cycle.name('route'), Parents: [parent], Rules: [{ Services: [{ Name }] }] },
  ]
  for (const entry of entries) await cycle.call('PUT /v1/config', entry)
  await cycle.read(`/v1/discovery-chain/${Name}`)
  await cycle.read(`/v1/connect/intentions/match?by=destination&name=${Name}`)
  await cycle.read(`/v1/catalog/gateway-services/${gateway}`)
  for (const entry of entries.toReversed()) await cycle.call(`DELETE /v1/config/${entry.Kind}/${entry.Name}`)
}

export const peerings: Churn = async (cycle) => {
  if (!cycle.cluster.isReal) return
  const PeerName = cycle.name('peer')
  await cycle.call('POST /v1/peering/token', { PeerName, Meta: cycle.meta() })
  const Services = [{ Name: cycle.name('exported'), Consumers: [{ Peer: PeerName }] }]
  await cycle.call('PUT /v1/config', { Kind: 'exported-services', Name: 'default', Services })
  await cycle.call('DELETE /v1/config/exported-services/default')
  await cycle.call(`DELETE /v1/peering/${PeerName}`)
  await cycle.untilGone(`/v1/peering/${PeerName}`)
}
