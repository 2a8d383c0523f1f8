/** A suspend stops a machine's monotonic clock. Leases and ages count it all the same, and TTLs do not. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Datacenter, inDatacenter } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

/** Makes the request while the machine is suspended, so that it is the first event after waking. */
async function readOnWaking(dc: Datacenter, machine: Machine, url: string) {
  const pending = machine.request(url)
  await dc.sleep(10)
  machine.wake()
  const response = await pending
  return { body: String(await bodyOf(response)), ageMs: Number(response.header('x-consul-lastcontact')) }
}

test('a leader that was suspended serves no stale default read', () =>
  inDatacenter(3, async (dc) => {
    await dc.json('PUT /v1/kv/a', 'old')
    const leader = await dc.leader()
    leader.suspend()
    await dc.until('a write', async () => (await dc.send('PUT /v1/kv/a', 'new')) === '200 true')
    assert.equal((await readOnWaking(dc, leader, '/v1/kv/a?raw')).body, 'new')
  }))
