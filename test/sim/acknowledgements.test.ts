/** The cases in which an acknowledgement was not true, each as a script. writes.test.ts searches for further ones. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../src/base/random.ts'
import { methods } from '../../src/core/methods/index.ts'
import { traitsOf } from '../../src/model/method-traits.ts'
import type { Method } from '../../src/model/rpc.ts'
import { fixedUuid, Inputs } from '../e2e/authorization/inputs.ts'
import { RPC_REQUESTS } from '../system/authorization/rpc-requests.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'
import type { Machine } from './agents/machine.ts'

const ofServers = { proconsul: { agentless: { leases: true, agent_api: true } } }
const inCluster = (script: (dc: Datacenter) => Promise<void>, shared = {}) =>
  runIn(new Datacenter(3, { ofServers, shared }), async (dc) => {
    await dc.until('all servers vote', async () => {
      const configuration = await dc.send('GET /v1/operator/raft/configuration')
      return configuration.match(/"Voter":true/g)?.length === dc.servers.length
    })
    await script(dc)
  })

const followersOf = (dc: Datacenter, leader: Machine) => dc.servers.filter((server) => server !== leader)

function slowDisks(dc: Datacenter): void {
  for (const { disk } of dc.servers) disk.writeMs = 200
}

/** Pauses the leader until another leads. It stays cut off, but the responses that were on their way await it. */
async function depose(dc: Datacenter): Promise<{ deposed: Machine; at: Machine }> {
  const deposed = await dc.leader()
  const others = followersOf(dc, deposed)
  dc.network.faults.add({ from: others, to: [deposed], delayMs: 400 })
  await dc.sleep(2000)
  deposed.process.pause()
  await dc.sleep(500)
  dc.network.faults.add({ from: others, to: [deposed], loss: 1 }).add({ from: [deposed], to: others, loss: 1 })
  const at = others[0]!
  await dc.until('a new leader', async () => (await dc.send('PUT /v1/kv/a', '', { at })) === '200 true')
  return { deposed, at }
}

const intention = (Action: string) => ({ Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action }] })

test('a deposed leader acknowledges no write that changes nothing in its own state', () =>
  inCluster(async (dc) => {
    await dc.json('PUT /v1/config', intention('deny'))
    const { deposed, at } = await depose(dc)
    assert.equal(await dc.send('PUT /v1/config', intention('allow'), { at }), '200 true')
    assert.equal(await dc.send('PUT /v1/config', { Kind: 'service-defaults', Name: 'db' }, { at }), '200 true')
    deposed.process.resume()
    const responses = await Promise.all([
      dc.send('PUT /v1/config', intention('deny'), { at: deposed }),
      dc.send('DELETE /v1/config/service-defaults/db', '', { at: deposed }),
      dc.send('PUT /v1/snapshot', '', { at: deposed, token: fixedUuid(9) }),
    ])
    assert.deepEqual(responses, Array(3).fill('500 No cluster leader'))
  }))

test('a deposed leader runs no write and no handler of the leader', () =>
  inCluster(async (dc) => {
    const { deposed } = await depose(dc)
    deposed.process.resume()
    const inputs = new Inputs(seededRandom(1), new Proxy({}, { get: () => [fixedUuid(1)] }) as never)
    const ofLeader = (Object.keys(methods) as Method[]).filter((method) => {
      const { kind } = methods[method]
      return kind === 'write' || (kind === 'handler' && traitsOf(method).server !== 'any')
    })
    const outcomes = await Promise.all(
      ofLeader.map((method) =>
        deposed.call(method, { ...RPC_REQUESTS[method](inputs), Token: ROOT } as never).then(
          () => `${method} succeeded`,
          (error) => (error.code === 'no-leader' ? [] : `${method}: ${error.message}`),
        ),
      ),
    )
    assert.deepEqual(outcomes.flat(), [])
  }))

const LEASE = { Name: 'lease', Status: 'warning', Definition: { TTL: '1h' } }
const renew = (dc: Datacenter, status: string) => dc.send(`PUT /v1/catalog/renew/lease?node=tasks&status=${status}`)

for (const stored of ['warning', 'passing']) {
  test(`a renewal of a lease that is ${stored} outlasts a paused follower, and its late copy undoes no newer status`, () =>
    inCluster(async (dc) => {
      for (const follower of followersOf(dc, await dc.leader())) {
        await dc.json('PUT /v1/catalog/register', {
          Node: 'tasks',
          Address: '10.0.0.1',
          Check: { ...LEASE, Status: stored },
        })
        // The client agent can only choose this follower.
        const steering = { from: [dc.client], to: followersOf(dc, follower), port: 8300, rejects: true }
        dc.network.faults.add(steering)
        await dc.writable()
        dc.network.faults.delete(steering)
        follower.process.pause()
        const pausedAt = dc.world.now
        assert.deepEqual([await renew(dc, 'passing'), await renew(dc, 'critical')], ['200', '200'])
        assert.ok(dc.world.now - pausedAt > 500, 'the renewal did not meet the paused follower')
        follower.process.resume()
        await dc.sleep(2000)
        assert.match(await dc.send('GET /v1/health/node/tasks'), /"Status":"critical"/)
      }
    }))
}

const SHOP = { Name: 'shop', Address: '10.0.0.2', Check: { TTL: '1h' } }

test('a registration whose connection to the leader is lost is not applied again', () =>
  inCluster(async (dc) => {
    const leader = await dc.leader()
    const at = followersOf(dc, leader)[0]!
    await dc.send('PUT /v1/kv/connected', '', { at })
    // The request arrives, and its response does not.
    const fault = { from: [leader], to: [at], loss: 1 }
    dc.network.faults.add(fault)
    const first = dc.send('PUT /v1/agent/service/register', SHOP, { at })
    const instances = () => dc.send('GET /v1/catalog/service/shop', '', { at: leader })
    await dc.until('the registration', async () => (await instances()) !== '200 []')
    assert.equal(await dc.send('PUT /v1/agent/service/deregister/shop', '', { at: leader }), '200')
    await dc.sleep(4000)
    dc.network.faults.delete(fault)
    assert.equal(await first, '200')
    await dc.sleep(10_000)
    assert.equal(await instances(), '200 []')
  }))

test('a repeated registration does not undo a heartbeat that is being committed', () =>
  inCluster(async (dc) => {
    const at = await dc.leader()
    await dc.send('PUT /v1/agent/service/register', SHOP, { at })
    slowDisks(dc)
    const heartbeat = dc.send('PUT /v1/agent/check/pass/service:shop', '', { at })
    await dc.sleep(50)
    assert.deepEqual([await dc.send('PUT /v1/agent/service/register', SHOP, { at }), await heartbeat], ['200', '200'])
    assert.match(await dc.send('GET /v1/health/checks/shop'), /"Status":"passing"/)
  }))

for (const revoked of ['token', 'role', 'policy'] as const) {
  test(`a write is refused while the deletion of its ${revoked} is being committed`, () =>
    inCluster(async (dc) => {
      const Rules = 'key "a" { policy = "write" }'
      const policy = await dc.json<{ ID: string }>('PUT /v1/acl/policy', { Name: 'p', Rules })
      const role = await dc.json<{ ID: string }>('PUT /v1/acl/role', { Name: 'r', Policies: [{ Name: 'p' }] })
      const token = await dc.json<{ AccessorID: string; SecretID: string }>('PUT /v1/acl/token', {
        Roles: [{ Name: 'r' }],
      })
      const write = () => dc.send('PUT /v1/kv/a', '', { token: token.SecretID })
      assert.equal(await write(), '200 true')
      slowDisks(dc)
      const deletion = dc.send(
        `DELETE /v1/acl/${revoked}/${{ token: token.AccessorID, role: role.ID, policy: policy.ID }[revoked]}`,
      )
      await dc.sleep(50)
      assert.match(await write(), /^403 /)
      assert.equal(await deletion, '200 true')
    }))
}

test('without ACLs, an update does not bring back a prepared query whose deletion is being committed', () =>
  inCluster(
    async (dc) => {
      const query = { Name: 'q', Service: { Service: 'web' } }
      const { ID } = await dc.json<{ ID: string }>('POST /v1/query', query)
      slowDisks(dc)
      const deletion = dc.send(`DELETE /v1/query/${ID}`)
      await dc.sleep(50)
      assert.match(await dc.send(`PUT /v1/query/${ID}`, query), /Cannot modify non-existent/)
      assert.deepEqual([await deletion, await dc.send('GET /v1/query')], ['200', '200 []'])
    },
    { acl: { enabled: false } },
  ))

test('a session is not renewed while its expiry is being committed', () =>
  inCluster(async (dc) => {
    const { ID } = await dc.json<{ ID: string }>('PUT /v1/session/create', { TTL: '10s', NodeChecks: [], Node: 's1' })
    const expiresAt = dc.world.now + 20_000
    await dc.sleep(19_000)
    slowDisks(dc)
    await dc.sleep(expiresAt + 50 - dc.world.now)
    assert.match(await dc.send(`GET /v1/session/info/${ID}`), new RegExp(ID))
    assert.match(await dc.send(`PUT /v1/session/renew/${ID}`), /^404 /)
  }))
