/** A token works wherever it is used right after its creation, and invented ones do not load the leader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inDatacenter } from './agents/datacenter.ts'

const READ = 'GET /v1/catalog/nodes?stale'
const invented = (n: number) => `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`

test('a new token is accepted at once by followers and by a client agent', () =>
  inDatacenter(3, async (dc) => {
    const leader = await dc.leader()
    for (const at of dc.machines) {
      for (const request of [READ, 'GET /v1/agent/services', 'GET /v1/acl/token/self?stale']) {
        await dc.sleep(500)
        const { SecretID: token } = JSON.parse((await dc.send('PUT /v1/acl/token', {}, { at: leader })).slice(4))
        assert.match(await dc.send(request, '', { at, token }), /^200 /, `${request} at ${at.name}`)
      }
    }
  }))

test('a follower learns of a new permission within a round trip', () =>
  inDatacenter(3, async (dc) => {
    const leader = await dc.leader()
    const at = dc.servers.find((server) => server !== leader)!
    const { ID } = await dc.json<{ ID: string }>('PUT /v1/acl/policy', {
      Name: 'p',
      Rules: 'agent_prefix "" { policy = "read" }',
    })
    for (let round = 0; round < 5; round++) {
      const { AccessorID, SecretID: token } = await dc.json<Record<string, string>>('PUT /v1/acl/token', {})
      await dc.sleep(500)
      await dc.send(`PUT /v1/acl/token/${AccessorID}`, { Policies: [{ ID }] }, { at: leader })
      await dc.sleep(10)
      assert.match(await dc.send('GET /v1/agent/self', '', { at, token }), /^200 /)
    }
  }))

test('unknown tokens are refused soon, and a flood of them costs the leader a few calls', () =>
  inDatacenter(3, async (dc) => {
    const leader = await dc.leader()
    const at = dc.servers.find((server) => server !== leader)!
    /** A call and its reply both name the method. */
    let packets = 0
    dc.network.observe = (what, bytes) => {
      if (!what.startsWith('http') && Buffer.from(bytes).includes('Status.RaftStats')) packets++
    }
    async function refusalMs(n: number): Promise<number> {
      const start = dc.world.now
      assert.match(await dc.send(READ, '', { at, token: invented(n) }), /^403 ACL not found/)
      return dc.world.now - start
    }
    const times = []
    for (let n = 1; n <= 1000; n++) times.push(await refusalMs(n))
    const seconds = times.reduce((sum, ms) => sum + ms) / 1000
    assert.ok(packets > 0 && packets / 2 < 100 * seconds, `${packets} packets in ${seconds} s`)
    assert.ok(Math.max(...times) < 200 && seconds < 5, `${Math.max(...times)} ms at most, and ${seconds} s in all`)

    leader.suspend()
    await dc.sleep(1000)
    assert.ok((await refusalMs(1001)) < 1100)
    assert.ok((await refusalMs(1002)) < 50)
  }))
