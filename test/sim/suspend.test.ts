/**
 * A suspend stops a machine's monotonic clock. Leases and ages count it all the same, and TTLs do not. The freeze of a
 * virtual machine shows only as a step of the wall clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, runIn } from './agents/datacenter.ts'
import { bodyOf, type Machine } from './agents/machine.ts'

const WEEK_MS = 7 * 24 * 3_600_000
/** The CA would take most of the CPU time. */
const shared = { connect: { enabled: false } }

/** Makes the request while the machine is suspended, so that it is the first event after waking. */
async function readOnWaking(dc: Datacenter, machine: Machine, url: string) {
  const pending = machine.request(url)
  await dc.sleep(10)
  machine.wake()
  const response = await pending
  return { body: String(await bodyOf(response)), ageMs: Number(response.header('x-consul-lastcontact')) }
}

test('a leader that was suspended serves no stale default read', () =>
  runIn(new Datacenter(3, { shared }), async (dc) => {
    await dc.json('PUT /v1/kv/a', 'old')
    const leader = await dc.leader()
    leader.suspend()
    await dc.until('a write', async () => (await dc.send('PUT /v1/kv/a', 'new')) === '200 true')
    assert.equal((await readOnWaking(dc, leader, '/v1/kv/a?raw')).body, 'new')
  }))

test('the results of a follower and of a client agent that were suspended admit their age', () =>
  runIn(new Datacenter(3, { shared }), async (dc) => {
    const leader = await dc.leader()
    const follower = dc.servers.find((server) => server !== leader)!
    const register = (Address: string) =>
      dc.send('PUT /v1/catalog/register', { Node: 'n', Address, Service: { Service: 'web' } }, { at: leader })
    const cases = [
      [follower, '/v1/health/service/web?stale'],
      [dc.client, '/v1/health/service/web?stale'],
      [dc.client, '/v1/health/service/web?cached'],
      [dc.client, '/v1/catalog/service/web?cached'],
    ] as const
    for (const [machine, url] of cases) {
      await register('10.0.0.1')
      for (let i = 0; i < 60; i++) await Promise.all([machine.request(url), dc.sleep(100)])
      machine.suspend()
      await register('10.0.0.2')
      await dc.sleep(3000)
      const { body, ageMs } = await readOnWaking(dc, machine, url)
      assert.ok(body.includes('10.0.0.2') || ageMs >= 3000, `${machine.name} reports ${ageMs} ms for ${url}`)
      await dc.sleep(10_000)
    }
  }))

test('a leader expires no session and no lease for the time of its suspend', () =>
  runIn(new Datacenter(1, { shared, ofServers: { proconsul: { agentless: { leases: true } } } }), async (dc) => {
    const [at] = dc.servers as [Machine]
    const Check = { Name: 'lease', Status: 'passing', Definition: { TTL: '10s' } }
    await dc.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Check })
    const { ID } = await dc.json<{ ID: string }>('PUT /v1/session/create', { Node: 'n', NodeChecks: [], TTL: '10s' })
    const state = async () => [
      (await dc.send(`GET /v1/session/info/${ID}`, '', { at })).includes(ID),
      (await dc.send('GET /v1/health/node/n', '', { at })).includes('passing'),
    ]
    at.suspend()
    await dc.sleep(60_000)
    at.wake()
    await dc.sleep(5000)
    assert.deepEqual(await state(), [true, true])
    await dc.sleep(20_000)
    assert.deepEqual(await state(), [false, false])
  }))

test('after a freeze, DNS gives no answer that is older than max_age, from a view or otherwise', () =>
  runIn(new Datacenter(1, { shared }), async (dc) => {
    const resolve = (name: string) => dc.resolve(`${name}.service.consul`, dc.client, 3000)
    for (const Service of ['rare', 'busy'])
      await dc.json('PUT /v1/catalog/register', { Node: 'n', Address: '10.0.0.1', Service: { Service } })
    await resolve('rare')
    for (let i = 0; i < 60; i++) await Promise.all([resolve('busy'), dc.sleep(100)])
    dc.servers[0]!.powerOff()
    const both = () => Promise.all(['rare', 'busy'].map(async (name) => (await resolve(name)) ?? []))
    dc.client.clockOffsetMs += 3_600_000
    assert.deepEqual(await both(), [['10.0.0.1'], ['10.0.0.1']])
    dc.client.clockOffsetMs += WEEK_MS
    assert.deepEqual(await both(), [[], []])
    await dc.sleep(10_000)
    assert.deepEqual(await both(), [[], []])
  }))

test('a client agent that was reaped during its freeze is back in the catalog within seconds', () =>
  runIn(new Datacenter(1, { shared }), async (dc) => {
    const [at] = dc.servers as [Machine]
    const isListed = async () =>
      (await dc.send('GET /v1/health/service/web?passing', '', { at })).includes('serfHealth')
    await dc.send('PUT /v1/agent/service/register', { Name: 'web' })
    await dc.until('the service', isListed)
    await dc.sleep(10_000)
    dc.client.suspend()
    await dc.until('the failure', async () => !(await isListed()))
    await dc.send('PUT /v1/agent/force-leave/client?prune', '', { at })
    await dc.sleep(30_000)
    dc.client.wakeFrozen()
    const wokeAt = dc.world.now
    await dc.until('the service', isListed)
    assert.ok(dc.world.now - wokeAt < 8000, `${dc.world.now - wokeAt} ms`)
  }))

test('a token ends its blocking queries and is deleted when the wall clock passes its expiry, and not before', () =>
  runIn(new Datacenter(1, { shared }), async (dc) => {
    const create = (ExpirationTTL: string) =>
      dc.json<{ SecretID: string }>('PUT /v1/acl/token', { ExpirationTTL, Policies: [{ Name: 'global-management' }] })
    const step = (ms: number) => {
      for (const machine of dc.machines) machine.clockOffsetMs += ms
    }
    const logged: string[] = []
    dc.onLog = (_, { message }) => logged.push(message)
    const { SecretID: token } = await create('1m')
    step(-3_600_000)
    await dc.sleep(65_000)
    assert.match(await dc.send('GET /v1/acl/token/self', '', { token }), /^200 /)
    const watches = dc.machines.map((machine) => dc.send('GET /v1/kv/a?index=1000000', '', { at: machine, token }))
    await dc.sleep(1000)
    step(WEEK_MS)
    const steppedAt = dc.world.now
    for (const response of await Promise.all(watches)) assert.match(response, /^403 /)
    await dc.until('the deletion', () => logged.includes('deleting expired ACL tokens'))
    assert.ok(dc.world.now - steppedAt < 3000, `${dc.world.now - steppedAt} ms`)
  }))
