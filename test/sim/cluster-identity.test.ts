/** Two clusters with one datacenter name stay apart, and no rightful member is refused. The walk has further cases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REFUSED_OTHER_CLUSTER } from '../../src/model/cluster/join-remedy.ts'
import { ALONE, Clusters } from './agents/clusters.ts'
import { runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

test('a moved client agent joins no clusters, and stays moved while its new servers are down', () =>
  runIn(new Clusters(3), async (dc) => {
    const other = await dc.startOther()
    await dc.sleep(5000)
    let moved = await dc.restart(dc.client, { retry_join: [other.ip] })
    await dc.sleep(60_000)
    await dc.assertKeys(dc.servers, 'writable')
    await dc.assertKeys([other, moved], 'other')
    assert.equal(await dc.alive(other), 'client other')
    other.powerOff()
    moved = await dc.restart(moved, { retry_join: [other.ip] })
    await dc.sleep(60_000)
    assert.equal(await dc.alive(dc.servers[0]!), 's1 s2 s3')
    assert.equal(await dc.alive(moved), 'client')
  }))

test("a leader does not replicate to another cluster's server at the address of a peer, and both are named", () =>
  runIn(new Clusters(3), async (dc) => {
    const other = await dc.start('other', ALONE)
    assert.equal(await dc.send('PUT /v1/kv/other', '', { at: other }), '200 true')
    await dc.sleep(2000)
    const warnings: unknown[] = []
    dc.onLog = (at, { message, fields }) => {
      if (at === other && message === REFUSED_OTHER_CLUSTER) warnings.push([fields.cluster_id, fields.other_cluster_id])
    }
    const leader = await dc.leader()
    const lost = dc.servers.find((server) => server !== leader)!
    lost.crash()
    other.crash()
    other.ip = lost.ip
    await other.start()
    await dc.sleep(30_000)
    assert.equal(await dc.leader(), leader)
    await dc.assertKeys([other], 'other')
    await dc.assertKeys([leader, dc.client], 'writable')
    assert.deepEqual(warnings[0], [await dc.idOf(other), await dc.idOf(leader)])
  }))

test('an empty server that joins both clusters ends up in one', () =>
  runIn(new Clusters(1), async (dc) => {
    const other = await dc.startOther()
    const bridge = await dc.start('bridge', { server: true, retry_join: [dc.servers[0]!.ip, other.ip] })
    await dc.sleep(60_000)
    const isOurs = (await dc.idOf(bridge)) === (await dc.idOf(dc.client))
    assert.deepEqual(
      [await dc.alive(dc.client), await dc.alive(other)],
      isOurs ? ['bridge client s1', 'other'] : ['client s1', 'bridge other'],
    )
    await dc.assertKeys([dc.client], 'writable')
    await dc.assertKeys([other], 'other')
    await dc.assertKeys([bridge], isOurs ? 'writable' : 'other')
  }))

test('client agents that have met another cluster do not defect to it during an outage', () =>
  runIn(new Clusters(1), async (dc) => {
    const [server] = dc.servers as [Machine]
    const other = await dc.startOther()
    const unconfigured = await dc.start('unconfigured', { retry_join: [] })
    await dc.send(`PUT /v1/agent/join/${server.ip}`, '', { at: unconfigured })
    assert.match(
      await dc.send(`PUT /v1/agent/join/${other.ip}`, '', { at: unconfigured }),
      /belongs to another cluster/,
    )
    await dc.restart(dc.client, { retry_join: [other.ip, server.ip] })
    await dc.sleep(5000)
    server.powerOff()
    await dc.sleep(150_000)
    assert.equal(await dc.alive(other), 'other')
  }))

for (const [place, isSameAddress] of [
  ['at the old address', true],
  ['that an operator joins to one of them', false],
] as const)
  test(`client agents without join addresses follow a rebuilt server ${place}`, () =>
    runIn(new Clusters(1), async (dc) => {
      const [lost] = dc.servers as [Machine]
      const second = await dc.start('second', {})
      await dc.sleep(2000)
      const clients = [await dc.restart(dc.client, {}), await dc.restart(second, {})]
      await dc.sleep(2000)
      lost.powerOff()
      await dc.sleep(60_000)
      const rebuilt = await dc.startOther('rebuilt', isSameAddress ? { bind_addr: lost.ip } : {})
      if (!isSameAddress) assert.equal(await dc.send(`PUT /v1/agent/join/${second.ip}`, '', { at: rebuilt }), '200')
      await dc.until('both have followed', async () => (await dc.alive(rebuilt)) === 'client rebuilt second')
      await dc.sleep(2000)
      await dc.assertKeys(clients, 'other')
    }))

for (const name of ['its old name', 'a new name'])
  test(`a read waits while its client agent follows a server that was rebuilt under ${name}`, () =>
    runIn(new Clusters(1), async (dc) => {
      const [lost] = dc.servers as [Machine]
      await dc.sleep(2000)
      const reads: Promise<string>[] = []
      dc.onLog = (at, { message }) => {
        if (message.endsWith(`EventMemberReap: ${lost.name}`)) reads.push(dc.send('GET /v1/kv/?keys', '', { at }))
      }
      lost.crash()
      const rebuilt = await dc.start(name === 'a new name' ? 'rebuilt' : lost.name, { ...ALONE, bind_addr: lost.ip })
      await dc.until('it has followed', async () => (await dc.alive(rebuilt)) === `client ${rebuilt.name}`)
      assert.deepEqual(await Promise.all(reads), ['200 []'])
    }))

test('a server of the lost cluster that returns harms neither the rebuilt one nor its client agent', () =>
  runIn(new Clusters(1), async (dc) => {
    const [lost] = dc.servers as [Machine]
    await dc.sleep(2000)
    lost.crash()
    const rebuilt = await dc.startOther('rebuilt', { bind_addr: lost.ip })
    await dc.until('it has followed', async () => (await dc.alive(rebuilt)) === 'client rebuilt')
    lost.ip = '192.0.2.99'
    await lost.start()
    await dc.sleep(60_000)
    await dc.assertKeys([rebuilt, dc.client], 'other')
    await dc.assertKeys([lost], 'writable')
  }))

test('servers that have lost their files find the same ID again', () =>
  runIn(new Clusters(3), async (dc) => {
    await dc.sleep(2000)
    const id = await dc.idOf(dc.client)
    assert.match(id!, /^[0-9a-f]{16}$/)
    for (const server of dc.servers) {
      server.crash()
      server.onHost = (host) => {
        const open = host.disk
        host.disk = async (...args) => {
          const disk = await open(...args)
          assert.ok(await disk.readFile('raft/identity.json'))
          await disk.removeFile('raft/identity.json')
          return disk
        }
      }
    }
    for (const server of dc.servers) await server.start()
    for (const server of dc.servers) await dc.until('the ID', async () => (await dc.idOf(server)) === id)
  }))

test('a cluster does not pull in a stranger at the address of a failed member', () =>
  runIn(new Clusters(1), async (dc) => {
    dc.client.crash()
    await dc.sleep(60_000)
    const stranger = await dc.start('stranger', {
      server: true,
      bootstrap_expect: 3,
      retry_join: [],
      bind_addr: dc.client.ip,
    })
    await dc.sleep(90_000)
    assert.equal(await dc.alive(stranger), 'stranger')
  }))

test('a client agent does not go back to the servers from before a recovery', () =>
  runIn(new Clusters(1), async (dc) => {
    const [lost] = dc.servers as [Machine]
    const spare = '192.0.2.99'
    const client = await dc.restart(dc.client, { retry_join: [lost.ip, spare] })
    await dc.sleep(15_000)
    const body = await bodyOf(await lost.request('/v1/snapshot'))
    lost.crash()
    const rebuilt = await dc.startOther('rebuilt', { bind_addr: spare })
    assert.equal((await rebuilt.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
    await dc.until('it has followed', async () => (await dc.alive(rebuilt)) === 'client rebuilt')
    const id = await dc.idOf(rebuilt)
    rebuilt.crash()
    await lost.start()
    await dc.sleep(90_000)
    assert.equal(await dc.idOf(client), id)
  }))
