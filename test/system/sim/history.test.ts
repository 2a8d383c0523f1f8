/**
 * The history in whole agents. Under random faults, replaying a server's history gives its catalog's instances and
 * statuses, or it marks a gap. PROCONSUL_SIM_SEEDS sets the number of runs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheck, HistoryEvent, HistoryPage } from '../../../src/api/index.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { Datacenter, ROOT, runIn } from '../../sim/agents/datacenter.ts'
import type { Machine } from '../../sim/agents/machine.ts'

const SEEDS = Number(process.env.PROCONSUL_SIM_SEEDS ?? 4)
const RUN_MS = 120_000
const SERVICES = ['web', 'db', 'consul']

async function read<T>(dc: Datacenter, at: Machine, path: string): Promise<T> {
  const response = await dc.send(`GET ${path}`, '', { at })
  assert.match(response, /^200 /)
  return JSON.parse(response.slice(4))
}

async function historyOf(dc: Datacenter, at: Machine, query = 'stale'): Promise<HistoryEvent[]> {
  const events: HistoryEvent[] = []
  for (let page = { After: '0', More: true } as HistoryPage; page.More; events.push(...page.Events))
    page = await read(dc, at, `/v1/history?${query}&limit=37&after=${page.After}`)
  return events
}

/** The instances, and the checks that fail. */
function replay(events: HistoryEvent[]): string[] {
  const state = new Map<string, string>()
  for (const { Type, Node, ServiceID, ServiceName, CheckID, Status } of events) {
    if (Type === 'instance-registered') state.set(`${Node}/${ServiceID}`, ServiceName)
    else if (Type === 'instance-deregistered') assert.ok(state.delete(`${Node}/${ServiceID}`))
    else if (Status === 'critical' || Status === 'warning') state.set(`${Node} ${CheckID}`, Status)
    else state.delete(`${Node} ${CheckID}`)
  }
  return [...state].map((pair) => pair.join(' ')).sort()
}

async function catalogOf(dc: Datacenter, at: Machine): Promise<string[]> {
  const checks = await read<HealthCheck[]>(dc, at, '/v1/health/state/any?stale')
  const lines = checks.filter(({ Status }) => Status !== 'passing').map((c) => `${c.Node} ${c.CheckID} ${c.Status}`)
  for (const name of SERVICES) {
    const rows = await read<{ Node: string; ServiceID: string }[]>(dc, at, `/v1/catalog/service/${name}?stale`)
    lines.push(...rows.map(({ Node, ServiceID }) => `${Node}/${ServiceID} ${name}`))
  }
  return lines.sort()
}

for (let seed = 1; seed <= SEEDS; seed++) {
  // With few trailing entries, a server that was down needs a snapshot.
  const compacts = seed % 2 === 0
  test(`replaying the history gives the catalog${compacts ? ', or it marks a gap' : ''}, with seed ${seed}`, async (t) => {
    const snapshots = { raft_snapshot_threshold: 20, raft_snapshot_interval: '5s', raft_trailing_logs: 5 }
    const proconsul = { notify: { ops: { url: 'http://receiver.test/', stable_for: '0s' } } }
    const dc = new Datacenter(3, { seed, ofServers: { proconsul, ...(compacts && snapshots) } })
    const random = seededRandom(seed)
    const pick = <T>(items: readonly T[]) => items[random.int(items.length)]!
    const received = new Set<string>()
    for (const server of dc.servers) {
      server.onHost = (host) => {
        host.fetch = async ({ body }) => {
          const status = pick([200, 200, 500])
          if (status === 200) for (const { ID } of JSON.parse(body).Events) received.add(ID)
          return { status, reason: '', contentType: '', body: new Uint8Array() }
        }
      }
    }
    async function change(): Promise<void> {
      const [Node, ID, Status] = [
        pick(['a', 'b', 'c']),
        pick(['x', 'y', 'z']),
        pick(['passing', 'warning', 'critical']),
      ]
      const Check = { CheckID: pick(['one', 'two', ID]), Name: 'check', Status, ServiceID: pick([ID, ID, '']) }
      const registration = { Node, Address: '10.0.0.1', Service: { ID, Service: pick(['web', 'web', 'db']) }, Check }
      const [request, body] = pick<[string, object]>([
        ...[1, 2, 3, 4].map((): [string, object] => ['PUT /v1/catalog/register', registration]),
        ['PUT /v1/catalog/deregister', { Node, ...pick([{ ServiceID: ID }, { CheckID: Check.CheckID }, {}]) }],
        ['PUT /v1/agent/service/register', { ID, Name: 'web', Check: { TTL: '5s', Status } }],
        [`PUT /v1/agent/service/deregister/${ID}`, {}],
        [
          'POST /v1/drains',
          { Node, ...pick([{}, { ServiceName: 'web' }]), Reason: 'test', Duration: '9s', Force: true },
        ],
      ])
      await dc.send(request, body).catch(() => {})
      await dc.sleep(random.int(400))
    }
    async function fault(): Promise<void> {
      const machine = pick(dc.servers)
      const kind = pick(['crash', 'stop', 'partition', 'election'])
      if (kind === 'crash') machine.crash()
      else if (kind === 'stop') await machine.stop()
      else if (kind === 'election') await dc.send('POST /v1/operator/raft/transfer-leader').catch(() => {})
      else for (const { ip } of dc.machines) dc.network.delay(machine.ip, ip, Infinity)
      await dc.sleep(random.int(15_000))
      dc.network.heal()
      if (kind === 'crash' || kind === 'stop') await machine.start()
      await dc.sleep(random.int(8000))
    }
    await runIn(dc, async () => {
      const endsAt = dc.world.now + RUN_MS
      await Promise.all(
        [change, fault].map(async (step) => {
          while (dc.world.now < endsAt) await step()
        }),
      )
      await dc.sleep(180_000)
      let gaps = 0
      for (const server of dc.servers) {
        const events = await historyOf(dc, server)
        assert.equal(new Set(events.map(({ ID }) => ID)).size, events.length)
        assert.deepEqual(
          events.filter(({ Cause, Approximate }) => Cause === 'unknown' || Approximate),
          [],
        )
        if (events.some(({ Type }) => Type === 'gap')) gaps += 1
        else assert.deepEqual(replay(events), await catalogOf(dc, server))
        const removals = events.filter(({ Type, WithNode }) => Type === 'instance-deregistered' && !WithNode)
        assert.ok(compacts || removals.length > 10)
        if (!compacts)
          assert.deepEqual(
            removals.filter(({ ID }) => !received.has(ID)),
            [],
            'each is delivered',
          )
      }
      t.diagnostic(`${gaps} servers have gaps; ${received.size} events were delivered`)
      assert.ok(compacts || gaps === 0)
    })
  })
}

test('each removal has its cause, and the times of failures survive a restart', async () => {
  const ofServers = {
    proconsul: { agentless: { leases: true } },
    raft_snapshot_threshold: 10,
    raft_snapshot_interval: '5s',
  }
  const dc = new Datacenter(1, { ofServers })
  const [server] = dc.servers as [Machine]
  const leaving = dc.add('leaving', { service: { name: 'left', token: ROOT } })
  const failing = dc.add('failing', { service: { name: 'reaped', token: ROOT } })
  await runIn(dc, async () => {
    const token = await dc.json<{ SecretID: string; AccessorID: string }>('PUT /v1/acl/token', {
      Description: 'deploy job',
      ServiceIdentities: [{ ServiceName: 'by-agent' }],
    })
    const external = (Service: string, rest = {}) =>
      dc.send('PUT /v1/catalog/register', { Node: 'x', Address: '10.0.0.1', Service: { Service }, ...rest })
    const Definition = { TTL: '10s', DeregisterCriticalServiceAfter: '1m' }
    await dc.send('PUT /v1/agent/service/register', { Name: 'by-agent' })
    await dc.send('PUT /v1/agent/service/register', { Name: 'critical', Check: Definition })
    await external('lease', {
      Check: { CheckID: 'lease', Name: 'lease', ServiceID: 'lease', Status: 'passing', Definition },
    })
    // It is removed after one TTL, and renewed before that.
    const lasting = { ...Definition, TTL: '100s' }
    await external('sick', {
      Check: {
        CheckID: 'sick',
        Name: 'sick',
        ServiceID: 'sick',
        Status: 'critical',
        Output: 'no disk',
        Definition: lasting,
      },
    })
    await external('stray', { Node: 'client', SkipNodeUpdate: true })
    await external('down', { Check: { CheckID: 'down', Name: 'down', ServiceID: 'down', Status: 'critical' } })
    for (const name of ['by-catalog', 'by-txn']) await external(name)
    await dc.sleep(5000)
    await dc.send('PUT /v1/agent/service/deregister/by-agent', '', { token: token.SecretID })
    await dc.send('PUT /v1/catalog/deregister', { Node: 'x', ServiceID: 'by-catalog' })
    await dc.send('PUT /v1/txn', [
      { Service: { Verb: 'delete', Node: 'x', Service: { ID: 'by-txn', Service: 'by-txn' } } },
    ])
    await dc.json('POST /v1/drains', { Node: 'x', Reason: 'disk', Author: 'ann', Duration: '5s', Force: true })
    await leaving.terminate()
    failing.crash()
    await dc.sleep(60_000)
    assert.match(await dc.send('PUT /v1/catalog/renew/sick?node=x&status=critical'), /^200/)
    await dc.send('PUT /v1/agent/force-leave/failing?prune')
    await dc.sleep(240_000)

    const events = await historyOf(dc, dc.client)
    const removals = events.filter(({ Type }) => Type === 'instance-deregistered')
    const causes = Object.fromEntries(
      removals.map((event) => [event.ServiceName, `${event.Cause} ${!!event.CallerAddress}`]),
    )
    assert.deepEqual(causes, {
      'by-agent': 'request true',
      'by-catalog': 'request true',
      'by-txn': 'request true',
      reaped: 'node-reaped false',
      critical: 'critical-timeout false',
      lease: 'lease-expired false',
      sick: 'critical-timeout false',
      stray: 'unknown-to-agent false',
      left: 'node-left false',
    })
    const { AccessorID, TokenDescription, ReportedBy } = removals.find(({ ServiceName }) => ServiceName === 'by-agent')!
    assert.deepEqual([AccessorID, TokenDescription, ReportedBy !== ''], [token.AccessorID, 'deploy job', true])
    const ofDown = await historyOf(dc, dc.client, 'service=down')
    assert.deepEqual(
      ofDown.map(({ Type, Author, Reason, Cause }) => [Type, Author, Reason, Cause].join(' ').trim()),
      ['instance-registered', 'health', 'drain-started ann disk', 'drain-ended ann disk expired'],
    )

    const times = async () =>
      (await dc.json<{ Failing: object[] }>('GET /v1/internal/ui/health-history?service=down')).Failing
    const before = await times()
    server.crash()
    await server.start()
    await dc.writable()
    await dc.sleep(5000)
    assert.deepEqual(await times(), before)
    const added = (await historyOf(dc, server)).slice(events.length)
    assert.deepEqual(
      added.filter(({ Type }) => Type !== 'health').map(({ Type, Node }) => `${Type} ${Node}`),
      ['leader s1'],
    )
  })
})
