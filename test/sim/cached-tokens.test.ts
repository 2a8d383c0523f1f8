/** A client agent's cached tokens while its servers are silent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inDatacenter } from './agents/datacenter.ts'

test('heartbeats wait at most 2 s for the refresh of their token, and most not at all', () =>
  inDatacenter(1, async (dc) => {
    await dc.sleep(5000)
    assert.equal(await dc.send('PUT /v1/agent/check/register', { Name: 'c', TTL: '1m', Status: 'passing' }), '200')
    dc.network.delay(dc.servers[0]!.ip, dc.client.ip, 600_000)
    const waits: number[] = []
    while (waits.length < 80) {
      const start = dc.world.now
      assert.equal(await dc.send('PUT /v1/agent/check/pass/c'), '200')
      waits.push(dc.world.now - start)
      await dc.sleep(1000)
    }
    const slow = waits.filter((ms) => ms > 100)
    assert.ok(slow.length > 0 && slow.length <= 3 && slow.every((ms) => ms < 2100), `${slow}`)
  }))
