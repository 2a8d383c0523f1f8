/** Tests the local core by comparing transcripts of its effects. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { NO_DEFINITION } from '../../model/catalog/health.ts'
import { checkRegistration, checkRow, describeEffect, Harness, service, ttl, unnamed, web } from './local.testing.ts'
import type { LocalSettings } from './local.ts'

suite('local: full sync', () => {
  test("registers the node, and leaves the leader's service and check alone", () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    assert.deepEqual(bench.read(), [
      'info started state syncer {}',
      'call Catalog.NodeServiceList',
      'call Health.NodeChecks',
      'debug Skipping remote check since it is managed automatically {"check":"serfHealth"}',
      'call Catalog.Register',
      'info Synced node info {}',
    ])
    assert.deepEqual(bench.catalog.node?.Meta, { rack: '7', 'consul-network-segment': '', 'consul-version': '1.2.3' })
    assert.deepEqual([...bench.catalog.services.keys()], ['consul'])
  })

  test('finds everything in sync the next time', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(ttl(3600))] }) }).settle()
    bench.read()
    bench.wake().settle()
    assert.ok(bench.now >= 60_000 && bench.now < 120_000, 'a minute, staggered by up to one more')
    assert.deepEqual(bench.read(), [
      'call Catalog.NodeServiceList',
      'call Health.NodeChecks',
      'debug Skipping remote check since it is managed automatically {"check":"serfHealth"}',
      'debug Node info in sync {}',
      'debug Service in sync {"service":"web"}',
      'debug Check in sync {"check":"service:web"}',
    ])
  })

  test('deregisters what only the catalog knows', () => {
    const bench = new Harness()
    bench.catalog.services.set('old', service('old', { ID: 'old' }))
    bench.catalog.checks.set('stray', checkRow('stray'))
    bench.step({ kind: 'start' }).settle()
    assert.deepEqual(bench.read().slice(-4).sort(), [
      'call Catalog.Deregister check stray',
      'call Catalog.Deregister service old',
      'info Deregistered check {"check":"stray"}',
      'info Deregistered service {"service":"old"}',
    ])
    assert.deepEqual([...bench.catalog.services.keys()], ['consul'])
    assert.deepEqual([...bench.catalog.checks.keys()], ['serfHealth'])
  })

  test('corrects changes made in the catalog, but adopts tags with EnableTagOverride', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web() })
    bench.request({
      kind: 'register-service',
      registration: web({ service: service('free', { EnableTagOverride: true, Tags: ['a'] }) }),
    })
    bench.settle()
    bench.catalog.services.set('web', { ...bench.catalog.services.get('web')!, Port: 81 })
    bench.catalog.services.set('free', { ...bench.catalog.services.get('free')!, Tags: ['b'] })
    bench.read()
    bench.wake().settle()
    assert.ok(bench.read().includes('call Catalog.Register service web'))
    assert.equal(bench.catalog.services.get('web')?.Port, 80)
    assert.deepEqual(bench.catalog.services.get('free')?.Tags, ['b'])
    const free = bench.local.services().find((one) => one.service.ID === 'free')
    assert.deepEqual(free?.service.Tags, ['b'])
  })
})

suite('local: failures', () => {
  test('a failed full sync is retried after 15 to 30 seconds', () => {
    const bench = new Harness().step({ kind: 'start' }).failAll('No cluster leader')
    assert.deepEqual(bench.read().slice(-1), ['error failed to sync remote state {"error":"No cluster leader"}'])
    bench.wake().settle()
    assert.ok(bench.now >= 15_000 && bench.now < 30_000)
    assert.equal(bench.catalog.node?.Node, 'n1')
  })

  test('a new leader triggers a sync: at once on a single or starting node, otherwise within three seconds', () => {
    const alone = new Harness().step({ kind: 'start' }).failAll('No cluster leader')
    alone.step({ kind: 'leader-changed' }).settle()
    assert.equal(alone.catalog.node?.Node, 'n1')

    const many = new Harness()
      .step({ kind: 'cluster-size', nodes: 5 })
      .step({ kind: 'start' })
      .failAll('No cluster leader')
    assert.equal(many.step({ kind: 'leader-changed' }).calls.length, 1)
    many.failAll('No cluster leader').now = 10_000
    many.step({ kind: 'leader-changed' })
    assert.equal(many.calls.length, 0)
    many.wake().settle()
    assert.ok(many.now < 13_000)
    assert.equal(many.catalog.node?.Node, 'n1')
  })

  test('a failed change is logged and retried', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web() }).failAll('timed out')
    assert.deepEqual(bench.read().slice(-2), [
      'warn Syncing service failed. {"service":"web","error":"timed out"}',
      'error failed to sync changes {"error":"timed out"}',
    ])
    bench.wake().settle()
    assert.ok(bench.now < 30_000)
    assert.ok(bench.catalog.services.has('web'))
  })

  test('a registration denied by ACLs is not retried before the next full sync', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web({ token: 'weak' }) })
    const [call] = bench.calls.splice(0)
    assert.equal(call?.args.Token, 'weak')
    bench.step({
      kind: 'failed',
      id: call!.id,
      code: 'permission-denied',
      message: 'Permission denied',
      accessor: 'of-weak',
    })
    assert.deepEqual(bench.read().slice(-1), [
      'warn Service registration blocked by ACLs {"service":"web","accessorID":"of-weak","error":"Permission denied"}',
    ])
    assert.equal(bench.calls.length, 0)
    bench.wake().settle()
    assert.ok(bench.now >= 60_000)
    assert.ok(bench.catalog.services.has('web'))
  })

  test("a change during its service's RPC is sent afterwards", () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web() })
    bench.request({ kind: 'register-service', registration: web({ service: service('web', { Port: 81 }) }) })
    assert.equal(bench.calls.length, 1, 'one call at a time for a service')
    bench.settle()
    assert.equal(bench.catalog.services.get('web')?.Port, 81)
  })

  test('a service deregistered during its registration RPC is removed from the catalog', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(ttl(10))] }) })
    bench.request({ kind: 'deregister-service', id: 'web' })
    bench.settle()
    assert.equal(bench.catalog.services.has('web'), false)
    assert.deepEqual([...bench.catalog.checks.keys()], ['serfHealth'])
    assert.deepEqual(bench.local.services(), [])
  })

  test('a service or check re-registered during its deregistration RPC remains', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web() }).settle()
    bench.request({ kind: 'deregister-service', id: 'web' })
    bench.request({ kind: 'register-service', registration: web() })
    bench.settle()
    assert.equal(bench.local.services().length, 1)
    assert.ok(bench.catalog.services.has('web'))

    const mem = checkRegistration('mem', ttl(10))
    bench.request({ kind: 'register-check', registration: mem }).settle()
    bench.request({ kind: 'deregister-check', id: 'mem' })
    bench.request({ kind: 'register-check', registration: mem })
    bench.settle()
    assert.equal(bench.local.checks().length, 1)
    assert.ok(bench.catalog.checks.has('mem'))
  })

  test('a check update during its RPC is sent afterwards, without waiting for a full sync', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-check', registration: checkRegistration('mem', ttl(10)) })
    bench.request({ kind: 'update-check', id: 'mem', status: 'passing', output: '', date: 0 })
    bench.settle()
    assert.equal(bench.catalog.checks.get('mem')?.Status, 'passing')
  })

  test('replies that come after the node has left change nothing', () => {
    const bench = new Harness().step({ kind: 'start' })
    const calls = bench.calls.splice(0)
    bench.step({ kind: 'stop' })
    bench.read()
    for (const call of calls) bench.respond(call)
    assert.deepEqual(bench.read(), [])
    assert.equal(bench.local.wakeAt(), null)
  })
})

suite('local: registering', () => {
  test('a service is stored, then acknowledged, then sent with its checks', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.read()
    const checks = [unnamed(ttl(10)), unnamed(ttl(20)), checkRegistration('own', ttl(5))]
    bench.request({ kind: 'register-service', registration: web({ checks }) }).settle()
    assert.deepEqual(bench.read(), [
      'persist services web',
      'persist checks service:web:1',
      'persist checks service:web:2',
      'persist checks own',
      'done 1',
      'debug Node info in sync {}',
      'call Catalog.Register service web, checks service:web:1 service:web:2 own',
      'info Synced service {"service":"web"}',
    ])
    const shown = bench.local.checks().map(({ check: one }) => [one.CheckID, one.Name, one.Status, one.Type])
    assert.deepEqual(shown, [
      ['service:web:1', "Service 'web' check", 'critical', 'ttl'],
      ['service:web:2', "Service 'web' check", 'critical', 'ttl'],
      ['own', 'own', 'critical', 'ttl'],
    ])
    const kept = bench.catalog.checks.get('own')!
    assert.deepEqual(kept.Definition, NO_DEFINITION)
    assert.deepEqual([kept.Node, kept.ServiceID, kept.ServiceName], ['n1', 'web', 'web'])
  })

  test('omitted fields get their defaults', () => {
    const bench = new Harness()
    bench.request({ kind: 'register-service', registration: web({ service: service('a', { Address: '10.0.0.1' }) }) })
    bench.request({ kind: 'register-service', registration: web({ service: service('b', { Address: 'fd00::1' }) }) })
    bench.request({
      kind: 'register-service',
      registration: web({ service: service('c', { Address: 'host.example' }) }),
    })
    const [a, b, c] = bench.local.services().map((one) => one.service)
    assert.equal(a?.ID, 'a')
    assert.deepEqual(a?.Weights, { Passing: 1, Warning: 1 })
    const own = { Address: '10.0.0.1', Port: 80 }
    assert.deepEqual(a?.TaggedAddresses, { lan_ipv4: own, wan_ipv4: own })
    assert.deepEqual(Object.keys(b?.TaggedAddresses ?? {}), ['lan_ipv6', 'wan_ipv6'])
    assert.deepEqual(c?.TaggedAddresses, {})
  })

  test('registering again keeps the checks, unless they are to be replaced', () => {
    const bench = new Harness()
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(ttl(10))] }) })
    bench.request({
      kind: 'register-check',
      registration: checkRegistration('more', ttl(9), { ServiceID: 'web' }),
    })
    bench.request({ kind: 'update-check', id: 'service:web', status: 'passing', output: 'fine', date: 0 })
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(ttl(10))] }) })
    const ids = () => bench.local.checks().map(({ check: one }) => `${one.CheckID} ${one.Status} ${one.Output}`.trim())
    assert.deepEqual(ids(), ['service:web passing fine', 'more critical'])
    bench.read()
    bench.request({
      kind: 'register-service',
      registration: web({ checks: [unnamed(ttl(10))], replaceExistingChecks: true }),
    })
    assert.deepEqual(ids(), ['service:web passing fine'])
    assert.ok(bench.read().includes('forget checks more'))
  })

  test("a node check, and errors with Consul's messages", () => {
    const bench = new Harness()
    bench.request({ kind: 'register-check', registration: checkRegistration('mem', ttl(10)) })
    bench.request({ kind: 'register-check', registration: checkRegistration('x', ttl(1), { ServiceID: 'zip' }) })
    bench.request({ kind: 'update-check', id: 'nope', status: 'passing', output: '', date: 0 })
    bench.request({
      kind: 'register-check',
      registration: checkRegistration('h', { HTTP: 'http://x/', Interval: 1e9 }),
    })
    bench.request({ kind: 'update-check', id: 'h', status: 'passing', output: '', date: 0 })
    bench.request({ kind: 'deregister-service', id: 'nope' })
    bench.request({ kind: 'deregister-check', id: 'nope' })
    assert.deepEqual(bench.read(), [
      'persist checks mem',
      'done 1',
      'refused 2: ServiceID "zip" does not exist',
      'refused 3: CheckID "nope" does not have associated TTL',
      'persist checks h',
      'done 4',
      'refused 5: CheckID "h" does not have associated TTL',
      'warn Failed to deregister service {"service":"nope","error":"Service \\"nope\\" does not exist"}',
      'done 6',
      'debug removed check {"check":"nope"}',
      'done 7',
    ])
  })

  test('a service and its checks are deregistered in one RPC', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(ttl(10))] }) }).settle()
    bench.read()
    bench.request({ kind: 'deregister-service', id: 'web' }).settle()
    assert.deepEqual(bench.read(), [
      'forget services web',
      'forget checks service:web',
      'forget checks/state service:web',
      'debug removed check {"check":"service:web"}',
      'debug removed service {"service":"web"}',
      'done 2',
      'debug Node info in sync {}',
      'call Catalog.Deregister service web',
      'info Deregistered service {"service":"web"}',
    ])
  })

  test('a check with a different token than its service is synced separately', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-service', registration: web({ token: 't1' }) })
    bench.request({
      kind: 'register-check',
      registration: checkRegistration('c', ttl(9), { ServiceID: 'web' }, 't2'),
    })
    const sent: string[] = []
    for (let next = bench.calls.shift(); next !== undefined; next = bench.calls.shift()) {
      if (next.method === 'Catalog.Register') sent.push(`${describeEffect(next)} by ${next.args.Token}`)
      bench.respond(next)
    }
    assert.deepEqual(sent, ['call Catalog.Register service web by t1', 'call Catalog.Register check c critical by t2'])
  })

  test('nothing is persisted without a data directory', () => {
    const bench = new Harness({ durable: false })
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(ttl(10))] }) })
    bench.request({ kind: 'update-check', id: 'service:web', status: 'passing', output: '', date: 0 })
    bench.request({ kind: 'deregister-service', id: 'web' })
    assert.deepEqual(
      bench.read().filter((line) => /^(persist|forget)/.test(line)),
      [],
    )
  })
})

suite('local: TTL checks', () => {
  const started = (more: Partial<LocalSettings> = {}) => {
    const bench = new Harness(more).step({ kind: 'start' }).settle()
    bench.request({ kind: 'register-check', registration: checkRegistration('ttl', ttl(10)) }).settle()
    bench.read()
    return bench
  }
  const state = (bench: Harness) => {
    const one = bench.local.checks()[0]!.check
    return `${one.Status}: ${one.Output}`
  }

  test('an update is valid for the TTL, and resets the timer', () => {
    const bench = started()
    bench.now = 5_000
    bench.request({ kind: 'update-check', id: 'ttl', status: 'passing', output: 'ok', date: 0 }).settle()
    assert.deepEqual(bench.read(), [
      'debug Check status updated {"check":"ttl","status":"passing"}',
      'persist checks/state ttl',
      'done 2',
      'debug Node info in sync {}',
      'call Catalog.Register check ttl passing',
      'info Synced check {"check":"ttl"}',
    ])
    assert.equal(bench.local.wakeAt(), 15_000)
    bench.now = 14_999
    bench.step({ kind: 'tick' })
    assert.equal(state(bench), 'passing: ok')
    bench.wake().settle()
    assert.equal(bench.now, 15_000)
    assert.equal(state(bench), 'critical: TTL expired (last output before timeout follows): ok')
    assert.equal(bench.catalog.checks.get('ttl')?.Status, 'critical')
    assert.equal(bench.read()[0], 'warn Check missed TTL, is now critical {"check":"ttl"}')
  })

  test('only an update that repeats the stored status is a renewal, and one that changes nothing is not stored', () => {
    const bench = started()
    function stores(status: string, date: number, output = ''): string | undefined {
      bench.request({ kind: 'update-check', id: 'ttl', status, output, date }).settle()
      return bench
        .read()
        .find((line) => line.endsWith('checks/state ttl'))
        ?.split(' ')[0]
    }
    assert.equal(stores('critical', 0), 'persist')
    assert.equal(stores('passing', 0), 'persist')
    assert.equal(stores('passing', 999), undefined)
    assert.equal(stores('passing', 999, 'other'), 'renew')
    assert.equal(stores('passing', 1_000, 'other'), 'renew')
    bench.wake().settle()
    assert.match(state(bench), /TTL expired/)
    assert.equal(stores('passing', 20_000), 'persist')
  })

  test('a check that was never updated expires without earlier output', () => {
    const bench = started()
    bench.wake()
    assert.equal(state(bench), 'critical: TTL expired')
  })

  test('an output change with the same status is synced later', () => {
    const bench = started()
    bench.request({ kind: 'update-check', id: 'ttl', status: 'passing', output: '1', date: 0 }).settle()
    bench.read()
    for (let i = 2; i < 100; i++) {
      bench.now += 5_000
      bench.request({ kind: 'update-check', id: 'ttl', status: 'passing', output: String(i), date: 0 }).settle()
      if (bench.catalog.checks.get('ttl')?.Output !== '1') break
    }
    assert.ok(
      bench.now >= 150_000 && bench.now <= 455_000,
      `half to one and a half times five minutes, not ${bench.now}`,
    )
  })

  test('the first output of a check that stays critical is synced at once, and later ones are not', () => {
    const bench = started()
    const fail = (output: string) => {
      bench.request({ kind: 'update-check', id: 'ttl', status: 'critical', output, date: 0 }).settle()
      return bench.catalog.checks.get('ttl')?.Output
    }
    assert.deepEqual(['refused', '', 'timed out'].map(fail), ['refused', 'refused', 'refused'])
  })

  test('output can be truncated by bytes or discarded', () => {
    const bench = started({ checkOutputMaxSize: 5 })
    bench.request({ kind: 'update-check', id: 'ttl', status: 'passing', output: 'äöüß', date: 0 })
    assert.match(state(bench), /^passing: äö\S* \.\.\. \(captured 5 of 8 bytes\)$/)
    const discarding = started({ discardCheckOutput: true })
    discarding.request({ kind: 'update-check', id: 'ttl', status: 'passing', output: 'x', date: 0 })
    assert.equal(state(discarding), 'passing: ')
  })

  test('a service is deregistered when its check has been critical for too long', () => {
    const bench = new Harness().step({ kind: 'start' }).settle()
    const run = { ...ttl(10), DeregisterCriticalServiceAfter: 90e9 }
    bench.request({ kind: 'register-service', registration: web({ checks: [unnamed(run)] }) }).settle()
    bench.now = 9_000
    bench.request({ kind: 'update-check', id: 'service:web', status: 'passing', output: '', date: 0 }).settle()
    const criticalAt = 19_000
    while (bench.local.services().length > 0 && bench.now < 600_000) bench.wake().settle()
    assert.ok(bench.now > criticalAt + 90_000 && bench.now <= criticalAt + 120_000)
    assert.equal(bench.catalog.services.has('web'), false)
    assert.ok(
      bench
        .read()
        .includes(
          'info Check for service has been critical for too long; deregistered service {"service":"web","check":"service:web"}',
        ),
    )
  })
})
