/** Drains with a real Envoy, Consul 1.16.4's client agents, and the way back to Consul. */

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { type CheckServiceNode, connect } from '../../../src/api/index.ts'
import { http, NO_ENVOY, startMesh } from '../../support/envoy.ts'
import { MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const timeout = 300_000
const clientOf = ({ ports }: SecuredAgent) => connect({ address: `http://127.0.0.1:${ports.http}`, token: MANAGEMENT })

const save = async (agent: SecuredAgent) => buffer((await clientOf(agent).snapshot.save()).archive)

for (const clientKind of ['ours', '1.16.4'] as const) {
  const skip = missing(clientKind) || NO_ENVOY
  test(`Envoy obeys a drain through the syncs and restarts of a client agent of ${clientKind}`, {
    skip,
    timeout,
  }, async (t) => {
    const mesh = await startMesh({ clientKind })
    t.after(() => mesh.stop())
    const owner = await mesh.addClient('owner', clientKind)
    const { drains, health, snapshot } = clientOf(mesh.servers[0]!)
    await mesh.allow('web', 'api')
    const [web, , api] = await Promise.all([
      mesh.service('web', { upstreams: ['api'] }),
      mesh.service('api', { id: 'api-1' }),
      mesh.service('api', { id: 'api-2', agent: owner }),
    ])
    await web.envoy.endpoints('api', 2)
    const { Drains } = await drains.start({ ServiceName: 'api', ServiceID: 'api-2', Reason: 'test' })
    const startedAt = performance.now()
    await web.envoy.endpoints('api', 1)
    t.diagnostic(`Envoy obeyed after ${Math.round(performance.now() - startedAt)} ms`)
    const ofOwner = async () => (await health.node(owner.name)).value.filter(({ Name }) => Name === 'Drain')

    async function expectDrained(): Promise<void> {
      await mesh.until('the instance and its sidecar are registered', async () => (await ofOwner()).length === 2)
      // After a restart, its own check could hide the loss of the drain.
      await api.setHealth('passing')
      for (const path of ['service', 'connect']) {
        const found = await mesh.client.must<CheckServiceNode[]>('GET', `/v1/health/${path}/api?passing&consistent`)
        assert.doesNotMatch(found.map(({ Service }) => Service.ID).join(), /api-2/)
      }
      await web.envoy.endpoints('api', 1)
      for (let n = 0; n < 10; n++) assert.doesNotMatch(JSON.stringify(await http(web.upstream('api'))), /api-2/)
    }

    // A full sync removes the stray check, and tries the same with those of the drain.
    const before = await ofOwner()
    const stray = { Node: owner.name, SkipNodeUpdate: true, Check: { Name: 'stray', Status: 'passing' } }
    await owner.must('PUT', '/v1/catalog/register', stray)
    await owner.restart()
    await mesh.until('a full sync', async () => !JSON.stringify(await health.node(owner.name)).includes('stray'))
    await expectDrained()
    assert.deepEqual(await ofOwner(), before)
    assert.doesNotMatch(owner.agent.output(), /Deregistering check failed/)
    assert.equal(
      /Deregistered check: check=_service_maintenance:drain/.test(owner.agent.output()),
      clientKind !== 'ours',
    )

    await owner.must('PUT', '/v1/agent/leave')
    await mesh.until('the node has left', async () => (await drains.list()).value[0]!.Registered === false)
    await owner.restart('SIGTERM')
    await expectDrained()

    const saved = await save(mesh.servers[0]!)
    await drains.stop(Drains[0]!.ID)
    await web.envoy.endpoints('api', 2)
    await snapshot.restore(Readable.from(saved))
    await expectDrained()
  })
}

test('a Consul server blocks new drains, follows a stop, and restores a snapshot with drains', {
  skip: missing('1.16.4'),
  timeout,
}, async (t) => {
  const cluster = secured()
  t.after(() => cluster.stop())
  const server = await cluster.start({ kind: 'ours', name: 'server', server: true })
  const { catalog, drains } = clientOf(server)
  await cluster.until('a leader', async () => {
    for (const Node of ['a', 'b', 'c'])
      await catalog.register({ Node, Address: '10.0.0.1', Service: { Service: 'web' } })
    return true
  })
  const { Drains } = await drains.start({ Node: 'a', Reason: 'test' })
  await drains.start({ Node: 'b', ServiceName: 'web', Reason: 'test' })
  const saved = await save(server)
  const finds = (agent: SecuredAgent, nodes: string) =>
    cluster.until(`${agent.name} finds ${nodes}`, async () => {
      const found = await agent.must<CheckServiceNode[]>('GET', '/v1/health/service/web?passing&stale')
      return found.map(({ Node }) => Node.Node).join() === nodes
    })

  await server.must('PUT', '/v1/operator/autopilot/configuration', { ServerStabilizationTime: '24h' })
  const old = await cluster.start({ kind: '1.16.4', name: 'old', server: true, expect: 0, lan: [server] })
  await cluster.until('the warning', async () => server.agent.output().includes('stored data uses drains'))
  await assert.rejects(
    drains.start({ Node: 'c', Reason: 'test', Force: true }),
    /drains cannot be used yet: server "old"/,
  )
  await drains.stop(Drains[0]!.ID)
  await finds(server, 'a,c')
  await cluster.until('Consul has the stop', async () => {
    const found = await old.must<CheckServiceNode[]>('GET', '/v1/health/service/web?passing&stale')
    return found.some(({ Node }) => Node.Node === 'a')
  })

  const alone = await cluster.start({ kind: '1.16.4', name: 'alone', server: true })
  await cluster.until('the restore', () =>
    clientOf(alone)
      .snapshot.restore(Readable.from(saved))
      .then(() => true),
  )
  await finds(alone, 'c')
})
