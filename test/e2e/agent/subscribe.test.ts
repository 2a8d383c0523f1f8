/** The streaming subscription endpoint over real connections: its events and final statuses. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { SERVICE_LIST } from '../../../src/model/catalog/subscribe.ts'
import { recordedOpening } from '../../../src/wire/grpc/recorded.testing.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { aRegistration, aService } from '../../support/cluster.ts'
import { subscribeHealth } from '../../support/health-subscriber.ts'
import { freePorts, type Ports } from '../../support/process.ts'
import { type Cluster, type Member, startCluster } from '../../support/servers.ts'

suite('subscriptions', { timeout: 120_000 }, () => {
  let cluster: Cluster
  before(async () => {
    cluster = await startCluster(3)
  })
  after(() => cluster.stop())

  const addressOf = ({ address }: Member) => ({ host: '127.0.0.1', port: Number(address.split(':')[1]) })
  const register = async (Node: string, Service = 'web') =>
    (await cluster.leader()).call('Catalog.Register', aRegistration({ Node, Service: aService({ Service }) }))

  test('every server streams the same events from its own state', async () => {
    await cluster.leader()
    await register('a')
    const all = await Promise.all(cluster.members.map((member) => subscribeHealth(addressOf(member), 'web')))
    for (const each of all) await each.until('the first instance', ({ view }) => view?.has('a/web') === true)
    await register('b')
    for (const each of all) await each.until('the second instance', ({ view }) => view?.size === 2)
    assert.equal(new Set(all.map(({ index }) => index)).size, 1)
    for (const each of all) each.stop()
  })

  test('a view resumes on a server that was behind, without a snapshot', async () => {
    const leader = await cluster.leader()
    const follower = cluster.members.find((member) => member !== leader)!
    await follower.stop()
    await register('late')
    const known = await subscribeHealth(addressOf(leader), 'web')
    await known.until('the snapshot', ({ view }) => view !== undefined)
    known.stop()
    await follower.start()
    const again = await subscribeHealth(addressOf(follower), 'web', { Index: known.index })
    await again.until('the confirmation', ({ events }) => events.length > 0)
    await register('later')
    await again.until('the change', ({ index }) => index > known.index)
    assert.deepEqual([again.events.length, again.events[0]?.Index], [2, known.index])
    assert.deepEqual([...again.view!.keys()], ['later/web'])
    again.stop()
  })

  test('an index from a previous incarnation of the cluster does not block the subscriber', async () => {
    for (const member of cluster.members) {
      const peer = await subscribeHealth(addressOf(member), 'web', { Index: 1e9 })
      await peer.until('the snapshot', ({ view }) => view !== undefined)
      peer.stop()
    }
  })

  test('the names of the services are streamed too', async () => {
    const request = { Topic: SERVICE_LIST, WildcardSubject: true, NamedSubject: null }
    const names = await subscribeHealth(addressOf(cluster.members[0]!), '', request)
    await names.until('the snapshot', ({ view }) => view !== undefined)
    await register('a', 'a-new-name')
    await names.until('the new name', ({ messages }) => Buffer.concat(messages).includes('a-new-name'))
    names.stop()
  })

  test('invalid subscriptions fail with the matching gRPC status', async () => {
    const status = async (request: Parameters<typeof subscribeHealth>[2], service = 'web') =>
      (await (await subscribeHealth(addressOf(cluster.members[0]!), service, request)).ended)?.['grpc-status']
    assert.equal(await status({}, ''), '3')
    assert.equal(await status({ WildcardSubject: true }), '3')
    assert.equal(await status({ Topic: 17 }), '12')
    assert.equal(await status({ Datacenter: 'nowhere' }), '2')
  })

  test('a request recorded from a Consul client agent is served', async () => {
    const socket = connect(addressOf(await cluster.leader()))
    socket.write(recordedOpening())
    let received = Buffer.alloc(0)
    while (!received.includes('late'))
      received = Buffer.concat([received, ((await once(socket, 'data')) as [Buffer])[0]])
    socket.destroy()
  })

  test('a peer that does not speak HTTP/2 is disconnected without affecting others', async () => {
    const to = addressOf(await cluster.leader())
    const socket = connect(to)
    socket.on('error', () => {})
    socket.resume()
    socket.write(Buffer.concat([Uint8Array.of(8), Buffer.alloc(4096, 'x')]))
    await once(socket, 'close')
    const peer = await subscribeHealth(to, 'web')
    await peer.until('the snapshot', ({ view }) => view !== undefined)
    peer.stop()
  })

  test('a stopping server ends its streams with a status', async () => {
    const leader = await cluster.leader()
    const member = cluster.members.find((each) => each !== leader)!
    const peer = await subscribeHealth(addressOf(member), 'web')
    await peer.until('the snapshot', ({ view }) => view !== undefined)
    await member.stop()
    assert.equal((await peer.ended)?.['grpc-status'], '2')
    await member.start()
  })
})

test('a server with rpc.enable_streaming off rejects subscriptions', { timeout: 60_000 }, async () => {
  const cluster = await startCluster(1, { disk: false, settings: { rpc: { enable_streaming: false } } })
  const { address } = await cluster.leader()
  const { ended } = await subscribeHealth({ host: '127.0.0.1', port: Number(address.split(':')[1]) }, 'web')
  const trailers = await ended
  await cluster.stop()
  assert.equal(trailers?.['grpc-status'], '12')
})

test('subscriptions for another datacenter are forwarded', { timeout: 60_000 }, async () => {
  const [one, two] = [await freePorts(), await freePorts()]
  const start = ({ server, serfLan, serfWan }: Ports, datacenter: string, others: string[]) => {
    const ports = { http: -1, dns: -1, server, serf_lan: serfLan, serf_wan: serfWan }
    return startAgent({ config: { datacenter, node_name: datacenter, ports, retry_join_wan: others } })
  }
  const local = await start(one, 'dc1', [])
  const remote = await start(two, 'dc2', [`127.0.0.1:${one.serfWan}`])
  try {
    await Promise.all([local.ready, remote.ready])
    while ((await local.call('Catalog.ListDatacenters', {})).length < 2)
      await new Promise((done) => setTimeout(done, 20))
    const peer = await subscribeHealth({ host: '127.0.0.1', port: one.server }, 'web', { Datacenter: 'dc2' })
    await peer.until('the snapshot', ({ view }) => view !== undefined)
    await remote.call('Catalog.Register', aRegistration({ Node: 'far', Service: aService({ Service: 'web' }) }))
    await peer.until('the new instance', ({ view }) => view!.has('far/web'))
    await remote.stop()
    assert.equal((await peer.ended)?.['grpc-status'], '2')
  } finally {
    await Promise.all([local.stop(), remote.stop()])
  }
})
