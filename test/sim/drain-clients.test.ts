/** Every client that obeys maintenance mode obeys a drain. Each is a model of how such programs decide. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../src/base/random.ts'
import type { HealthCheck } from '../../src/model/catalog/health.ts'
import { Datacenter, inDatacenter, runIn } from './agents/datacenter.ts'

const IDS = ['web-1', 'web-2']
const DRAIN = { Node: 'client', Reason: 'bad disk', Force: true }

/** Fabio's rule. It also requires that no ID is listed twice, since clients index checks by it. */
function hasExactId(checks: HealthCheck[], id: string): boolean {
  const ids = checks.filter(({ Node }) => Node === 'client').map(({ CheckID }) => CheckID)
  assert.deepEqual(ids, [...new Set(ids)])
  return ids.includes('_node_maintenance') || ids.includes(`_service_maintenance:${id}`)
}

const FILTER = `filter=${encodeURIComponent('Name matches "Maintenance Mode"')}`
const LISTS = ['state/any', 'state/critical', `state/any?${FILTER}`, 'node/client', `node/client?${FILTER}`]

/** Whether each client takes the instance out of service. */
async function verdicts(dc: Datacenter, id: string): Promise<Record<string, boolean>> {
  const found: Record<string, boolean> = {}
  for (const path of LISTS) found[path] = hasExactId(await dc.json(`GET /v1/health/${path}`), id)
  for (const path of ['service/web', 'service/web?cached']) {
    const instances = await dc.json<{ Service: { ID: string }; Checks: HealthCheck[] }[]>(`GET /v1/health/${path}`)
    found[path] = hasExactId(instances.find(({ Service }) => Service.ID === id)!.Checks, id)
  }
  found.agentChecks = hasExactId(Object.values(await dc.json<object>('GET /v1/agent/checks')), id)
  found.loadBalancer = (await poll(dc, id)) === '503 maintenance'
  return found
}

const poll = (dc: Datacenter, id: string) => dc.send(`GET /v1/agent/health/service/id/${id}?format=text`)
const register = (dc: Datacenter, ID: string, more = {}) =>
  dc.send('PUT /v1/agent/service/register', { ID, Name: 'web', Port: 80, ...more })

async function startDrain(dc: Datacenter, ServiceID: string, Author = ''): Promise<string> {
  const order = { ...DRAIN, ServiceID, Author, ServiceName: ServiceID && 'web' }
  return (await dc.json<{ Drains: { ID: string }[] }>('POST /v1/drains', order)).Drains[0]!.ID
}

test('clients agree with the model under random drains and maintenance, which do not disturb each other', () =>
  inDatacenter(1, async (dc) => {
    for (const id of IDS) await register(dc, id)
    const random = seededRandom(Number(process.env.PROCONSUL_SIM_SEED ?? 1))
    const active: { target: string; by: string; undo: string }[] = []
    for (let step = 0; step < 60; step++) {
      const [target, by] = [['', ...IDS][random.int(3)]!, ['ann', 'bob', 'agent'][random.int(3)]!]
      const maintain = `PUT /v1/agent/${target ? `service/maintenance/${target}` : 'maintenance'}?enable=`
      if (random.int(4) < active.length) await dc.send(active.splice(random.int(active.length), 1)[0]!.undo)
      else if (active.some((each) => each.target === target && each.by === by)) continue
      else if (by === 'agent') {
        await dc.send(`${maintain}true`)
        active.push({ target, by, undo: `${maintain}false` })
      } else active.push({ target, by, undo: `DELETE /v1/drains/${await startDrain(dc, target, by)}` })
      await dc.sleep(2000)
      const isOut = (id: string) => active.some((each) => each.target === id)
      const ofService = await dc.json<HealthCheck[]>('GET /v1/health/checks/web')
      for (const id of IDS) {
        for (const [client, verdict] of Object.entries(await verdicts(dc, id)))
          assert.equal(verdict, isOut('') || isOut(id), `${client} for ${id} at step ${step}`)
        // Spring's rule.
        const named = ofService.filter(({ ServiceID, Name }) => ServiceID === id && Name === 'Service Maintenance Mode')
        assert.equal(named.length, Number(isOut(id)))
      }
    }
  }))

test('an agent whose token may only write its node learns of a drain, which covers the sidecar', () =>
  inDatacenter(1, async (dc) => {
    await register(dc, 'web-1', { Connect: { SidecarService: {} } })
    await dc.json('PUT /v1/acl/policy', { Name: 'node', Rules: 'node "client" { policy = "write" }' })
    const { SecretID } = await dc.json<{ SecretID: string }>('PUT /v1/acl/token', { Policies: [{ Name: 'node' }] })
    await dc.send('PUT /v1/agent/token/agent', { Token: SecretID })
    await startDrain(dc, 'web-1')
    await dc.sleep(100)
    for (const id of ['web-1', 'web-1-sidecar-proxy']) assert.equal(await poll(dc, id), '503 maintenance')
    assert.doesNotMatch(await dc.send('GET /v1/agent/checks'), /bad disk/)
    assert.equal(await dc.send('GET /v1/drains?node=client', '', { token: SecretID }), '200 []')
    const powerless = await dc.json<{ SecretID: string }>('PUT /v1/acl/token', {})
    await dc.send('PUT /v1/agent/token/agent', { Token: powerless.SecretID })
    await dc.sleep(1000)
    assert.equal(await poll(dc, 'web-1'), '503 maintenance', 'a token without permissions ends no drain')
  }))

test('an agent that restarts without servers still knows its drains, and learns of their end', () =>
  runIn(new Datacenter(1, { shared: { acl: { enabled: false } } }), async (dc) => {
    await register(dc, 'web-1')
    const id = await startDrain(dc, '')
    await dc.sleep(1000)
    for (const machine of dc.machines) machine.crash()
    await dc.client.start()
    const askedAt = dc.world.now
    assert.equal(await poll(dc, 'web-1'), '503 maintenance')
    assert.ok(dc.world.now - askedAt < 10)
    await dc.sleep(120_000)
    await dc.servers[0]!.start()
    await dc.writable()
    assert.equal(await poll(dc, 'web-1'), '503 maintenance')
    await dc.send(`DELETE /v1/drains/${id}`)
    await dc.sleep(5000)
    assert.equal(await poll(dc, 'web-1'), '200 passing')
  }))

test('the first service of a drained node is out of service from the start', () =>
  inDatacenter(1, async (dc) => {
    await dc.until('the node', async () => (await dc.send('GET /v1/catalog/nodes')).includes('"client"'))
    await startDrain(dc, '')
    dc.network.faults.add({ from: [dc.client], to: dc.servers, delayMs: 50 })
    await register(dc, 'web-1')
    const byName = dc.send('GET /v1/agent/health/service/name/web?format=text')
    assert.deepEqual(await Promise.all([poll(dc, 'web-1'), byName]), ['503 maintenance', '503 maintenance'])
  }))

test('concurrent drains of one author with different reasons all stay', () =>
  inDatacenter(3, async (dc) => {
    const order = { Node: 'absent', Author: 'root', Force: true }
    await Promise.all(['a', 'b', 'c'].map((Reason) => dc.json('POST /v1/drains', { ...order, Reason })))
    const authors = (await dc.json<{ Author: string }[]>('GET /v1/drains')).map(({ Author }) => Author)
    assert.deepEqual(authors.sort(), ['root', 'root (2)', 'root (3)'])
  }))
