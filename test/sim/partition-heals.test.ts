/** What applications see when the client agents get their servers back, with default settings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, runIn } from './agents/datacenter.ts'
import { bodyOf } from './agents/machine.ts'

test('no lookup and no watch lacks an instance', () => heal(0))

test('no lookup and no watch lacks an instance if the servers have no leader yet', () => heal(6000))

/** @param leaderlessMs for how long after the partition the servers cannot elect a leader */
function heal(leaderlessMs: number) {
  const dc = new Datacenter(3, { shared: { retry_interval: '30s', connect: { enabled: false } } })
  const clients = [dc.client, ...['c2', 'c3', 'c4'].map((name) => dc.add(name, {}))]
  return runIn(dc, async () => {
    // A DNS response has at most three addresses.
    for (const at of clients.slice(1)) await dc.send('PUT /v1/agent/service/register', { Name: 'web' }, { at })
    await dc.until('all instances', async () => (await dc.lookUp('web.service.consul')) === 3)
    const counts = new Set<string>()
    async function watch(mode: string, index: string): Promise<void> {
      const response = await dc.client.request(`/v1/health/service/web?passing&${mode}&index=${index}`)
      if (response.status === 200) counts.add(`watch ${JSON.parse(String(await bodyOf(response))).length}`)
      await dc.sleep(50)
      return watch(mode, response.header('x-consul-index') ?? index)
    }
    async function lookUpFor(ms: number, pauseMs: number): Promise<void> {
      for (const end = dc.world.now + ms; dc.world.now < end; await dc.sleep(pauseMs))
        counts.add(`DNS ${await dc.lookUp('web.service.consul')}`)
    }
    for (const mode of ['', 'stale', 'cached', 'consistent']) void watch(mode, '0')
    await lookUpFor(2000, 100)
    dc.network.faults.add({ from: clients, to: dc.servers, loss: 1 }).add({ from: dc.servers, to: clients, loss: 1 })
    await lookUpFor(50_000, 1000)
    const atServer = () => dc.resolve('web.service.consul', dc.servers[0]!, 2000)
    assert.deepEqual(await atServer(), [])
    if (leaderlessMs > 0) {
      const noRaft = { from: dc.servers, to: dc.servers, port: 8300, loss: 1 }
      dc.network.faults.add(noRaft)
      await lookUpFor(3000, 1000)
      dc.network.faults.clear()
      dc.network.faults.add(noRaft)
      await lookUpFor(leaderlessMs, 100)
      const askedAt = dc.world.now
      assert.match(await dc.send('GET /v1/health/service/unknown?stale'), /^200/)
      assert.ok(dc.world.now - askedAt < 100, 'a stale read is not held')
      dc.network.faults.clear()
      await dc.writable()
    }
    dc.network.faults.clear()
    await lookUpFor(2000, 10)
    assert.equal((await atServer())?.length, 3)
    await lookUpFor(20_000, 100)
    assert.deepEqual([...counts].sort(), ['DNS 3', 'watch 3'])
  })
}

test('the agents that died or left while all servers were down do not come back with them', () => {
  const dc = new Datacenter(3, { shared: { retry_interval: '30s', connect: { enabled: false } } })
  const [dead, departed] = [dc.add('dead', {}), dc.add('departed', {})]
  return runIn(dc, async () => {
    for (const at of [dc.client, dead, departed]) {
      await dc.until('a server', async () => (await dc.send('GET /v1/status/leader', '', { at })).startsWith('200'))
      await dc.send('PUT /v1/agent/service/register', { Name: 'web' }, { at })
    }
    await dc.until('all instances', async () => (await dc.lookUp('web.service.consul')) === 3)
    for (const machine of [...dc.servers, dead]) machine.crash()
    await departed.terminate()
    await dc.sleep(90_000)
    await Promise.all(dc.servers.map((server) => server.start()))
    await dc.writable()
    await dc.sleep(3000)
    assert.deepEqual(await dc.resolve('web.service.consul', dc.client, 2000), [dc.client.ip])
  })
})
