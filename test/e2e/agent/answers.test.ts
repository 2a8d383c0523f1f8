/** What a client agent acknowledges is in the catalog, with a server of Proconsul or of Consul, and default deny. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { NodeService } from '../../../src/model/catalog/catalog.ts'
import type { HealthCheck } from '../../../src/model/catalog/health.ts'
import { missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const TTL = '10m'
const REPEATED_CHECKS_MAX = 400

for (const kind of ['ours', '1.16.4'] as const) {
  suite(`a client agent's answers, with the server ${kind}`, { skip: missing(kind) }, () => {
    const cluster = secured()
    let server: SecuredAgent
    let client: SecuredAgent
    const put = (path: string, body?: object, token?: string) => client.must('PUT', `/v1/agent/${path}`, body, token)
    const newToken = (body: object) =>
      server.must<{ AccessorID: string; SecretID: string }>('PUT', '/v1/acl/token', body)
    const instances = (name: string) =>
      server.must<{ Service: NodeService; Checks: HealthCheck[] }[]>('GET', `/v1/health/service/${name}?consistent`)
    const check = async (id: string) =>
      (await server.must<HealthCheck[]>('GET', '/v1/health/node/client?consistent')).find((row) => row.CheckID === id)

    function reload(definitions: { services: object[]; checks: object[] }) {
      const file = join(cluster.folder, 'client-1.json')
      writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...definitions }))
      return client.request('PUT', '/v1/agent/reload')
    }

    before(async () => {
      const limits = kind === 'ours' && { proconsul: { limits: { repeated_node_checks: REPEATED_CHECKS_MAX } } }
      server = await cluster.start({ kind, name: 'server', server: true, settings: { ...PATIENT_GOSSIP, ...limits } })
      await cluster.until('ACLs', async () => (await server.request('GET', '/v1/acl/token/self')).status === 200)
      const NodeIdentities = [{ NodeName: 'client', Datacenter: 'dc1' }]
      const configured = await newToken({ NodeIdentities, ServiceIdentities: [{ ServiceName: 'configured' }] })
      const agent = await newToken({ NodeIdentities })
      const tokens = { agent: agent.SecretID, config_file_service_registration: configured.SecretID }
      const acl = { tokens, token_ttl: TTL, policy_ttl: TTL }
      client = await cluster.start({ kind: 'ours', name: 'client', lan: [server], acl, settings: PATIENT_GOSSIP })
      await cluster.until('the first sync', async () => client.agent.output().includes('Synced node info'))
      await cluster.until('serfHealth', async () => (await check('serfHealth')) !== undefined)
    })
    after(() => cluster.stop())

    test('concurrent applications find each of their changes in the catalog', async () => {
      async function run(Name: string): Promise<void> {
        await put('service/register', { Name, Check: { CheckID: Name, TTL } })
        await put(`check/pass/${Name}`)
        await server.must('PUT', '/v1/session/create', { Node: 'client', ServiceChecks: [{ ID: Name }] })
        await put(`service/maintenance/${Name}?enable=true`)
        assert.ok(await check(`_service_maintenance:${Name}`))
        await put(`check/deregister/${Name}`)
        assert.equal(await check(Name), undefined)
        await put(`service/deregister/${Name}`)
        assert.deepEqual(await instances(Name), [])
      }
      await Promise.all(
        Array.from({ length: 8 }, async (_, app) => {
          for (let round = 0; round < 5; round++) await run(`app-${app}-${round}`)
        }),
      )
    })

    test('a change waits for the server, and a heartbeat overtakes it', async () => {
      await put('service/register', { Name: 'steady', Check: { TTL, Status: 'passing' } })
      server.agent.child.kill('SIGSTOP')
      const change = put('service/register', { Name: 'waiting' }).then(() => 'change')
      try {
        await cluster.until('the agent has it', async () =>
          Boolean(await client.must('GET', '/v1/agent/service/waiting')),
        )
        assert.equal(
          await Promise.race([change, put('check/pass/service:steady').then(() => 'heartbeat')]),
          'heartbeat',
        )
      } finally {
        server.agent.child.kill('SIGCONT')
      }
      await change
      assert.equal((await instances('waiting')).length, 1)
    })

    test("checks follow their service's name and tags, and a change of their interval alone is stored", async () => {
      await put('service/register', { ID: 'copied', Name: 'old', Tags: ['v1'] })
      const probe = { Name: 'probe', ServiceID: 'copied', TCP: `127.0.0.1:${client.ports.http}` }
      await put('check/register', { ...probe, Interval: '1000h' })
      await put('check/register', { ...probe, Interval: '2000h' })
      assert.equal((await check('probe'))?.Interval, '2000h0m0s')
      await put('service/register', { ID: 'copied', Name: 'new', Tags: ['v2'] })
      const own = await client.must<Record<string, HealthCheck>>('GET', '/v1/agent/checks')
      for (const row of [await check('probe'), own.probe])
        assert.deepEqual([row?.ServiceName, row?.ServiceTags, row?.Notes], ['new', ['v2'], ''])
    })

    test('an ID replaces one that differs only in case, and one with NUL is refused', async () => {
      for (const ID of ['twin', 'Twin']) await put('service/register', { ID, Name: 'twin', Check: { TTL } })
      assert.equal((await client.request('GET', '/v1/agent/service/twin')).status, 404)
      assert.equal((await check('service:Twin'))?.ServiceID, 'Twin')
      await put('service/deregister/Twin')
      assert.deepEqual(await instances('twin'), [])
      assert.equal((await client.request('PUT', '/v1/agent/service/register', { ID: '\0', Name: 'nul' })).status, 400)
    })

    test('what only the servers refuse is refused to the caller, and leaves no trace', async () => {
      const files = () =>
        readdirSync(join(cluster.folder, 'client-ours', 'services')).filter((name) => name !== 'configs')
      const state = async () => [await client.must('GET', '/v1/agent/services'), await instances('meshed'), files()]
      const expected = await state()
      const body = { Name: 'meshed', Port: 80, Connect: { SidecarService: { Address: '0.0.0.0' } } }
      const response = await client.request('PUT', '/v1/agent/service/register', body)
      assert.deepEqual([response.status, response.body], [400, 'rpc error making call: Invalid service address'])
      assert.deepEqual(await state(), expected)
      const reloaded = await reload({ services: [{ name: 'configured', address: '0.0.0.0' }], checks: [] })
      assert.match(reloaded.body, /^Failed reloading services: .*Invalid service address/)
      assert.deepEqual(await state(), expected)
    })

    test('a reload does not let a copied definition replace an instance', async () => {
      const at = (...ports: number[]) =>
        reload({ services: ports.map((port) => ({ name: 'configured', port })), checks: [] })
      assert.equal((await at(80, 80)).status, 200)
      assert.match((await at(80, 81)).body, /configured at :81 replaces configured at :80, .* its own id/)
      assert.deepEqual(
        (await instances('configured')).map(({ Service }) => Service.Port),
        [80],
      )
      assert.equal((await at()).status, 200)
    })

    test("an instance whose token is deleted follows its check, or with Consul's server is withdrawn when it fails", async () => {
      const { AccessorID, SecretID } = await newToken({ ServiceIdentities: [{ ServiceName: 'orphan' }] })
      const definition = { Name: 'orphan', Check: { TTL, Status: 'passing' } }
      await put('service/register', definition, SecretID)
      await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
      const statuses = []
      for (const verb of ['warn', 'fail', 'pass']) {
        await put(`check/${verb}/service:orphan`)
        statuses.push([(await instances('orphan')).length, (await check('service:orphan'))?.Status].join(' ').trim())
      }
      assert.deepEqual(statuses, kind === 'ours' ? ['1 warning', '1 critical', '1 passing'] : ['1 passing', '0', '0'])
      if (kind !== 'ours') {
        await cluster.until('the reason', async () =>
          /Service withdrawn.*orphan.*ACL not found/.test(client.agent.output()),
        )
      }
      await put('service/register', definition)
      assert.equal((await check('service:orphan'))?.Status, 'passing')
    })

    test('a reload writes a critical node check before a new service', async () => {
      const response = await reload({ services: [{ name: 'configured' }], checks: [{ name: 'disk', ttl: TTL }] })
      assert.equal(response.status, 200)
      const [instance] = await instances('configured')
      assert.ok((await check('disk'))!.CreateIndex < instance!.Service.CreateIndex)
    })

    test('a transaction writes back every field that it has read', async () => {
      const Node = 'external'
      const Service = {
        ID: 'db',
        Service: 'db',
        Port: 1,
        TaggedAddresses: { wan: { Address: '127.0.0.2', Port: 2 } },
        Connect: { Native: true },
      }
      const Check = {
        Node,
        CheckID: 'lease',
        ServiceID: 'db',
        Definition: { TTL, OutputMaxSize: 9, ScriptArgs: ['x'] },
      }
      await server.must('PUT', '/v1/catalog/register', { Node, Address: '127.0.0.1', Service, Check })
      async function txn(Verb: string, rows: { Service: object; Check: object }) {
        const ops = [{ Service: { Verb, Node, Service: rows.Service } }, { Check: { Verb, Check: rows.Check } }]
        const { Results } = await client.must<{ Results: (typeof rows)[] }>('PUT', '/v1/txn', ops)
        return { Service: { ...Results[0]!.Service, ModifyIndex: 0 }, Check: { ...Results[1]!.Check, ModifyIndex: 0 } }
      }
      const read = await txn('get', { Service, Check })
      const changed = { Service: { ...read.Service, Address: '127.0.0.3' }, Check: { ...read.Check, Notes: 'changed' } }
      assert.deepEqual(await txn('set', changed), changed)
    })

    test("beyond a server's limit, exactly the acknowledged services are on the agent and in the catalog", async () => {
      const checks = Array.from({ length: 99 }, (_, i) => ({ name: `node-${i}`, ttl: TTL }))
      assert.equal((await reload({ services: [], checks })).status, 200)
      const accepted: string[] = []
      for (const ID of 'abcdef') {
        const { status } = await client.request('PUT', '/v1/agent/service/register', { ID, Name: 'many' })
        if (status === 200) accepted.push(ID)
        else assert.equal(status, 413)
      }
      assert.equal(accepted.length, kind === 'ours' ? REPEATED_CHECKS_MAX / (checks.length + 1) : 6)
      assert.deepEqual(Object.keys(await client.must('GET', '/v1/agent/services?filter=Service==many')), accepted)
      assert.deepEqual(
        (await instances('many')).map(({ Service }) => Service.ID),
        accepted,
      )
      await reload({ services: [], checks: [] })
    })

    test('while the server is frozen, requests succeed, and are synced afterwards', async () => {
      await put('service/register', { Name: 'frozen' })
      server.agent.child.kill('SIGSTOP')
      try {
        await put('service/register', { Name: 'late', Port: 80, Connect: { SidecarService: {} } })
        for (let i = 1; i < 10; i++) await put('service/register', { ID: `frozen-${i}`, Name: 'frozen' })
      } finally {
        server.agent.child.kill('SIGCONT')
      }
      await cluster.until('the sync', async () => (await instances('frozen')).length === 10)
    })
  })
}
