/** What a client agent hands to the next program in a restart in place, and how it starts without that. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProbeResult } from '../../src/model/catalog/check-settings.ts'
import { Datacenter, ROOT, runIn } from './agents/datacenter.ts'

const PROBED = { tcp: '127.0.0.1:80', interval: '10s' }

/** Its client agent's probes pass, each time with another output, until a test replaces `probe`. */
class Scenario extends Datacenter {
  readonly syncs: string[] = []
  probe = async (): Promise<ProbeResult> => ({ status: 'passing', output: `at ${this.world.now}` })

  constructor(shared: object = {}) {
    super(1, { shared })
    this.client.onHost = (host) => {
      host.probe = () => this.probe()
    }
    this.onLog = (machine, { message }) => {
      if (machine === this.client && /^(Synced|Deregistered)/.test(message)) this.syncs.push(message)
    }
  }

  async put(path: string, body: object | string = ''): Promise<void> {
    assert.match(await this.send(`PUT /v1/${path}`, body), /^200/)
  }

  async statusOf(id: string): Promise<string | undefined> {
    return (await this.json<Record<string, { Status: string }>>('GET /v1/agent/checks'))[id]?.Status
  }
}

test('a restart changes nothing in the catalog or in the responses of the agent', () =>
  runIn(new Scenario(), async (dc) => {
    await dc.put('config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http', limit: 5 } })
    const connect = { sidecar_service: { proxy: { expose: { checks: true } } } }
    const check = { http: 'http://127.0.0.1/', interval: '10s' }
    await dc.client.handOver({ services: [{ name: 'web', port: 80, check, connect }] })
    await dc.writable()
    await dc.put('agent/service/register', { name: 'api', port: 81, check, connect })
    const db = { Port: 82, EnableTagOverride: true }
    await dc.put('agent/service/register', { ...db, Name: 'db', Check: { TTL: '1h', Status: 'warning' } })
    const Service = { ...db, Service: 'db', Tags: ['primary'] }
    await dc.put('catalog/register', { Node: 'client', SkipNodeUpdate: true, Service })
    await dc.put('agent/service/maintenance/db?enable=true')
    await dc.put('agent/check/register', { Name: 'remote', AliasNode: 's1', AliasService: 'consul' })
    await dc.put('agent/check/register', { Name: 'expired', ServiceID: 'db', TTL: '1s' })
    await dc.sleep(125_000)
    dc.probe = () => new Promise(() => {})
    const paths = ['agent/checks', 'agent/services', 'agent/health/service/id/web']
    const shown = () => Promise.all(paths.map((path) => dc.json(`GET /v1/${path}`)))
    const listed = () => dc.send('GET /v1/internal/ui/node/client')
    const before = { shown: await shown(), listed: await listed() }
    dc.syncs.length = 0
    for (const pauseMs of [0, 5000, 12_000]) {
      await dc.client.handOver()
      assert.deepEqual(await shown(), before.shown)
      await dc.sleep(pauseMs)
    }
    assert.deepEqual({ shown: await shown(), listed: await listed() }, before)
    assert.deepEqual(dc.syncs, [])
  }))

test('counters and deadlines go on', () =>
  runIn(new Scenario(), async (dc) => {
    await dc.put('agent/check/register', { name: 'probed', ...PROBED, FailuresBeforeCritical: 3 })
    await dc.put('agent/service/register', { Name: 'dead', Check: { TTL: '1s', DeregisterCriticalServiceAfter: '1m' } })
    await dc.put('agent/check/register', { Name: 'ttl', TTL: '75s', Status: 'passing' })
    await dc.sleep(40_000)
    const times: number[] = []
    dc.probe = async () => ({ status: 'critical', output: `${times.push(dc.world.now)}` })
    for (const [i, status] of ['passing', 'passing', 'critical'].entries()) {
      await dc.until('a probe', () => times.length > i)
      await dc.client.handOver()
      assert.deepEqual([await dc.statusOf('probed'), await dc.statusOf('ttl')], [status, 'passing'])
    }
    assert.equal(Math.round((times[2]! - times[0]!) / 1000), 20)
    await dc.sleep(31_000)
    assert.deepEqual([await dc.statusOf('ttl'), await dc.statusOf('service:dead')], ['critical', undefined])
  }))

test('a plain restart keeps a session, and after a leave the instance is back at once', () =>
  runIn(new Scenario(), async (dc) => {
    const at = dc.servers[0]!
    const isListed = async () => (await dc.send('GET /v1/health/service/web?passing', '', { at })) !== '200 []'
    const slow = { ...PROBED, interval: '30s', SuccessBeforePassing: 3 }
    const checks = [slow, { AliasNode: 's1', AliasService: 'consul' }]
    dc.probe = () => dc.sleep(300).then(() => ({ status: 'passing', output: '' }))
    await dc.put('agent/service/register', { name: 'web', checks })
    await dc.until('the instance', isListed)
    // This leaves the index of serfHealth above those of the checks.
    dc.client.suspend()
    await dc.until("the node's failure", async () => !(await isListed()))
    dc.client.wake()
    await dc.until("the node's return", isListed)
    await dc.sleep(6000)
    await dc.put('session/create', { ServiceChecks: [{ ID: 'service:web:1' }, { ID: 'service:web:2' }] })
    dc.client.crash()
    await dc.client.start()
    await dc.sleep(10_000)
    assert.equal((await dc.json<object[]>('GET /v1/session/list')).length, 1)

    for (const downMs of [0, 5000, 40_000]) {
      await dc.client.terminate()
      await dc.sleep(downMs)
      assert.equal(await isListed(), false)
      await Promise.all([dc.client.start(), dc.sleep(1500)])
      assert.ok(await isListed(), `after ${downMs} ms`)
    }
  }))

test('without servers, tokens and answers stay, and removals are synced later', () => {
  const acl = (tokens: object) => ({ enabled: true, default_policy: 'deny', tokens })
  return runIn(new Scenario({ proconsul: { last_known_answers: { persist: false } } }), async (dc) => {
    const token = async (body: object) => (await dc.json<{ SecretID: string }>('PUT /v1/acl/token', body)).SecretID
    await dc.put('acl/policy', { Name: 'node', Rules: 'node "client" { policy = "write" }' })
    const agent = await token({ Policies: [{ Name: 'node' }] })
    const deleted = await dc.json<{ AccessorID: string; SecretID: string }>('PUT /v1/acl/token', {
      Policies: [{ Name: 'global-management' }],
    })
    const withDeleted = () => dc.send('GET /v1/agent/self', '', { token: deleted.SecretID })
    assert.match(await withDeleted(), /^200/)
    await dc.client.handOver({ acl: acl({ agent }), services: [{ name: 'configured', token: ROOT }] })
    await dc.writable()
    await dc.put('agent/token/default', { Token: ROOT })
    for (const name of ['web', 'gone']) await dc.put('agent/service/register', { name, check: PROBED })
    await dc.until('an answer', async () => (await dc.lookUp('web.service.consul')) === 1)
    await dc.sleep(2000)
    await dc.send(`DELETE /v1/acl/token/${deleted.AccessorID}`)
    await dc.sleep(2000)

    await dc.servers[0]!.stop()
    await dc.put('agent/service/deregister/gone')
    await dc.client.handOver({ services: [] })
    assert.equal(await dc.lookUp('web.service.consul'), 1)
    assert.match(await dc.send('GET /v1/agent/health/service/id/web'), /^200/)
    assert.match(await withDeleted(), /^403/)

    await dc.servers[0]!.start()
    const isSynced = async () => (await dc.send('GET /v1/catalog/services')) === '200 {"consul":[],"web":[]}'
    await dc.until('the removals', isSynced)
    await dc.client.handOver({ acl: acl({ agent, default: agent }) })
    await dc.writable()
    assert.equal(await dc.lookUp('web.service.consul'), 0, 'a changed token in the configuration applies')
  })
})
