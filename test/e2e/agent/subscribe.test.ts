/** Streams of changes over real connections: what a server answers, and with what it ends them. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { recordedOpening } from '../../../src/wire/grpc/recorded.testing.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { aRegistration, aService } from '../../support/cluster.ts'
import { followHealth } from '../../support/health-subscriber.ts'
import { freePorts, type Ports } from '../../support/process.ts'
import { type Cluster, type Member, startCluster } from '../../support/servers.ts'

suite('streams of changes', { timeout: 120_000 }, () => {
  let cluster: Cluster
  before(async () => {
    cluster = await startCluster(3)
  })
  after(() => cluster.stop())

  const door = ({ address }: Member) => ({ host: '127.0.0.1', port: Number(address.split(':')[1]) })
  const register = async (Node: string, Service = 'web') =>
    (await cluster.leader()).call('Catalog.Register', aRegistration({ Node, Service: aService({ Service }) }))

  test('every server tells the same, from its own state', async () => {
    await cluster.leader()
    await register('a')
    const all = await Promise.all(cluster.members.map((member) => followHealth(door(member), 'web')))
    for (const each of all) await each.until('the first', ({ view }) => view?.has('a/web') === true)
    await register('b')
    for (const each of all) await each.until('the second', ({ view }) => view?.size === 2)
    assert.equal(new Set(all.map(({ index }) => index)).size, 1)
    for (const each of all) each.stop()
  })

  test('who comes back is told to begin anew, and never by a server that knows less', async () => {
    const leader = await cluster.leader()
    const follower = cluster.members.find((member) => member !== leader)!
    await follower.stop()
    await register('late')
    const known = await followHealth(door(leader), 'web')
    await known.until('what there is', ({ view }) => view !== undefined)
    known.stop()
    await follower.start()
    const again = await followHealth(door(follower), 'web', { Index: known.index })
    await again.until('what there is', ({ view }) => view !== undefined)
    assert.equal(again.events[0]?.NewSnapshotToFollow, true)
    assert.deepEqual([...again.view!.keys()].sort(), [...known.view!.keys()].sort())
    again.stop()
  })

  test('an index from another life of the cluster keeps nobody waiting', async () => {
    for (const member of cluster.members) {
      const peer = await followHealth(door(member), 'web', { Index: 1e9 })
      await peer.until('what there is', ({ view }) => view !== undefined)
      peer.stop()
    }
  })

  test('what cannot be served is refused by its reason', async () => {
    const status = async (asked: Parameters<typeof followHealth>[2], service = 'web') =>
      (await (await followHealth(door(cluster.members[0]!), service, asked)).ended)?.['grpc-status']
    assert.equal(await status({}, ''), '3')
    assert.equal(await status({ WildcardSubject: true }), '3')
    assert.equal(await status({ Topic: 9 }), '12')
    assert.equal(await status({ Datacenter: 'nowhere' }), '2')
  })

  test("a real client agent's own bytes are answered", async () => {
    const socket = connect(door(await cluster.leader()))
    socket.write(recordedOpening())
    let heard = Buffer.alloc(0)
    while (!heard.includes('late')) heard = Buffer.concat([heard, ((await once(socket, 'data')) as [Buffer])[0]])
    socket.destroy()
  })

  test('whoever speaks no HTTP/2 is cut off, and harms nobody', async () => {
    const to = door(await cluster.leader())
    const socket = connect(to)
    socket.on('error', () => {})
    socket.resume()
    socket.write(Buffer.concat([Uint8Array.of(8), Buffer.alloc(4096, 'x')]))
    await once(socket, 'close')
    const peer = await followHealth(to, 'web')
    await peer.until('what there is', ({ view }) => view !== undefined)
    peer.stop()
  })

  test('a server that stops says so', async () => {
    const leader = await cluster.leader()
    const member = cluster.members.find((each) => each !== leader)!
    const peer = await followHealth(door(member), 'web')
    await peer.until('what there is', ({ view }) => view !== undefined)
    await member.stop()
    assert.equal((await peer.ended)?.['grpc-status'], '2')
    await member.start()
  })
})

test('a server with rpc.enable_streaming off serves none', { timeout: 60_000 }, async () => {
  const cluster = await startCluster(1, { disk: false, settings: { rpc: { enable_streaming: false } } })
  const { address } = await cluster.leader()
  const { ended } = await followHealth({ host: '127.0.0.1', port: Number(address.split(':')[1]) }, 'web')
  const trailers = await ended
  await cluster.stop()
  assert.equal(trailers?.['grpc-status'], '12')
})

test('services of another datacenter are followed there', { timeout: 60_000 }, async () => {
  const [one, two] = [await freePorts(), await freePorts()]
  const start = ({ server, serfLan, serfWan }: Ports, datacenter: string, others: string[]) => {
    const ports = { http: -1, dns: -1, server, serf_lan: serfLan, serf_wan: serfWan }
    return startAgent({ config: { datacenter, node_name: datacenter, ports, retry_join_wan: others } })
  }
  const here = await start(one, 'dc1', [])
  const there = await start(two, 'dc2', [`127.0.0.1:${one.serfWan}`])
  try {
    await Promise.all([here.ready, there.ready])
    while ((await here.call('Catalog.ListDatacenters', {})).length < 2)
      await new Promise((done) => setTimeout(done, 20))
    const peer = await followHealth({ host: '127.0.0.1', port: one.server }, 'web', { Datacenter: 'dc2' })
    await peer.until('what there is', ({ view }) => view !== undefined)
    await there.call('Catalog.Register', aRegistration({ Node: 'far', Service: aService({ Service: 'web' }) }))
    await peer.until('the newcomer', ({ view }) => view!.has('far/web'))
    await there.stop()
    assert.equal((await peer.ended)?.['grpc-status'], '2')
  } finally {
    await Promise.all([here.stop(), there.stop()])
  }
})
