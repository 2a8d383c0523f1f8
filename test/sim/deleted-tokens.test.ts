/** Whole agents keep the health of an instance current after its token is deleted, and change nothing else. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheck } from '../../src/model/catalog/health.ts'
import { Datacenter, runIn } from './agents/datacenter.ts'

const NODE_WRITE = 'node "client" { policy = "write" }\n'
const AGENT_RULES = {
  'reads services': `${NODE_WRITE}service_prefix "" { policy = "read" }`,
  'reads no service': NODE_WRITE,
}
const WEB = { Name: 'web', Port: 80, Tags: ['v1'], Check: { CheckID: 'beat', TTL: '1h', Status: 'passing' } }
/** Longer than any interval between full syncs. */
const FULL_SYNC_MS = 130_000

class Rotated extends Datacenter {
  #policies = 0

  constructor() {
    super(1, { shared: { retry_join: ['192.0.2.1'] } })
  }

  async token(Rules: string) {
    const { ID } = await this.json<{ ID: string }>('PUT /v1/acl/policy', { Name: `p${++this.#policies}`, Rules })
    return this.json<{ AccessorID: string; SecretID: string }>('PUT /v1/acl/token', { Policies: [{ ID }] })
  }

  async must(request: string, content: object | string = '', options = {}): Promise<void> {
    assert.match(await this.send(request, content, options), /^200/, request)
  }

  /** Registers `web` and the node's check `disk` with a token, and deletes that. */
  async setUp(agentRules: string): Promise<void> {
    await this.must('PUT /v1/agent/token/agent', { Token: (await this.token(agentRules)).SecretID })
    const { AccessorID, SecretID: token } = await this.token(`${NODE_WRITE}service "web" { policy = "write" }`)
    await this.must('PUT /v1/agent/service/register', WEB, { token })
    await this.must('PUT /v1/agent/check/register', { Name: 'disk', TTL: '1h', Status: 'passing' }, { token })
    await this.must(`DELETE /v1/acl/token/${AccessorID}`, '', { at: this.servers[0] })
  }

  async checks(): Promise<Record<string, string>> {
    const response = await this.send('GET /v1/health/node/client', '', { at: this.servers[0]! })
    const rows: HealthCheck[] = JSON.parse(response.slice(4))
    return Object.fromEntries(rows.map(({ CheckID, Status }) => [CheckID, Status]))
  }

  async serves(): Promise<boolean> {
    return (await this.resolve('web.service.consul', this.servers[0]!, 2000))?.length === 1
  }

  async assertFollows(): Promise<void> {
    for (const id of ['beat', 'disk']) {
      for (const [verb, status] of Object.entries({ warn: 'warning', fail: 'critical', pass: 'passing' })) {
        await this.must(`PUT /v1/agent/check/${verb}/${id}`)
        assert.equal((await this.checks())[id], status, `${id} after ${verb}`)
        await this.sleep(5_000)
        assert.equal(await this.serves(), verb !== 'fail', `DNS after ${verb} of ${id}`)
      }
    }
  }
}

for (const [name, rules] of Object.entries(AGENT_RULES)) {
  test(`health follows through restarts and maintenance, if the agent's token ${name}`, () =>
    runIn(new Rotated(), async (dc) => {
      await dc.setUp(rules)
      await dc.assertFollows()
      await dc.client.handOver()
      await dc.assertFollows()

      await dc.must('PUT /v1/agent/check/fail/beat')
      dc.client.crash()
      await dc.sleep(FULL_SYNC_MS)
      await dc.client.start()
      await dc.sleep(FULL_SYNC_MS)
      assert.equal(await dc.serves(), false)
      await dc.assertFollows()

      const { AccessorID, SecretID: token } = await dc.token('service "web" { policy = "write" }')
      await dc.must('PUT /v1/agent/service/maintenance/web?enable=true', '', { token })
      await dc.must(`DELETE /v1/acl/token/${AccessorID}`)
      await dc.sleep(FULL_SYNC_MS)
      assert.equal(await dc.serves(), false)
      await dc.must('PUT /v1/agent/service/maintenance/web?enable=false')
      await dc.assertFollows()

      await dc.must('PUT /v1/agent/service/deregister/web')
      assert.deepEqual(await dc.checks(), { disk: 'passing', serfHealth: 'passing' })
    }))
}

for (const [name, change] of Object.entries({ port: { Port: 81 }, role: { Tags: ['primary'] } })) {
  test(`an instance whose ${name} the catalog has wrongly can fail, but does not recover`, () =>
    runIn(new Rotated(), async (dc) => {
      await dc.setUp(AGENT_RULES['reads services'])
      // The catalog then has another definition than the agent, which cannot correct it.
      const Service = { Service: 'web', Port: WEB.Port, Tags: WEB.Tags, ...change }
      await dc.must('PUT /v1/catalog/register', { Node: 'client', SkipNodeUpdate: true, Service })
      await dc.sleep(FULL_SYNC_MS)
      await dc.must('PUT /v1/agent/check/fail/beat')
      await dc.must('PUT /v1/agent/check/pass/beat')
      await dc.sleep(FULL_SYNC_MS)
      assert.equal((await dc.checks()).beat, 'critical')
      await dc.must('PUT /v1/agent/service/register', WEB)
      await dc.until('the recovery', () => dc.serves())
    }))
}

test('an update does not bring back a check whose removal is being committed', () =>
  runIn(new Rotated(), async (dc) => {
    const at = dc.servers[0]!
    await dc.setUp(AGENT_RULES['reads services'])
    at.disk.configureLog({ delayMs: 300, segmentBytes: 1 << 20 })
    const removed = dc.must('PUT /v1/catalog/deregister', { Node: 'client', CheckID: 'beat' }, { at })
    await dc.sleep(10)
    await Promise.all([dc.must('PUT /v1/agent/check/warn/beat'), removed])
    await dc.sleep(FULL_SYNC_MS)
    assert.deepEqual(await dc.checks(), { disk: 'passing', serfHealth: 'passing' })
  }))

test('an instance that has left the catalog with its agent returns only with a valid token', () =>
  runIn(new Rotated(), async (dc) => {
    await dc.setUp(AGENT_RULES['reads services'])
    await dc.client.terminate()
    await dc.until('the removal', async () => Object.keys(await dc.checks()).length === 0)
    await dc.client.start()
    await dc.writable()
    await dc.must('PUT /v1/agent/check/pass/beat')
    await dc.sleep(FULL_SYNC_MS)
    assert.deepEqual(await dc.checks(), { disk: 'critical', serfHealth: 'passing' }, "the node's failure is reported")
    await dc.must('PUT /v1/agent/check/pass/disk')
    await dc.must('PUT /v1/agent/service/register', WEB)
    assert.equal(await dc.serves(), true)
  }))
