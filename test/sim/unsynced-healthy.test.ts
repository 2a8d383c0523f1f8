/** Whole agents: an unsynced report takes nothing out of discovery that a successful sync would leave there. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ROOT } from './agents/datacenter.ts'
import { type Cluster, inCluster, withHost } from './agents/unsynced-cluster.ts'

const nodeCheck = (ttl: string) => ({ checks: [{ id: 'disk', name: 'disk', ttl, status: 'passing' }] })
const withCheckToken = (token: string) => ({
  service: { name: 'web', token: ROOT },
  check: { id: 'other', name: 'other', service_id: 'web', ttl: '1h', token },
})
const UNKNOWN = '00000000-0000-4000-8000-000000001234'
const RPC = { port: 8300 }

/** As a tool does it that does not repeat `EnableTagOverride`. */
async function writeToCatalog(dc: Cluster, Service: string, Tags: string[] = []): Promise<void> {
  const request = { Node: 'host', SkipNodeUpdate: true, Service: { ID: Service, Service, Tags } }
  await dc.json('PUT /v1/catalog/register', request)
}

async function preparedQuery(dc: Cluster, Service: string): Promise<() => Promise<boolean>> {
  await dc.json('POST /v1/query', { Name: Service, Service: { Service } })
  const resolves = async () => (await dc.resolve(`${Service}.query.consul`, dc.host, 5000))?.length === 1
  await dc.until('the query', resolves)
  return resolves
}

for (const agent of [ROOT, '']) {
  test(`a node check that no token may register takes nothing out, ${agent ? 'with' : 'without'} an agent token`, () =>
    withHost({ agent }, nodeCheck('1h'), async (dc) => {
      await dc.register('web')
      await dc.becomes('web', true)
      await dc.atHost('PUT /v1/agent/check/fail/disk')
      await dc.stays({ 'web?': true }, 15_000)
      assert.equal(await dc.isReporting(), false)
      dc.cut([dc.host], dc.servers, RPC)
      await dc.report()
      await dc.stays({ 'web?': true }, 3000)
      await Promise.all([dc.restartHost(), dc.stays({ 'web?': true }, 10_000)])
    }))

  test(`nor does such a check of a service, ${agent ? 'with' : 'without'} an agent token`, () =>
    withHost({ agent }, withCheckToken(''), async (dc) => {
      await dc.becomes('web', true)
      await dc.atHost('PUT /v1/agent/check/fail/other')
      await dc.stays({ 'web?': true }, 15_000)
      assert.equal(await dc.isReporting(), false)
      dc.cut([dc.host], dc.servers, RPC)
      await dc.report()
      await Promise.all([dc.restartHost(), dc.stays({ 'web?': true }, 10_000)])
    }))
}

test("nor does a service's check with a token that has never existed", () =>
  withHost({ agent: ROOT }, withCheckToken(UNKNOWN), async (dc) => {
    await dc.atHost('PUT /v1/agent/check/fail/other')
    await dc.becomes('web', true)
    await dc.stays({ 'web?': true }, 10_000)
  }))

for (const [what, token, status] of [
  ['no token', '', 'critical'],
  ['no token, and passing at first', '', 'passing'],
  ['an unknown token', UNKNOWN, 'critical'],
] as const) {
  const { service, check } = withCheckToken(token)
  test(`once it has passed, a service's check from a file counts with ${what}, also after a restart`, () =>
    withHost({ agent: ROOT }, { service, check: { ...check, status } }, async (dc) => {
      await dc.becomes('web', true)
      assert.equal(await dc.send('GET /v1/health/checks/web'), '200 []')
      await dc.atHost('PUT /v1/agent/check/pass/other')
      await Promise.all([dc.atHost('PUT /v1/agent/check/fail/other?note=down'), dc.becomes('web', false, 1000)])
      assert.match(await dc.send('GET /v1/health/checks/web'), /"CheckID":"other".*"Output":"down"/)
      await Promise.all([dc.restartHost(), dc.stays({ 'web?': false }, 5000, 200)])
      await Promise.all([dc.atHost('PUT /v1/agent/check/pass/other'), dc.becomes('web', true)])
      await Promise.all([dc.restartHost(), dc.stays({ 'web?': true }, 5000, 200)])
      await Promise.all([dc.atHost('PUT /v1/agent/check/fail/other'), dc.becomes('web', false)])
    }))
}

test('an agent that could not remove such a check again keeps it out of the catalog', () =>
  withHost({}, withCheckToken(''), async (dc) => {
    await dc.becomes('web', true)
    await dc.atHost('PUT /v1/agent/check/pass/other')
    assert.equal(await dc.send('GET /v1/health/checks/web'), '200 []')
  }))

test('a check that has lost its permission keeps its dead instance out, also after a restart and a recovery', () =>
  withHost({ agent: ROOT }, withCheckToken(UNKNOWN), async (dc) => {
    const token = { SecretID: UNKNOWN, ServiceIdentities: [{ ServiceName: 'web' }] }
    const { AccessorID } = await dc.json<{ AccessorID: string }>('PUT /v1/acl/token', token)
    await dc.atHost('PUT /v1/agent/check/pass/other')
    await dc.until('the check', async () => (await dc.send('GET /v1/health/checks/web')).includes('passing'))
    await dc.json(`PUT /v1/acl/token/${AccessorID}`, {})
    await Promise.all([dc.atHost('PUT /v1/agent/check/fail/other'), dc.becomes('web', false)])
    await Promise.all([dc.restartHost(), dc.stays({ 'web?': false }, 10_000)])
    await Promise.all([dc.atHost('PUT /v1/agent/check/pass/other'), dc.becomes('web', true)])
    await Promise.all([dc.atHost('PUT /v1/agent/check/fail/other'), dc.becomes('web', false)])
  }))

test('a node check in the catalog counts, also if it fails after a restart during the cut', () =>
  withHost({ agent: ROOT, default: ROOT }, nodeCheck('30s'), async (dc) => {
    await dc.register('web')
    await dc.becomes('web', true)
    dc.cut([dc.host], dc.servers, RPC)
    await dc.restartHost()
    await dc.stays({ 'web?': true }, 25_000, 500)
    await dc.becomes('web', false, 15_000)
  }))

test('a failover through the catalog stands, although the agent changes other fields during the cut', () =>
  inCluster(async (dc) => {
    await dc.register('db', ['replica'])
    const heal = dc.cut([dc.host], dc.servers, RPC)
    await dc.report()
    await writeToCatalog(dc, 'db', ['primary'])
    await dc.register('db', ['replica'], { Meta: { build: '2' } })
    await dc.stays({ 'db?tag=primary': true }, 70_000, 500)
    heal()
    await Promise.all([dc.synced(), dc.stays({ 'db?tag=primary': true }, 45_000, 500)])
  }))

test("a changed version tag takes nothing out, also not from the agent's own answers", () =>
  withHost({ agent: ROOT, default: ROOT }, {}, async (dc) => {
    await dc.register('web', ['v1'], { EnableTagOverride: false })
    const resolvesAtHost = await preparedQuery(dc, 'web')
    const heal = dc.cut([dc.host], dc.servers, RPC)
    await Promise.all([dc.register('web', ['v2'], { EnableTagOverride: false }), dc.report()])
    await dc.stays({ 'web?': true }, 5000)
    assert.deepEqual(await dc.unsyncedChecks(), [])
    assert.ok(await resolvesAtHost())
    heal()
    await dc.becomes('v2.web', true, 45_000)
  }))

test('a strict tag is a role even without fail_open, and stays out after a restart during the cut', () =>
  withHost(
    { agent: ROOT },
    { proconsul: { instance_selection: { 'd*': { strict_tags: ['Writer'] } } } },
    async (dc) => {
      await dc.register('db', ['writer'], { EnableTagOverride: false })
      await dc.becomes('writer.db', true)
      dc.cut([dc.host], dc.servers, RPC)
      await Promise.all([dc.register('db', [], { EnableTagOverride: false }), dc.becomes('writer.db', false)])
      await Promise.all([dc.restartHost(), dc.stays({ 'db?': false }, 12_000)])
    },
  ))

test("a new check without a result, or an alias without servers, takes nothing out of the agent's own answers", () =>
  withHost({ agent: ROOT, default: ROOT }, {}, async (dc) => {
    await dc.register('web', [], { Check: { CheckID: 'alias', AliasNode: 'relay' } })
    const resolvesAtHost = await preparedQuery(dc, 'web')
    dc.cut([dc.host], dc.servers, { ...RPC, rejects: true })
    await dc.atHost('PUT /v1/agent/check/register', { Name: 'new', ServiceID: 'web', TTL: '1h' })
    await dc.stays({ 'web?': true }, 40_000, 500)
    assert.match(await dc.send('GET /v1/agent/checks', '', { at: dc.host }), /Failure checking aliased node/)
    assert.ok(await resolvesAtHost())
  }))

for (const mayRead of [true, false]) {
  test(`a row of another owner stays if the agent may ${mayRead ? 'read but not remove' : 'not read'} it`, () =>
    withHost({}, {}, async (dc) => {
      if (mayRead) await dc.letAnonymousRead()
      await dc.register('web')
      await writeToCatalog(dc, 'external', ['primary'])
      await dc.stays({ 'external?': true }, 130_000, 1000)
      dc.cut([dc.host], dc.servers, RPC)
      await dc.report()
      await Promise.all([dc.restartHost(), dc.stays({ 'external?': true, 'web?': true }, 12_000)])
    }))
}

for (const readsAll of [true, false]) {
  test(`a row that is added after the last sync ${readsAll ? 'leaves' : 'stays'} in a cut, as in a sync`, () =>
    withHost({}, {}, async (dc) => {
      const services = readsAll ? 'service_prefix ""' : 'service "new"'
      const agent = await dc.createToken(`node "host" { policy = "write" }\n${services} { policy = "read" }`)
      await dc.atHost('PUT /v1/agent/token/agent', { Token: agent.SecretID })
      await dc.sleep(1000)
      await writeToCatalog(dc, 'external')
      dc.cut([dc.host], dc.servers, RPC)
      await dc.report()
      await dc.sleep(3000)
      await dc.stays({ 'external?': !readsAll }, 3000)
    }))
}

test('a node check that the operator has removed from the catalog does not count, although the agent cannot see that', () =>
  withHost({}, {}, async (dc) => {
    const tokens = []
    for (const Name of ['kept', 'retired']) {
      tokens.push(await dc.createToken('node "host" { policy = "write" }'))
      const check = { Name, TTL: '1h', Status: 'passing' }
      await dc.send('PUT /v1/agent/check/register', check, { at: dc.host, token: tokens.at(-1)!.SecretID })
    }
    await dc.register('web')
    await dc.json(`DELETE /v1/acl/token/${tokens[1]!.AccessorID}`)
    await dc.json('PUT /v1/catalog/deregister', { Node: 'host', CheckID: 'retired' })
    await dc.atHost('PUT /v1/agent/check/fail/retired')
    await dc.stays({ 'web?': true }, 25_000, 500)
  }))

test('a node check whose token was deleted still counts after a restart of an agent that cannot see it', () =>
  withHost({}, {}, async (dc) => {
    const token = await dc.createToken('node "host" { policy = "write" }')
    const check = { Name: 'disk', TTL: '1h', Status: 'passing' }
    await dc.send('PUT /v1/agent/check/register', check, { at: dc.host, token: token.SecretID })
    await dc.register('web')
    await dc.atHost('PUT /v1/agent/check/pass/disk')
    await dc.json(`DELETE /v1/acl/token/${token.AccessorID}`)
    await dc.atHost('PUT /v1/agent/check/pass/web')
    await dc.restartHost()
    await dc.sleep(2000)
    await dc.synced()
    await Promise.all([dc.atHost('PUT /v1/agent/check/fail/disk'), dc.becomes('web', false)])
  }))

test('a healthy instance whose token was deleted outlasts a restart of an agent that may not read it', () =>
  withHost({}, {}, async (dc) => {
    const agent = await dc.createToken('node "host" { policy = "write" }')
    await dc.atHost('PUT /v1/agent/token/agent', { Token: agent.SecretID })
    const token = await dc.registerWithOwnToken('web')
    await dc.json(`DELETE /v1/acl/token/${token.AccessorID}`)
    const acl = { enabled: true, default_policy: 'deny', tokens: { agent: agent.SecretID } }
    await dc.host.handOver({ acl })
    await Promise.all([dc.restartHost(), dc.stays({ 'web?': true }, 10_000)])
    await Promise.all([dc.atHost('PUT /v1/agent/check/fail/web'), dc.becomes('web', false)])
  }))

for (const [how, name, request, content] of [
  ['is critical', 'web', 'PUT /v1/agent/check/fail/web', ''],
  ['is deregistered', 'web', 'PUT /v1/agent/service/deregister/web', ''],
  ['has lost its role', 'primary.web', 'PUT /v1/agent/service/register', { Name: 'web' }],
] as const) {
  test(`an instance that ${how} stays out through syncs and restarts after its only token was deleted`, () =>
    withHost({}, {}, async (dc) => {
      const token = await dc.registerWithOwnToken('web', ['primary'])
      const heal = dc.cut([dc.host], dc.servers, RPC)
      const change = dc.send(request, content, { at: dc.host, token: token.SecretID })
      await Promise.all([change, dc.json(`DELETE /v1/acl/token/${token.AccessorID}`), dc.becomes(name, false)])
      heal()
      await dc.stays({ 'web?': false }, 130_000, 1000)
      await Promise.all([dc.restartHost(), dc.stays({ 'web?': false }, 20_000, 200)])
      await dc.registerWithOwnToken('web')
      await dc.atHost('PUT /v1/agent/check/pass/web')
      await dc.synced()
      assert.ok(await dc.resolves('web'))
    }))
}

const MAINTENANCE = 'PUT /v1/agent/service/maintenance/web?enable='
const OTHER_CHECK = { Name: 'other', ServiceID: 'web', TTL: '1h' }
for (const [cover, begin, content, end] of [
  ['its maintenance', `${MAINTENANCE}true`, '', `${MAINTENANCE}false`],
  ['another critical check', 'PUT /v1/agent/check/register', OTHER_CHECK, 'PUT /v1/agent/check/deregister/other'],
] as const) {
  test(`an instance whose only token was deleted outlasts ${cover} as dead or as healthy`, () =>
    withHost({}, {}, async (dc) => {
      const token = await dc.registerWithOwnToken('web')
      await dc.json(`DELETE /v1/acl/token/${token.AccessorID}`)
      await Promise.all([dc.atHost(begin, content), dc.becomes('web', false)])
      await dc.atHost('PUT /v1/agent/check/fail/web')
      await dc.sleep(10_000)
      await Promise.all([dc.atHost(end), dc.stays({ 'web?': false }, 20_000, 20)])

      await dc.atHost(begin, content)
      await dc.atHost('PUT /v1/agent/check/pass/web')
      await dc.sleep(10_000)
      await Promise.all([dc.atHost(end), dc.becomes('web', true, 1000)])
      await dc.synced()
    }))
}

test('many instances that die in maintenance leave room in the report for the others', () =>
  inCluster(async (dc) => {
    const stopped = Array.from({ length: 80 }, (_, i) => `stopped-${i}`)
    for (const id of stopped) {
      await dc.register(id)
      await dc.atHost(`PUT /v1/agent/service/maintenance/${id}?enable=true`)
    }
    dc.cut([dc.host], dc.servers, RPC)
    await dc.atHost('PUT /v1/agent/check/fail/web')
    await dc.becomes('web', false)
    await Promise.all(stopped.map((id) => dc.atHost(`PUT /v1/agent/check/fail/${id}`)))
    await dc.sleep(10_000)
    await dc.atHost('PUT /v1/agent/check/pass/web')
    await dc.becomes('web', true)
  }))

/** @returns whether the query has `web`, at another agent and at its own */
async function queryIgnoring(dc: Cluster, ...IgnoreCheckIDs: string[]) {
  const Name = `q${IgnoreCheckIDs.join('').replace(/\W|_/g, '')}`
  await dc.json('POST /v1/query', { Name, Service: { Service: 'web', IgnoreCheckIDs } })
  const has = async (at: Cluster['host']) => (await dc.resolve(`${Name}.query.consul`, at, 5000))?.length === 1
  await dc.until('the query', () => has(dc.host))
  return async () => [await has(dc.client), await has(dc.host)].join()
}
const [IN, OUT] = ['true,true', 'false,false']

test('a prepared query keeps an instance for as long as it ignores all the checks that fail during a cut', () =>
  withHost({ agent: ROOT, default: ROOT }, nodeCheck('1h'), async (dc) => {
    await dc.register('web')
    await dc.atHost('PUT /v1/agent/check/register', { ...OTHER_CHECK, Status: 'passing' })
    const queries = [
      await queryIgnoring(dc, 'disk'),
      await queryIgnoring(dc, 'other', 'web'),
      await queryIgnoring(dc, 'disk', 'other'),
      await queryIgnoring(dc, '_node_maintenance', '_service_maintenance:web'),
    ]
    async function after(request: string, expected: string[]): Promise<void> {
      await Promise.all([dc.atHost(`PUT /v1/agent/${request}`), dc.sleep(10_000)])
      assert.deepEqual(await Promise.all(queries.map((query) => query())), expected, request)
      assert.equal(await dc.resolves('web'), false)
    }
    dc.cut([dc.host], dc.servers, RPC)
    await after('check/fail/disk', [IN, OUT, IN, OUT])
    await after('check/fail/other', [OUT, OUT, IN, OUT])
    await after('check/fail/web', [OUT, OUT, OUT, OUT])
    await after('check/pass/disk', [OUT, IN, OUT, OUT])
    await after('service/maintenance/web?enable=true', [OUT, OUT, OUT, OUT])
    await after('check/pass/web', [OUT, OUT, OUT, OUT])
    await after('check/pass/other', [OUT, OUT, OUT, IN])
    await after('maintenance?enable=true', [OUT, OUT, OUT, IN])
    await after('service/deregister/web', [OUT, OUT, OUT, OUT])
  }))

test('an ignored check covers no lost role and no new check, and stays ignored through a restart', () =>
  withHost({ agent: ROOT, default: ROOT }, {}, async (dc) => {
    await dc.register('web', ['primary'])
    const query = await queryIgnoring(dc, 'web')
    const has = async () => (await query()).startsWith('true')
    const becomes = async (expected: boolean, change: Promise<void>) => {
      await Promise.all([change, dc.sleep(10_000)])
      assert.equal(await has(), expected)
    }
    dc.cut([dc.host], dc.servers, RPC)
    await becomes(true, dc.atHost('PUT /v1/agent/check/fail/web'))
    await dc.atHost('PUT /v1/agent/check/register', OTHER_CHECK)
    await becomes(false, dc.atHost('PUT /v1/agent/check/fail/other'))
    await becomes(true, dc.atHost('PUT /v1/agent/check/deregister/other'))
    const Check = { CheckID: 'web', TTL: '1h', Status: 'critical' }
    await becomes(false, dc.register('web', [], { Check }))
    await becomes(true, dc.register('web', ['primary'], { Check }))
    await becomes(true, dc.restartHost())
  }))
