/**
 * DNS and stale reads of whole client agents while their servers are down (docs/reference/dns.md#last-known-answers).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FILE, WRITE_GAP_MS } from '../../src/agent/reads/last-known/file.ts'
import { ROOT, runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'
import { ips, Scene } from './last-known/scene.ts'

const answers = (settings: object) => ({ proconsul: { last_known_answers: settings } })
const secret = (n: number) => `00000000-0000-4000-8000-00000000000${n}`
const readAll = (services: string) => `node_prefix "" { policy = "read" } ${services} { policy = "read" }`

for (const fault of ['crash', 'powerOff'] as const) {
  test(`answers follow gossip and local checks, and the servers' return (${fault})`, () => {
    const dc = new Scene(3)
    const { client } = dc
    const [a, b, c] = ['a', 'b', 'c'].map((name) => dc.add(name, {})) as [Machine, Machine, Machine]
    return runIn(dc, async () => {
      for (const at of [client, a, b, c]) await dc.run(at, 'web', { Tags: at === a ? ['primary'] : [] })
      await dc.run(a, 'solo')
      await dc.run(b, 'leaver')
      await dc.external('db', '10.0.0.1')
      await dc.send('POST /v1/query', { Name: 'any-web', Service: { Service: 'web' } })
      await dc.gets(client, 'web.service', ips(client, a, b, c))
      const names = ['solo.service', 'leaver.service', 'db.service', 'any-web.query', 'a.node', 'b.node']
      for (const name of names) await dc.until(name, async () => (await dc.dig(client, name)).data.length > 0)
      assert.equal(await dc.text(client, '1.0.0.10.in-addr.arpa', { type: 'PTR' }), 'external-10.0.0.1.node.dc1.consul')
      await dc.sleep(100)

      for (const server of dc.servers) server[fault]()
      const first = await dc.dig(client, 'db.service')
      assert.deepEqual([first.text, first.ttls], ['10.0.0.1 stale', [1]])
      assert.ok(first.tookMs < 520, `${first.tookMs} ms`)
      await dc.sleep(2_000)
      for (const name of names) {
        const { text, tookMs } = await dc.dig(client, name)
        assert.ok(text.endsWith(' stale') && tookMs < 20, `${name}: ${text} after ${tookMs} ms`)
      }
      assert.equal(await dc.text(client, 'primary.web.service'), `${a.ip} stale`)
      assert.equal(await dc.text(client, 'db.service', { type: 'AAAA' }), 'NOERROR stale')
      assert.equal(await dc.text(client, 'db.service', { size: 0 }), '10.0.0.1')
      assert.match(await dc.text(client, '1.0.0.10.in-addr.arpa', { type: 'PTR' }), /^external-.* stale$/)
      const srv = await dc.dig(client, 'solo.service', { type: 'SRV' })
      assert.deepEqual([srv.text, srv.additional, srv.ttls], ['a.node.dc1.consul stale', [a.ip], [1]])
      for (const name of ['unknown.service', 'other.web.service', 'unknown.node', 'unknown.query'])
        assert.equal(await dc.text(client, name), 'SERVFAIL', name)

      await dc.put('agent/check/fail/service:web', '', client)
      assert.equal(await dc.text(client, 'web.service'), `${ips(a, b, c)} stale`)
      await b.terminate()
      await dc.gets(client, 'leaver.service', 'SERVFAIL')
      a.powerOff()
      await dc.gets(client, 'web.service', `${c.ip} stale`)
      assert.equal(await dc.text(client, 'any-web.query'), `${c.ip} stale`)
      assert.equal(await dc.text(client, 'solo.service'), `${a.ip} stale`, 'none would remain')
      assert.equal(await dc.text(client, 'a.node'), `${a.ip} stale`)
      for (const name of ['leaver.service', 'b.node']) assert.equal(await dc.text(client, name), 'SERVFAIL', name)
      await dc.put('agent/check/pass/service:web', '', client)
      assert.equal(await dc.text(client, 'web.service'), `${ips(client, c)} stale`)
      await dc.put('agent/service/deregister/web', '', client)
      assert.equal(await dc.text(client, 'web.service'), `${c.ip} stale`)

      await dc.restartServers()
      await dc.until('a write', async () => (await dc.send('PUT /v1/kv/a', '', { at: dc.servers[0]! })) === '200 true')
      await dc.external('db', '10.0.0.2')
      await dc.sleep(5_000)
      const current = await dc.dig(client, 'db.service')
      assert.deepEqual([current.text, current.ttls], ['10.0.0.1 10.0.0.2', [0]])
      assert.deepEqual(
        dc.logged.map((line) => line.split(':', 2).join(':')),
        ['client: no server answers', 'client: servers answer again'],
      )
    })
  })
}

test('the settings decide who gets an answer, and for how long', () => {
  const dc = new Scene(1)
  const { client } = dc
  const off = dc.add('off', answers({ enabled: false }))
  const exact = dc.add('exact', { dns_config: { allow_stale: false } })
  const bounded = dc.add('bounded', { dns_config: { max_stale: '40s' } })
  const brief = dc.add('brief', answers({ max_age: '40s' }))
  const cached = dc.add('cached', { dns_config: { use_cache: true, cache_max_age: '1s' } })
  const strict = dc.add('strict', { dns_config: { only_passing: true, service_ttl: { '*': '1h' } } })
  const http = dc.add('http', answers({ http: true }))
  const get = async (at: Machine, path: string) => {
    const response = await at.request(`/v1/${path}`)
    const [leader, ageMs] = ['knownleader', 'lastcontact'].map((name) => response.header(`x-consul-${name}`))
    return { status: response.status, leader, ageMs: Number(ageMs), body: String(await bodyOf(response)) }
  }
  const paths = ['health/service/web', 'health/checks/web', 'health/node/strict', 'health/state/any', 'catalog/nodes']
  paths.push('catalog/services', 'catalog/service/web', 'catalog/node/strict', 'catalog/node-services/strict')
  return runIn(dc, async () => {
    for (const at of [strict, cached]) await dc.run(at, 'web')
    await dc.send('POST /v1/query', { Name: 'any-web', Service: { Service: 'web' } })
    for (const at of dc.machines) await dc.gets(at, 'web.service', ips(strict, cached))
    assert.equal(await dc.text(cached, 'any-web.query'), ips(strict, cached))
    const bodies = await Promise.all(paths.map(async (path) => (await get(http, `${path}?stale`)).body))
    await get(client, 'health/service/web?stale')
    await dc.sleep(100)

    dc.servers[0]!.crash()
    const crashedAt = dc.world.now
    const stale = `${ips(strict, cached)} stale`
    const texts = (...machines: Machine[]) => Promise.all(machines.map((at) => dc.text(at, 'web.service')))
    assert.deepEqual(await texts(bounded, brief, off, exact), [stale, stale, 'SERVFAIL', 'SERVFAIL'])
    assert.deepEqual((await dc.dig(strict, 'web.service')).ttls, [5])
    await dc.put('agent/check/warn/service:web', '', strict)
    assert.equal(await dc.text(strict, 'web.service'), `${cached.ip} stale`)

    for (const [i, path] of paths.entries()) {
      const sentAt = dc.world.now
      const { status, leader, ageMs, body } = await get(http, `${path}?stale`)
      assert.deepEqual([status, leader, body], [200, 'false', bodies[i]], path)
      assert.ok(ageMs >= sentAt - crashedAt && ageMs < dc.world.now - crashedAt + 1_000, `${path}: ${ageMs} ms`)
    }
    const refused = ['', '?max_stale=1s', '?stale&index=1&wait=1s', '?stale&token=other'].map((query) =>
      get(http, `health/service/web${query}`),
    )
    for (const { status } of await Promise.all([...refused, get(client, 'health/service/web?stale')]))
      assert.equal(status, 500)

    await dc.sleep(40_000)
    assert.deepEqual(await texts(client, cached, bounded, brief), [stale, stale, 'SERVFAIL', 'SERVFAIL'])
    await dc.put('agent/check/fail/service:web', '', cached)
    for (const name of ['web.service', 'any-web.query']) assert.equal(await dc.text(cached, name), `${strict.ip} stale`)
  })
})

test('a token gets nothing that it has lost, and the down policy applies', () => {
  const dc = new Scene(1)
  const [deleted, expiring, narrowed] = ['deleted', 'expiring', 'narrowed'].map((name, n) =>
    dc.withToken(name, secret(n), { down_policy: 'allow' }),
  ) as [Machine, Machine, Machine]
  const byPolicy = ['extend-cache', 'async-cache', 'allow', 'deny'].map((policy) =>
    dc.withToken(policy, ROOT, { down_policy: policy }),
  )
  return runIn(dc, async () => {
    const policies = []
    for (const n of [0, 1, 2]) {
      const { ID } = await dc.json<{ ID: string }>('PUT /v1/acl/policy', {
        Name: `p${n}`,
        Rules: readAll('service_prefix ""'),
      })
      const token = { AccessorID: secret(n + 5), SecretID: secret(n), Policies: [{ ID }] }
      await dc.put('acl/token', n === 1 ? { ...token, ExpirationTTL: '70s' } : token)
      policies.push(ID)
    }
    await dc.external('web', '10.0.0.1')
    await dc.external('db', '10.0.0.2')
    for (const at of dc.machines) await dc.gets(at, 'web.service', '10.0.0.1')
    await dc.gets(narrowed, 'db.service', '10.0.0.2')
    await dc.sleep(100)
    await dc.send(`DELETE /v1/acl/token/${secret(5)}`)
    await dc.put(`acl/policy/${policies[2]}`, { Name: 'p2', Rules: readAll('service "db"') })
    await dc.sleep(1_000)

    dc.servers[0]!.crash()
    const stale = '10.0.0.1 stale'
    const texts = (...machines: Machine[]) => Promise.all(machines.map((at) => dc.text(at, 'web.service')))
    assert.deepEqual(await texts(deleted, narrowed, expiring), ['SERVFAIL', 'SERVFAIL', stale])
    assert.equal(await dc.text(narrowed, 'db.service'), '10.0.0.2 stale')
    assert.deepEqual(await texts(...byPolicy), [stale, stale, stale, stale])
    await dc.sleep(70_000)
    assert.deepEqual(await texts(expiring, ...byPolicy), ['SERVFAIL', stale, stale, stale, 'SERVFAIL'])
  })
})

test('what the agent knows to be gone does not come back', () => {
  const dc = new Scene(1)
  const { client } = dc
  const deregister = (n: number, at = dc.servers[0]!) => dc.put('catalog/deregister', { Node: `n${n}` }, at)
  const query = async (Name: string) =>
    (await dc.json<{ ID: string }>('POST /v1/query', { Name, Service: { Service: 'kept' } })).ID
  return runIn(dc, async () => {
    const services = ['seen', 'viewed', 'written', 'kept']
    for (const [n, Service] of services.entries()) {
      await dc.put('catalog/register', { Node: `n${n}`, Address: `10.0.0.${n}`, Service: { Service, Tags: ['v1'] } })
      for (const tag of ['', 'v1.']) await dc.gets(client, `${tag}${Service}.service`, `10.0.0.${n}`)
    }
    const ids = [await query('written'), await query('seen')]
    await dc.gets(client, 'written.query', '10.0.0.3')
    await dc.send(`DELETE /v1/query/${ids[0]}`)
    await dc.gets(client, 'seen.query', '10.0.0.3')
    await dc.send(`DELETE /v1/query/${ids[1]}`, '', { at: dc.servers[0]! })
    await deregister(2, client)
    await deregister(0)
    for (const name of ['seen.service', 'seen.query']) assert.equal(await dc.text(client, name), 'NXDOMAIN')
    for (let i = 0; i < 30; i++) await dc.dig(client, 'viewed.service')
    await deregister(1)
    await dc.sleep(100)

    dc.servers[0]!.crash()
    await dc.sleep(2_000)
    const gone = services.slice(0, 3).flatMap((name) => [`${name}.service`, `v1.${name}.service`])
    gone.push('seen.query', 'written.query')
    const texts = await Promise.all(gone.map(async (name) => `${name} ${await dc.text(client, name)}`))
    assert.deepEqual(
      texts,
      gone.map((name) => `${name} SERVFAIL`),
    )
    assert.equal(await dc.text(client, 'v1.kept.service'), '10.0.0.3 stale')
  })
})

test('a transaction and a changed query count as deletions, unless they have failed', () => {
  const dc = new Scene(1)
  const { client } = dc
  const deletion = (ID: string) => ({ Service: { Verb: 'delete', Node: `node-${ID}`, Service: { ID, Service: ID } } })
  return runIn(dc, async () => {
    const names = ['instance', 'node', 'kept']
    for (const name of names) await dc.external(name, '10.0.0.1', `node-${name}`)
    const { ID } = await dc.json<{ ID: string }>('POST /v1/query', { Name: 'q', Service: { Service: 'kept' } })
    const all = [...names.map((name) => `${name}.service`), 'q.query']
    for (const name of all) await dc.gets(client, name, '10.0.0.1')
    await dc.put('txn', [deletion('instance'), { Node: { Verb: 'delete', Node: { Node: 'NODE-node' } } }], client)
    assert.match(await dc.send('PUT /v1/txn', [deletion('kept'), { KV: { Verb: 'get', Key: 'absent' } }]), /^409/)
    await dc.put(`query/${ID}`, { Name: 'q', Service: { Service: 'other' } }, client)
    dc.servers[0]!.crash()
    const texts = await Promise.all(all.map((name) => dc.text(client, name)))
    assert.deepEqual(texts, ['SERVFAIL', 'SERVFAIL', '10.0.0.1 stale', 'SERVFAIL'])
  })
})

test("in an outage the targets of SRV records resolve, and an unknown name does not use up a resolver's time", () => {
  const dc = new Scene(1)
  const { client } = dc
  return runIn(dc, async () => {
    await dc.external('db', '10.0.0.1', 'Target')
    await dc.external('other', '10.0.0.2', 'unseen')
    await dc.gets(client, 'db.service', '10.0.0.1')
    await dc.sleep(100)
    dc.servers[0]!.powerOff()
    assert.match(await dc.text(client, 'db.service', { type: 'SRV' }), /^target.node.dc1.consul stale$/i)
    assert.equal(await dc.text(client, 'target.node.dc1'), '10.0.0.1 stale')
    for (const name of ['unseen.node', 'target.node.dc2', 'unknown.service']) {
      const { text, tookMs } = await dc.dig(client, name)
      assert.equal(text, 'SERVFAIL', name)
      assert.ok(name.endsWith('dc2') || tookMs < 2_000, `${name}: ${tookMs} ms`)
    }
  })
})

test('the pause of one server gives no old answer', () => {
  const dc = new Scene(3)
  const { client } = dc
  return runIn(dc, async () => {
    for (const [n, server] of dc.servers.entries()) {
      await dc.external(`db${n}`, '10.0.0.1', `n${n}`)
      await dc.gets(client, `db${n}.service`, '10.0.0.1')
      await dc.external(`db${n}`, '10.0.0.2', `n${n}`)
      await dc.sleep(1_000)
      server.process.pause()
      assert.equal(await dc.text(client, `db${n}.service`), '10.0.0.2')
      server.process.resume()
      await dc.sleep(1_000)
    }
  })
})

test('a stale response fits its size, and an unsorted query stays in random order', () => {
  const dc = new Scene(1)
  const client = dc.add('truncating', { dns_config: { enable_truncate: true } })
  return runIn(dc, async () => {
    for (let n = 0; n < 60; n++) await dc.external('web', `10.0.0.${n}`)
    const Template = { Type: 'name_prefix_match' }
    await dc.send('POST /v1/query', { Name: 'any-', Template, Service: { Service: `\${name.suffix}` } })
    await dc.until('the client', async () => (await dc.dig(client, 'web.service')).data.length === 60)
    for (let i = 0; i < 3; i++) await dc.dig(client, 'any-web.query')
    await dc.sleep(100)
    dc.servers[0]!.crash()
    for (let size = 600; size < 632; size++) {
      const { text, bytes, isTruncated } = await dc.dig(client, 'web.service', { size })
      assert.ok(text.endsWith(' stale') && bytes <= size && isTruncated, `${bytes} of ${size} bytes`)
    }
    const firsts = new Set<string | undefined>()
    for (let i = 0; i < 10; i++) firsts.add((await dc.dig(client, 'any-web.query', { size: 0 })).data[0])
    assert.ok(firsts.size > 3 && !firsts.has(undefined))
  })
})

test('a server without a leader is believed, except about what has failed since', () => {
  const dc = new Scene(3)
  const { client } = dc
  const [a, b] = [dc.add('a', {}), dc.add('b', { dns_config: { use_cache: true } })]
  return runIn(dc, async () => {
    for (const at of [a, b]) await dc.run(at, 'web')
    for (const at of [client, b]) await dc.gets(at, 'web.service', ips(a, b))
    for (const server of dc.servers.slice(1)) server.crash()
    await dc.sleep(20_000)
    assert.equal(await dc.text(client, 'web.service'), ips(a, b))
    assert.equal(await dc.text(client, 'unknown.service'), 'NXDOMAIN')
    a.crash()
    await dc.gets(client, 'web.service', `${b.ip} stale`)
    await dc.gets(b, 'web.service', `${b.ip} stale`)
    dc.servers[0]!.crash()
    for (let i = 0; i < 20; i++) {
      await dc.sleep(500)
      assert.equal(await dc.text(b, 'web.service'), `${b.ip} stale`, 'the cache has lost its last server')
    }
    await dc.servers[0]!.start()
    for (let i = 0; i < 20; i++) {
      assert.equal(await dc.text(client, 'web.service'), `${b.ip} stale`, 'a restarted server has an older state')
      await dc.sleep(1_000)
    }
  })
})

test('a change that only the cache has seen lasts for the whole maximum age', () => {
  const dc = new Scene(1)
  const cached = dc.add('cached', { dns_config: { use_cache: true }, ...answers({ max_age: '2m' }) })
  return runIn(dc, async () => {
    await dc.external('db', '10.0.0.1')
    await dc.gets(cached, 'db.service', '10.0.0.1')
    await dc.external('db', '10.0.0.2')
    await dc.sleep(1_000)
    dc.servers[0]!.crash()
    await dc.sleep(100_000)
    assert.equal(await dc.text(cached, 'db.service'), '10.0.0.1 10.0.0.2 stale')
  })
})

test('a server that has restarted from an older snapshot cannot deny a service or a query', () => {
  const dc = new Scene(3, { acl: { enabled: false }, raft_snapshot_threshold: 50, raft_snapshot_interval: '1s' })
  const names = ['web.service', 'any-web.query']
  return runIn(dc, async () => {
    for (let i = 0; i < 50; i++) await dc.put('kv/a')
    await dc.sleep(3_000)
    await dc.external('web', '10.0.0.1')
    await dc.send('POST /v1/query', { Name: 'any-web', Service: { Service: 'web' } })
    for (const name of names) await dc.gets(dc.client, name, '10.0.0.1')
    for (const server of dc.servers) server.crash()
    await dc.servers[0]!.start()
    await dc.gets(dc.client, 'unknown.service', 'NXDOMAIN')
    for (let i = 0; i < 5; i++) {
      for (const name of names) assert.equal(await dc.text(dc.client, name), '10.0.0.1 stale', name)
      await dc.sleep(1_000)
    }
  })
})

test('answers are current within 5 s of the end of a silent outage, however long it was', () => {
  const dc = new Scene(1)
  const { ip } = dc.servers[0]!
  return runIn(dc, async () => {
    await dc.external('web', '10.0.0.1')
    for (let outageMs = 2_000; outageMs < 70_000; outageMs *= 1.25) {
      await dc.gets(dc.client, 'web.service', '10.0.0.1')
      await dc.sleep(10_000)
      dc.network.poweredOff.add(ip)
      assert.equal(await dc.text(dc.client, 'web.service'), '10.0.0.1 stale')
      await dc.sleep(outageMs)
      dc.network.poweredOff.delete(ip)
      await dc.sleep(5_000)
      assert.equal(await dc.text(dc.client, 'web.service'), '10.0.0.1', `after ${outageMs} ms`)
    }
  })
})

test('answers in the data directory survive a restart, with their age', () => {
  const dc = new Scene(1)
  const keeper = dc.add('keeper', answers({ persist: true, http: true, max_age: '1h' }))
  const [a, b] = ['a', 'b'].map((name) => dc.add(name, {})) as [Machine, Machine]
  const files = () => keeper.disk.mount(keeper.process)
  const restart = async (clockOffsetMs = 0) => {
    keeper.crash()
    keeper.clockOffsetMs = clockOffsetMs
    await keeper.start()
    return dc.text(keeper, 'web.service')
  }
  return runIn(dc, async () => {
    for (const at of [a, b]) await dc.run(at, 'web')
    await dc.gets(keeper, 'web.service', ips(a, b))
    await dc.sleep(WRITE_GAP_MS + 2_000)
    const unchanged = await files().readFile(FILE)
    for (let i = 0; i < 30; i++) await Promise.all([dc.dig(keeper, 'web.service'), dc.sleep(1_000)])
    assert.equal(await files().readFile(FILE), unchanged, 'lookups cause no write')
    assert.ok(unchanged !== undefined && !Buffer.from(unchanged).includes(ROOT))

    dc.servers[0]!.crash()
    const crashedAt = dc.world.now
    a.crash()
    await dc.gets(keeper, 'web.service', `${b.ip} stale`)
    // It rejoins through no one, so gossip knows nothing.
    await keeper.terminate()
    assert.equal(await restart(), `${b.ip} stale`)
    const response = await keeper.request('/v1/health/service/web?stale')
    assert.ok(Number(response.header('x-consul-lastcontact')) >= dc.world.now - crashedAt)

    keeper.clockOffsetMs = 3_600_000
    assert.equal(await dc.text(keeper, 'web.service'), 'SERVFAIL', 'the clock was behind at the start')
    assert.equal(await restart(-3_600_000), 'SERVFAIL')
    assert.equal(await restart(3_600_000), 'SERVFAIL')
    assert.equal(await restart(), `${b.ip} stale`)

    const damaged = Buffer.from((await files().readFile(FILE))!)
    damaged[damaged.length >> 1]! ^= 1
    await files().writeFile(FILE, damaged)
    assert.equal(await restart(), 'SERVFAIL')
    assert.equal(dc.logged.filter((line) => line.includes('ignoring the file')).length, 2)
  })
})
