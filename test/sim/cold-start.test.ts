/** After a restart of all servers, their state is that of the last snapshot until they have elected a leader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, runIn } from './agents/datacenter.ts'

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
  await dc.sleep(1_000)
  for (const server of dc.servers) server.crash()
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

test('a server serves its snapshot only until it reaches a majority', () =>
  runIn(new Datacenter(3, { ofServers }), async (dc) => {
    await stopAfterChange(dc)
    await dc.servers[0]!.start()
    assert.ok((await staleRead(dc)).includes(FORMER))
    await dc.servers[1]!.start()
    await dc.sleep(POLLS_MS)
    await expectNoFormerAddress(dc)
  }))
