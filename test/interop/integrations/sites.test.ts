/**
 * Spring Cloud Consul and consul-template run in a secondary datacenter, with the manual's configuration, and follow a
 * failover and a replicated key. A client agent of Consul beside them follows only the key.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import { freePort, type Mesh, type MeshAgent, startMesh } from '../../support/envoy.ts'
import { SPRING_RELEASES } from '../../support/programs.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { consulTemplate } from './consul-template.ts'
import { type Consumer, eventually, type Integration } from './program.ts'
import { spring } from './spring.ts'

const INTEGRATIONS: Integration[] = [...SPRING_RELEASES.map(({ consul }) => spring(consul)), consulTemplate]
const KEY = 'config/shop/greeting'
const PRIMARY_PORT = 8001
const LOCAL_PORT = 8002

let mesh: Mesh
const running = new Map<Integration, Consumer>()

const register = (agent: MeshAgent, Port: number) =>
  agent.must('PUT', '/v1/agent/service/register', { Name: 'web', Port, Check: { TTL: '1h', Status: 'passing' } })
const setLocal = (status: 'pass' | 'fail') => mesh.dc2.client.must('PUT', `/v1/agent/check/${status}/service:web`)

function step(title: string, change: () => Promise<unknown>, port: number, greeting: string): void {
  suite(title, { concurrency: true }, () => {
    before(change)
    for (const integration of INTEGRATIONS) {
      test(integration.name, { skip: integration.skip }, async () => {
        const consumer = running.get(integration)!
        await eventually(consumer, consumer.instances, [port])
        await eventually(consumer, consumer.greeting!, greeting)
      })
    }
  })
}

suite('programs in a secondary datacenter', () => {
  before(async () => {
    const https = await freePort()
    mesh = await startMesh({ enrolled: true, secondary: { clientSettings: { ports: { https } } } })
    await register(mesh.client, PRIMARY_PORT)
    await register(mesh.dc2.client, LOCAL_PORT)
    await mesh.client.must('PUT', `/v1/kv/${KEY}`, 'hello')
    await mesh.client.must('PUT', '/v1/failover/web', { Datacenters: ['dc1', 'dc2'] })
    await mesh.client.must('PUT', '/v1/kv-replication/config/')
    await mesh.until('the copy', async () => (await mesh.dc2.client.request('GET', `/v1/kv/${KEY}`)).status === 200)
    const endpoint = { mesh, address: `127.0.0.1:${https}`, caFile: mesh.dc2.client.env.CONSUL_GRPC_CACERT! }
    for (const each of INTEGRATIONS) if (!each.skip) running.set(each, await each.start(endpoint))
  })
  after(async () => {
    await Promise.all([...running.values()].map((each) => each.stop()))
    await mesh?.stop()
  })

  step('start with the local instance and the copy', async () => {}, LOCAL_PORT, 'hello')
  step('follow a write in the primary', () => mesh.client.must('PUT', `/v1/kv/${KEY}`, 'hi'), LOCAL_PORT, 'hi')
  step('follow a failover', () => setLocal('fail'), PRIMARY_PORT, 'hi')
  step('follow the recovery', () => setLocal('pass'), LOCAL_PORT, 'hi')
})

test('a client agent of Consul reads copies, and does not fail over', { skip: NO_CONSUL_1_16 }, async (t) => {
  const mesh = await startMesh({ secondary: true })
  t.after(() => mesh.stop())
  const theirs = await mesh.dc2.addClient('theirs', '1.16.4')
  const passing = (agent: MeshAgent) => agent.must<unknown[]>('GET', '/v1/health/service/web?passing')
  await register(mesh.client, PRIMARY_PORT)
  await mesh.client.must('PUT', '/v1/failover/web', { Nearest: true })
  await mesh.client.must('PUT', '/v1/kv-replication/config/')
  await mesh.client.must('PUT', `/v1/kv/${KEY}`, 'hello')
  await mesh.until('the failover', async () => (await passing(mesh.dc2.client)).length === 1)
  await mesh.until('the copy', async () => (await theirs.request('GET', `/v1/kv/${KEY}?raw`)).body === 'hello')
  assert.deepEqual(await passing(theirs), [])
  assert.deepEqual((await queryDns(theirs.ports.dns, 'web.service.consul')).answers, [])
  assert.match((await theirs.request('PUT', `/v1/kv/${KEY}`, 'mine')).body, /dc1/)
})
