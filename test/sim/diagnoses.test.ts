/** Troubles that are easily missed or mistaken, and what `consul status`, `consul doctor` and the web UI learn of them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { UiService } from '../../src/api/index.ts'
import { readStatus } from '../../src/tools/doctor/status/status.ts'
import { sampled } from '../support/gate.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { clientOf, runDoctor, type Send, withoutTimeouts } from './agents/doctor.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

class Site extends Datacenter {
  constructor(size = 1) {
    super(size, { shared: { connect: { enabled: false }, acl: { enabled: false } } })
  }

  /** The verdict, and the unhealthy servers. */
  async status(at: Machine): Promise<string> {
    const { Status, Servers } = await readStatus(withoutTimeouts(clientOf(sender(at))), true, 0)
    return [Status, ...(Servers?.Unhealthy ?? []).map(({ Name, Problem }) => `${Name}: ${Problem}`)].join('; ')
  }

  /** One line for each finding. The agents are insecure on purpose. */
  async findings(at = this.client): Promise<string> {
    const { Findings } = await runDoctor(sender(at), { now: () => this.world.now, sleep: (ms) => this.sleep(ms) })
    return Findings.flatMap(({ Check, Summary }) => (Check === 'insecure' ? [] : `${Check}: ${Summary}`)).join('\n')
  }

  powerOff(): void {
    for (const machine of this.machines) machine.powerOff()
  }
}

const sender =
  (at: Machine): Send =>
  async (method, path, body) => {
    const response = await at.request(path, { method, body, headers: { 'x-consul-token': ROOT } })
    return { status: response.status, body: await bodyOf(response) }
  }

const SCENARIOS = {
  'a server that advertises a wrong address, unlike one behind a NAT': () =>
    runIn(new Site(), async (site) => {
      site.powerOff()
      const outside = '192.0.2.99'
      const at = site.add('lone', { server: true, bootstrap: true, retry_join: [], advertise_addr: outside })
      await at.start()
      await site.sleep(15_000)
      assert.match(await site.status(at), /^warning; lone: it cannot be reached .* 192.0.2.99:8301$/)
      assert.match(await site.findings(at), /^advertise-address: lone cannot be reached .* 192.0.2.99:8301\.$/)

      const { udpPorts, listeners } = site.network
      let routesBack = true
      udpPorts.set(`${outside}:8301`, (bytes, from) => {
        if (routesBack || from.host !== at.ip) udpPorts.get(`${at.ip}:8301`)!(bytes, from)
      })
      for (const port of [8300, 8301]) listeners.set(`${outside}:${port}`, listeners.get(`${at.ip}:${port}`)!)
      assert.equal(await site.status(at), 'passing')
      routesBack = false
      await site.add('member', { retry_join: [outside] }).start()
      await site.sleep(10_000)
      assert.equal(await site.status(at), 'passing')
    }),

  'a server that accepts no new connections, while those of Raft still work': () =>
    runIn(new Site(3), async (site) => {
      await site.sleep(15_000)
      assert.equal(await site.status(site.client), 'passing')
      const leader = await site.leader()
      const full = site.servers.find((each) => each !== leader)!
      site.network.listeners.delete(`${full.ip}:8300`)
      const at = site.add('late', {})
      await at.start()
      await site.sleep(10_000)
      assert.match(await site.status(at), new RegExp(`^warning; ${full.name}: late cannot connect to it: `))
    }),

  'instances that overwrite each other under one ID, unlike a redeployment and its rollback': () =>
    runIn(new Site(), async (site) => {
      async function findingsAfter(...ports: number[]): Promise<string> {
        for (const Port of ports)
          assert.equal(await site.send('PUT /v1/agent/service/register', { Name: 'web', Port }), '200')
        await site.sleep(10_000)
        return site.findings()
      }
      assert.equal(await findingsAfter(81, 81, 82, 82, 83, 82), '')
      assert.match(await findingsAfter(83), /^service-id: .*web at :82 and web at :83 overwrite each other on client/)
      await site.send('PUT /v1/agent/service/deregister/web')
      assert.equal(await findingsAfter(82, 83, 82), '')

      const defined = (...ports: number[]) => ({ services: ports.map((port) => ({ name: 'db', port })) })
      await site.client.handOver(defined(91, 92))
      assert.match(await findingsAfter(), /^service-id: db at :91 and db at :92 overwrite each other on client/)
      await site.client.handOver(defined(91, 91))
      assert.equal(await findingsAfter(), '')
    }),

  'a service that only a restored snapshot lacks, unlike one that was deregistered through the catalog': () =>
    runIn(new Site(), async (site) => {
      const isListed = (wanted: boolean) =>
        site.until(
          'the catalog follows',
          async () => (await site.send('GET /v1/catalog/services')).includes('db') === wanted,
        )
      async function register(): Promise<void> {
        await site.send('PUT /v1/agent/service/register', { Name: 'db' })
        await isListed(true)
      }
      await register()
      await site.send('PUT /v1/agent/service/deregister/db')
      await isListed(false)
      const body = await bodyOf(await site.client.request('/v1/snapshot'))
      await register()
      assert.equal((await site.client.request('/v1/snapshot', { method: 'PUT', body })).status, 200)
      await site.sleep(130_000)
      assert.equal(await site.findings(), '')
      await site.send('PUT /v1/catalog/deregister', { Node: 'client', ServiceID: 'db' })
      await site.sleep(130_000)
      assert.match(await site.findings(), /^catalog: db was deregistered through the catalog/)
    }),

  'why servers that were prepared from a snapshot start no cluster': () =>
    runIn(new Site(), async (site) => {
      const save = async (value: string) => {
        await site.send('PUT /v1/kv/a', value)
        return bodyOf(await site.client.request('/v1/snapshot'))
      }
      const [older, newer] = [await save('1'), await save('2')]
      site.powerOff()
      async function prepared(name: string, archive: Buffer, settings: object): Promise<Machine> {
        const machine = site.add(name, {
          server: true,
          retry_join: ['192.0.2.3', '192.0.2.4', '192.0.2.5'],
          ...settings,
        })
        await machine.prepare(archive)
        await machine.start()
        await site.sleep(50_000)
        return machine
      }
      const first = await prepared('a', newer, {})
      assert.match(await site.findings(first), /^bootstrap: a was prepared .* waits for a majority.* has only a\.$/m)
      await first.handOver({ bootstrap_expect: 3 })
      const second = await prepared('b', newer, { bootstrap_expect: 3 })
      assert.match(await site.findings(second), /^bootstrap: a was prepared .* fewer servers .* namely a and b\.$/)
      await prepared('c', older, { bootstrap_expect: 3 })
      assert.match(
        await site.findings(first),
        /^bootstrap: a was prepared .* another snapshot was used to prepare c\.$/,
      )
    }),

  'the summary of a service tells checks that have not run from those that fail': () =>
    runIn(new Site(), async (site) => {
      async function counts(): Promise<unknown[]> {
        await site.sleep(5000)
        const all = await site.json<UiService[]>('GET /v1/internal/ui/services?instance-health')
        const { InstanceHealth, InstancesStarting } = all.find(({ Name }) => Name === 'web')!
        return [InstanceHealth?.Critical, InstancesStarting]
      }
      for (const ID of ['a', 'b'])
        await site.send('PUT /v1/agent/service/register', { Name: 'web', ID, Check: { TTL: '1h' } })
      assert.deepEqual(await counts(), [2, 2])
      await site.send('PUT /v1/agent/check/fail/service:a?note=refused')
      await site.send('PUT /v1/agent/check/pass/service:b')
      assert.deepEqual(await counts(), [1, undefined])
    }),
}

for (const [title, run] of sampled(SCENARIOS, [
  'a server that advertises a wrong address, unlike one behind a NAT',
  'a service that only a restored snapshot lacks, unlike one that was deregistered through the catalog',
]))
  test(title, run)
