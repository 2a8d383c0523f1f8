/** The xDS stream with real Envoy: agentless proxies, reconnection, rejected resources, and refusals. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { type AgentlessService, registerAgentless } from '../../support/envoy/agentless.ts'
import { freePort, type Mesh, type MeshAgent, NO_ENVOY, type Service, startMesh } from '../../support/envoy.ts'

describe('the xDS stream', { skip: NO_ENVOY }, () => {
  let mesh: Mesh
  let server: MeshAgent
  let api: Service

  before(async () => {
    mesh = await startMesh()
    server = mesh.servers[0]!
    await mesh.config({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
    await mesh.allow('*', 'api')
    api = await mesh.service('api')
  })
  after(() => mesh?.stop())

  const logged = (agent: MeshAgent, line: RegExp) =>
    mesh.until(`${agent.name} to log ${line}`, async () => line.test(agent.agent.output()))

  const runAgentless = async ({ node, proxyId }: AgentlessService, token: string) =>
    mesh.envoy({ agent: server, token, args: [`-node-name=${node}`, `-proxy-id=${proxyId}`], version: 'oldest' })

  test('a server configures an agentless proxy, and after its restart sends only what has changed', async () => {
    const web = await registerAgentless(mesh, 'web', 'api')
    const envoy = await runAgentless(web, await mesh.token({ services: ['web'] }))
    await envoy.listening(web.port, web.upstreamPort)
    await mesh.reaches(web.upstreamPort, 'api')
    const replaced = () => envoy.stat(/^(cluster_manager\.cluster|listener_manager\.listener)_(modified|removed)$/)
    const before = await replaced()
    const traffic = mesh.traffic(web.upstreamPort)

    await server.restart()
    const Checks = [{ CheckID: 'api2-sidecar-proxy-health', Name: 'health', TTL: '1h', Status: 'critical' }]
    const second = await mesh.service('api', { id: 'api2', sidecar: { Checks } })
    await second.setHealth('passing')
    await traffic.more(1, 'api2')
    assert.deepEqual((await traffic.stop()).failures, [])
    assert.equal(await replaced(), before)

    await second.setHealth('critical')
    await envoy.endpoints('api', 1)
  })

  test('Envoy keeps the previous version of a rejected resource, and still gets the others', async () => {
    const shop = await mesh.service('shop', { upstreams: ['api'], tolerate: /rejected/ })
    await mesh.reaches(shop.upstream('api'), 'api')
    const traffic = mesh.traffic(shop.upstream('api'))
    const otherPort = await freePort()
    const register = (Config: object) =>
      mesh.client.must('PUT', '/v1/agent/service/register', {
        Kind: 'connect-proxy',
        Name: shop.proxyId,
        Port: shop.port,
        Proxy: {
          DestinationServiceName: 'shop',
          LocalServicePort: shop.app.port,
          Upstreams: [
            { DestinationName: 'api', LocalBindPort: shop.upstream('api'), Config },
            { DestinationName: 'other', LocalBindPort: otherPort },
          ],
        },
      })
    // A filter without a name fails Envoy's validation, which discards the whole response.
    const name = `api:127.0.0.1:${shop.upstream('api')}`
    const address = { socket_address: { address: '127.0.0.1', port_value: shop.upstream('api') } }
    const invalid = { '@type': 'type.googleapis.com/envoy.config.listener.v3.Listener', name, address }
    await register({ envoy_listener_json: JSON.stringify({ ...invalid, filter_chains: [{ filters: [{}] }] }) })

    await logged(mesh.client, new RegExp(`rejected a resource.*service_id=${shop.proxyId}.*${name}.*validation failed`))
    await shop.envoy.listening(otherPort)
    await shop.envoy.endpoints('other', 0)
    await traffic.more()
    assert.deepEqual((await traffic.stop()).failures, [])
  })

  test('the stream ends when its token is deleted, and the proxy keeps serving', async () => {
    const cart = await mesh.service('cart', { upstreams: ['api'] })
    await mesh.reaches(cart.upstream('api'), 'api')
    const { AccessorID } = await server.must<{ AccessorID: string }>('GET', '/v1/acl/token/self', undefined, cart.token)
    await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
    await cart.envoy.until('the stream to end', async () =>
      /16, unauthenticated: .*ACL not found/.test(cart.envoy.output()),
    )
    await mesh.reaches(cart.upstream('api'), 'api')
  })

  test('a proxy waits while its service is deregistered, and follows the new registration', async () => {
    await mesh.client.must('PUT', `/v1/agent/service/deregister/${api.id}`)
    await logged(mesh.client, new RegExp(`proxy is not registered.*service_id=${api.proxyId}`))
    await api.envoy.listening(api.port)
    const again = await mesh.register('api', { token: api.token })
    await api.envoy.listening(again.port)
  })
})
