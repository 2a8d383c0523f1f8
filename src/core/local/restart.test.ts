/** Tests that a restart leaves the catalog as it is until the restored checks have results. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { CheckSettings } from '../../model/catalog/check-settings.ts'
import { checkRegistration, checkRow, Harness, service, ttl, web, webProxy } from './local.testing.ts'
import type { LocalServiceRegistration } from './local.ts'
import { readCentralDefaults } from './persisted-proxy.ts'

const Interval = 10e9
const HTTP = { HTTP: 'http://127.0.0.1:80/', Interval }
const withCheck = (run: Partial<CheckSettings>, token = '') => web({ checks: [checkRegistration('app', run)], token })
const sidecar: LocalServiceRegistration = web({
  service: webProxy(),
  checks: [
    checkRegistration('listening', { TCP: '127.0.0.1:21000', Interval }),
    checkRegistration('alias', { AliasService: 'web' }),
  ],
})

const statusOf = (agent: Harness, id = 'app') => agent.settle().catalog.checks.get(id)?.Status
const writes = (agent: Harness) => agent.read().filter((line) => /^call Catalog\.(De)?register \S/i.test(line))

/** An agent whose check `app` has this status in the catalog. */
function running(run: Partial<CheckSettings>, Status = 'passing', token = ''): Harness {
  const agent = new Harness().step({ kind: 'start' })
  agent.nextSettings = { remoteScripts: true }
  agent.request({ kind: 'register-service', registration: withCheck(run, token) }).settle()
  agent.catalog.checks.set('app', { ...agent.catalog.checks.get('app')!, Status, Output: 'before' })
  return agent
}

suite('local: a restored check', () => {
  const KINDS: Record<string, Partial<CheckSettings>> = {
    http: HTTP,
    tcp: { TCP: '127.0.0.1:80', Interval },
    udp: { UDP: '127.0.0.1:80', Interval },
    grpc: { GRPC: '127.0.0.1:80', Interval },
    h2ping: { H2PING: '127.0.0.1:80', Interval },
    script: { ScriptArgs: ['true'], Interval },
    docker: { ScriptArgs: ['true'], DockerContainerID: 'c', Interval },
    ttl: ttl(60),
    'remote alias': { AliasNode: 'n2', AliasService: 'db' },
  }
  for (const [kind, run] of Object.entries(KINDS)) {
    test(`of type ${kind} keeps its status and output`, () => {
      for (const status of ['passing', 'warning']) {
        const agent = running(run, status).restart().step({ kind: 'start' }).settle()
        assert.deepEqual(writes(agent), [])
        const { check } = agent.local.checks()[0]!
        assert.deepEqual([check.Status, check.Output], [status, 'before'])
      }
    })
  }

  test('runs no program once scripts have been disabled, as in Consul', () => {
    for (const run of [KINDS.script!, KINDS.docker!]) {
      const before = Object.assign(running(run), { nextSettings: { remoteScripts: false } })
      const agent = before.restart().step({ kind: 'start' })
      assert.deepEqual([agent.probes.size, statusOf(agent), agent.files.has('checks app')], [0, undefined, false])
    }
  })

  test("keeps a sidecar in the mesh, from files and from the configuration, until the application's check fails", () => {
    for (const configured of [{}, { services: [withCheck(HTTP), sidecar] }]) {
      const before = new Harness().restart(configured).step({ kind: 'start' })
      if (!('services' in configured))
        before.request({ kind: 'register-service', registration: withCheck(HTTP), sidecar })
      for (const id of ['app', 'listening']) before.probe(id, 'passing')
      assert.equal(statusOf(before, 'alias'), 'passing')

      const agent = before.restart(configured).step({ kind: 'start' }).settle()
      assert.deepEqual(writes(agent), [])
      agent.probe('app', 'critical')
      assert.equal(statusOf(agent), 'passing', 'the first failure may be due to the restart')
      agent.probe('app', 'critical')
      assert.ok(agent.now <= 1_000)
      assert.deepEqual([statusOf(agent), statusOf(agent, 'alias')], ['critical', 'critical'])
    }
  })

  const REFUSED = 'dial tcp 127.0.0.1:80: connect: connection refused'
  const RARE = { ...HTTP, Interval: 3600e9 }
  const restarted = (run: Partial<CheckSettings> = RARE) => running(run).restart().step({ kind: 'start' })

  test('of a dead instance is critical a second after a short restart, whatever its interval', () => {
    for (const isSynced of [false, true]) {
      const agent = isSynced ? restarted().settle() : restarted()
      agent.probe('app', 'critical', REFUSED)
      assert.equal(statusOf(agent), 'passing')
      agent.probe('app', 'critical', REFUSED)
      assert.deepEqual([statusOf(agent), agent.now], ['critical', 1_000])
      agent.probe('app', 'passing')
      assert.ok(agent.now > 1_000 && agent.now < 3600e3, 'its regular attempt keeps its time')
    }
  })

  test('of a hanging instance is critical after two timeouts', () => {
    const agent = restarted().settle()
    for (const status of ['passing', 'critical']) {
      agent.step({ kind: 'tick' }).now += 10_000
      agent.probe('app', 'critical')
      assert.equal(statusOf(agent), status)
    }
    assert.equal(agent.now, 20_000)
  })

  test('of a service that responds has ten seconds to notice that its agent is back', () => {
    for (const last of ['passing', 'critical'] as const) {
      const agent = restarted().settle()
      agent.probe('app', 'critical')
      agent.probe('app', 'critical')
      assert.deepEqual([statusOf(agent), agent.now], ['passing', 1_000])
      agent.probe('app', last)
      assert.deepEqual([statusOf(agent), agent.now], [last, 10_000])
    }
  })

  test('has those ten seconds also if the service quotes a refused connection of its own', () => {
    const quoted = 'dial tcp 127.0.0.1:8500: connect: connection refused'
    const Interval = RARE.Interval
    for (const [run, output] of [
      [RARE, `HTTP GET http://127.0.0.1:80/: 503 Service Unavailable Output: ${quoted}`],
      [{ Interval, GRPC: '127.0.0.1:80' }, `rpc error: code = Unavailable desc = ${quoted}`],
      [{ Interval, ScriptArgs: ['check'] }, quoted],
    ] satisfies [Partial<CheckSettings>, string][]) {
      const agent = restarted(run).settle()
      for (let attempt = 0; attempt < 2; attempt++) agent.probe('app', 'critical', output)
      assert.deepEqual([statusOf(agent), agent.now], ['passing', 1_000], output)
    }
  })

  test('waits two seconds at most for a hanging check of the same server', () => {
    const checks = [1, 2].map((i) => checkRegistration(`c${i}`, { ...RARE, HTTP: `http://127.0.0.1:80/${i}` }))
    const agent = new Harness().restart({ checks }).step({ kind: 'start' }).settle().restart({ checks })
    const startedAt = agent.step({ kind: 'start' }).settle().now
    agent.probe('c2', 'passing')
    assert.equal(agent.now - startedAt, 2_000)
  })

  test('does not overload a server that it shares with others', () => {
    const at = (port: number, i: number) =>
      checkRegistration(`${port}-${i}`, { ...RARE, HTTP: `http://127.0.0.1:${port}/${i}` })
    const definitions = { checks: [1, 2, 3].flatMap((i) => [at(80, i), at(81, i)]) }
    const agent = new Harness()
      .restart(definitions)
      .step({ kind: 'start' })
      .settle()
      .restart(definitions)
      .step({ kind: 'start' })
    assert.deepEqual([...agent.probes.keys()], ['80-1', '81-1'])
    agent.probe('80-1', 'passing')
    assert.deepEqual([...agent.probes.keys()], ['81-1', '80-2'])
  })

  test('that needs the cluster is not failed by a restart, however long the agent takes to reach its servers', () => {
    const agent = restarted().failAll('no servers')
    agent.probe('app', 'critical')
    agent.now += 20_000
    agent.step({ kind: 'tick' }).failAll('no servers')
    assert.equal(agent.probes.size, 0)
    agent.step({ kind: 'leader-changed' }).settle().probe('app', 'passing')
    assert.deepEqual([statusOf(agent), agent.now], ['passing', 21_000])
    assert.ok(!writes(agent).some((line) => line.includes('critical')))
  })

  test('keeps its second attempt through a restart in place', () => {
    const before = restarted().settle()
    before.probe('app', 'critical')
    const agent = before.handOver().step({ kind: 'start' })
    agent.probe('app', 'critical')
    assert.deepEqual([statusOf(agent), agent.now], ['critical', 1_000])
  })

  test('of an application that is still starting after a reboot is critical, despite its initial status', () => {
    const services = [web({ checks: [checkRegistration('app', RARE, { Status: 'passing' })] })]
    const agent = new Harness().restart({ services }, 0, true).step({ kind: 'start' })
    agent.probe('app', 'critical')
    assert.deepEqual([statusOf(agent), agent.now], ['critical', 0])
    agent.probe('app', 'passing')
    assert.deepEqual([statusOf(agent), agent.now], ['passing', 1_000])
  })

  test('is repeated 32 at a time', () => {
    const ids = Array.from({ length: 100 }, (_, i) => `c${i}`)
    const checks = ids.map((id, i) => checkRegistration(id, { HTTP: `http://127.0.0.1:${1000 + i}/`, Interval: 1e15 }))
    const agent = new Harness().restart({ checks }).step({ kind: 'start' }).settle()
    for (const id of ids) agent.probe(id, 'critical')
    agent.probe('c0', 'critical')
    assert.deepEqual([agent.probes.size, agent.now], [32, 1_000])
  })

  test('changes its status only at its threshold, counting results from before the servers were reachable', () => {
    const run = { ...HTTP, SuccessBeforePassing: 3, FailuresBeforeCritical: 3 }
    for (const [from, to] of [
      ['passing', 'critical'],
      ['critical', 'passing'],
    ] as const) {
      for (const early of [0, 1, 2, 3]) {
        const agent = running(run, from).restart()
        for (let i = 0; i < early; i++) agent.probe('app', to)
        agent.step({ kind: 'start' })
        if (early === 0 && to === 'critical') agent.probe('app', to)
        for (let i = early; i < 3; i++) {
          assert.equal(statusOf(agent), from, `after ${i} results, ${early} of them early`)
          agent.probe('app', to)
        }
        assert.equal(statusOf(agent), to)
      }
    }
  })

  test('keeps its status while the servers are unreachable, also if it needs them itself', () => {
    const agent = running(KINDS['remote alias']!).restart().step({ kind: 'start' }).failAll('no servers')
    for (let i = 0; i < 4; i++) agent.step({ kind: 'alias-failed', request: 1, message: 'no servers' })
    agent.step({ kind: 'leader-changed' })
    assert.equal(statusOf(agent), 'passing')
    assert.ok(agent.read().includes('watch-alias 2 n2 db'), 'the backoff is cut short')
    for (const request of [2, 2]) agent.step({ kind: 'alias-failed', request, message: 'denied' })
    assert.equal(statusOf(agent), 'critical')
  })

  test("is read from the leader, and with its own token if the agent's may not see it", () => {
    const agent = running(HTTP, 'passing', 'own').restart().step({ kind: 'start' })
    const [services, checks] = agent.calls.splice(0)
    assert.equal('AllowStale' in checks!.args && checks!.args.AllowStale, false)
    agent.respond(services!)
    agent.step({
      kind: 'reply',
      id: checks!.id,
      reply: { Index: 1, LastContact: 0, KnownLeader: true, HealthChecks: [] },
    })
    assert.deepEqual(
      agent.calls.map(({ method, args }) => [method, args.Token]),
      [['Health.NodeChecks', 'own']],
    )
    assert.equal(statusOf(agent), 'passing')
  })

  function afterFailure(run: Partial<CheckSettings>, Status: string): Harness {
    const before = running(run)
    before.catalog.checks.set('serfHealth', checkRow('serfHealth', { Status, CreateIndex: 5, ModifyIndex: 20 }))
    return before.restart().step({ kind: 'start' })
  }

  test('is critical while the node is declared failed', () => {
    for (const [kind, run] of Object.entries(KINDS))
      assert.equal(statusOf(afterFailure(run, 'critical')), 'critical', kind)
  })

  test('is decided by its first result if the node has failed at some time since its last change', () => {
    for (const [kind, run] of Object.entries(KINDS))
      assert.equal(statusOf(afterFailure(run, 'passing')), kind === 'ttl' ? 'critical' : 'passing', kind)
    for (const status of ['passing', 'critical'] as const) {
      for (const isSynced of [false, true]) {
        const agent = afterFailure({ ...HTTP, SuccessBeforePassing: 3, FailuresBeforeCritical: 3 }, 'passing')
        if (isSynced) agent.settle()
        agent.probe('app', status)
        assert.deepEqual([statusOf(agent), agent.now], [status, 0])
      }
    }
  })

  test('also waits for a regular attempt that began before the start', () => {
    const agent = afterFailure(HTTP, 'passing').restart().wake()
    assert.equal(statusOf(agent.step({ kind: 'start' })), 'passing')
  })

  test('runs at once, 32 at a time, and then at its own time within the interval', () => {
    const ids = Array.from({ length: 100 }, (_, i) => `c${i}`)
    const checks = ids.map((id, i) => checkRegistration(id, { ...HTTP, HTTP: `http://127.0.0.1:${1000 + i}/` }))
    const agent = new Harness().restart({ checks }).step({ kind: 'start' })
    for (const [i, id] of ids.entries()) {
      assert.equal(agent.probes.size, Math.min(32, ids.length - i))
      agent.probe(id, 'passing')
    }
    assert.deepEqual([agent.now, statusOf(agent, 'c99')], [0, 'passing'])
    while (agent.now < 5000) agent.wake()
    assert.ok(agent.probes.size > 35 && agent.probes.size < 65)
  })

  test('keeps its status if the node failed before that status was written, or only joined after it', () => {
    for (const serf of [
      { CreateIndex: 5, ModifyIndex: 9 },
      { CreateIndex: 11, ModifyIndex: 11 },
    ]) {
      const before = running(HTTP)
      before.catalog.checks.set('app', { ...before.catalog.checks.get('app')!, ModifyIndex: 10 })
      before.catalog.checks.set('serfHealth', checkRow('serfHealth', { Status: 'passing', ...serf }))
      assert.equal(statusOf(before.restart().step({ kind: 'start' })), 'passing')
    }
  })

  test('is critical after an outage that nobody noticed, until its first result', () => {
    const agent = running({ ...HTTP, SuccessBeforePassing: 3 }).restart({}, 0, true)
    assert.equal(statusOf(agent.step({ kind: 'start' })), 'critical')
    agent.probe('app', 'passing')
    assert.equal(statusOf(agent), 'passing')
  })

  test('is synced as soon as a server appears, without the delay that spreads a cluster', () => {
    const agent = running(HTTP).restart({}, 0, true).step({ kind: 'cluster-size', nodes: 5 })
    agent.step({ kind: 'start' }).failAll('no servers')
    assert.equal(statusOf(agent.step({ kind: 'leader-changed' })), 'critical')
  })

  test('is critical if its TTL ran out meanwhile', () => {
    const before = running(ttl(60))
    before.request({ kind: 'update-check', id: 'app', status: 'passing', output: '', date: 0 }).settle()
    assert.equal(statusOf(before.restart({}, 61_000).step({ kind: 'start' })), 'critical')
  })

  test('is not a new check: that starts critical, whatever the catalog has under its ID', () => {
    const moved = new Harness()
    moved.catalog.checks.set('app', checkRow('app', { Status: 'passing', ServiceID: 'web', ServiceName: 'other' }))
    assert.equal(statusOf(moved.restart({ services: [withCheck(HTTP)] }).step({ kind: 'start' })), 'critical')

    const before = running(HTTP)
    before.files.clear()
    const registered = before.restart().request({ kind: 'register-service', registration: withCheck(HTTP) })
    assert.equal(statusOf(registered.step({ kind: 'start' })), 'critical')

    const added = new Harness().restart({ services: [withCheck({ ...HTTP, SuccessBeforePassing: 3 })] })
    assert.equal(statusOf(added.step({ kind: 'start' })), 'critical')
    added.probe('app', 'passing')
    assert.equal(statusOf(added), 'passing', 'the first result of a new check counts, as in Consul')
  })
})

suite('local: a TTL during a restart in place', () => {
  const heartbeat = { kind: 'update-check', id: 'app', status: 'passing', output: '', date: 0 } as const
  const configured = { services: [withCheck(ttl(10))] }

  function pass(agent: Harness, ms: number): Harness {
    agent.now += ms
    return agent.step({ kind: 'tick' })
  }
  const own = (agent: Harness) => agent.local.checks()[0]!.check.Status

  function assertExpiresIn(agent: Harness, ms: number): void {
    assert.deepEqual([own(pass(agent, ms - 1)), own(pass(agent, 1))], ['passing', 'critical'])
  }

  test('stands still from the drain until the next program serves, and then has its rest', () => {
    for (const definitions of [{}, configured]) {
      const before =
        'services' in definitions ? new Harness().restart(configured).step({ kind: 'start' }) : running(ttl(10))
      pass(before.request(heartbeat), 4_000).step({ kind: 'drain' })
      assert.equal(own(pass(before, 8_000)), 'passing', 'during the drain')
      const agent = pass(before.handOver(definitions), 20_000)
      assert.equal(own(agent), 'passing', 'during the start')
      assertExpiresIn(agent.step({ kind: 'start' }), 6_000)
    }
  })

  test('leaves time for a waiting update, but no more than the TTL', () => {
    for (const [seconds, leftMs] of [
      [10, 3_000],
      [2, 2_000],
    ] as const) {
      const before = pass(running(ttl(seconds)).request(heartbeat), 1000 * seconds - 100)
      assertExpiresIn(pass(before.handOver(), 1_500).step({ kind: 'start' }), leftMs)
    }
  })

  test('is whole after an update that finishes during the drain', () => {
    const before = pass(running(ttl(10)).step({ kind: 'drain' }), 2_000).request(heartbeat)
    assertExpiresIn(pass(before, 3_000).handOver().step({ kind: 'start' }), 10_000)
  })

  function stoppedFor(before: Harness, stoppedAt: number, ms: number): Harness {
    before.settle().stoppedAt = stoppedAt
    before.read()
    return pass(before.restart({}, stoppedAt + ms), 4_000).step({ kind: 'start' })
  }

  test('that runs out during a short stop leaves time for an update', () => {
    const agent = stoppedFor(running(ttl(5)).request(heartbeat), 4_000, 2_000).settle()
    assert.deepEqual([writes(agent), statusOf(agent)], [[], 'passing'])
    assertExpiresIn(agent, 3_000)
  })

  test('that had run out or failed before a stop is critical, even if the catalog has not learned that', () => {
    assert.equal(statusOf(stoppedFor(running(ttl(5)).request(heartbeat), 6_000, 2_000)), 'critical')
    const failed = running(ttl(5)).request({ ...heartbeat, status: 'critical' })
    assert.equal(statusOf(stoppedFor(failed.failAll('no leader'), 4_000, 2_000)), 'critical')
  })

  test('stays expired', () => {
    const before = pass(running(ttl(10)).request(heartbeat), 10_000).step({ kind: 'drain' })
    assert.equal(own(before.handOver().step({ kind: 'start' })), 'critical')
  })
})

suite('local: a proxy', () => {
  const defaults = readCentralDefaults({ ProxyConfig: { protocol: 'http' } })
  const proxy = web({ service: webProxy() })
  const isWaiting = (agent: Harness) => agent.local.services()[0]!.awaitingDefaults === true
  const registered = () => new Harness().request({ kind: 'register-service', registration: { ...proxy, defaults } })

  test('awaits its central configuration after a restart, even if that is unchanged', () => {
    const before = registered()
    assert.equal(isWaiting(before), false)
    const agent = before.restart()
    assert.equal(isWaiting(agent), true)
    assert.equal(isWaiting(agent.step({ kind: 'central-defaults', id: 'web-proxy', defaults })), false)
  })

  test('uses the persisted central configuration if its token is denied, and waits if there is none', () => {
    const denied = { kind: 'central-denied', id: 'web-proxy' } as const
    assert.equal(isWaiting(registered().restart().step(denied)), false)
    assert.equal(isWaiting(new Harness().restart({ services: [proxy] }).step(denied)), true)
  })

  test('awaits it again after a reload only if it requests something else', () => {
    const agent = new Harness()
      .restart({ services: [proxy] })
      .step({ kind: 'central-defaults', id: 'web-proxy', defaults })
    const reload = (changed: LocalServiceRegistration['service']) =>
      agent.request({
        kind: 'load',
        definitions: { services: [web({ service: changed })], checks: [], meta: {}, discardCheckOutput: false },
      })
    assert.equal(isWaiting(reload({ ...webProxy(), Tags: ['new'] })), false)
    assert.equal(isWaiting(reload(webProxy({ DestinationServiceName: 'api' }))), true)
  })

  test('shows its virtual IP after a full sync, and does not send it back', () => {
    const agent = registered().step({ kind: 'start' }).settle()
    const TaggedAddresses = { 'consul-virtual': { Address: '240.0.0.1', Port: 21000 } }
    agent.catalog.services.set('web-proxy', { ...agent.catalog.services.get('web-proxy')!, TaggedAddresses })
    const shown = () => agent.local.services()[0]!.service
    agent.wake().settle()
    const first = shown()
    assert.deepEqual(first.TaggedAddresses, TaggedAddresses)
    agent.wake().settle()
    assert.equal(shown(), first)

    agent.request({ kind: 'register-service', registration: { ...proxy, defaults } }).settle()
    assert.deepEqual(shown().TaggedAddresses, TaggedAddresses)
    assert.deepEqual(agent.catalog.services.get('web-proxy')!.TaggedAddresses, {})
    agent.request({ kind: 'register-service', registration: web({ service: service('web-proxy') }) })
    assert.deepEqual(shown().TaggedAddresses, {})
  })
})
