/**
 * Drains in whole agents under random faults, while their targets are deregistered, registered again and restarted. No
 * answer that is newer than a drain may contain its instance. PROCONSUL_SIM_SEEDS sets the number of runs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CheckServiceNode, Drain, StartedDrains } from '../../../src/api/index.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { Datacenter, ROOT, runIn } from '../../sim/agents/datacenter.ts'
import { bodyOf, type Machine } from '../../sim/agents/machine.ts'

const SEEDS = Number(process.env.PROCONSUL_SIM_SEEDS ?? 3)
const RUN_MS = 120_000
/** Each has one instance of web. The last has no agent. */
const NODES = ['app-1', 'app-2', 'external']
const MODES = ['', '&stale', '&consistent', '&cached']

/** An acknowledged drain that nobody has tried to stop yet. `index` is at least that of its log entry. */
interface Held {
  index: number
}

class Run {
  readonly dc: Datacenter
  readonly apps: Machine[]
  readonly held = new Map<string, Held>()
  /** The answers that a drain applied to, and those that had an instance which is drained at other times. */
  readonly counts = { newer: 0, inService: 0 }
  readonly #random
  #endsAt = 0

  constructor(seed: number) {
    this.#random = seededRandom(seed)
    this.dc = new Datacenter(3, { seed })
    this.apps = NODES.slice(0, 2).map((name) => this.dc.add(name, { service: { name: 'web', token: ROOT } }))
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.int(items.length)]!
  }

  pause(maxMs: number): Promise<void> {
    return this.dc.sleep(this.#random.int(maxMs))
  }

  /** @returns undefined unless the request succeeds */
  async request<T>(method: string, url: string, content?: object): Promise<{ value: T; index: number } | undefined> {
    const options = { method, body: content ? JSON.stringify(content) : '', headers: { 'x-consul-token': ROOT } }
    try {
      const response = await this.pick(this.dc.machines).request(url, { ...options, timeoutMs: 15_000 })
      const body = String(await bodyOf(response))
      const index = Number(response.header('x-consul-index'))
      return response.status === 200 ? { value: JSON.parse(body || 'null'), index } : undefined
    } catch {
      return undefined
    }
  }

  async repeat(steps: (() => Promise<unknown>)[]): Promise<void> {
    this.#endsAt = this.dc.world.now + RUN_MS
    await Promise.all(
      steps.map(async (step) => {
        while (this.dc.world.now < this.#endsAt) await step()
      }),
    )
  }

  /** A new author each time keeps a late copy of an abandoned start from replacing the drain. */
  async drainForAWhile(Node: string): Promise<void> {
    const target = this.pick([{ Node }, { Node, ServiceName: 'web', ServiceID: 'web' }])
    const order = { ...target, Reason: 'test', Author: `${this.dc.world.now}`, Force: true }
    const started = await this.request<StartedDrains>('POST', '/v1/drains', order)
    const listed = await this.request<Drain[]>('GET', `/v1/drains?consistent&node=${Node}`)
    if (started && listed) this.held.set(Node, { index: listed.index })
    await this.pause(20_000)
    this.held.delete(Node)
    for (const { ID } of listed?.value ?? []) await this.request('DELETE', `/v1/drains/${ID}`)
    await this.pause(4000)
  }

  async read(): Promise<void> {
    const [mode, before] = [this.pick(MODES), new Map(this.held)]
    const answer = await this.request<CheckServiceNode[]>('GET', `/v1/health/service/web?passing${mode}`)
    const nodes = answer?.value.map(({ Node }) => Node.Node) ?? []
    this.counts.inService += nodes.length
    for (const [node, drain] of before) {
      if (answer === undefined || this.held.get(node) !== drain) continue
      if (mode !== '&consistent' && answer.index < drain.index) continue
      this.counts.newer += 1
      assert.ok(!nodes.includes(node), `${node} was drained at ${drain.index}, and is in ${mode} at ${answer.index}`)
    }
    await this.pause(200)
  }

  async churn(): Promise<void> {
    const Node = this.pick(NODES)
    const { value: checks = [] } = (await this.request<{ CheckID: string }[]>('GET', `/v1/health/node/${Node}`)) ?? {}
    const CheckID = checks.find((check) => check.CheckID !== 'serfHealth')?.CheckID ?? 'none'
    await this.request('PUT', '/v1/catalog/deregister', { Node, ...this.pick([{ ServiceID: 'web' }, { CheckID }, {}]) })
    await this.pause(1500)
    const Service = { Service: 'web', Tags: [this.pick(['a', 'b'])] }
    await this.request('PUT', '/v1/catalog/register', { Node, Address: '10.0.0.9', SkipNodeUpdate: true, Service })
    await this.pause(3000)
  }

  async fault(): Promise<void> {
    const { dc } = this
    const machine = this.pick([...dc.servers, ...this.apps])
    const kind = this.pick(['crash', 'stop', 'partition', 'lag', 'election'])
    if (kind === 'crash') machine.crash()
    else if (kind === 'stop') await (this.apps.includes(machine) ? machine.terminate() : machine.stop())
    else if (kind === 'election') await this.request('POST', '/v1/operator/raft/transfer-leader')
    else for (const { ip } of dc.machines) dc.network.delay(machine.ip, ip, kind === 'lag' ? 1500 : Infinity)
    await this.pause(8000)
    dc.network.heal()
    if (kind === 'crash' || kind === 'stop') await machine.start()
    await this.pause(6000)
  }
}

for (let seed = 1; seed <= SEEDS; seed++) {
  test(`no answer that is newer than a drain contains its instance, with seed ${seed}`, async (t) => {
    const run = new Run(seed)
    await runIn(run.dc, () =>
      run.repeat([
        ...NODES.map((node) => () => run.drainForAWhile(node)),
        ...[1, 2, 3].map(() => () => run.read()),
        () => run.churn(),
        () => run.fault(),
      ]),
    )
    t.diagnostic(JSON.stringify(run.counts))
    assert.ok(run.counts.newer > 100 && run.counts.inService > 10, JSON.stringify(run.counts))
  })
}

test('two operators cannot each take half, and every agent obeys within a second until the end', async () => {
  const { dc, apps } = new Run(1)
  await runIn(dc, async () => {
    const lookUps = () => Promise.all(dc.machines.map((at) => dc.resolve('web.service.consul', at, 2000)))
    const allFind = async (count: number) => (await lookUps()).every((found) => found?.length === count)
    await dc.until('both instances', () => allFind(2))
    for (const Node of ['app-1', 'app-2']) {
      const alias = { Name: Node, AliasNode: Node, AliasService: 'web', Status: 'passing' }
      assert.equal(await dc.send('PUT /v1/agent/check/register', alias), '200')
    }
    await dc.json('POST /v1/query', { Name: 'web', Service: { Service: 'web' } })
    const responses = await Promise.all(
      apps.map((app, n) =>
        dc.send('POST /v1/drains', { Node: app.name, Reason: 'test', Duration: '5m' }, { at: dc.servers[n]! }),
      ),
    )
    assert.deepEqual(responses.map((each) => each.slice(0, 3)).sort(), ['200', '409'])
    await dc.sleep(1000)
    assert.ok(await allFind(1))
    assert.equal(await dc.lookUp('web.query.consul'), 1)
    assert.doesNotMatch(await dc.send('GET /v1/agent/checks'), /critical/)
    const leader = await dc.leader()
    leader.crash()
    await dc.sleep(20_000)
    await leader.start()
    await dc.sleep(275_000)
    assert.ok(await allFind(1))
    await dc.sleep(5000)
    assert.ok(await allFind(2))
  })
})
