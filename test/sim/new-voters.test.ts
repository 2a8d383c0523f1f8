/** When autopilot gives a new server its vote, with whole agents in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, inDatacenter, runIn } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'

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

/** Stops a server until autopilot has removed it. */
async function outstay(dc: Datacenter, server: Machine): Promise<void> {
  await server.terminate()
  await dc.until('its removal', async () => !(await dc.send('GET /v1/operator/raft/configuration')).includes(server.ip))
}

/** Starts a server, and waits until the Helm chart's readiness probe passes. */
async function startPod(dc: Datacenter, at: Machine): Promise<void> {
  await at.start()
  await dc.until('its readiness', async () => /^200 ".+"/.test(await dc.send('GET /v1/status/leader', '', { at })))
}

test('a rolling update keeps its quorum although autopilot removes each server while it is down', () =>
  inDatacenter(3, async (dc) => {
    for (const server of dc.servers.toReversed()) {
      await outstay(dc, server)
      assert.equal(await dc.send('PUT /v1/kv/a'), '200 true')
      await startPod(dc, server)
    }
  }))
