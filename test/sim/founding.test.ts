/** When servers with empty logs found a cluster, and how prepared ones recover it. The walk judges lookups meanwhile. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLUSTER_TAG, DATA_TAG } from '../../src/model/cluster/identity.ts'
import { sampled } from '../support/gate.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const ADDRESSES = ['192.0.2.1', '192.0.2.2', '192.0.2.3', '192.0.2.4']

class Site extends Datacenter {
  constructor(size: number) {
    super(size, { shared: { connect: { enabled: false }, retry_join: ADDRESSES } })
  }

  /** A server with an empty disk, at the address of a lost one. */
  successor({ name, ip }: Machine, settings: object = { bootstrap_expect: 3 }): Machine {
    return this.add(name, { server: true, bind_addr: ip, ...settings })
  }

  async saveWith(value: string): Promise<Buffer> {
    assert.equal(await this.send('PUT /v1/kv/kept', value), '200 true')
    return bodyOf(await this.client.request('/v1/snapshot', { headers: { 'x-consul-token': ROOT } }))
  }

  loseServers(): void {
    for (const server of this.servers) server.powerOff()
  }

  /** Fails at any answer from another state. */
  async serves(value: string, ...machines: Machine[]): Promise<void> {
    const hasValue = async (at: Machine) => {
      const response = await this.send('GET /v1/kv/kept?raw&stale', '', { at })
      assert.match(response, new RegExp(`^(5|200 ${value}$)`))
      return response.startsWith('200')
    }
    await Promise.all(machines.map((at) => this.until(`the key at ${at.name}`, () => hasValue(at))))
  }

  async assertNoCluster(...machines: Machine[]): Promise<void> {
    await this.sleep(70_000)
    for (const at of machines) assert.equal(await this.send('GET /v1/status/leader', '', { at }), '200 ""')
  }

  async tagsOf(at: Machine): Promise<Record<string, string>> {
    return JSON.parse((await this.send('GET /v1/agent/self', '', { at })).slice(4)).Member.Tags
  }

  async indexOfWrite(): Promise<number> {
    await this.until('a write', async () => (await this.send('PUT /v1/kv/now', `${this.world.now}`)) === '200 true')
    return (await this.json<{ ModifyIndex: number }[]>('GET /v1/kv/now'))[0]!.ModifyIndex
  }
}

const startAll = (machines: Machine[]) => Promise.all(machines.map((each) => each.start()))

/** Replaces all servers with a prepared one, whose only join address does not resolve, and one that joins it. */
async function joinWithoutDns(site: Site): Promise<Machine[]> {
  const archive = await site.saveWith('a')
  for (const machine of site.machines) machine.powerOff()
  site.network.names.set('servers.test', [])
  const prepared = site.successor(site.servers[0]!, { retry_join: ['servers.test'] })
  const empty = site.successor(site.servers[1]!, { retry_join: [prepared.ip] })
  await prepared.prepare(archive)
  await prepared.start()
  await empty.start()
  return [prepared, empty]
}

const SCENARIOS = {
  'a wiped server in bootstrap mode joins its living cluster': () =>
    runIn(new Site(3), async (site) => {
      await site.saveWith('a')
      // The followers learn of the commit.
      await site.sleep(1000)
      site.servers[0]!.crash()
      const wiped = site.successor(site.servers[0]!, { bootstrap: true })
      await wiped.start()
      await site.serves('a', wiped)
    }),

  'a server in bootstrap mode founds a cluster although its join addresses are silent': () =>
    runIn(new Site(1), async (site) => {
      for (const machine of site.machines) machine.powerOff()
      const at = site.add('new', { server: true, bootstrap: true })
      await at.start()
      await site.sleep(17_000)
      assert.equal(await site.send('PUT /v1/kv/a', '', { at }), '200 true')
    }),

  'bootstrap_expect counts no lost server that a client agent still gossips': () =>
    runIn(new Site(3), async (site) => {
      site.loseServers()
      const fresh = ['n1', 'n2', 'n3'].map((name) => site.add(name, { server: true, bootstrap_expect: 3 }))
      await startAll(fresh.slice(0, 2))
      await site.assertNoCluster(...fresh.slice(0, 2))
      await fresh[2]!.start()
      await site.until('a write', async () => (await site.send('PUT /v1/kv/a', '', { at: fresh[0]! })) === '200 true')
      assert.deepEqual(
        await fresh[0]!.call('Status.Peers', {}),
        fresh.map(({ ip }) => `${ip}:8300`),
      )
    }),

  'servers prepared from one file give one new cluster with the old data, also with the old node IDs': () =>
    runIn(new Site(3), async (site) => {
      const archive = await site.saveWith('a')
      const before = await Promise.all(site.servers.map((each) => site.tagsOf(each)))
      const lostIndex = await site.indexOfWrite()
      site.loseServers()
      const fresh = site.servers.map((each, i) => site.successor(each, { bootstrap_expect: 3, node_id: before[i]!.id }))
      for (const server of fresh) await server.prepare(archive)
      await startAll(fresh)
      await site.serves('a', ...fresh)
      assert.ok((await site.indexOfWrite()) > lostIndex + 1000)
      await site.sleep(5000)
      for (const server of fresh) server.crash()
      await startAll(fresh)
      await site.serves('a', ...fresh)
      const after = await Promise.all(fresh.map((each) => site.tagsOf(each)))
      assert.equal(new Set(after.map((tags) => tags[CLUSTER_TAG] ?? assert.fail('no cluster ID'))).size, 1)
      assert.notEqual(after[0]![CLUSTER_TAG], before[0]![CLUSTER_TAG])
      assert.equal(after[0]![DATA_TAG], before[0]![DATA_TAG])
    }),

  'prepared servers without bootstrap_expect wait for a majority of their join addresses': () =>
    runIn(new Site(3), async (site) => {
      const archive = await site.saveWith('a')
      for (const machine of site.machines) machine.powerOff()
      const retry_join = site.servers.map(({ ip }) => ip)
      const fresh = site.servers.slice(0, 2).map((each) => site.successor(each, { retry_join }))
      for (const server of fresh) await server.prepare(archive)
      await fresh[0]!.start()
      await site.assertNoCluster(fresh[0]!)
      await fresh[1]!.start()
      await site.serves('a', ...fresh)
    }),

  'prepared servers behind one DNS name wait for a majority of its addresses': () =>
    runIn(new Site(4), async (site) => {
      const archive = await site.saveWith('a')
      for (const machine of site.machines) machine.powerOff()
      // A second address family is not a second server.
      const addresses = site.servers.flatMap(({ ip }, at) => [ip, `2001:db8::${at + 1}`])
      site.network.names.set('servers.test', addresses)
      const fresh = site.servers.slice(0, 3).map((each) => site.successor(each, { retry_join: ['servers.test'] }))
      for (const server of fresh) await server.prepare(archive)
      await startAll(fresh.slice(0, 2))
      await site.assertNoCluster(...fresh.slice(0, 2))
      await fresh[2]!.start()
      await site.serves('a', ...fresh)
    }),

  'a prepared server does not count a DNS name as one server because its lookup fails for a while': () =>
    runIn(new Site(4), async (site) => {
      const pair = await joinWithoutDns(site)
      await site.sleep(20_000)
      site.network.names.set(
        'servers.test',
        site.servers.map(({ ip }) => ip),
      )
      await site.assertNoCluster(...pair)
    }),

  'a prepared server that another has joined founds a cluster although its DNS name is gone': () =>
    runIn(new Site(4), async (site) => {
      const pair = await joinWithoutDns(site)
      await site.sleep(30_000)
      await site.serves('a', ...pair)
    }),

  'a server in bootstrap mode whose only join address is its own name does not search': () =>
    runIn(new Site(1), async (site) => {
      for (const machine of site.machines) machine.powerOff()
      const at = site.add('new', { server: true, bootstrap: true, retry_join: ['self.test'] })
      site.network.names.set('self.test', [at.ip])
      await at.start()
      await site.sleep(1000)
      assert.equal(await site.send('GET /v1/status/peers', '', { at }), `200 ["${at.ip}:8300"]`)
    }),

  'a wiped server in bootstrap mode joins its living cluster by a name that resolves late': () =>
    runIn(new Site(3), async (site) => {
      await site.saveWith('a')
      await site.sleep(1000)
      site.servers[0]!.crash()
      site.network.names.set('servers.test', [])
      const wiped = site.add('new', {
        server: true,
        bootstrap: true,
        retry_join: ['servers.test'],
        bind_addr: '192.0.2.99',
      })
      await wiped.start()
      await site.sleep(8000)
      site.network.names.set('servers.test', [site.servers[1]!.ip])
      await site.serves('a', wiped)
    }),

  'a prepared server counts neither its own name, nor a name beside its address': () =>
    runIn(new Site(3), async (site) => {
      const archive = await site.saveWith('a')
      for (const machine of site.machines) machine.powerOff()
      for (const { name, ip } of site.servers) site.network.names.set(`${name}.test`, [ip])
      const retry_join = site.servers.flatMap(({ name, ip }) => [`${name}.test`, ip])
      const fresh = site.servers.slice(0, 2).map((each) => site.successor(each, { retry_join }))
      for (const server of fresh) await server.prepare(archive)
      await fresh[0]!.start()
      await site.assertNoCluster(fresh[0]!)
      await fresh[1]!.start()
      await site.serves('a', ...fresh)
    }),

  'a new leader does not prolong the health of a node that was lost with the servers': () =>
    runIn(new Site(3), async (site) => {
      const path = `GET /v1/health/node/${site.client.name}`
      await site.until('its registration', async () => /passing/.test(await site.send(path)))
      const archive = await site.saveWith('a')
      for (const machine of site.machines) machine.powerOff()
      const fresh = site.servers.map((each) => site.successor(each))
      await fresh[0]!.prepare(archive)
      await startAll(fresh)
      await site.serves('a', ...fresh)
      const at = fresh[0]!
      await site.sleep(45_000)
      assert.match(await site.send('POST /v1/operator/raft/transfer-leader', '', { at }), /^200/)
      await site.sleep(3_000)
      assert.match(await site.send(path, '', { at }), /passing/)
      await site.sleep(17_000)
      assert.match(await site.send(path, '', { at }), /critical/)
    }),

  'servers prepared from different files serve nothing, and empty ones found nothing beside them': () =>
    runIn(new Site(1), async (site) => {
      const [older, newer] = [await site.saveWith('a'), await site.saveWith('b')]
      site.loseServers()
      const add = (name: string) => site.add(name, { server: true, bootstrap_expect: 3 })
      const [wrong, right, empty] = [add('wrong'), add('right'), ['e1', 'e2', 'e3'].map(add)]
      await wrong.prepare(older)
      await right.prepare(newer)
      await startAll([wrong, right, ...empty])
      await site.assertNoCluster(wrong, right, ...empty)
      assert.match(site.errors.join('\n'), /^right .*prepared from another snapshot.*servers=wrong/m)
      wrong.crash()
      await site.serves('b', right, ...empty)
      // Its seed survives the refusal.
      for (const _ of [1, 2]) {
        await wrong.start()
        await assert.rejects(wrong.ended!, /already has a cluster with other data/)
        wrong.crash()
      }
    }),

  'a founder that crashes during its first start still has the state, and a copy has a new data ID': () =>
    runIn(new Site(1), async (site) => {
      const archive = await site.saveWith('a')
      const before = await site.tagsOf(site.servers[0]!)
      for (const machine of site.machines) machine.crash()
      for (const crashAfterMs of [0, 100, 200, 300, 400, 500]) {
        const server = site.successor(site.servers[0]!, { retry_join: [] })
        await server.prepare(archive, { isCopy: true })
        server.disk.writeMs = 100
        await server.start()
        await site.sleep(crashAfterMs)
        server.crash()
        await server.start()
        await site.serves('a', server)
        assert.notEqual((await site.tagsOf(server))[DATA_TAG], before[DATA_TAG])
        server.crash()
      }
    }),
}

const IN_GATE = [
  'a wiped server in bootstrap mode joins its living cluster',
  'servers prepared from one file give one new cluster with the old data, also with the old node IDs',
] as const

for (const [name, scenario] of sampled(SCENARIOS, IN_GATE)) test(name, scenario)
