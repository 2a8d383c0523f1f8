/** The health gauges of two servers under default deny: who reports them, and who may read them. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const HEALTH =
  /^consul_(health_(service_(instances|status)|node_status|omitted)|catalog_service(s|_node_healthy)|service_(tag|checks))\b.*/gm
const passing = (name: string, count: number) =>
  `consul_health_service_instances{service_name="${name}",status="passing"} ${count}`

suite('health metrics', { timeout: 240_000 }, () => {
  const world = secured()
  let first: SecuredAgent
  let second: SecuredAgent

  async function scrape(server: SecuredAgent, token?: string): Promise<string[]> {
    const { status, body } = await server.request('GET', '/v1/agent/metrics?format=prometheus', undefined, token)
    assert.equal(status, 200, body)
    return body.match(HEALTH) ?? []
  }

  const register = (Service: string, Status = 'passing') =>
    first.must('PUT', '/v1/catalog/register', {
      Node: 'n',
      Address: '10.0.0.1',
      Service: { Service },
      Check: { CheckID: Service, Name: 'up', ServiceID: Service, Status },
    })

  before(async () => {
    const proconsul = { health_metrics: { enabled: true, per_instance: true } }
    const settings = { ...PATIENT_GOSSIP, proconsul, telemetry: { prometheus_retention_time: '1m' } }
    first = await world.start({ kind: 'ours', name: 'first', server: true, settings })
    await world.until('it serves writes', async () => (await first.request('PUT', '/v1/kv/a', 'a')).status === 200)
    for (const name of ['web', 'secret']) await register(name)
  })
  after(() => world.stop())

  test('a scrape shows the latest write', async () => {
    await world.until('the leader reports', async () => (await scrape(first)).includes(passing('web', 1)))
    await register('web', 'critical')
    assert.ok((await scrape(first)).includes(passing('web', 0)))
    await register('web')
    assert.ok((await scrape(first)).includes(passing('web', 1)))
  })

  test('a token sees only the services and nodes that it may read', async () => {
    const rules = ['agent_prefix ""', 'service "web"', 'node "n"'].map((each) => `${each} { policy = "read" }`)
    const seen: string[][] = []
    for (const count of [1, 2, 3]) {
      const Name = `scraper-${count}`
      await first.must('PUT', '/v1/acl/policy', { Name, Rules: rules.slice(0, count).join('\n') })
      const { SecretID } = await first.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name }] })
      const text = (await scrape(first, SecretID)).join()
      seen.push([...new Set(text.match(/(?<=(service_name|service_id|node)=")\w+/g))])
    }
    assert.deepEqual(seen, [[], ['web'], ['web', 'n']])
  })

  test('the spellings of a name are one series, of the instances that the token may read', async () => {
    for (const [Node, Service] of Object.entries({ a: 'Api', b: 'api', c: 'API' }))
      await first.must('PUT', '/v1/catalog/register', { Node, Address: '10.0.0.2', Service: { Service } })
    const seenWith = async (token?: string) =>
      (await scrape(first, token)).filter((line) => /_instances.*"api".*"passing"/i.test(line))
    const seenBy = async (Name: string, ...services: string[]) => {
      const rules = ['agent_prefix ""', ...services].map((each) => `${each} { policy = "read" }`)
      await first.must('PUT', '/v1/acl/policy', { Name, Rules: rules.join('\n') })
      const { SecretID } = await first.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name }] })
      return seenWith(SecretID)
    }
    assert.deepEqual(await seenWith(), [passing('api', 3)])
    assert.deepEqual(await seenBy('all', 'service_prefix ""'), [passing('api', 3)])
    assert.deepEqual(await seenBy('capitals', 'service_prefix "A"'), [passing('api', 2)])
    assert.deepEqual(await seenBy('none'), [])
  })

  test('only the leader reports, also after a transfer', async () => {
    const proconsul = { health_metrics: { enabled: true } }
    const settings = { ...PATIENT_GOSSIP, proconsul, telemetry: { prometheus_retention_time: '1m' } }
    second = await world.start({ kind: 'ours', name: 'second', server: true, expect: 0, lan: [first], settings })
    const reportsAlone = (server: SecuredAgent, other: SecuredAgent) =>
      world.until(
        `${server.name} reports alone`,
        async () => (await scrape(server)).includes(passing('web', 1)) && (await scrape(other)).length === 0,
      )
    await reportsAlone(first, second)
    await world.until(
      'the second server votes, and takes over',
      async () => (await first.request('POST', '/v1/operator/raft/transfer-leader')).status === 200,
    )
    await reportsAlone(second, first)
    assert.doesNotMatch((await scrape(second)).join(), /node=/)
  })
})
