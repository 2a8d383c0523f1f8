/** No answer that an agent gives without a leader contradicts its own instances (docs/reference/dns.md). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WRITE_GAP_MS } from '../../src/agent/reads/last-known/file.ts'
import { ROOT, runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'
import { ips, Scene } from './last-known/scene.ts'

const FAIL_OPEN = { instance_selection: { db: { fail_open: true } } }
const AGENTS = {
  remembering: { proconsul: { last_known_answers: { http: true }, ...FAIL_OPEN } },
  caching: { dns_config: { use_cache: true }, proconsul: FAIL_OPEN },
  'only-caching': { dns_config: { use_cache: true }, proconsul: { last_known_answers: { enabled: false } } },
}

/** @returns those of the reads that name the agent's instance as a healthy primary */
async function readsNaming(dc: Scene, at: Machine): Promise<string[]> {
  const name = `db-${at.name}`
  const get = async (path: string) => String(await bodyOf(await at.request(`/v1/${path}`)))
  const paths = [
    'health/service/db?passing&tag=primary&cached',
    'health/service/db?passing&tag=primary&stale&index=1',
    'health/service/db?passing&filter=primary+in+Service.Tags&cached',
    'query/primary/execute?cached',
    ...(at.name === 'remembering' || dc.servers.includes(at) ? ['health/service/db?passing&tag=primary&stale'] : []),
  ]
  const found = await Promise.all([
    ...['primary.db.service', 'primary.query'].map(async (each) => (await dc.text(at, each)).includes(at.ip) && each),
    ...paths.map(async (path) => (await get(path)).includes(name) && path),
  ])
  return found.filter((each) => each !== false)
}

for (const fault of ['the servers vanish', 'one server remains, without a leader']) {
  test(`a failure or a lost role reaches every kind of read at once when ${fault}`, () => {
    const dc = new Scene(3)
    const agents = Object.entries(AGENTS).map(([name, config]) => dc.add(name, config))
    return runIn(dc, async () => {
      const register = (at: Machine, ...Tags: string[]) => dc.run(at, 'db', { ID: `db-${at.name}`, Tags })
      await dc.send('POST /v1/query', { Name: 'primary', Service: { Service: 'db', Tags: ['primary'] } })
      for (const at of agents) await register(at, 'primary', 'blue')
      await dc.sleep(1_000)
      const all = new Map<Machine, string[]>()
      // Repeated reads get views.
      for (let i = 0; i < 5; i++) for (const at of agents) all.set(at, await readsNaming(dc, at))
      assert.deepEqual(
        agents.map((at) => all.get(at)!.length),
        [7, 6, 6],
      )
      for (const at of agents) await dc.dig(at, 'db.service')

      for (const server of dc.servers.slice(fault === 'the servers vanish' ? 0 : 1)) server.powerOff()
      // Until it has noticed the loss, the remaining server gives answers of its own.
      if (fault !== 'the servers vanish') await dc.sleep(20_000)
      for (const at of agents) {
        const check = (verb: string) => dc.put(`agent/check/${verb}/service:db-${at.name}`, '', at)
        await check('fail')
        assert.deepEqual(await readsNaming(dc, at), [], `${at.name}: critical`)
        await check('pass')
        const recovered = await readsNaming(dc, at)
        assert.ok(recovered.includes('primary.db.service') && recovered.length >= 5, `${at.name}: ${recovered}`)
        await register(at, 'blue')
        assert.deepEqual(await readsNaming(dc, at), [], `${at.name}: without the tag`)
        assert.ok((await dc.text(at, 'db.service')).includes(at.ip), 'it is still an instance')
        await register(at, 'primary', 'blue')
        await dc.put(`agent/service/deregister/db-${at.name}`, '', at)
        assert.deepEqual(await readsNaming(dc, at), [], `${at.name}: deregistered`)
      }
    })
  })
}

test('a server that is cut from the others corrects what it reads from its own state', () => {
  const dc = new Scene(3)
  return runIn(dc, async () => {
    const at = await dc.leader()
    const id = `db-${at.name}`
    const register = (...Tags: string[]) => dc.run(at, 'db', { ID: id, Tags })
    await dc.send('POST /v1/query', { Name: 'primary', Service: { Service: 'db', Tags: ['primary'] } })
    await register('primary', 'blue')
    await dc.gets(at, 'primary.db.service', at.ip)
    await dc.gets(at, 'consul.service', ips(...dc.servers))
    assert.equal((await readsNaming(dc, at)).length, 7)
    const waiting = dc.send('GET /v1/health/service/db?tag=primary&stale&index=99999&wait=30s', '', { at })

    for (const other of dc.servers) if (other !== at) dc.network.delay(at.ip, other.ip, Number.POSITIVE_INFINITY)
    await dc.sleep(10_000)
    await dc.put(`agent/check/fail/service:${id}`, '', at)
    assert.deepEqual(await readsNaming(dc, at), [], 'critical')
    await dc.put(`agent/check/pass/service:${id}`, '', at)
    assert.equal((await readsNaming(dc, at)).length, 7, 'recovered')
    await register('blue')
    assert.deepEqual(await readsNaming(dc, at), [], 'without the tag')
    assert.equal(await dc.text(at, 'primary.db.service'), 'SERVFAIL')
    assert.equal(await dc.text(at, 'db.service'), `${at.ip} stale`)
    assert.equal(await waiting, '200 []')
    await register('primary', 'blue')
    await dc.put(`agent/service/deregister/${id}`, '', at)
    assert.deepEqual(await readsNaming(dc, at), [], 'deregistered')
    // The leader registers this service, so the server's local state lacks it.
    assert.equal(await dc.text(at, 'consul.service'), ips(...dc.servers))

    dc.network.heal()
    await dc.gets(at, 'primary.db.service', 'NXDOMAIN')
  })
})

test('a name that the agent has emptied itself is no NXDOMAIN until a server says so', () => {
  const dc = new Scene(1)
  const at = dc.add('caching', AGENTS.caching)
  return runIn(dc, async () => {
    await dc.run(at, 'db', { Tags: ['primary'] })
    await dc.send('POST /v1/query', { Name: 'primary', Service: { Service: 'db', Tags: ['primary'] } })
    await dc.gets(at, 'primary.query', at.ip)
    await dc.put('agent/service/deregister/db', '', at)
    assert.equal(await dc.text(at, 'primary.query'), 'NXDOMAIN')
    dc.servers[0]!.crash()
    assert.equal(await dc.text(at, 'primary.query'), 'SERVFAIL')
  })
})

test('after a start without servers, a persisted answer loses an instance at its first failure, not before', () => {
  const dc = new Scene(1)
  const at = dc.withToken(
    'keeper',
    ROOT,
    { down_policy: 'allow' },
    { proconsul: { last_known_answers: { persist: true } } },
  )
  return runIn(dc, async () => {
    await dc.run(at, 'db', { Tags: ['primary'] })
    await dc.external('db', '10.0.0.1')
    const both = ['10.0.0.1', at.ip].sort().join(' ')
    await dc.gets(at, 'db.service', both)
    await dc.sleep(WRITE_GAP_MS + 2_000)
    dc.servers[0]!.crash()
    at.crash()
    await at.start()
    assert.match(await dc.send('GET /v1/agent/checks', '', { at }), /"Status":"critical"/)
    assert.equal(await dc.text(at, 'db.service'), `${both} stale`)
    assert.equal(await dc.text(at, 'primary.db.service'), `${at.ip} stale`)
    await dc.put('agent/check/fail/service:db', '', at)
    assert.equal(await dc.text(at, 'db.service'), '10.0.0.1 stale')
  })
})
