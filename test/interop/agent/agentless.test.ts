/** Leases and external checks when a server of Consul joins, and when Consul restores our snapshot. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../src/api/index.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const timeout = 400_000
const clientOf = ({ ports }: SecuredAgent) => connect({ address: `http://127.0.0.1:${ports.http}`, token: MANAGEMENT })
const checksOf = async (agent: SecuredAgent) => (await clientOf(agent).health.node('db', { stale: true })).value
const statusesOf = async (agent: SecuredAgent) => (await checksOf(agent)).map(({ Status }) => Status).join()

function register(server: SecuredAgent, Name: string, Definition: object, Status = 'critical') {
  const Check = { Name, ServiceID: 'db', Status, Definition }
  const node = { Node: 'db', Address: '10.0.0.1', NodeMeta: { 'external-node': 'true' } }
  return clientOf(server).catalog.register({ ...node, Service: { Service: 'db' }, Check })
}

/** Starts a server whose log has a renewal, a result of a probe, an expiry and a deregistration. */
async function startWithResults(t: TestContext) {
  const cluster = secured()
  t.after(() => cluster.stop())
  const proconsul = { agentless: { leases: true }, external_checks: { allowed_networks: ['127.0.0.1/32'] } }
  const settings = { ...PATIENT_GOSSIP, proconsul, autopilot: { server_stabilization_time: '24h' } }
  const server = await cluster.start({ kind: 'ours', name: 'server', server: true, settings })
  const { catalog } = clientOf(server)
  await cluster.until('a leader', async () => (await catalog.node('server')).value !== null)
  await register(server, 'dead', { TTL: '1s', DeregisterCriticalServiceAfter: '1s' }, 'passing')
  await cluster.until('the deregistration', async () => (await checksOf(server)).length === 0)
  await register(server, 'lease', { TTL: '1h' })
  await register(server, 'probe', { TCP: `127.0.0.1:${server.ports.http}`, Interval: '1s' })
  await catalog.renew('db', 'lease')
  await cluster.until('both checks pass', async () => (await statusesOf(server)) === 'passing,passing')
  return { cluster, server }
}

test('while Consul 1.16.4 is a server, renewals are refused with its name, and nothing expires', {
  skip: missing('1.16.4'),
  timeout,
}, async (t) => {
  const { cluster, server } = await startWithResults(t)
  const options = { name: 'old', server: true, expect: 0, lan: [server], settings: PATIENT_GOSSIP }
  const old = await cluster.start({ kind: '1.16.4', ...options })
  await cluster.until('Consul has applied our log', async () => {
    assert.deepEqual(await checksOf(old), await checksOf(server))
    return true
  })
  await server.agent.printed(/a server lacks proconsul.agentless.leases: .* server=old/)
  const reason = /leases and external checks cannot be used yet: server "old" runs Consul 1.16.4/
  await assert.rejects(clientOf(server).catalog.renew('db', 'lease'), reason)
  await register(server, 'short', { TTL: '1s' }, 'passing')
  // The checker reports an outage after three seconds.
  await server.agent.printed(/cannot run external checks: .*runs Consul 1.16.4/)
  assert.equal(await statusesOf(server), 'passing,passing,passing')
  // Consul may exit before it has responded.
  await old.request('PUT', '/v1/agent/leave').catch(() => {})
  await cluster.until('the lease expires', async () => (await statusesOf(server)) === 'passing,passing,critical')
})

test('Consul 1.16.4 restores our snapshot, with the same checks', { skip: missing('1.16.4'), timeout }, async (t) => {
  const { cluster, server } = await startWithResults(t)
  const consul = await cluster.start({ kind: '1.16.4', name: 'consul', server: true })
  await cluster.until('the restore', async () => {
    await clientOf(consul).snapshot.restore((await clientOf(server).snapshot.save()).archive)
    assert.deepEqual(await checksOf(consul), await checksOf(server))
    return true
  })
})

test('a prepared query that Consul 1.16.4 executes is answered without instance selection, and logged', {
  skip: missing('1.16.4'),
  timeout,
}, async (t) => {
  const cluster = secured()
  t.after(() => cluster.stop())
  const old = await cluster.start({ kind: '1.16.4', name: 'old', server: true, settings: PATIENT_GOSSIP })
  await cluster.until('a leader', async () => (await clientOf(old).catalog.node('old')).value !== null)
  await register(old, 'up', {}, 'passing')
  await old.must('POST', '/v1/query', { Name: 'q', Service: { Service: 'db' } })
  const proconsul = { instance_selection: { db: { fail_open: true } } }
  const settings = { ...PATIENT_GOSSIP, proconsul }
  // The follower forwards the query to the leader.
  for (const role of [
    { name: 'client', server: false },
    { name: 'follower', server: true, expect: 0 },
  ]) {
    const ours = await cluster.start({ kind: 'ours', ...role, lan: [old], settings })
    await cluster.until('an answer', async () => {
      const { Nodes } = await ours.must<{ Nodes: unknown[] }>('GET', '/v1/query/q/execute')
      return Nodes.length === 1
    })
    await ours.agent.printed(
      /a server ignores proconsul.instance_selection .* server=old version="Consul 1.16.4" service=db/,
    )
  }
})
