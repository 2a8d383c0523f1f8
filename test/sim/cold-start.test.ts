/** After a restart of all servers, none answers from its last snapshot, which lacks the later changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { bodyOf } from './agents/machine.ts'

const [FORMER, CURRENT] = ['198.51.100.1', '198.51.100.2']
const SNAPSHOT_ENTRIES = 100
/** Two polls of the other servers. */
const POLLS_MS = 1_000
const ofServers = { raft_snapshot_threshold: SNAPSHOT_ENTRIES, raft_snapshot_interval: '1s' }

/** Stops all servers, whose snapshots have the former address of a service. */
async function stopAfterChange(dc: Datacenter): Promise<void> {
  const register = (Address: string) =>
    dc.send('PUT /v1/catalog/register', { Node: 'external', Address, Service: { Service: 'db' } })
  assert.equal(await register(FORMER), '200 true')
  for (let n = 0; n < SNAPSHOT_ENTRIES; n++) await dc.send(`PUT /v1/kv/${n}`)
  await dc.sleep(5_000)
  assert.equal(await register(CURRENT), '200 true')
  await dc.sleep(1_500)
  for (const server of dc.servers) server.powerOff()
}

const staleRead = (dc: Datacenter) => dc.send('GET /v1/catalog/service/db?stale', '', { at: dc.servers[0]! })

function expectNoFormerAddress(dc: Datacenter): Promise<void> {
  return dc.until('the current address', async () => {
    const response = await staleRead(dc)
    assert.ok(!response.includes(FORMER), response)
    return response.includes(CURRENT)
  })
}

test('no stale read returns the snapshot during the election', () =>
  runIn(new Datacenter(3, { ofServers }), async (dc) => {
    await stopAfterChange(dc)
    await Promise.all(dc.servers.map((server) => server.start()))
    await expectNoFormerAddress(dc)
  }))

test('a server that returns alone serves what it had applied, not its snapshot', () =>
  runIn(new Datacenter(3, { ofServers }), async (dc) => {
    await stopAfterChange(dc)
    const [alone] = dc.servers
    await alone!.start()
    assert.ok((await staleRead(dc)).includes(CURRENT))
    for (const at of [alone!, dc.client]) assert.deepEqual(await dc.resolve('db.service.consul', at, 20_000), [CURRENT])
    // A restart without a leader in between forgets nothing.
    alone!.powerOff()
    await alone!.start()
    const saved = await alone!.request('/v1/snapshot?stale', { headers: { 'x-consul-token': ROOT } })
    await bodyOf(saved)
    const [node] = JSON.parse(
      (await dc.send('GET /v1/catalog/nodes?stale&filter=Node==external', '', { at: alone! })).slice(4),
    )
    assert.equal(node.Address, CURRENT)
    assert.ok(Number(saved.header('x-consul-index')) >= node.ModifyIndex)
    await dc.servers[1]!.start()
    await dc.sleep(POLLS_MS)
    await expectNoFormerAddress(dc)
  }))

test('a server that does not know what it had applied serves nothing without a leader', () =>
  runIn(new Datacenter(3, { ofServers }), async (dc) => {
    await stopAfterChange(dc)
    const [alone] = dc.servers
    alone!.disk.forgetAppliedEntry()
    await alone!.start()
    assert.match(await staleRead(dc), /^500 No cluster leader/)
    assert.match(await dc.send('GET /v1/snapshot?stale', '', { at: alone! }), /^500 .*its state is incomplete/)
  }))
