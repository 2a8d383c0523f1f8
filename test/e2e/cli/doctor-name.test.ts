/**
 * `consul doctor NAME` and what DNS logs, on a client agent of a secured cluster. The instances that an explanation
 * puts in the answer are compared with a real query's. The tests build on each other.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { DnsExplainedType } from '../../../src/api/index.ts'
import { formatExplanation, type NameReport } from '../../../src/tools/doctor/name.ts'
import { queryDns } from '../../support/dns-client.ts'
import { startWorkerServer } from '../../support/read-workers.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'
import { NO_READ_WORKERS } from '../../support/system-features.ts'
import { explainAt, reasonsOf, register, runRemedy, startPlainResolver } from './doctor-name.suite.ts'

const ALL_NODES = 'node_prefix "" { policy = "read" }'
const ALL_SERVICES = 'service_prefix "" { policy = "read" }'
const AGENT = 'agent_prefix "" { policy = "read" }'

suite('explaining a DNS name', { timeout: 240_000 }, () => {
  const world = secured()
  let server: SecuredAgent
  let client: SecuredAgent
  let resolver: Awaited<ReturnType<typeof startPlainResolver>>
  let policies = 0

  const explain = (name: string, options: { token?: string; type?: DnsExplainedType } = {}) =>
    explainAt(client, name, { ...options, resolvers: [resolver.address] })
  const warnings = () => client.agent.output().match(/\[WARN\] +agent\.dns: .*/g) ?? []
  const setDnsToken = (Token: string) => client.must('PUT', '/v1/agent/token/dns', { Token })

  async function createToken(...rules: string[]): Promise<string> {
    const Name = `policy-${policies++}`
    await server.must('PUT', '/v1/acl/policy', { Name, Rules: rules.join('\n') })
    return (await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name }] })).SecretID
  }

  /** Waits until the agent's views have caught up, and compares with a real query. */
  async function expectReasons(name: string, expected: object, type: DnsExplainedType = 'A'): Promise<NameReport> {
    let report = await explain(name, { type })
    const matches = async () => {
      report = await explain(name, { type })
      return isDeepStrictEqual(reasonsOf(report), expected)
    }
    if (!isDeepStrictEqual(reasonsOf(report), expected)) await world.until(name, matches).catch(() => {})
    assert.deepEqual(reasonsOf(report), expected, name)
    const { answers = [], rcode } = (await queryDns(client.ports.dns, name, type, '127.0.0.1', 4096)) as {
      answers?: { data?: unknown }[]
      rcode?: string
    }
    const real = answers.map(({ data }) => String((data as { port?: number }).port ?? data))
    const said = report.Explanation.Groups.flatMap(({ InAnswer, Instances }) => (InAnswer ? Instances : []))
    assert.deepEqual(said.map(({ Address, Port }) => (type === 'SRV' ? String(Port) : Address)).sort(), real.sort())
    assert.deepEqual([report.Explanation.Answer?.Code, report.Explanation.Answer?.Records], [rcode, real.length])
    return report
  }

  before(async () => {
    resolver = await startPlainResolver()
    const common = { kind: 'ours', settings: PATIENT_GOSSIP } as const
    server = await world.start({ ...common, name: 'server', server: true })
    const proconsul = { instance_selection: { open: { fail_open: true }, near: { prefer: 'region' } } }
    const settings = { ...PATIENT_GOSSIP, dns_config: { only_passing: true }, locality: { region: 'here' }, proconsul }
    client = await world.start({ ...common, settings, name: 'client', lan: [server] })
    await world.until('it is registered', async () => (await client.must('GET', '/v1/catalog/node/client')) !== null)
    const web = (n: number, more = {}) => ({ ID: `web-${n}`, Service: 'web', Address: `10.0.0.${n}`, Port: n, ...more })
    const check = (Status: string, ServiceID = '', Output = '') => ({ Name: 'alive', Status, ServiceID, Output })
    await register(server, 'n1', web(1, { Tags: ['primary'] }))
    await register(server, 'n2', web(2))
    await register(server, 'n3', web(3), check('critical', 'web-3', 'refused\n\u001b[31mby peer'))
    await register(server, 'n4', web(4), check('critical', '', 'disk full'))
    await register(server, 'n5', web(5), check('warning', 'web-5'))
    await register(server, 'n6', web(6, { Address: 'http://10.0.0.6' }))
    await register(server, 'n7', web(7, { Address: '2001:db8::7' }))
    await register(server, 'n8', web(8, { Address: 'web.example.com' }))
    await register(server, 'n1', { Service: 'db', Address: '10.0.1.1', Port: 1 })
  })
  after(async () => {
    resolver.close()
    await world.stop()
  })

  const EXCLUDED = {
    'node-check': ['web-4'],
    'service-check': ['web-3'],
    warning: ['web-5'],
    'unusable-address': ['web-6'],
  }

  test('without a DNS token, the log warns once, and the first finding has the cure', async () => {
    for (const name of ['web', 'web', 'db', 'nothing']) await queryDns(client.ports.dns, `${name}.service.consul`)
    const { Findings } = await expectReasons('db.service.consul', { 'service-denied': ['db'] })
    await world.until('the warning', async () => warnings().length > 0)
    assert.equal(warnings().length, 1)
    assert.match(warnings()[0]!, /ACLs emptied .* -templated-policy=builtin\/dns.* token=anonymous .* name=web$/)
    const line =
      /agent\.dns: request served from client: name=db\.service\.consul\. type=A class=IN latency=\S+s client=127\.0\.0\.1:[1-9]\d+ client_network=udp rcode=NXDOMAIN answers=0\n/
    await world.until('the debug line', async () => line.test(client.agent.output()))
    assert.deepEqual([Findings[0]!.Severity, Findings[0]!.Check], ['critical', 'dns-token'])
    assert.equal(await runRemedy(client, Findings[0]!.Commands), 'ACL token "dns" set successfully\n')
    const cured = await expectReasons('db.service.consul', { included: ['db'] })
    assert.deepEqual([cured.Findings.map(({ Check }) => Check), cured.Unchecked], [['dns-not-forwarded'], []])
  })

  test('a bare name is a service, and the history explains one that is deregistered again and again', async () => {
    assert.deepEqual(reasonsOf(await explain('db')), { included: ['db'] })
    assert.equal((await explain('consul')).Explanation.Name, 'consul.service.consul.')
    for (const expected of ['dns-removed', 'dns-removed', 'dns-removed-repeatedly']) {
      await register(server, 'passer-by', { Service: 'restless' })
      await server.must('PUT', '/v1/catalog/deregister', { Node: 'passer-by' })
      await world.until(expected, async () => (await explain('restless')).Findings[0]!.Check === expected)
    }
    assert.doesNotMatch(JSON.stringify((await explain('restless')).Findings), /Correct the name/)
  })

  test('each instance has its reason, for each type and form of name', async () => {
    const others = { ...EXCLUDED, 'host-name': ['web-8'] }
    const report = await expectReasons('web.service.consul', {
      included: ['web-1', 'web-2'],
      ...others,
      'other-family': ['web-7'],
    })
    assert.ok(
      formatExplanation(report).includes(
        '  web-3 on n3 (10.0.0.3:3); alive is critical: refused\\n\\u001b[31mby peer\n',
      ),
    )
    assert.equal(report.Findings[0]!.Severity, 'warning')
    await expectReasons(
      'WEB.service.dc1.consul.',
      { included: ['web-7'], ...others, 'other-family': ['web-1', 'web-2'] },
      'AAAA',
    )
    await expectReasons('_web._tcp.consul', { included: ['web-1', 'web-2', 'web-7', 'web-8'], ...EXCLUDED }, 'SRV')
    const untagged = [2, 3, 4, 5, 6, 7, 8].map((n) => `web-${n}`)
    await expectReasons('primary.web.service.consul', { included: ['web-1'], tag: untagged })
    await expectReasons('sql.port.db.service.consul', { port: ['db'] })
    await expectReasons('n4.node.consul', { included: ['n4'] })
    await expectReasons('n4.node.consul', { 'other-family': ['n4'] }, 'AAAA')
    const proxy = { Kind: 'connect-proxy', Proxy: { DestinationServiceName: 'db' } }
    await register(server, 'n1', { ...proxy, Service: 'db-proxy', Address: '10.0.1.2', Port: 2 })
    await expectReasons('db.connect.consul', { included: ['db-proxy'] })
    await server.must('POST', '/v1/query', { Name: 'main', Service: { Service: 'web', Tags: ['!primary'] } })
    const { warning: _, ...unhealthy } = others
    const filtered = { ...unhealthy, 'other-family': ['web-7'], 'query-filter': ['web-1'] }
    await expectReasons('main.query.consul', { included: ['web-2', 'web-5'], ...filtered })
  })

  test('instance selection', async () => {
    await register(server, 'n4', { Service: 'open', Address: '10.0.2.1' })
    await expectReasons('open.service.consul', { 'failing-open': ['open'] })
    await register(server, 'n1', { ID: 'close', Service: 'near', Address: '10.0.2.2', Locality: { Region: 'here' } })
    await register(server, 'n2', { ID: 'far', Service: 'near', Address: '10.0.2.3' })
    await expectReasons('near.service.consul', { included: ['close'], 'not-selected': ['far'] })
  })

  test('a wrong name gets its cause and a similar name', async () => {
    await register(server, 'n1', { Service: 'my.app' })
    for (const [name, check, suggestion] of [
      ['wbe.service.consul', 'not-found', 'web.service.consul.'],
      ['_wbe._tcp.consul', 'not-found', '_web._tcp.consul.'],
      ['unheard-of.service.consul', 'not-found', undefined],
      ['primry.web.service.consul', 'tag', 'primary.web.service.consul.'],
      ['clent.node.consul', 'not-found', 'client.node.consul.'],
      ['mian.query.consul', 'not-found', 'main.query.consul.'],
      ['web.connect.consul', 'not-found', undefined],
      ['web.service.east.peer.consul', 'not-found', undefined],
      ['web.service.dc2.consul', 'unknown-datacenter', 'web.service.dc1.consul.'],
      ['web.service.local', 'outside-domain', 'web.service.consul.'],
      ['web.', 'outside-domain', 'web.service.consul.'],
      ['web.services.consul', 'invalid-name', 'web.service.consul.'],
      ['my.app.service.consul', 'inexpressible-name', undefined],
      ['my app.service.consul', 'inexpressible-name', undefined],
      [`${'x'.repeat(64)}.service.consul`, 'inexpressible-name', undefined],
    ] as const) {
      const { Findings, Explanation } = await explain(name)
      const found = [Findings[0]!.Severity, Findings[0]!.Check, Explanation.Suggestion]
      assert.deepEqual(found, ['critical', `dns-${check}`, suggestion], name)
    }
    for (const query of ['', 'name=web&type=MX', 'name=web&limit=1001', `name=${'x'.repeat(1025)}`]) {
      assert.equal((await client.request('GET', `/v1/agent/dns/explain?${query}`)).status, 400, query)
    }
  })

  test("maintenance mode ends with the finding's command, and a registration that is not synced is named", async () => {
    await client.must('PUT', '/v1/agent/service/register', { ID: "app's", Name: 'app', Address: '10.0.3.1' })
    await client.must('PUT', "/v1/agent/service/maintenance/app's?enable=true&reason=upgrade")
    const { Findings } = await expectReasons('app.service.consul', { 'service-maintenance': ["app's"] })
    assert.match(Findings[0]!.Evidence[0]!, /is critical: upgrade$/)
    await runRemedy(client, Findings[0]!.Commands)
    await expectReasons('app.service.consul', { included: ["app's"] })
    await client.must('PUT', '/v1/agent/service/register', { ID: 'second', Name: 'app', Address: '10.0.3.2' })
    await expectReasons('app.service.consul', { included: ["app's", 'second'] })
    await server.must('PUT', '/v1/catalog/deregister', { Node: 'client', ServiceID: 'second' })
    await expectReasons('app.service.consul', { included: ["app's"], 'not-synced': ['second'] })
  })

  test('a deleted token is named before what it has left in the catalog, but not for a check that fails', async () => {
    const own = await createToken('service "old" { policy = "write" }')
    await client.request('PUT', '/v1/agent/service/register', { Name: 'old', Check: { TTL: '1h' } }, own)
    const { Findings } = await expectReasons('old.service.consul', { 'service-check': ['old'] })
    assert.equal(Findings[0]!.Check, 'dns-service-check')
    const { AccessorID } = JSON.parse((await client.request('GET', '/v1/acl/token/self', undefined, own)).body)
    await server.must('DELETE', `/v1/acl/token/${AccessorID}`)
    const token = await createToken(AGENT, ALL_NODES, 'service "old" { policy = "read" }')
    const first = async (name = 'old') => (await explain(`${name}.service.consul`, { token })).Findings[0]!
    const isDenied = async () => (await client.request('GET', '/v1/agent/services', undefined, own)).status === 403
    await world.until('the agent knows of the deletion', isDenied)
    assert.equal((await first()).Check, 'dns-service-check')
    await client.must('PUT', '/v1/agent/check/pass/service:old')
    await expectReasons('old.service.consul', { included: ['old'] })
    assert.match((await first('v2.old')).Summary, /of old may be out of date, because its token was deleted/)
    await client.must('PUT', '/v1/agent/service/deregister/old')
  })

  test('a caller sees only what its own token may read, and is told what it lacks', async () => {
    const token = await createToken(AGENT, 'service "web" { policy = "read" }', 'node "n3" { policy = "read" }')
    const some = await explain('web.service.consul', { token })
    assert.deepEqual([reasonsOf(some), some.Explanation.Answer], [{ 'service-check': ['web-3'] }, undefined])
    assert.deepEqual(
      some.Unchecked.map(({ Permission }) => Permission),
      ['node:read'],
    )
    const withoutName = async (name: string, form: string) =>
      JSON.stringify(await explain(`${name}.${form}.consul`, { token })).replaceAll(name, '')
    assert.equal(await withoutName('near', 'service'), await withoutName('neat', 'service'))
    assert.equal(await withoutName('n1', 'node'), await withoutName('n0', 'node'))

    const reader = await createToken(ALL_NODES, ALL_SERVICES)
    assert.equal((await client.request('GET', '/v1/agent/dns/explain?name=web', undefined, reader)).status, 403)
    const plain = await explain('db.service.consul', { token: reader })
    assert.deepEqual([reasonsOf(plain), plain.Unchecked[0]!.Permission], [{ included: ['db'] }, 'agent:read'])
  })

  test('the probe of a conditional tag is shown to those who may read its service, without its secrets', async () => {
    const HTTP = `http://me:hunter22@127.0.0.1:${client.ports.http}/none`
    const ConditionalTags = [{ Tag: 'primary', HTTP, Header: { Authorization: ['hunter22'] }, Interval: '1h' }]
    await client.must('PUT', '/v1/agent/service/register', { Name: 'role', ConditionalTags })
    const list = (token?: string) => client.request('GET', '/v1/agent/conditional-tags', undefined, token)
    await world.until('its first result', async () => JSON.stringify(await list(MANAGEMENT)).includes('404'))
    const report = await explain('primary.role.service.consul')
    const finding = report.Findings.find(({ Check }) => Check === 'conditional-tag')!
    assert.match(`${finding.Summary} ${finding.Evidence}`, /^role on this agent lacks the conditional tag primary.*404/)
    assert.doesNotMatch(JSON.stringify(report), /hunter22/)
    assert.doesNotMatch(JSON.stringify(await list(await createToken(AGENT, ALL_NODES))), /role/)
    await client.must('PUT', '/v1/agent/service/deregister/role')
  })

  test('a DNS token that lacks node:read, or does not exist', async () => {
    const token = await createToken(ALL_SERVICES, 'node "n2" { policy = "read" }')
    await setDnsToken(token)
    await expectReasons('near.service.consul', { included: ['far'], 'node-denied': ['close'] })
    await expectReasons('n1.node.consul', { 'node-denied': ['n1'] })
    const report = await expectReasons('db.service.consul', { 'node-denied': ['db'] })
    for (const secret of [token, MANAGEMENT]) assert.ok(!JSON.stringify(report).includes(secret))
    await world.until('the warning', async () =>
      /token=dns accessorID=\S+ permission=node:read/.test(warnings().join()),
    )

    await setDnsToken('99999999-9999-4999-8999-999999999999')
    const { Findings } = await expectReasons('db.service.consul', { denied: ['db'] })
    assert.match(Findings[0]!.Summary, /token that DNS uses does not exist/)
    await world.until('the warning', async () => warnings().join().includes('does not exist'))
    assert.equal(warnings().length, 3)
    await setDnsToken(MANAGEMENT)
  })

  test("a resolver that forwards the domain is recognized by the agent's SOA record", async () => {
    const { Findings } = await explainAt(client, 'db.service.consul', { resolvers: [`127.0.0.1:${client.ports.dns}`] })
    assert.deepEqual(
      Findings.map(({ Severity, Check }) => [Severity, Check]),
      [['info', 'dns-forwarded']],
    )
  })

  test('without servers, the last known answer is explained', async () => {
    await expectReasons('db.service.consul', { included: ['db'] })
    await server.agent.kill('SIGKILL')
    await world.until(
      'it is stale',
      async () => (await explain('db.service.consul')).Explanation.Stale?.LastKnown === true,
    )
    const report = await explain('db.service.consul')
    assert.deepEqual([reasonsOf(report), report.Findings[0]!.Check], [{ included: ['db'] }, 'dns-stale'])
  })
})

test('a server with read workers logs each query, and warns once', {
  skip: NO_READ_WORKERS,
  timeout: 240_000,
}, async (t) => {
  const server = await startWorkerServer({ min: 2, max: 2 }, { log_level: 'debug' })
  t.after(() => server.stop())
  const count = (start: string) =>
    server.log.filter(({ name, message }) => name === 'agent.dns' && message.startsWith(start)).length
  await Promise.all(Array.from({ length: 100 }, (_, n) => queryDns(server.ports.dns, `name-${n}.service.consul`)))
  await server.until('all queries are logged', async () => count('request served') === 100)
  assert.equal(count('ACLs emptied'), 1)
})
