/** Plain lookups of a declared service get another datacenter's instances, and no other read does. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DnsExplanation } from '../../src/model/catalog/dns-explanation.ts'
import type { HistoryPage } from '../../src/model/catalog/history.ts'
import type { ListedFailover } from '../../src/model/sites/failover.ts'
import { ROOT, runIn } from './agents/datacenter.ts'
import { Sites } from './failover/sites.ts'

const [LOCAL, SECOND, THIRD] = ['10.1.0.1', '10.2.0.1', '10.3.0.1']

function withWeb(dc: Sites, script: () => Promise<void>): Promise<void> {
  return runIn(dc, async () => {
    await dc.federated()
    for (const address of [LOCAL, SECOND, THIRD]) await dc.instance(address, 'passing')
    await script()
  })
}

/** The simulator does not compress snapshots. */
const storedKeys = async (dc: Sites): Promise<string[]> =>
  Buffer.from(await dc.snapshot(dc.servers[0]!))
    .toString('latin1')
    .match(/proconsul-failover[:-]\w*/g) ?? []

test('every kind of watcher and lookup follows each switch, without an empty answer between', () => {
  const dc = new Sites()
  const server = dc.servers[0]!
  return withWeb(dc, async () => {
    const queries = ['web?passing', 'web?passing&stale', 'web?passing&cached']
    const watchers = [dc.client, server].flatMap((at) => queries.map((query) => dc.watch(query, at)))
    const monitors = ['web?passing&dc=dc1', 'web?passing&filter=Service.Port==80'].map((query) => dc.watch(query))
    const expected = [LOCAL]
    async function expect(text: string): Promise<void> {
      await dc.sleep(500)
      if (text !== expected.at(-1)) expected.push(text)
      for (const { texts } of watchers) assert.deepEqual(texts, expected)
      // Repeated, so that the client agent serves them from views.
      for (const at of [server, dc.client, dc.client, dc.client, dc.client, dc.client]) {
        assert.equal(await dc.text(at, 'web.service'), text || 'NXDOMAIN')
        for (const query of queries) assert.equal((await dc.health(query, at)).text, text, query)
      }
    }
    await expect(LOCAL)
    await dc.declare('web')
    await expect(LOCAL)

    const wakes = watchers.map((each) => each.wakes)
    await dc.instance('10.2.0.2', 'passing')
    await expect(LOCAL)
    assert.deepEqual(
      watchers.map((each) => each.wakes),
      wakes,
    )

    await dc.instance(LOCAL, 'critical')
    await expect(`${SECOND} 10.2.0.2`)
    assert.equal((await dc.health('web')).text, LOCAL)
    assert.equal(await dc.text(dc.client, 'web.service.dc1'), 'NXDOMAIN')
    assert.doesNotMatch(await dc.send('GET /v1/catalog/service/web'), /10\.2/)
    await dc.instance('10.2.0.2', 'critical')
    await expect(SECOND)
    // Failover never chains: dc2 fails over to dc3 too, but does not pass that on.
    await dc.instance(SECOND, 'critical')
    await expect(THIRD)
    await dc.instance(THIRD, 'critical')
    await expect('')
    await dc.instance(SECOND, 'passing')
    await expect(SECOND)
    await dc.instance(LOCAL, 'passing')
    await expect(LOCAL)
    await dc.put('catalog/deregister', { Node: 'node-10-1-0-1' })
    await expect(SECOND)

    assert.equal(await dc.send('DELETE /v1/failover/web'), '200')
    await expect('')
    assert.deepEqual(await storedKeys(dc), [])
    await dc.declare('web')
    await expect(SECOND)
    for (const { texts } of monitors) assert.deepEqual(texts, [LOCAL, '', LOCAL, ''])
  })
})

test('each lookup decides by its own rule of health, and only named tags fail over', () => {
  const dc = new Sites({
    shared: {
      translate_wan_addrs: true,
      telemetry: { prometheus_retention_time: '1h', disable_hostname: true, enable_host_metrics: false },
    },
  })
  const dig = (name: string) => dc.text(dc.client, name)
  return withWeb(dc, async () => {
    await dc.instance(SECOND, 'passing', { Tags: ['v2', 'primary'] })
    await dc.declare('web', { Datacenters: ['dc2'], Tags: ['V2'] })
    assert.deepEqual([await dig('web.service'), await dig('v2.web.service')], [LOCAL, '100.2.0.1'])
    assert.equal(await dig('primary.web.service'), 'NXDOMAIN')
    assert.equal((await dc.health('web?passing&tag=v2')).text, '100.2.0.1')
    assert.equal((await dc.health('web?passing&tag=v2&tag=primary')).text, '')

    await dc.instance(LOCAL, 'warning')
    assert.deepEqual([await dig('web.service'), (await dc.health('web?passing')).text], [LOCAL, '100.2.0.1'])
    assert.deepEqual((await dc.json<ListedFailover[]>('GET /v1/failovers'))[0]!.FailedOver, [
      { Tag: '', Datacenter: 'dc2', OnlyPassing: true },
      { Tag: 'V2', Datacenter: 'dc2' },
    ])
    await dc.sleep(1_000)

    await dc.instance(LOCAL, 'critical')
    for (const name of ['web.service', '_web._tcp.service', '_web._v2.service']) {
      const { data, additional } = await dc.dig(dc.client, name, { type: 'SRV' })
      assert.deepEqual([data, additional], [['64020001.addr.dc2.consul'], ['100.2.0.1']])
    }
    const { FailedOverTo, Groups } = await dc.json<DnsExplanation>('GET /v1/agent/dns/explain?name=web.service.consul')
    assert.equal(FailedOverTo, 'dc2')
    assert.deepEqual(
      Groups.map(({ Reason, Instances }) => [Reason, Instances[0]!.Address]),
      [
        ['included', SECOND],
        ['service-check', LOCAL],
      ],
    )
    await dc.sleep(1_000)
    const metrics = await dc.send('GET /v1/agent/metrics?format=prometheus', '', { at: dc.servers[0]! })
    assert.match(metrics, /consul_failover_active\{.*service="web",tag="".*\} 1/)
    assert.match(metrics, /consul_failover_target_reachable\{.*target="dc2".*\} 1/)

    await dc.instance(LOCAL, 'passing')
    await dc.sleep(1_000)
    const { Events } = await dc.json<HistoryPage>('GET /v1/history?service=web')
    assert.deepEqual(
      Events.filter(({ Target }) => Target === 'dc2').map(({ Type, Tags = [], Approximate }) => [
        Type,
        ...Tags,
        Approximate,
      ]),
      [
        ['failover-started', 'V2', false],
        ['failover-started', false],
        ['failover-started', false],
        ['failover-ended', false],
      ],
    )
  })
})

test('a target that is cut off or hangs is skipped within 5 s, but not one that loses a server or its leader', () => {
  const dc = new Sites({ remoteServers: 3 })
  return withWeb(dc, async () => {
    await dc.instance(LOCAL, 'critical')
    await dc.declare('web')
    const watcher = dc.watch('web?passing')
    for (const server of dc.dc2) {
      server.suspend()
      await dc.sleep(8_000)
      server.wake()
      await dc.sleep(15_000)
    }
    assert.deepEqual(watcher.texts, [SECOND])

    dc.cutOff(dc.dc2)
    await dc.sleep(5_000)
    assert.deepEqual(watcher.texts, [SECOND, THIRD])
    dc.dc3.suspend()
    await dc.sleep(5_000)
    assert.deepEqual(watcher.texts, [SECOND, THIRD, ''])
    assert.ok((await storedKeys(dc)).includes('proconsul-failover:web'))
    await dc.sleep(61_000)
    assert.ok(!(await storedKeys(dc)).includes('proconsul-failover:web'))

    await dc.instance('10.2.0.2', 'passing')
    await dc.instance(SECOND, 'critical')
    dc.network.heal()
    await dc.until('dc2 is back', () => watcher.texts.length > 3)
    assert.deepEqual(watcher.texts, [SECOND, THIRD, '', '10.2.0.2'])
  })
})

test('a target that lacks the declaration is not listed as reachable', () => {
  const tokens = { initial_management: ROOT, agent: ROOT, default: ROOT, replication: ROOT }
  const dc = new Sites({ shared: { acl: { enabled: true, enable_token_replication: true, tokens } } })
  return withWeb(dc, async () => {
    const listed = async () => JSON.parse((await dc.send('GET /v1/failovers', '', { at: dc.dc2[0]! })).slice(4))
    dc.cutOff([dc.dc3])
    await dc.declare('web')
    await dc.sleep(5_000)
    assert.deepEqual((await listed())[0].Reachable, ['dc1'])
    for (const { ip } of dc.servers) dc.network.delay(dc.dc3.ip, ip, 1)
    await dc.until('dc3 to be reachable', async () => (await listed())[0].Reachable.length === 2)
  })
})

test('without ACLs, a datacenter that is its own primary fails over to another such one', () => {
  const dc = new Sites({ shared: { primary_datacenter: '' } })
  return withWeb(dc, async () => {
    await dc.declare('web')
    await dc.instance(LOCAL, 'critical')
    assert.equal((await dc.health('web?passing')).text, SECOND)
  })
})

test('an election and restores keep the answer, and without a leader it lasts for the stated age', () => {
  const dc = new Sites({ servers: 3 })
  return withWeb(dc, async () => {
    await dc.instance(LOCAL, 'critical')
    const undeclared = await dc.snapshot(dc.dc2[0]!)
    await dc.declare('web', { Datacenters: ['dc2'] })
    const watcher = dc.watch('web?passing&stale')
    const leader = await dc.leader()
    leader.crash()
    await dc.sleep(15_000)
    await leader.start()
    await dc.restore(dc.dc2[0]!, undeclared)
    await dc.sleep(10_000)
    await dc.restore(leader, await dc.snapshot(leader))
    await dc.sleep(10_000)
    assert.deepEqual(watcher.texts, [SECOND])
    await dc.instance('10.2.0.2', 'passing')
    await dc.gets(dc.client, 'web.service', `${SECOND} 10.2.0.2`)

    const [survivor, ...lost] = dc.servers
    for (const server of lost) server.crash()
    await dc.sleep(200_000)
    for (const at of [survivor!, dc.client]) assert.match(await dc.text(at, 'web.service'), /^10.2.0.1 10.2.0.2/)
    await dc.sleep(100_000)
    for (const at of [survivor!, dc.client]) {
      assert.equal(await dc.text(at, 'web.service'), 'SERVFAIL')
      assert.equal((await dc.health('web?passing&stale', at)).text, '500')
    }

    // The next leader cannot ask the target, and must not give it the usual seconds of grace.
    dc.dc2[0]!.powerOff()
    await Promise.all(lost.map((server) => server.start()))
    await dc.writable()
    assert.equal((await dc.health('web?passing')).text, '')
  })
})

test('a last known answer from another datacenter serves only the lookups that fail over', () => {
  const dc = new Sites({ shared: { proconsul: { last_known_answers: { http: true } } } })
  return withWeb(dc, async () => {
    await dc.declare('web')
    await dc.instance(LOCAL, 'critical')
    assert.equal(await dc.text(dc.client, 'web.service'), SECOND)
    assert.equal((await dc.health('web?stale')).text, LOCAL)
    dc.servers[0]!.powerOff()
    assert.equal(await dc.text(dc.client, 'web.service'), `${SECOND} stale`)
    assert.equal((await dc.health('web?stale')).text, LOCAL)
    assert.equal(await dc.text(dc.client, 'web.service.dc1'), 'SERVFAIL')
  })
})

test('writes and calls follow the changes, not the size or number of the services', () => {
  const dc = new Sites()
  let calls = 0
  dc.network.observe = (_route, content) => {
    if (Buffer.from(content).includes('Failover.Updates')) calls += 1
  }
  return withWeb(dc, async () => {
    await dc.sleep(10_000)
    assert.equal(calls, 0)
    for (let i = 2; i < 40; i++) await dc.instance(`10.2.0.${i}`, 'passing')
    for (let i = 0; i < 100; i++) await dc.put(`failover/other-${i}`, { Datacenters: ['dc2'] })
    await dc.declare('web', { Datacenters: ['dc2'] })
    await dc.instance(LOCAL, 'critical')
    await dc.sleep(1_000)

    const rowIndex = async () =>
      Number(/"Index":(\d+)/.exec(JSON.stringify(await dc.servers[0]!.call('Failover.List', {})))![1])
    const before = await rowIndex()
    calls = 0
    for (let i = 0; i < 30; i++) {
      await dc.instance(SECOND, 'passing', { Output: `run ${i}` })
      await dc.sleep(500)
    }
    assert.equal(await rowIndex(), before)
    // dc1 and dc3 each call dc2, less than once a second, and a call appears in its request and in its reply.
    assert.ok(calls > 0 && calls <= 2 * 2 * 15, `${calls} calls`)

    const last = await dc.lastIndex()
    await dc.instance('10.2.0.7', 'warning')
    await dc.sleep(500)
    assert.ok((await dc.lastIndex()) - last <= 2)
    assert.equal((await dc.health('web?passing')).text.split(' ').length, 38)
  })
})

test('a series of declarations does not make a distant target seem silent', () => {
  const dc = new Sites()
  dc.network.delay(dc.servers[0]!.ip, dc.dc2[0]!.ip, 150)
  return withWeb(dc, async () => {
    await dc.instance(LOCAL, 'critical')
    await dc.declare('web', { Datacenters: ['dc2'] })
    const watcher = dc.watch('web?passing')
    for (let i = 0; i < 60; i++) {
      await dc.put(`failover/other-${i}`, { Datacenters: ['dc2'] })
      await dc.sleep(100)
    }
    assert.deepEqual(watcher.texts, [SECOND])
  })
})

test('nearest follows the round-trip times', () => {
  const dc = new Sites()
  dc.network.delay(dc.servers[0]!.ip, dc.dc2[0]!.ip, 100)
  dc.network.delay(dc.dc3.ip, dc.dc2[0]!.ip, 100)
  return withWeb(dc, async () => {
    await dc.instance(LOCAL, 'critical')
    await dc.declare('web', { Nearest: true })
    await dc.sleep(120_000)
    assert.equal(await dc.text(dc.client, 'web.service'), THIRD)
    await dc.instance(THIRD, 'critical')
    await dc.sleep(1_000)
    assert.deepEqual([await dc.text(dc.client, 'web.service'), await dc.text(dc.dc3, 'web.service')], [SECOND, SECOND])
  })
})
