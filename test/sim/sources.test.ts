/** DNS, a watch, `?cached` and the last known answer of one service and token share a subscription and a copy. */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { AgentCache } from '../../src/agent/reads/cache.ts'
import { Answers } from '../../src/agent/reads/last-known/answers.ts'
import { Publisher } from '../../src/agent/server/subscribe/publisher.ts'
import { UNLESS_HEALTHY } from '../../src/model/sites/failover.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import { bodyOf } from './agents/machine.ts'

const URL = '/v1/health/service/web'
/** Until then, the last known answer may be an earlier result. */
const REPORTED_MS = 45_000

/** Counts the subscriptions that the servers hold, and have ever got. */
function countSubscriptions(t: TestContext) {
  const count = { open: 0, opened: 0 }
  const { subscribe } = Publisher.prototype
  t.mock.method(Publisher.prototype, 'subscribe', function (this: Publisher, ...args: Parameters<typeof subscribe>) {
    const unsubscribe = subscribe.apply(this, args)
    count.open += 1
    count.opened += 1
    return () => {
      count.open -= 1
      unsubscribe()
    }
  })
  return count
}

/** Uses the service in all four ways. */
function consume(t: TestContext, dc: Datacenter, Token: string) {
  const gets = t.mock.method(AgentCache.prototype, 'get')
  const puts = t.mock.method(Answers.prototype, 'put')
  const seen = { dns: '', watch: '', cached: '' }
  let watched: unknown
  const addressIn = (text: unknown) => /10\.1\.0\.\d+/.exec(String(text))?.[0] ?? ''

  async function lookUp(): Promise<void> {
    for (; ; await dc.sleep(100)) seen.dns = addressIn(await dc.resolve('web.service.consul', dc.client, 2000))
  }
  async function watch(): Promise<void> {
    for (let MinQueryIndex = 1; ;) {
      const args = { ServiceName: 'web', Token, MinQueryIndex }
      const reply = await dc.client.call('Health.ServiceNodes', args)
      MinQueryIndex = reply.Index
      seen.watch = addressIn(reply.Nodes?.[0]?.Node.Address)
      watched = reply.Nodes
    }
  }
  return {
    lookUp: () => void lookUp().catch(dc.world.onError),
    watch: () => void watch().catch(dc.world.onError),
    /** Registers an address, and waits until every consumer has it. */
    async change(address: string): Promise<void> {
      const registration = { Node: 'n', Address: address, Service: { Service: 'web' } }
      assert.equal(await dc.send('PUT /v1/catalog/register', registration, { at: dc.servers[0]! }), '200 true')
      await dc.until(`all have ${address}`, async () => {
        seen.cached = addressIn(await bodyOf(await dc.client.request(`${URL}?cached`)))
        return Object.values(seen).every((each) => each === address)
      })
    },
    /** How many lists of instances the four hold. */
    async copies(): Promise<number> {
      const asDns = { ServiceName: 'web', Token, AllowStale: true, Failover: UNLESS_HEALTHY }
      const viewed = await dc.client.call('Health.ServiceNodes', asDns)
      const cached = await gets.mock.calls.findLast(({ arguments: [method] }) => method === 'Health.ServiceNodes')!
        .result
      const lastKnown = puts.mock.calls.at(-1)!.result!.result
      return new Set([viewed.Nodes, watched, (cached!.reply as typeof viewed).Nodes, lastKnown.Nodes]).size
    },
  }
}

const withoutAcls = { acl: { enabled: false } }
const withoutFile = { proconsul: { last_known_answers: { persist: false } } }

for (const [what, shared, token, first] of [
  ['with the default settings, where DNS comes first', withoutAcls, '', 'lookUp'],
  ['with a token and no file of answers, where the watch comes first', withoutFile, ROOT, 'watch'],
] as const)
  test(`all consumers share one subscription and one copy ${what}`, (t) => {
    const subscriptions = countSubscriptions(t)
    return runIn(new Datacenter(1, { shared }), async (dc) => {
      const consumers = consume(t, dc, token)
      await dc.send('PUT /v1/catalog/register', { Node: 'n', Address: '10.1.0.1', Service: { Service: 'web' } })
      consumers[first]()
      await dc.sleep(5_000)
      assert.equal(subscriptions.open, 1)
      consumers[first === 'watch' ? 'lookUp' : 'watch']()
      for (const address of ['10.1.0.1', '10.1.0.2']) {
        await consumers.change(address)
        await dc.sleep(REPORTED_MS)
        assert.deepEqual([subscriptions, await consumers.copies()], [{ open: 1, opened: 1 }, 1])
      }
    })
  })

test('without streaming, the consumers follow a change by blocking queries of their own', (t) => {
  const subscriptions = countSubscriptions(t)
  return runIn(new Datacenter(1, { shared: { ...withoutAcls, use_streaming_backend: false } }), async (dc) => {
    const consumers = consume(t, dc, '')
    await dc.send('PUT /v1/catalog/register', { Node: 'n', Address: '10.1.0.1', Service: { Service: 'web' } })
    consumers.lookUp()
    consumers.watch()
    await dc.sleep(5_000)
    for (const address of ['10.1.0.1', '10.1.0.2']) await consumers.change(address)
    assert.equal(subscriptions.opened, 0)
  })
})

test('a watch at a follower gets a change of health without waiting for the next append', () =>
  runIn(new Datacenter(3), async (dc) => {
    const leader = await dc.leader()
    const register = (Address: string) =>
      dc.send('PUT /v1/catalog/register', { Node: 'n', Address, Service: { Service: 'web' } }, { at: leader })
    await register('10.1.0.1')
    // Without a route to the leader, the agent subscribes at a follower.
    dc.network.delay(dc.client.ip, leader.ip, Number.POSITIVE_INFINITY)
    await dc.sleep(30_000)
    const watch = (MinQueryIndex: number) =>
      dc.client.call('Health.ServiceNodes', { ServiceName: 'web', Token: ROOT, MinQueryIndex })
    let { Index } = await watch(1)
    for (const address of ['10.1.0.2', '10.1.0.3', '10.1.0.4']) {
      await dc.sleep(1_000)
      const changed = watch(Index)
      await register(address)
      const acknowledgedAt = dc.world.now
      const reply = await changed
      assert.equal(reply.Nodes?.[0]?.Node.Address, address)
      // A packet takes up to 2 ms, and the next periodic append at least 50.
      assert.ok(dc.world.now - acknowledgedAt < 20, `took ${dc.world.now - acknowledgedAt} ms`)
      Index = reply.Index
    }
  }))
