/** Whole agents: what an agent that cannot sync knows to be bad leaves discovery, and nothing else does. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readUnsynced } from '../../src/tools/doctor/status/unsynced.ts'
import { clientOf, runDoctor } from './agents/doctor.ts'
import { inCluster } from './agents/unsynced-cluster.ts'

test('a cut agent withdraws what is critical, deregistered or has lost a role, and nothing else', () =>
  inCluster(async (dc) => {
    await dc.register('api')
    await dc.register('old')
    const session = { Node: 'host', NodeChecks: ['serfHealth'], ServiceChecks: [{ ID: 'web' }, { ID: 'db' }] }
    const { ID } = await dc.json<{ ID: string }>('PUT /v1/session/create', session)
    const heal = dc.cut([dc.host], dc.servers)
    const changes = [
      dc.register('db', ['replica']),
      dc.atHost('PUT /v1/agent/check/fail/api'),
      dc.atHost('PUT /v1/agent/service/deregister/old'),
    ]
    // `db` fails open.
    await Promise.all([...changes, ...['primary.db', 'api', 'old'].map((name) => dc.becomes(name, false))])
    await dc.stays({ 'web?': true, 'db?': false, 'api?': false, 'old?': false }, 10_000)

    const send = async (method: string, path: string, body: string) => {
      const [, status, text] = /^(\d+) ?(.*)$/s.exec(await dc.send(`${method} ${path}`, body))!
      return { status: Number(status), body: Buffer.from(text!) }
    }
    const { Findings } = await runDoctor(send, { now: () => dc.world.now, sleep: (ms) => dc.sleep(ms) })
    assert.match(Findings.find(({ Check }) => Check === 'unsynced')?.Summary ?? '', /^host cannot sync/)

    assert.match(await dc.send('GET /v1/agent/metrics', '', { at: dc.host }), /agent.unsynced","Value":1/)
    assert.match(await dc.send('GET /v1/agent/metrics', '', { at: dc.servers[0]! }), /members.unsynced","Value":1/)
    assert.deepEqual(await readUnsynced(clientOf(send), {}), ['host'])

    await Promise.all([dc.atHost('PUT /v1/agent/check/pass/api'), dc.becomes('api', true)])
    heal()
    await dc.becomes('replica.db', true, 45_000)
    await dc.synced()
    assert.notEqual(await dc.send(`GET /v1/session/info/${ID}`), '200 []')

    const { Events } = (await clientOf(send).history.list()).value
    const ends = Events.filter(({ Type, ServiceID }) => Type === 'check-removed' && ServiceID !== 'old')
    assert.deepEqual(ends.map(({ ServiceID, Cause }) => [ServiceID, Cause]).sort(), [
      ['api', ''],
      ['db', ''],
    ])
  }))

test('unsynced checks survive a change of leader and both kinds of restart during the cut', () =>
  inCluster(async (dc) => {
    const heal = dc.cut([dc.host], dc.servers, { port: 8300 })
    await Promise.all([dc.register('db', ['replica']), dc.becomes('primary.db', false)])
    const expected = { 'web?': true, 'db?tag=primary': false }
    await Promise.all([dc.send('POST /v1/operator/raft/transfer-leader'), dc.stays(expected, 3000)])
    await Promise.all([dc.host.handOver(), dc.stays(expected, 8000)])
    await Promise.all([dc.host.stop().then(() => dc.host.start()), dc.stays(expected, 8000)])
    heal()
    // Despite `EnableTagOverride`, the agent does not adopt the tag that it has lost.
    await dc.becomes('replica.db', true, 45_000)
    await dc.synced()
  }, 3))

test('a restore during the cut does not bring back a tag that the agent lost before it', () =>
  inCluster(async (dc) => {
    await dc.register('db', ['primary'], { EnableTagOverride: false })
    const chunks: Uint8Array[] = []
    for await (const chunk of (await dc.client.request('/v1/snapshot')).chunks) chunks.push(chunk)
    await dc.register('db', ['replica'], { EnableTagOverride: false })
    dc.cut([dc.host], dc.servers, { port: 8300 })
    await dc.register('new')
    await dc.until('the report', async () => (await dc.send('GET /v1/agent/members')).includes('proconsul_us'))
    const restored = await dc.client.request('/v1/snapshot', { method: 'PUT', body: Buffer.concat(chunks) })
    assert.equal(restored.status, 200)
    await dc.sleep(3000)
    await dc.stays({ 'web?': true, 'db?tag=primary': false }, 3000)
  }))

test('the old primary does not come back after a full partition', () =>
  inCluster(async (dc) => {
    const heal = dc.cut(
      [dc.host],
      dc.machines.filter((each) => each !== dc.host),
    )
    await dc.failed()
    await dc.register('db', ['replica'])
    await dc.sleep(5000)
    heal()
    await Promise.all([dc.stays({ 'db?tag=primary': false }, 40_000), dc.becomes('web', true, 40_000)])
    assert.ok(await dc.resolves('replica.db'))
  }))

test('the old primary does not come back after a reboot, and a quick restart is invisible', () =>
  inCluster(async (dc) => {
    await dc.atHost('PUT /v1/agent/check/pass/web')
    await Promise.all([dc.host.stop().then(() => dc.host.start()), dc.stays({ 'db?': true, 'web?': true }, 5000)])
    await dc.synced()
    dc.host.powerOff()
    await dc.failed()
    await dc.sleep(30_000)
    const heal = dc.cut([dc.host], dc.servers, { port: 8300 })
    await Promise.all([dc.host.start(), dc.stays({ 'db?': false }, 12_000), dc.becomes('web', true, 12_000)])
    heal()
    await dc.synced()
  }))

test('when all agents lose RPC, their instances stay, also those with an alias of another node', () =>
  inCluster(async (dc) => {
    await dc.register('aliased', [], { Check: { AliasNode: 'relay' } })
    await dc.becomes('aliased', true)
    dc.cut(dc.machines.slice(1), dc.servers, { port: 8300, rejects: true })
    await Promise.all([dc.register('new'), dc.stays({ 'db?': true, 'web?': true, 'aliased?': true }, 40_000)])
    assert.match(await dc.send('GET /v1/agent/checks', '', { at: dc.host }), /Failure checking aliased node/)
    assert.match(await dc.send('GET /v1/agent/members', '', { at: dc.servers[0]! }), /proconsul_us/)
  }))

test('a former primary leaves although the token of its service was deleted', () =>
  inCluster(async (dc) => {
    type Token = { AccessorID: string; SecretID: string }
    const token = await dc.json<Token>('PUT /v1/acl/token', { ServiceIdentities: [{ ServiceName: 'db' }] })
    const register = (Tags: string[]) =>
      dc.send('PUT /v1/agent/service/register', { Name: 'db', Tags }, { at: dc.host, token: token.SecretID })
    assert.equal(await register(['primary']), '200')
    const heal = dc.cut([dc.host], dc.servers, { port: 8300 })
    await dc.json(`DELETE /v1/acl/token/${token.AccessorID}`)
    await Promise.all([register(['replica']), dc.becomes('primary.db', false)])
    heal()
    await dc.stays({ 'db?tag=primary': false }, 130_000)
    await dc.register('db', ['replica'])
    await dc.becomes('replica.db', true)
    await dc.synced()
  }))

test('an unsynced check stays when later failures leave no room for it in the report', () =>
  inCluster(async (dc) => {
    const others = Array.from({ length: 100 }, (_, at) => `other-${at}`)
    await dc.register('api')
    await Promise.all(others.map((name) => dc.register(name)))
    dc.cut([dc.host], dc.servers)
    await Promise.all([dc.atHost('PUT /v1/agent/service/deregister/api'), dc.becomes('api', false)])
    await Promise.all(others.map((name) => dc.atHost(`PUT /v1/agent/check/fail/${name}`)))
    await Promise.all([dc.register('db', ['replica']), dc.becomes('primary.db', false)])
    await dc.stays({ 'api?': false, 'db?': false, 'web?': true }, 5_000)
  }))

test('a former primary among many instances stays out after a restart', () =>
  inCluster(async (dc) => {
    const others = Array.from({ length: 200 }, (_, at) => `other-${at}`)
    await Promise.all(others.map((name) => dc.register(name)))
    dc.cut([dc.host], dc.servers, { port: 8300 })
    await Promise.all(others.map((name) => dc.atHost(`PUT /v1/agent/check/pass/${name}`)))
    await Promise.all([dc.atHost('PUT /v1/agent/check/pass/db'), dc.atHost('PUT /v1/agent/check/pass/web')])
    await Promise.all([dc.register('db', ['replica']), dc.becomes('primary.db', false)])
    await Promise.all([dc.restartHost(), dc.stays({ 'db?': false, 'web?': true }, 10_000, 500)])
  }))

test('deregistrations leave room in the report for a later failure', () =>
  inCluster(async (dc) => {
    const others = Array.from({ length: 70 }, (_, at) => `other-${at}`)
    await Promise.all(others.map((name) => dc.register(name)))
    dc.cut([dc.host], dc.servers, { port: 8300 })
    await Promise.all(others.map((name) => dc.atHost(`PUT /v1/agent/service/deregister/${name}`)))
    await Promise.all([dc.atHost('PUT /v1/agent/check/fail/web'), dc.becomes('web', false)])
  }))

test('no report is lost, although most members are servers that the agent cannot reach', () =>
  inCluster(async (dc) => {
    dc.cut([dc.host], dc.servers)
    for (let flaps = 0; flaps < 40; flaps++) {
      const isPassing = flaps % 2 === 1
      await Promise.all([
        dc.atHost(`PUT /v1/agent/check/${isPassing ? 'pass' : 'fail'}/web`),
        dc.becomes('web', isPassing),
      ])
    }
  }, 5))
