/** `consul doctor` on simulated agents: it finds nothing, then names the cause of a trouble, and finds nothing after its cure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { World } from '../../../src/sim/world.ts'
import { readStatus } from '../../../src/tools/doctor/status/status.ts'
import { clientOf, runDoctor } from '../../sim/agents/doctor.ts'
import { bodyOf, Machine } from '../../sim/agents/machine.ts'
import { IpNetwork } from '../../sim/agents/network.ts'
import { prepareProcess } from '../../sim/agents/runtime.ts'

const SERVERS = ['s1', 's2', 's3']
const addressOf = (name: string, network = 2) => `192.0.${network}.${name === 'c1' ? 9 : name[1]}`

class Site {
  readonly world = new World()
  readonly #network = new IpNetwork(this.world, 1)
  readonly #machines = new Map<string, Machine>()
  #seed = 0

  readonly now = () => this.world.now
  readonly sleep = (ms: number) => new Promise<void>((done) => this.world.after(ms, done))

  /** Restarts the agent if it runs. */
  async start(name: string, overrides: object = {}, keepsDisk = true): Promise<void> {
    const previous = this.#machines.get(name)
    previous?.powerOff()
    const settings = {
      node_name: name,
      bind_addr: addressOf(name),
      retry_join: SERVERS.map((each) => addressOf(each)),
      ...(name !== 'c1' && { server: true, bootstrap_expect: 3 }),
      connect: { enabled: false },
      ports: { grpc_tls: -1 },
      ...overrides,
    }
    const machine = new Machine(this.#network, ++this.#seed, settings, () => {}, keepsDisk ? previous?.disk : undefined)
    this.#machines.set(name, machine)
    await machine.start()
  }

  stop(names: Iterable<string> = this.#machines.keys()): void {
    for (const name of names) this.#machines.get(name)!.powerOff()
  }

  async send(name: string, method: string, path: string, body: string) {
    const response = await this.#machines.get(name)!.request(path, { method, body })
    return { status: response.status, body: await bodyOf(response) }
  }

  async put(name: string, path: string, content?: object): Promise<void> {
    const { status, body } = await this.send(name, 'PUT', `/v1/${path}`, content ? JSON.stringify(content) : '')
    assert.equal(status, 200, String(body))
  }

  /** Waits, and then matches the first finding as "check: summary remedy". The agents are insecure on purpose. */
  async expect(seconds: number, name: string, first: RegExp): Promise<void> {
    await this.sleep(1000 * seconds)
    const startedAt = this.now()
    const { Findings } = await runDoctor((...request) => this.send(name, ...request), this)
    const [text = ''] = Findings.flatMap(({ Check, Summary, Remedy }) =>
      Check === 'insecure' ? [] : `${Check}: ${Summary} ${Remedy}`,
    )
    assert.match(text, first)
    assert.ok(this.now() - startedAt <= 14_000)
  }
}

const NOTHING = /^$/

const TROUBLES: Record<string, (site: Site) => Promise<void>> = {
  async 'a WAN address that leads nowhere'(site) {
    await site.start('s1', { advertise_addr_wan: '198.51.100.77' })
    const remote = { datacenter: 'dc2', bootstrap_expect: 1, retry_join: [], retry_join_wan: [addressOf('s2')] }
    await site.start('s5', remote)
    for (const name of ['s1', 'c1'])
      await site.expect(60, name, /^advertise-address: No gossip reaches s1 .*advertise_addr_wan/)
    await site.start('s1')
    await site.sleep(120_000)
  },
  async 'established servers restart with bootstrap_expect = 1'(site) {
    for (const name of SERVERS) await site.start(name, { bootstrap_expect: 1 })
    await site.expect(30, 's1', /^bootstrap: s1, s2 and s3 have bootstrap.* Keep their data\.$/)
    await site.start('s4', { bootstrap_expect: 1 })
    for (const name of ['c1', 's4'])
      await site.expect(5, name, /^bootstrap: The leader does not add s4.* Keep their data\.$/)
    for (const name of [...SERVERS, 's4']) await site.start(name)
    await site.expect(45, 's4', NOTHING)
  },
  async 'all servers change their addresses'(site) {
    site.stop()
    for (const name of SERVERS) await site.start(name, { bind_addr: addressOf(name, 3) })
    await site.expect(45, 's1', /^advertise-address: .*address has changed.*consul join/)
    const { Servers } = await readStatus(
      clientOf((...request) => site.send('s1', ...request)),
      true,
      0,
    )
    assert.deepEqual([Servers?.Healthy, Servers?.Total], [1, 3])
    for (const name of ['s2', 's3']) await site.put('s1', `agent/join/${addressOf(name, 3)}`)
    await site.start('c1', { retry_join: [addressOf('s1', 3)] })
    await site.expect(45, 's1', NOTHING)
  },
  async 'one server restarts while the others stay off'(site) {
    site.stop()
    await site.start('s1')
    await site.expect(40, 's1', /^server-down: Raft counts on the server at 192.0.2.2:8300 and .*Start the servers/)
  },
  async 'two servers restart as client agents'(site) {
    for (const name of ['s2', 's3']) await site.start(name, { server: false, bootstrap_expect: 0 })
    await site.expect(20, 's1', /^raft-members: Raft counts on s2 and s3, now running as a client agent/)
  },
  async 'two servers are replaced at once'(site) {
    site.stop(SERVERS)
    await site.start('s1')
    for (const name of ['s2', 's3']) await site.start(name, { bind_addr: addressOf(name, 3) }, false)
    await site.expect(120, 's1', /^raft-members: .*s2 and s3 .*copy data_dir .* peers.json/)
  },
  async 'a setting differs on one server'(site) {
    await site.start('s3', { limits: { kv_max_value_size: 1e6 } })
    await site.expect(30, 'c1', /^settings-differ: .*limits.kv_max_value_size/)
    await site.start('s3', { autopilot: { min_quorum: 3 } })
    await site.expect(30, 'c1', /^config-not-applied: The autopilot.min_quorum/)
    for (const name of SERVERS) await site.start(name, { proconsul: { history: { enabled: false } } })
    await site.expect(30, 'c1', NOTHING)
  },
  async "an agent's services are changed through the catalog"(site) {
    await site.put('s1', 'catalog/register', { Node: 'c1', SkipNodeUpdate: true, Service: { Service: 'db' } })
    await site.expect(0, 'c1', /^catalog: The catalog has the service db on c1/)
    await site.expect(120, 's1', /^service-removed: The last instance of db .* through the catalog/)
    await site.put('c1', 'agent/service/register', { Name: 'db' })
    await site.expect(0, 'c1', NOTHING)
    await site.put('s1', 'catalog/deregister', { Node: 'c1', ServiceID: 'db' })
    await site.expect(0, 'c1', /^catalog: The agent c1 has the service db/)
    await site.expect(120, 'c1', /^catalog: db was deregistered through the catalog/)
    await site.put('c1', 'agent/service/deregister/db')
    await site.expect(0, 'c1', NOTHING)
  },
  async 'a TTL expires on one of two instances'(site) {
    await site.put('s1', 'agent/service/register', { Name: 'db' })
    await site.put('c1', 'agent/service/register', { Name: 'db', Check: { TTL: '1s', Status: 'passing' } })
    await site.expect(5, 'c1', /^services: A critical check keeps db on c1 .* TTL has expired/)
  },
}

for (const [title, trouble] of Object.entries(TROUBLES))
  test(title, async () => {
    await prepareProcess()
    const site = new Site()
    let isOver = false
    const play = async () => {
      for (const name of [...SERVERS, 'c1']) await site.start(name)
      await site.expect(25, 'c1', NOTHING)
      await trouble(site)
    }
    const played = play().finally(() => {
      isOver = true
      site.stop()
    })
    await Promise.all([played, site.world.run(Number.POSITIVE_INFINITY, () => isOver)])
  })
