/** A write whose client has left is carried out, overwrites no later write, and delays none that goes to another log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'

const OTHER = '00000000-0000-4000-8000-00000000aaaa'
const shared = { connect: { enabled: false } }

/** Resolves once the client has left. */
async function abandon(dc: Datacenter, at: Machine, request: string, content: object | string = ''): Promise<void> {
  const [method, url] = request.split(' ') as [string, string]
  const body = typeof content === 'string' ? content : JSON.stringify(content)
  void at.request(url, { method, body, headers: { 'x-consul-token': ROOT }, timeoutMs: 1 })
  await dc.sleep(5)
}

const count = async (dc: Datacenter, prefix: string) => (await dc.json<string[]>(`GET /v1/kv/${prefix}/?keys`)).length

/** Runs `during` while nothing reaches the server's RPC port, and then lets the agents catch up. */
async function whileCut(dc: Datacenter, server: Machine, during: () => Promise<unknown>): Promise<void> {
  const fault = { from: dc.machines, to: [server], port: 8300, loss: 1 }
  dc.network.faults.add(fault)
  await during()
  dc.network.faults.delete(fault)
  await dc.sleep(12_000)
}

test('abandoned writes outlast a silent leader, in their order', () =>
  runIn(new Datacenter(3, { shared }), async (dc) => {
    const leader = await dc.leader()
    const agents = [dc.client, dc.servers.find((server) => server !== leader)!]
    await whileCut(dc, leader, async () => {
      for (let n = 1; n <= 60; n++)
        for (const at of agents) {
          await abandon(dc, at, `PUT /v1/kv/${at.name}/${n}`)
          await abandon(dc, at, `PUT /v1/kv/last-${at.name}`, String(n))
        }
    })
    for (const { name } of agents) {
      assert.equal(await count(dc, name), 60)
      assert.equal(await dc.send(`GET /v1/kv/last-${name}?raw`), '200 60')
    }
  }))

test("beyond the limit, a token's oldest abandoned writes are dropped", () =>
  runIn(new Datacenter(1, { shared }), async (dc) => {
    await whileCut(dc, dc.servers[0]!, async () => {
      await abandon(dc, dc.client, 'PUT /v1/catalog/deregister', { Node: 'counts-as-one' })
      await Promise.all(Array.from({ length: 1030 }, (_, n) => abandon(dc, dc.client, `PUT /v1/kv/many/${n}`)))
    })
    assert.equal(await count(dc, 'many'), 1023)
    assert.equal(await dc.send('GET /v1/kv/many/0'), '404')
  }))

test('a write that is denied costs no abandoned write', () =>
  runIn(new Datacenter(1, { shared }), async (dc) => {
    await dc.json('PUT /v1/acl/policy', { Name: 'own', Rules: 'key "own" { policy = "write" }' })
    await dc.json('PUT /v1/acl/token', { SecretID: OTHER, Policies: [{ Name: 'own' }] })
    await dc.send('GET /v1/agent/services', '', { token: OTHER })
    let denied: Promise<string>[] = []
    await whileCut(dc, dc.servers[0]!, async () => {
      await abandon(dc, dc.client, 'PUT /v1/kv/kept', 'value')
      denied = [OTHER, 'anonymous'].map((token) => dc.send('DELETE /v1/kv/?recurse', '', { token }))
      await dc.sleep(3800)
    })
    for (const response of await Promise.all(denied)) assert.match(response, /^403/)
    assert.equal(await dc.send('GET /v1/kv/kept?raw'), '200 value')
  }))

test('an abandoned write overwrites no later one, whatever its token, and delays no other key', () =>
  runIn(new Datacenter(3, { shared }), async (dc) => {
    await dc.json('PUT /v1/acl/token', { SecretID: OTHER, Policies: [{ Name: 'global-management' }] })
    const leader = await dc.leader()
    const slow = dc.servers.find((server) => server !== leader)!
    const steering = { from: [dc.client], to: dc.servers.filter((each) => each !== slow), port: 8300, rejects: true }
    dc.network.faults.add(steering)
    await dc.writable()
    dc.network.faults.delete(steering)
    dc.network.faults.add({ from: [dc.client], to: [slow], port: 8300, delayMs: 3300 })
    for (const token of [ROOT, OTHER]) {
      await abandon(dc, dc.client, `PUT /v1/kv/${token}/key`, 'old')
      await abandon(dc, dc.client, `DELETE /v1/kv/${token}/tree?recurse`)
      await abandon(dc, dc.client, 'PUT /v1/txn', [{ KV: { Verb: 'delete', Key: `${token}/txn` } }])
    }
    await dc.sleep(900)
    const start = dc.world.now
    await dc.json('PUT /v1/kv/unrelated')
    assert.ok(dc.world.now - start < 100)
    async function overwrite(token: string, key: string): Promise<void> {
      assert.equal(await dc.send(`PUT /v1/kv/${token}/${key}`, 'new', { token }), '200 true')
      if (token === OTHER) assert.ok(dc.world.now - start < 2200)
      await dc.sleep(10_000)
      assert.equal(await dc.send(`GET /v1/kv/${token}/${key}?raw`), '200 new')
    }
    await Promise.all([ROOT, OTHER].flatMap((token) => ['key', 'tree/a', 'txn'].map((key) => overwrite(token, key))))
  }))

test('abandoned writes to a silent primary datacenter delay no local write', () => {
  const tokens = { initial_management: ROOT, agent: ROOT, replication: ROOT }
  const acl = { enabled: true, default_policy: 'deny', enable_token_replication: true, tokens }
  const dc = new Datacenter(1, { shared: { acl } })
  const primary = dc.servers[0]!
  const wan = { primary_datacenter: 'dc1', retry_join: [], retry_join_wan: [primary.ip], retry_interval_wan: '1s' }
  const server = dc.add('server2', { datacenter: 'dc2', server: true, bootstrap_expect: 1, ...wan })
  // It is not told which datacenter is the primary.
  const client = dc.add('client2', { datacenter: 'dc2', retry_join: [server.ip] })
  return runIn(dc, async () => {
    const { AccessorID, ModifyIndex } = await dc.json<Record<string, string>>('PUT /v1/acl/token', {})
    await dc.until('dc2 has the token', async () =>
      (await dc.send(`GET /v1/acl/token/${AccessorID}`, '', { at: client })).startsWith('200'),
    )
    const node = { Node: 'external', Address: '10.0.0.1' }
    const remote = {
      'PUT /v1/config': { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action: 'deny' }] },
      'DELETE /v1/config/service-intentions/api': '',
      'PUT /v1/connect/intentions/exact?source=a&destination=b': { Action: 'deny' },
      [`DELETE /v1/acl/policy/${OTHER}`]: '',
      [`DELETE /v1/acl/role/${OTHER}`]: '',
      [`DELETE /v1/acl/token/${AccessorID}`]: '',
      [`DELETE /v1/acl/token/${AccessorID}?cas=${ModifyIndex}`]: '',
      'PUT /v1/acl/token': {},
      'PUT /v1/kv/a?dc=dc1': '',
      'PUT /v1/catalog/deregister': { ...node, Datacenter: 'dc1' },
    }
    const local = { 'PUT /v1/kv/a': '', 'PUT /v1/catalog/register': node, 'PUT /v1/acl/token': { Local: true } }
    await whileCut(dc, primary, async () => {
      for (const at of [server, client])
        for (const [abandoned, content] of Object.entries(remote)) {
          await abandon(dc, at, abandoned, content)
          const start = dc.world.now
          for (const [request, body] of Object.entries(local))
            assert.match(await dc.send(request, body, { at }), /^200/)
          assert.ok(dc.world.now - start < 200, `${abandoned} at ${at.name}`)
        }
    })
    assert.match(await dc.send('GET /v1/config/service-intentions/db'), /^200/)
  })
})

test('a write whose client leaves while its large body is decoded is carried out, before later writes', () =>
  runIn(new Datacenter(1, { shared }), async (dc) => {
    const leaveAtOnce = (url: string, content: object) => {
      const body = ' '.repeat(100_000) + JSON.stringify(content)
      return dc.client.request(url, { method: 'PUT', body, headers: { 'x-consul-token': ROOT }, leavesAtOnce: true })
    }
    const set = (Key: string) => ({ KV: { Verb: 'set', Key, Value: btoa('old') } })
    await Promise.all([
      leaveAtOnce('/v1/txn', [set('kept'), set('replaced')]),
      leaveAtOnce('/v1/config', { Kind: 'service-defaults', Name: 'kept' }),
      leaveAtOnce('/v1/catalog/register', ['malformed']),
      leaveAtOnce('/v1/agent/service/register', { Name: 'kept' }),
      leaveAtOnce('/v1/agent/service/register', { Name: 'removed' }),
      dc.json('PUT /v1/kv/replaced', 'new'),
      dc.send('PUT /v1/agent/service/deregister/removed'),
    ])
    assert.equal(await dc.send('GET /v1/kv/kept?raw'), '200 old')
    assert.equal(await dc.send('GET /v1/kv/replaced?raw'), '200 new')
    assert.match(await dc.send('GET /v1/config/service-defaults/kept'), /^200/)
    assert.deepEqual(Object.keys(await dc.json<object>('GET /v1/agent/services')), ['kept'])
  }))
