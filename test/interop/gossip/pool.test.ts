/**
 * Tests Proconsul and Consul in one gossip pool: joins in both directions, with and without encryption; failures,
 * leaves and user events seen by both; no false failures. Each agent has its own loopback address. Requires the Consul
 * binary.
 */

import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { allSee, eventually, KEY, type Member, start, stopAll, waitForEvent, waitForLog } from './agents.ts'

suite('mixed gossip pool', { skip: NO_CONSUL }, () => {
  after(stopAll)

  for (const encrypted of [false, true]) {
    const key = encrypted ? [`-encrypt=${KEY}`] : []

    test(`members join, exchange events, fail and leave${encrypted ? ', encrypted' : ''}`, async () => {
      const ours = await start('ours', 'ours', key)
      // A Consul client joins Proconsul, and Proconsul joins a Consul server. A LAN pool allows several bootstrapped
      // servers.
      const client = await start('real-client', 'client', [...key, `-join=${ours.lan}`])
      const real = await start('real', 'real', key)
      const joined = await ours.put(`/v1/agent/join/${real.lan}`)
      assert.equal(joined.status, 200, joined.body)
      const all = [ours, client, real]
      await allSee(all, { ours: 'alive', client: 'alive', real: 'alive' })

      const own = (await real.get<Member[]>('/v1/agent/members')).find(({ Name }) => Name === 'ours')
      assert.deepEqual(
        own,
        (await ours.get<Member[]>('/v1/agent/members')).find(({ Name }) => Name === 'ours'),
      )
      // Servers of one LAN flood-join each other into the WAN pool.
      await eventually('the WAN pools to be one', async () => {
        const names = (await ours.get<Member[]>('/v1/agent/members?wan=1')).map(({ Name }) => Name)
        return names.includes('real.dc1') && names.includes('ours.dc1')
      })

      await ours.put('/v1/event/fire/from-ours', 'some words')
      for (const agent of all) await waitForEvent(agent, 'from-ours', 'some words')
      assert.equal((await real.put('/v1/event/fire/from-real', 'more words')).status, 200)
      for (const agent of all) await waitForEvent(agent, 'from-real', 'more words')

      // A failure is seen by both, and Proconsul's leader writes it to the catalog.
      await client.kill('SIGKILL')
      await allSee([ours, real], { client: 'failed' })
      await eventually('the catalog to call the dead client critical', async () => {
        const checks = await ours.get<{ Status: string }[]>('/v1/health/node/client')
        return checks.length === 0 || checks.every(({ Status }) => Status === 'critical')
      })
      const forced = await ours.put('/v1/agent/force-leave/client')
      assert.equal(forced.status, 200, forced.body)
      await allSee([ours, real], { client: 'left' })

      // No other member was ever marked as failed.
      for (const agent of [ours, real]) {
        await waitForLog(agent, /EventMemberFailed: client /)
        const failures = agent.output().match(/EventMemberFailed: \S+/g) ?? []
        assert.deepEqual([...new Set(failures)], ['EventMemberFailed: client'], agent.output())
        // A slow member may be suspected and refute that, but none may be declared dead.
        assert.doesNotMatch(agent.output(), /Refuting a dead|Failed to decode|failed to receive/)
      }

      // One graceful leave in each direction.
      const second = await start('real-client', 'second', [...key, `-join=${ours.lan}`])
      await allSee([ours, real, second], { second: 'alive' })
      await second.kill('SIGINT')
      await allSee([ours, real], { second: 'left' })
      const leaving = ours.put('/v1/agent/leave')
      await allSee([real], { ours: 'left' })
      await leaving
      await ours.kill('SIGKILL')
      await stopAll()
    })
  }

  test('an agent with another key, or none, cannot join', async () => {
    const ours = await start('ours', 'sealed', [`-encrypt=${KEY}`])
    const stranger = await start('real', 'stranger', ['-encrypt=MTIzNDU2Nzg5MGFiY2RlZg=='])
    const plain = await start('real', 'plain')
    for (const agent of [stranger, plain]) {
      assert.equal((await ours.put(`/v1/agent/join/${agent.lan}`)).status, 500)
      assert.equal((await agent.put(`/v1/agent/join/${ours.lan}`)).status, 500)
    }
    assert.deepEqual(await ours.members(), { sealed: 'alive' })
    await stopAll()
  })

  test("an agent of another datacenter is rejected with Consul's error text", async () => {
    const ours = await start('ours', 'home')
    const foreign = await start('real', 'abroad', ['-datacenter=dc2'])
    const inbound = await foreign.put(`/v1/agent/join/${ours.lan}`)
    assert.equal(inbound.status, 500)
    assert.match(inbound.body, /Member 'home' part of wrong datacenter 'dc1'/)
    const outbound = await ours.put(`/v1/agent/join/${foreign.lan}`)
    assert.match(outbound.body, /Member 'abroad' part of wrong datacenter 'dc2'/)
    assert.deepEqual(await ours.members(), { home: 'alive' })
    await stopAll()
  })
})
