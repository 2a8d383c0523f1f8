/**
 * Services without an agent, through the HTTP API, the client and the commands: a server and a client agent with
 * default deny.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { type AgentlessStatus, type Consul, connect, type MonitorsReply } from '../../../src/api/index.ts'
import { cannedAgent, run } from '../../../src/cli/canned.suite.ts'
import { startTestAgent } from '../../../src/testing.ts'
import { startFaultyProxy } from '../../support/faulty-proxy.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const ADDRESS = '127.0.0.7'
const NANOS_PER_SECOND = 1e9
const HOUR = { ttl: '1h' }
const urlOf = ({ ports }: SecuredAgent) => `http://127.0.0.1:${ports.http}`

suite('services without an agent', () => {
  const cluster = secured()
  let server: SecuredAgent
  let agent: SecuredAgent
  let direct: Consul
  const cli = (...argv: string[]) =>
    run(argv, { env: { CONSUL_HTTP_ADDR: urlOf(agent), CONSUL_HTTP_TOKEN: MANAGEMENT } })
  const checksOf = async (service: string) => (await direct.health.checks(service)).value
  const becomes = (service: string, ...expected: string[]) =>
    cluster.until(`the checks of ${service} are ${expected}`, async () => {
      const found = (await checksOf(service)).map(({ Status, Output }) => `${Status} ${Output}`.trim())
      return String(found) === String(expected)
    })

  async function tokenWith(Name: string, Rules: string): Promise<string> {
    await direct.acl.policies.create({ Name, Rules })
    return (await direct.acl.tokens.create({ Policies: [{ Name }] })).SecretID
  }

  before(async () => {
    const proconsul = { agentless: { leases: true }, external_checks: { allowed_networks: ['127.0.0.1/32'] } }
    const settings = {
      ...PATIENT_GOSSIP,
      proconsul,
      telemetry: { prometheus_retention_time: '1m', disable_hostname: true },
    }
    server = await cluster.start({ kind: 'ours', name: 'server', server: true, settings })
    agent = await cluster.start({ kind: 'ours', name: 'client', lan: [server], settings: PATIENT_GOSSIP })
    direct = connect({ address: urlOf(agent), token: MANAGEMENT })
    await cluster.until('both nodes are healthy', async () => (await direct.health.state('passing')).value.length > 1)
    await cluster.until('ACLs work', async () => (await direct.acl.policies.list()).value.length > 0)
  })
  after(() => cluster.stop())

  test('an update of tags and metadata leaves the checks as they are, and outlasts a removal', async () => {
    const token = await tokenWith('retag', 'service "retag" { policy = "write" }\nnode "n9" { policy = "write" }')
    const service = { Name: 'retag', Address: ADDRESS, Port: 1, Tags: ['a'], Checks: [{ CheckID: 'more', TTL: '1h' }] }
    const announced = await connect({ address: urlOf(agent), token }).announce(service, { ...HOUR, node: 'n9' })
    await direct.catalog.renew('n9', 'more', { status: 'passing' })
    const state = async () => {
      const { Service, Checks } = (await direct.health.service('retag')).value[0]!
      return [Service.Tags, Service.Meta, ...Checks.map(({ Status }) => Status)]
    }
    await announced.update({ Tags: ['b'], Meta: { v: '2' } })
    assert.deepEqual(await state(), [['b'], { v: '2' }, 'passing', 'passing'])
    await assert.rejects(announced.update({ Meta: { 'not valid': '' } }), /metadata/)
    await direct.catalog.deregister({ Node: 'n9', ServiceID: announced.id })
    await announced.update({ Tags: ['c'] })
    assert.deepEqual(await state(), [['c'], { v: '2' }, 'critical', 'passing'])
    await announced.stop()
  })

  test('the permission to renew follows the name of the service or node', async () => {
    const rules = 'service "old" { policy = "write" }\nnode "Renamed" { policy = "write" }'
    const { catalog } = connect({ address: urlOf(server), token: await tokenWith('renamed', rules) })
    const lease = { Status: 'passing', Definition: { TTL: '1h' } }
    const node = { Node: 'Renamed', Address: ADDRESS }
    const Checks = [
      { ...lease, Name: 'of-service', ServiceID: 'id' },
      { ...lease, Name: 'of-node' },
    ]
    await direct.catalog.register({ ...node, Service: { ID: 'id', Service: 'old' }, Checks })
    const renew = (id: string) => catalog.renew('renamed', id)
    for (const id of ['of-service', 'of-node', 'of-service', 'of-node']) assert.equal(await renew(id), true)
    await direct.catalog.register({ ...node, Service: { ID: 'id', Service: 'new' } })
    await assert.rejects(renew('of-service'), /Permission denied/)
    assert.equal(await renew('of-node'), true)
    await direct.catalog.register({ Node: 'renamed', Address: '127.0.0.8' })
    await assert.rejects(renew('of-node'), /Permission denied/)
    await direct.catalog.deregister({ Node: 'renamed' })
  })

  test('a renewal sets the status and output, and says why it failed', async () => {
    const id = 'a/b c?d'
    await direct.catalog.register({
      Node: 'n1',
      Address: ADDRESS,
      Service: { Service: 'job' },
      Checks: [{ Name: id, ServiceID: 'job', Definition: { TTL: '1h' } }, { Name: 'plain' }],
    })
    assert.equal(await direct.catalog.renew('n1', id, { status: 'warning', note: '90% & more' }), true)
    await becomes('job', 'warning 90% & more')
    const { Monitors } = await direct.catalog.monitors({ node: 'n1', serviceId: 'job' })
    const [{ CheckID, Kind, Checker, LastAt, NextAt }] = Monitors as [MonitorsReply['Monitors'][0]]
    assert.deepEqual([Monitors.length, CheckID, Kind, Checker], [1, id, 'lease', 'server'])
    assert.equal(Math.round((Date.parse(NextAt) - Date.parse(LastAt)) / 60_000), 60)
    assert.equal(await direct.catalog.renew('n1', 'none'), false)
    for (const [method, path, expected] of [
      ['PUT', 'renew/plain?node=n1', /^400 Check "plain" on node "n1" is not a lease/],
      ['PUT', 'renew/plain?node=none', /^404 Unknown check ID "plain" on node "none"/],
      ['PUT', 'renew/plain', /^400 Missing node name/],
      ['PUT', 'renew/?node=n1', /^400 Missing check ID/],
      ['PUT', 'renew/plain?node=n1&status=fine', /^400 Invalid status/],
      ['PUT', 'renew/plain?node=n1&dc=nowhere', /^500 .*No path to datacenter/],
      ['GET', 'monitors', /^400 Missing service or node name/],
      ['GET', 'monitors?service=job&service-id=job', /^400 Missing node name/],
    ] as const) {
      const { status, body } = await agent.request(method, `/v1/catalog/${path}`)
      assert.match(`${status} ${body}`, expected)
    }
  })

  test('the client registers every field of a probe, with durations as text', async () => {
    const Definition = {
      HTTP: 'http://a',
      Method: 'POST',
      Header: { A: ['b'] },
      Body: 'c',
      DisableRedirects: true,
      TCP: 'a:1',
      TCPUseTLS: true,
      UDP: 'a:2',
      H2PING: 'a:3',
      H2PingUseTLS: true,
      GRPC: 'a:4',
      GRPCUseTLS: true,
      TLSServerName: 'a',
      TLSSkipVerify: true,
      Interval: '5s',
      Timeout: '1s',
      DeregisterCriticalServiceAfter: '1m0s',
    }
    // The node is not marked as external, so nothing is probed.
    const Check = { Name: 'all', Definition: { ...Definition, TTL: '30s' } }
    await direct.catalog.register({ Node: 'n2', Address: ADDRESS, Check })
    const { value } = await direct.health.node('n2')
    assert.deepEqual(value[0]?.Definition, { ...Definition, TTL: 30 * NANOS_PER_SECOND })
  })

  test('announce creates its node, and needs no permission for one that exists', async () => {
    const own = 'service "web" { policy = "write" }'
    const narrow = connect({ address: urlOf(agent), token: await tokenWith('web', own) })
    const creator = await tokenWith('creator', `${own} node "tasks" { policy = "write" }`)
    const options = { ...HOUR, node: 'tasks' }
    const other = { Name: 'web', Address: '127.0.0.8', Port: 80 }
    await assert.rejects(narrow.announce(other, options), /403.*node:write/)
    const first = await narrow.announce({ ...other, Address: ADDRESS }, { ...options, token: creator })
    const second = await narrow.announce(other, options)
    assert.deepEqual([first.id, second.id], ['web-127.0.0.7-80', 'web-127.0.0.8-80'])
    await becomes('web', 'passing', 'passing')
    const { Node } = (await direct.catalog.node('tasks')).value!
    assert.deepEqual([Node.Address, Node.Meta], [ADDRESS, { 'external-node': 'true' }])
    assert.equal((await checksOf('web'))[0]?.Definition.DeregisterCriticalServiceAfter, '10m0s')

    await direct.catalog.deregister({ Node: 'tasks', ServiceID: second.id })
    await second.report({ status: 'warning', output: 'x'.repeat(2000) })
    await becomes('web', 'passing', `warning ${'x'.repeat(768)}`)
    await first.stop()
    await direct.catalog.deregister({ Node: 'tasks', ServiceID: second.id })
    await second.stop()
    assert.deepEqual(await checksOf('web'), [])
  })

  test('announce moves on from an address that freezes, and from one that is down', async (t) => {
    const proxies = [await startFaultyProxy(server.ports.http), await startFaultyProxy(agent.ports.http)] as const
    t.after(() => Promise.all(proxies.map((proxy) => proxy.set('down'))))
    const consul = connect({ addresses: proxies.map(({ url }) => url), token: MANAGEMENT })
    // A new status is written at once, also after a late heartbeat with the old one. A new output is not.
    let status: 'passing' | 'warning' = 'passing'
    const check = () => status
    const announced = await consul.announce({ Name: 'api', Address: ADDRESS }, { node: 'n3', ttl: '3s', check })
    t.after(() => announced.stop())
    await proxies[0].set('frozen')
    status = 'warning'
    await direct.catalog.deregister({ Node: 'n3' })
    await becomes('api', 'warning')
    await proxies[0].set('up')
    await proxies[1].set('down')
    await announced.stop().catch(() => announced.stop())
    assert.deepEqual(await checksOf('api'), [])
  })

  test('announce refuses what needs an agent, and a service that nobody could reach', async () => {
    const service = { Name: 'refused', Address: ADDRESS }
    for (const [given, message] of [
      [{ Name: 'refused' }, /needs an address/],
      [{ ...service, Check: { Args: ['true'], Interval: '1s' } }, /with Args needs an agent/],
      [{ ...service, Check: { Name: 'empty' } }, /needs one of TTL/],
      [{ ...service, Connect: { SidecarService: {} } }, /sidecar service needs an agent/],
    ] satisfies [object, RegExp][]) {
      await assert.rejects(direct.announce(given, { node: 'n4' }), { name: 'RangeError', message })
    }
    assert.equal((await direct.catalog.node('n4')).value, null)
  })

  test('announce refuses a TTL that would make no lease', async () => {
    for (const ttl of ['0s', '-1s', 'soon']) {
      const announced = direct.announce({ Name: 'refused', Address: ADDRESS }, { node: 'n4', ttl })
      await assert.rejects(
        announced.then(({ stop }) => stop()),
        { name: 'RangeError', message: /ttl must be a positive duration/ },
      )
    }
  })

  test('announce gives different IDs to IPv6 addresses that differ only in the place of their zeros', async () => {
    const announce = (Address: string) => direct.announce({ Name: 'six', Address, Port: 80 }, { ...HOUR, node: 'n5' })
    const both = [await announce('fd00::1:2'), await announce('fd00:1::2')]
    await Promise.all(both.map(({ stop }) => stop()))
    assert.notEqual(both[0]!.id, both[1]!.id)
  })

  test('the commands register a file on a node, renew and show its checks, and deregister it', async () => {
    const file = join(cluster.folder, 'db.hcl')
    const checks = `[{ ttl = "1h" }, { tcp = "127.0.0.1:${agent.ports.http}", interval = "1s" }]`
    writeFileSync(file, `service { name = "db" address = "${ADDRESS}" port = 5432 checks = ${checks} }`)
    const register = () => cli('services', 'register', '-node=db-1', file)
    const statuses = async () => String((await checksOf('db')).map(({ Status }) => Status))
    assert.deepEqual(await register(), { code: 0, out: 'Registered service: db\n', err: '' })
    const renew = () => cli('catalog', 'renew', '-node=db-1', '-status=warning', 'service:db:1')
    assert.deepEqual(await renew(), { code: 0, out: 'Renewed lease: service:db:1\n', err: '' })
    await cluster.until('the server has probed it', async () => (await statuses()) === 'warning,passing')
    await register()
    assert.equal(await statuses(), 'warning,passing')

    await cluster.until('the monitors are listed', async () => {
      const { out } = await cli('catalog', 'monitors', '-service=db')
      assert.match(out, /^Node +Check +Instance +Kind +Status +Checker +Last +Next +Deregister\n/)
      return /db-1 +service:db:1 +db +lease +warning +server /.test(out) && /probe +passing +server +\S+Z /.test(out)
    })
    // A checker that has stalled for a second is not listed.
    await cluster.until('the status is shown', async () => {
      const { out } = await cli('operator', 'agentless')
      assert.match(out, /^Leader: server\n/)
      assert.match(out, /\nExternal checks +true +1 +\d+ +active\n/)
      return /\nserver +server +active +\d/.test(out)
    })
    assert.equal(JSON.parse((await cli('operator', 'agentless', '-format=json')).out).Leases.Enabled, true)

    const deregister = () => cli('services', 'deregister', '-node=db-1', file)
    assert.deepEqual(await deregister(), { code: 0, out: 'Deregistered service: db\n', err: '' })
    assert.match((await deregister()).err, /^Warning: node "db-1" had no service with the ID "db"/)
    assert.equal((await renew()).code, 2)
    assert.match((await cli('services', 'register', '-node=client', file)).err, /node "client" has an agent/)
    for (const verb of ['register', 'deregister'])
      assert.match((await cli('services', verb, '-node=', file)).err, /^-node needs the name of a node/)
    await direct.catalog.register({ Node: 'plain', Address: ADDRESS })
    assert.match((await cli('services', 'register', '-node=plain', file)).err, /lacks the metadata external-node=true/)
  })

  test('the commands take any service ID', async () => {
    for (const id of ['a"b\\', '/a/b']) {
      const registered = await cli('services', 'register', '-node=odd', '-name=odd', `-id=${id}`, `-address=${ADDRESS}`)
      assert.equal(registered.err, '')
      const deregistered = await cli('services', 'deregister', '-node=odd', `-id=${id}`)
      assert.deepEqual(deregistered, { code: 0, out: `Deregistered service: ${id}\n`, err: '' })
    }
  })

  test('the node of a failed agent takes no registration, but can be cleaned up', async () => {
    // The leader removes a node with this check that is no member, so a canned agent stands in.
    const failed = [{ CheckID: 'serfHealth', Status: 'critical' }]
    const read = (path: string, filter: string) => `GET /v1/${path}/n?${new URLSearchParams({ filter })}`
    const { env } = await cannedAgent({
      [read('health/node', 'ServiceID == "a" or CheckID == "serfHealth"')]: { body: failed },
      [read('catalog/node-services', 'ID == "a"')]: { body: { Node: { Node: 'n' }, Services: [{ ID: 'a' }] } },
      'PUT /v1/catalog/register': { body: true },
      'PUT /v1/catalog/deregister': { body: true },
    })
    const { err } = await run(['services', 'register', '-node=n', '-name=a', `-address=${ADDRESS}`], { env })
    assert.match(err, /node "n" has an agent/)
    assert.equal((await run(['services', 'deregister', '-node=n', '-id=a'], { env })).code, 0)
  })

  test('a deregistration warns if it removed nothing, with or without permission for the node', async () => {
    const narrow = `-token=${await tokenWith('narrow', 'service "narrow" { policy = "write" }')}`
    await direct.catalog.register({ Node: 'n6', Address: ADDRESS, Service: { Service: 'narrow' } })
    const deregister = async (...flags: string[]) => {
      const { code, err } = await cli('services', 'deregister', '-id=narrow', ...flags)
      return `${code} ${err}`
    }
    assert.match(await deregister('-node=misspelled'), /^0 Warning: node "misspelled" had no service/)
    assert.equal(await deregister('-node=n6', narrow), '0 ')
    assert.match(await deregister('-node=n6', narrow), /^0 Warning: node "n6" had no service/)
  })

  test('a checker that stands down for consul-esm is shown as such, and still counted', async () => {
    await direct.catalog.register({ Node: 'esm', Address: ADDRESS, Service: { Service: 'consul-esm' } })
    await cluster.until('the checker stands down', async () => {
      assert.match((await cli('operator', 'agentless')).out, /\nserver +server +standing down /)
      return true
    })
    await cluster.until('the gauge counts it', async () => {
      const { body } = await server.request('GET', '/v1/agent/metrics?format=prometheus')
      return /^consul_agentless_checkers 1$/m.test(body)
    })
  })

  test('a server without leases is reported when it joins, and one with them is not', async () => {
    const options = { name: 'plain-server', server: true, expect: 0, lan: [server], settings: PATIENT_GOSSIP }
    await cluster.start({ kind: 'ours', ...options })
    await server.agent.printed(/a server lacks proconsul.agentless.leases: .* server=plain-server/)
    assert.doesNotMatch(server.agent.output(), /a server lacks .* server=server/)
  })
})

test('announce registers nothing in a cluster without leases', async (t) => {
  const agent = await startTestAgent()
  t.after(() => agent.stop())
  const consul = connect({ address: agent.http })
  await assert.rejects(
    consul.announce({ Name: 'web', Address: ADDRESS }, { node: 'n' }),
    /proconsul\.agentless\.leases/,
  )
  assert.equal((await consul.catalog.node('n')).value, null)
})

test('the 404 of an agent without the endpoint is an error, and a pause is a warning', async () => {
  const totals = { Enabled: true, Total: 40, RecentlyFailed: 30, DeregistrationPaused: true }
  const body: AgentlessStatus = { Leader: 's', Leases: totals, Probes: totals, Checkers: [] }
  const { address, env } = await cannedAgent({ 'GET /v1/operator/agentless': { body } })
  await assert.rejects(connect({ address: `http://${address}` }).catalog.renew('n', 'c'), { status: 404 })
  const { out, err } = await run(['operator', 'agentless'], { env })
  assert.match(out, /\nLeases +true +40 +30 +paused\n/)
  assert.match(out, /\nNo checker is running\./)
  assert.match(err, /^Warning: deregistration is paused/)
})
