/**
 * A write is applied once, and gets that result, although its server fails. writes.test.ts searches for further cases.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const inCluster = (script: (dc: Datacenter) => Promise<void>, ofServers = {}) =>
  runIn(new Datacenter(3, { ofServers }), async (dc) => {
    await dc.until('all servers vote', async () => {
      const configuration = await dc.send('GET /v1/operator/raft/configuration')
      return configuration.match(/"Voter":true/g)?.length === dc.servers.length
    })
    // Without acknowledgements only one packet arrives, which must not be the client agent's sync with the new leader.
    await dc.sleep(5000)
    await script(dc)
  })

const others = (dc: Datacenter, machine: Machine) => dc.servers.filter((server) => server !== machine)
const base64 = (text: string) => Buffer.from(text).toString('base64')
const bodyAsJson = (response: string) => JSON.parse(response.replace(/^200 /, ''))

/** Makes the client agent use this server. */
async function steer(dc: Datacenter, server: Machine): Promise<void> {
  const steering = { from: [dc.client], to: others(dc, server), port: 8300, rejects: true }
  dc.network.faults.add(steering)
  await dc.writable()
  dc.network.faults.delete(steering)
}

/** The leader commits the requests, and dies before its responses arrive. */
async function withLostResponses(
  dc: Datacenter,
  requests: () => Promise<string>[],
  beforeCrash?: () => Promise<unknown>,
) {
  const leader = await dc.leader()
  await steer(dc, leader)
  dc.network.faults.add({ from: [leader], to: [dc.client], loss: 1 })
  const responses = Promise.all(requests())
  await dc.sleep(300)
  await beforeCrash?.()
  leader.crash()
  return responses
}

/**
 * Sends a write that reaches a follower only after 2.5 s, and whose client disconnects long before that.
 * @returns that follower, once the client agent passes it over
 */
async function abandon(dc: Datacenter, request: string, body: object | string): Promise<Machine> {
  const [follower] = others(dc, await dc.leader())
  await steer(dc, follower!)
  dc.network.faults.add({ from: [dc.client], to: [follower!], port: 8300, delayMs: 2500 })
  const [method, url] = request.split(' ') as [string, string]
  const content = typeof body === 'string' ? body : JSON.stringify(body)
  void dc.client
    .request(url, { method, body: content, headers: { 'x-consul-token': ROOT }, timeoutMs: 100 })
    .then(bodyOf)
  await dc.sleep(1200)
  return follower!
}

test('the next leader gives each write the result of its one application', () =>
  inCluster(async (dc) => {
    await dc.json('PUT /v1/kv-retention/restored/?versions=5')
    await dc.json('PUT /v1/kv/restored/a', 'old')
    const [{ ModifyIndex }] = await dc.json<[{ ModifyIndex: number }]>('GET /v1/kv/restored/a')
    await dc.json('PUT /v1/kv/restored/a', 'new')
    const { ID: holder } = await dc.json<{ ID: string }>('PUT /v1/session/create', {})
    await dc.json(`PUT /v1/kv/held?acquire=${holder}`)
    const { AccessorID } = await dc.json<{ AccessorID: string }>('PUT /v1/acl/token', {})
    const transaction = [
      { KV: { Verb: 'cas', Key: 'txn/a', Index: 0, Value: base64('1') } },
      { KV: { Verb: 'get-tree', Key: 'txn/' } },
    ]
    const [cas, large, release, txn, session, token, policy, deletion, query, restore] = await withLostResponses(
      dc,
      () => [
        dc.send('PUT /v1/kv/new?cas=0', 'a'),
        dc.send('PUT /v1/kv/chunked?cas=0', 'a'.repeat(512 << 10)),
        dc.send(`PUT /v1/kv/held?release=${holder}`),
        dc.send('PUT /v1/txn', transaction),
        dc.send('PUT /v1/session/create', { Name: 'once' }),
        dc.send('PUT /v1/acl/token', { Description: 'once' }),
        dc.send('PUT /v1/acl/policy', { Name: 'once' }),
        dc.send(`DELETE /v1/acl/token/${AccessorID}`),
        dc.send('POST /v1/query', { Name: 'once', Service: { Service: 'web' } }),
        dc.send(`PUT /v1/kv-restore/restored/?recurse&at=${ModifyIndex}`),
      ],
      async () => assert.equal(await dc.send('PUT /v1/kv/txn/a', '2', { at: dc.servers[0]! }), '200 true'),
    )
    assert.deepEqual([cas, large, release, deletion], Array(4).fill('200 true'))
    assert.equal(bodyAsJson(txn!).Results[1].KV.Value, base64('1'))
    assert.equal(bodyAsJson(restore!).Updated, 1)
    const named = async (url: string, field: string) =>
      (await dc.json<Record<string, string>[]>(`GET ${url}`)).flatMap(({ Name, Description, [field]: id }) =>
        (Name || Description) === 'once' ? [id] : [],
      )
    assert.deepEqual(await named('/v1/session/list', 'ID'), [bodyAsJson(session!).ID])
    assert.deepEqual(await named('/v1/acl/tokens', 'SecretID'), [bodyAsJson(token!).SecretID])
    assert.deepEqual(await named('/v1/acl/policies', 'ID'), [bodyAsJson(policy!).ID])
    assert.deepEqual(await named('/v1/query', 'ID'), [bodyAsJson(query!).ID])
  }))

test('a write that the leader fails to store gets its result from the next leader', () =>
  inCluster(async (dc) => {
    const leader = await dc.leader()
    for (const follower of others(dc, leader)) follower.disk.writeMs = 200
    leader.disk.fill()
    assert.equal(await dc.send('PUT /v1/kv/a?cas=0', 'a'.repeat(400 << 10)), '200 true')
    assert.notEqual(await dc.leader(), leader)
  }))

test('a transaction whose results are too large to remember says that it was committed', () =>
  inCluster(async (dc) => {
    for (const key of 'abc') await dc.json(`PUT /v1/kv/large/${key}`, 'a'.repeat(400 << 10))
    const operations = [{ KV: { Verb: 'cas', Key: 'a', Index: 0 } }, { KV: { Verb: 'get-tree', Key: 'large/' } }]
    const isCommitted = async () => assert.match(await dc.send('GET /v1/kv/a', '', { at: dc.servers[0] }), /^200/)
    const [response] = await withLostResponses(dc, () => [dc.send('PUT /v1/txn', operations)], isCommitted)
    assert.match(response!, /^500 .*The transaction was committed at index \d+/)
  }))

test('a large transaction returns the results of its reads', () =>
  inCluster(async (dc) => {
    const operations = [
      { KV: { Verb: 'set', Key: 'a', Value: base64('a'.repeat(200 << 10)) } },
      { KV: { Verb: 'get', Key: 'writable' } },
    ]
    const { Results } = await dc.json<{ Results: { KV: { Key: string } }[] }>('PUT /v1/txn', operations)
    assert.deepEqual(
      Results.map(({ KV }) => KV.Key),
      ['a', 'writable'],
    )
  }))

test('after a restore of a snapshot, a write in doubt fails and is not applied again', () =>
  inCluster(async (dc) => {
    const leader = await dc.leader()
    const headers = { 'x-consul-token': ROOT }
    const body = await bodyOf(await leader.request('/v1/snapshot', { headers }))
    const restore = async () =>
      assert.equal((await leader.request('/v1/snapshot', { method: 'PUT', headers, body })).status, 200)
    const [response] = await withLostResponses(dc, () => [dc.send('PUT /v1/kv/a', 'a')], restore)
    assert.match(response!, /^500 rpc error making call: /)
    assert.doesNotMatch(response!, /No cluster leader|identity/)
    await dc.writable()
    assert.equal(await dc.send('GET /v1/kv/a'), '404')
  }))

test('servers that have started from snapshots recognize the write of an agent that was idle', () =>
  inCluster(
    async (dc) => {
      const leader = await dc.leader()
      for (let n = 0; n < 20; n++) await dc.send(`PUT /v1/kv/${n}`, '', { at: leader })
      await dc.sleep(15_000)
      for (const follower of others(dc, leader)) {
        await follower.stop()
        await follower.start()
        await dc.sleep(3000)
      }
      assert.deepEqual(await withLostResponses(dc, () => [dc.send('PUT /v1/kv/a?cas=0')]), ['200 true'])
    },
    { raft_snapshot_threshold: 10, raft_snapshot_interval: '5s' },
  ))

test('an abandoned write is void once a later one is acknowledged, even one without an entry, and on the next leader', () =>
  inCluster(async (dc) => {
    const defaults = (Protocol: string) => ({ Kind: 'service-defaults', Name: 'web', Protocol })
    await dc.json('PUT /v1/config', defaults('tcp'))
    const follower = await abandon(dc, 'PUT /v1/config', defaults('http'))
    assert.equal(await dc.send('PUT /v1/config', defaults('tcp')), '200 true')
    const { Servers } = await dc.json<{ Servers: { ID: string; Node: string }[] }>(
      'GET /v1/operator/raft/configuration',
    )
    await dc.json(`POST /v1/operator/raft/transfer-leader?id=${Servers.find(({ Node }) => Node === follower.name)!.ID}`)
    await dc.sleep(3000)
    assert.match(await dc.send('GET /v1/config/service-defaults/web'), /"Protocol":"tcp"/)
  }))

test('a deregistration that goes on without its client does not undo a later registration', () =>
  inCluster(async (dc) => {
    const node = { Node: 'external', Address: '10.0.0.1' }
    await dc.json('PUT /v1/catalog/register', node)
    await abandon(dc, 'PUT /v1/catalog/deregister', node)
    assert.equal(await dc.send('PUT /v1/catalog/register', node), '200 true')
    await dc.sleep(5000)
    assert.match(await dc.send('GET /v1/catalog/node/external'), /"Address":"10.0.0.1"/)
  }))
