/** A client agent's cached tokens while its servers are silent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Datacenter, inDatacenter } from './agents/datacenter.ts'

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

const unknownToken = (n: number) => `00000000-0000-4000-8000-${String(n).padStart(12, '1')}`

/** Registers a TTL check, and returns a function that tells whether it has expired. */
async function startTtl(dc: Datacenter, TTL: string): Promise<() => Promise<boolean>> {
  await dc.sleep(5000)
  assert.equal(await dc.send('PUT /v1/agent/check/register', { Name: 'c', TTL, Status: 'passing' }), '200')
  return async () => (await dc.send('GET /v1/agent/checks')).includes('TTL expired')
}

test('a heartbeat that arrives just in time, as those of Vault do, counts although its token must be looked up', () =>
  inDatacenter(1, async (dc) => {
    const hasExpired = await startTtl(dc, '5s')
    const { SecretID: token } = await dc.json<{ SecretID: string }>('PUT /v1/acl/token', {
      Policies: [{ Name: 'global-management' }],
    })
    assert.equal(await dc.send('PUT /v1/agent/check/pass/c'), '200')
    dc.network.delay(dc.servers[0]!.ip, dc.client.ip, 1000)
    await dc.sleep(4800)
    const heartbeat = dc.send('PUT /v1/agent/check/pass/c', '', { token })
    await dc.sleep(500)
    assert.equal(await hasExpired(), false)
    assert.equal(await heartbeat, '200')
  }))

test('heartbeats with unknown tokens do not keep a check alive', () =>
  inDatacenter(1, async (dc) => {
    const hasExpired = await startTtl(dc, '5s')
    const start = dc.world.now
    for (let n = 0; dc.world.now < start + 5200; n++) {
      assert.match(await dc.send('PUT /v1/agent/check/pass/c', '', { token: unknownToken(n) }), /^403/)
      await dc.sleep(100)
    }
    assert.equal(await hasExpired(), true)
  }))

test('lookups that never end delay the expiry of a check by at most 3 s', () =>
  inDatacenter(1, async (dc) => {
    const hasExpired = await startTtl(dc, '5s')
    assert.equal(await hasExpired(), false)
    dc.network.delay(dc.servers[0]!.ip, dc.client.ip, 600_000)
    const heartbeats = []
    for (let n = 0; n < 81; n++) {
      heartbeats.push(dc.send('PUT /v1/agent/check/pass/c', '', { token: unknownToken(n) }))
      await dc.sleep(100)
    }
    assert.equal(await hasExpired(), true)
    await Promise.all(heartbeats)
  }))
