/** Registers services in the catalog only, on nodes without an agent, as Consul's controllers for Kubernetes do. */
import type { App } from './apps.ts'
import type { Mesh } from './mesh.ts'
import { freePort } from './proxy.ts'

export interface AgentlessService {
  readonly node: string
  readonly proxyId: string
  readonly app: App
  /** The port of the sidecar's public listener. */
  readonly port: number
  /** The local port of the upstream, if there is one. */
  readonly upstreamPort: number
  setHealth(status: 'passing' | 'critical'): Promise<void>
}

export async function registerAgentless(mesh: Mesh, name: string, upstream?: string): Promise<AgentlessService> {
  const [app, port, upstreamPort] = [await mesh.app(name), await freePort(), await freePort()]
  const node = `${name}-node`
  const proxyId = `${name}-sidecar-proxy`
  const register = (fields: object) =>
    mesh.client.must<void>('PUT', '/v1/catalog/register', { Node: node, Address: '127.0.0.1', ...fields })
  await register({ Service: { Service: name, Port: app.port } })
  await register({
    Service: {
      Kind: 'connect-proxy',
      Service: proxyId,
      Address: '127.0.0.1',
      Port: port,
      Proxy: {
        DestinationServiceName: name,
        DestinationServiceID: name,
        LocalServicePort: app.port,
        Upstreams: upstream === undefined ? [] : [{ DestinationName: upstream, LocalBindPort: upstreamPort }],
      },
    },
  })
  return {
    node,
    proxyId,
    app,
    port,
    upstreamPort,
    setHealth: (Status) => register({ Check: { CheckID: 'ready', Name: 'ready', ServiceID: proxyId, Status } }),
  }
}
