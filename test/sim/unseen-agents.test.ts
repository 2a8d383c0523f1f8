/** An agent can sync over RPC while the leader's gossip does not know it. Its death must still take it out of DNS. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Node as CatalogNode, RegisterRequest } from '../../src/model/catalog/catalog.ts'
import { sentBy } from '../../src/model/catalog/sender.ts'
import { aService } from '../support/cluster.ts'
import { Datacenter, runIn } from './agents/datacenter.ts'
import { bodyOf, Machine } from './agents/machine.ts'
import { BOUNDS_MS } from './walk/bounds.ts'

const SHARED = {
  acl: { enabled: false },
  connect: { enabled: false },
  retry_join: ['192.0.2.1'],
  ports: { grpc_tls: -1 },
}
const SERF_PORT = 8301

test('an agent that syncs with a rebuilt server and dies before it joins leaves DNS, and a copy of its node stays', () =>
  runIn(new Datacenter(1, { shared: SHARED }), async (dc) => {
    await dc.sleep(5000)
    const { Node } = await dc.json<{ Node: Record<string, unknown> }>('GET /v1/catalog/node/client')
    // A server refuses an agent with another cluster ID. This one has none, like those of Consul.
    const lost = dc.add('lost', { server: true, bootstrap_expect: 3, retry_join: [] })
    const agent = dc.add('agent', { retry_join: [lost.ip], services: [{ name: 'web', port: 80 }] })
    for (const machine of [lost, agent]) await machine.start()
    await dc.sleep(5000)
    lost.crash()
    await dc.sleep(60_000)
    const settings = { ...SHARED, node_name: 'lost', bind_addr: lost.ip, server: true, bootstrap: true, retry_join: [] }
    const at = new Machine(dc.network, 7000, settings, () => {})
    const count = async (name: string) => (await dc.resolve(`${name}.consul`, at, 2000))?.length
    dc.machines.push(at)
    dc.network.faults.add({ from: [agent], to: [at], port: SERF_PORT, loss: 1 })
    await at.start()
    await dc.until('the sync', async () => (await count('web.service')) === 1)
    agent.crash()
    const diedAt = dc.world.now
    assert.doesNotMatch(await dc.send('GET /v1/agent/members', '', { at }), /"agent"/)
    const ID = '11111111-1111-1111-1111-111111111111'
    const { Address, TaggedAddresses, Meta } = Node
    const copy = { ID, Node: 'copy', Address, TaggedAddresses, NodeMeta: Meta, Service: { Service: 'copied' } }
    assert.equal(await dc.send('PUT /v1/catalog/register', copy, { at }), '200 true')

    await dc.until('the end of the instance', async () => (await count('web.service')) === 0)
    assert.ok(dc.world.now - diedAt <= BOUNDS_MS.failure, `${dc.world.now - diedAt} ms`)
    await dc.sleep(120_000)
    assert.deepEqual([await count('agent.node'), await count('copied.service')], [0, 1])
    assert.equal(await dc.send('GET /v1/health/node/copy', '', { at }), '200 []')
  }))

test("no way to copy an agent's node without its serfHealth gives the copy an agent", () =>
  runIn(new Datacenter(3, { shared: SHARED }), async (dc) => {
    await dc.sleep(5000)
    const { Node: original } = await dc.json<{ Node: CatalogNode }>('GET /v1/catalog/node/client')
    const leader = await dc.leader()
    const follower = dc.servers.find((server) => server !== leader)!
    const register = async (body: object, at = dc.client) =>
      assert.equal(await dc.send('PUT /v1/catalog/register', body, { at }), '200 true')
    const ways: Record<string, (copy: RegisterRequest) => Promise<unknown>> = {
      client: (copy) => register(copy),
      follower: (copy) => register(copy, follower),
      leader: (copy) => register(copy, leader),
      forged: (copy) => register({ ...copy, ...sentBy('own-agent') }),
      // The RPC with which an agent of Consul forwards the request.
      older: (copy) => dc.client.call('Catalog.Register', { ...copy, Datacenter: 'dc1' }),
      async txn(copy) {
        await dc.json('PUT /v1/txn', [{ Node: { Verb: 'set', Node: { ...original, ID: copy.ID, Node: copy.Node } } }])
        await register(copy)
      },
    }
    const { Address, TaggedAddresses, Meta: NodeMeta } = original
    for (const [at, [Node, send]] of Object.entries(ways).entries()) {
      const node = {
        ID: `11111111-1111-1111-1111-11111111111${at}`,
        Node: `by-${Node}`,
        Address,
        TaggedAddresses,
        NodeMeta,
      }
      await send({ ...node, Service: aService({ ID: 'first', Service: 'copied' }) })
      await send({ ...node, Service: aService({ ID: 'second', Service: 'copied' }), SkipNodeUpdate: true })
    }
    const assertUntouched = async () => {
      await dc.sleep(125_000)
      const instances = await dc.json<{ Checks: unknown[] }[]>('GET /v1/health/service/copied')
      assert.equal(instances.filter(({ Checks }) => Checks.length === 0).length, 2 * Object.keys(ways).length)
    }
    await assertUntouched()
    const body = await bodyOf(await leader.request('/v1/snapshot'))
    assert.equal((await leader.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
    leader.crash()
    await assertUntouched()
  }))
