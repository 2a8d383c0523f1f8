/** The common ways to define a service with a default sidecar carry traffic through real Envoy. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import {
  type App,
  type Envoy,
  freePort,
  http,
  type Mesh,
  NO_ENVOY,
  type Service,
  startApp,
  startEnvoy,
  startMesh,
} from '../../support/envoy.ts'
import { startAgentProcess } from '../../support/process.ts'

describe('services with default sidecars', { skip: NO_ENVOY, concurrency: true }, () => {
  let mesh: Mesh
  let web: Service
  let onSocket: App | undefined

  before(async () => {
    mesh = await startMesh()
    const UpstreamConfig = {
      Defaults: { Limits: { MaxPendingRequests: 50 }, PassiveHealthCheck: { MaxFailures: 9 } },
    }
    await mesh.config({ Kind: 'service-defaults', Name: 'web', UpstreamConfig })
    await mesh.allow('web', '*')
    const Config = { limits: { max_connections: 7 }, passive_health_check: { interval: '3s', max_failures: 200 } }
    web = await mesh.service('web', { upstreams: [{ DestinationName: 'api', Config }, 'db'] })
  })
  after(async () => {
    await onSocket?.stop()
    await mesh?.stop()
  })

  /** The sidecar keeps its default checks, the first of which runs within 10 s. */
  async function start(Name: string, fields: object): Promise<void> {
    const token = await mesh.token({ services: [Name] })
    const definition = { Name, ...fields, Connect: { SidecarService: { Port: await freePort() } } }
    await mesh.client.must('PUT', '/v1/agent/service/register', definition, token)
    await mesh.envoy({ token, args: [`-sidecar-for=${Name}`] })
  }

  // Only Linux routes all of 127.0.0.0/8 by default.
  const Address = process.platform === 'linux' ? '127.0.0.5' : '::1'

  test('a service with an address', async () => {
    await start('api', { Address, Port: (await mesh.app('api')).port })
    await mesh.reaches(web.upstream('api'), 'api')
    const passing = await mesh.client.must<unknown[]>('GET', '/v1/health/connect/api?passing')
    assert.equal(passing.length, 1)
  })

  test('a service on a Unix socket', async () => {
    const SocketPath = join(mesh.folder, 'db.sock')
    onSocket = await startApp('db', 'http', SocketPath)
    await start('db', { SocketPath })
    await mesh.reaches(web.upstream('db'), 'db')
    assert.equal((await http(web.upstream('db'))).status, 200)
  })

  test("an upstream's own limits take precedence over the central ones", async () => {
    const clusters = await web.envoy.dump<{ cluster: Record<string, unknown> }>('dynamic_active_clusters')
    const { cluster } = clusters.find(({ cluster }) => String(cluster.name).startsWith('api.'))!
    assert.deepEqual(cluster.circuit_breakers, { thresholds: [{ max_connections: 7, max_pending_requests: 50 }] })
    assert.deepEqual(cluster.outlier_detection, { consecutive_5xx: 200, interval: '3s' })
  })
})

test('default deny holds in Envoy although ACLs are disabled', { skip: NO_ENVOY }, async (t) => {
  const agent = await startAgentProcess(['-dev', '-hcl=acl { default_policy = "deny" }'], { grpc: true })
  const app = await startApp('api')
  const envoys: Envoy[] = []
  t.after(async () => {
    await Promise.all([app, ...envoys].map((each) => each.stop()))
    await agent.kill()
  })
  const put = async (path: string, body: object) =>
    assert.equal((await agent.http('PUT', path, JSON.stringify(body))).status, 200)
  const LocalBindPort = await freePort()
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}`, CONSUL_GRPC_ADDR: `127.0.0.1:${agent.ports.grpc}` }
  await put('/v1/config', { Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  for (const [Name, Upstreams] of Object.entries({ api: [], web: [{ DestinationName: 'api', LocalBindPort }] })) {
    const SidecarService = { Port: await freePort(), Check: { TTL: '1h', Status: 'passing' }, Proxy: { Upstreams } }
    await put('/v1/agent/service/register', { Name, Port: app.port, Connect: { SidecarService } })
    envoys.push(await startEnvoy({ env, args: [`-sidecar-for=${Name}`] }))
    await envoys.at(-1)!.listening(SidecarService.Port)
  }
  const web = envoys[1]!
  await web.listening(LocalBindPort)
  await web.endpoints('api', 1)
  assert.equal((await http(LocalBindPort)).status, 403)
  await put('/v1/connect/intentions/exact?source=web&destination=api', { Action: 'allow' })
  await web.until('the intention', async () => (await http(LocalBindPort)).status === 200)
})
