/** Contenders that retry without a pause do not get a lock during its lock delay. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Datacenter, inDatacenter, runIn } from './agents/datacenter.ts'

const NODE = { Node: 'n', Address: '10.0.0.1' }
const withCheck = (Status: string) => ({ ...NODE, Check: { Name: 'c', Status } })

test('the lock delay holds however the session ends', () =>
  inDatacenter(3, async (dc) => {
    const session = async (body: object) => (await dc.json<{ ID: string }>('PUT /v1/session/create', body)).ID
    const ends: Record<string, (id: string) => Promise<unknown>> = {
      destroyed: (id) => dc.json(`PUT /v1/session/destroy/${id}`),
      critical: () => dc.json('PUT /v1/catalog/register', withCheck('critical')),
      deregistered: () => dc.json('PUT /v1/catalog/deregister', NODE),
    }
    await dc.json('PUT /v1/catalog/register', { ...NODE, Node: 'other' })
    const contender = await session({ Node: 'other', NodeChecks: [] })
    for (const [key, end] of Object.entries(ends)) {
      await dc.json('PUT /v1/catalog/register', withCheck('passing'))
      const holder = await session({ Node: 'n', NodeChecks: ['c'], LockDelay: '2s' })
      const acquire = (id: string) => dc.json<boolean>(`PUT /v1/kv/${key}?acquire=${id}`)
      assert.equal(await acquire(holder), true)
      const attempts = Array.from({ length: 60 }, (_, n) => dc.sleep(n / 2).then(() => acquire(contender)))
      await end(holder)
      assert.ok(!(await Promise.all(attempts)).includes(true), key)
      await dc.sleep(2000)
      assert.equal(await acquire(contender), true)
    }
  }))

/** A holder whose node check follows another session, and a contender with the same lock delay. */
async function withHolder(dc: Datacenter, LockDelay: string) {
  const session = async (body: object) => (await dc.json<{ ID: string }>('PUT /v1/session/create', body)).ID
  const Check = { Name: 'follows', Type: 'session', Definition: { SessionName: 'followed' } }
  await dc.json('PUT /v1/catalog/register', { ...NODE, Check })
  await dc.json('PUT /v1/catalog/register', { ...NODE, Node: 'other' })
  const followed = await session({ Node: 'n', Name: 'followed', NodeChecks: [] })
  const holder = await session({ Node: 'n', NodeChecks: ['follows'], LockDelay })
  const contender = await session({ Node: 'other', NodeChecks: [], LockDelay })
  assert.equal(await dc.json(`PUT /v1/kv/k?acquire=${holder}`), true)
  return {
    contender,
    end: () => dc.json(`PUT /v1/session/destroy/${followed}`),
    acquire: () => dc.json<boolean>(`PUT /v1/kv/k?acquire=${contender}`),
  }
}

test('the lock delay holds against a transaction, and behind a session check', () =>
  inDatacenter(3, async (dc) => {
    const { contender, end, acquire } = await withHolder(dc, '2s')
    const ops = [{ Node: { Verb: 'delete', Node: NODE } }, { KV: { Verb: 'lock', Key: 'k', Session: contender } }]
    assert.match(await dc.send('PUT /v1/txn', ops), /^409 .*due to lock delay/s)
    const attempts = Array.from({ length: 60 }, (_, n) => dc.sleep(n / 2).then(acquire))
    await end()
    assert.ok(!(await Promise.all(attempts)).includes(true))
    await dc.sleep(2000)
    assert.equal(await acquire(), true)
  }))

const SNAPSHOTS = { raft_snapshot_threshold: 1, raft_snapshot_interval: '5s', raft_trailing_logs: 1 }

for (const [name, ofServers] of Object.entries({ log: {}, snapshot: SNAPSHOTS })) {
  test(`the lock delay outlasts a restart from the ${name}`, () =>
    runIn(new Datacenter(1, { ofServers }), async (dc) => {
      const { end, acquire } = await withHolder(dc, '60s')
      await end()
      const endedAt = dc.world.now
      await dc.sleep(11_000)
      dc.servers[0]!.crash()
      await dc.servers[0]!.start()
      await dc.writable()
      await dc.until('the lock', acquire)
      assert.ok(dc.world.now - endedAt >= 60_000, `acquired after ${dc.world.now - endedAt} ms`)
    }))
}

test('another team cannot end a session behind its pending lock or query', () =>
  inDatacenter(3, async (dc) => {
    const tokenOf = async (Name: string) => {
      const Rules = `session_prefix "" { policy = "write" }\nkey_prefix "${Name}/" { policy = "write" }
        query_prefix "${Name}-" { policy = "write" }`
      await dc.json('PUT /v1/acl/policy', { Name, Rules })
      return (await dc.json<{ SecretID: string }>('PUT /v1/acl/token', { Policies: [{ Name }] })).SecretID
    }
    const [pay, shop] = [{ token: await tokenOf('pay') }, { token: await tokenOf('shop') }]
    await dc.json('PUT /v1/catalog/register', NODE)
    for (let i = 0; i < 20; i++) {
      const { ID } = JSON.parse((await dc.send('PUT /v1/session/create', { Node: 'n', NodeChecks: [] }, pay)).slice(4))
      const [held, ended] = await Promise.all([
        i % 2 === 0
          ? dc.send(`PUT /v1/kv/pay/${i}?acquire=${ID}`, '', pay)
          : dc.send('POST /v1/query', { Name: `pay-${i}`, Session: ID, Service: { Service: 'db' } }, pay),
        dc.sleep((i >> 1) / 2).then(() => dc.send(`PUT /v1/session/destroy/${ID}`, '', shop)),
      ])
      assert.notEqual(/^200 (true|\{)/.test(held), ended.startsWith('200'), `${held}, ${ended}`)
    }
  }))
