/** When autopilot gives a new server its vote, with whole agents in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, runIn } from './agents/datacenter.ts'

test('without a stabilization time, a new server votes after the next health check', () => {
  const shared = { retry_join: ['192.0.2.1'], connect: { enabled: false } }
  const ofServers = { autopilot: { server_stabilization_time: '0s' } }
  return runIn(new Datacenter(1, { shared, ofServers }), async (dc) => {
    const voters = async () => (await dc.json<{ Voters: string[] }>('GET /v1/operator/autopilot/state')).Voters.length
    // Two servers in a row cannot both be just in time for the slower interval of other promotions.
    for (const count of [2, 3]) {
      const startedAt = dc.world.now
      await dc.add(`s${count}`, { server: true }).start()
      await dc.until('its vote', async () => (await voters()) === count)
      assert.ok(dc.world.now - startedAt < 7000, `${dc.world.now - startedAt} ms`)
    }
  })
})
