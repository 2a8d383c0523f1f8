/** Keys, fields, routes and commands of Consul 1.17 to 2.1 on a running agent. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { connect as dial } from 'node:net'
import { tmpdir } from 'node:os'
import { after, before, suite, test } from 'node:test'
import { discoverSrv } from '../../../src/agent/network/discover/srv.ts'
import type { Consul } from '../../../src/api/index.ts'
import { connect } from '../../../src/client/index.ts'
import { lookUpSrv } from '../../../src/host/net/direct-lookup.ts'
import { parseResolvConf, readResolverSettings } from '../../../src/host/net/resolver-files.ts'
import type { Agent } from '../../../src/index.ts'
import { startTestAgent } from '../../support/checked-agent.ts'
import { runCommand } from '../../support/process.ts'

const TOKEN = '6a1c7e0b-2f55-4c5e-8d0a-93b1f7c2e4d6'

suite('an agent with the keys of later versions', { timeout: 60_000 }, () => {
  let agent: Agent
  let consul: Consul
  const put = (path: string, body: unknown) =>
    fetch(`${agent.http}${path}`, { method: 'PUT', body: JSON.stringify(body), headers: { 'X-Consul-Token': TOKEN } })

  before(async () => {
    agent = await startTestAgent({
      config: {
        acl: { enabled: true, default_policy: 'allow', tokens: { initial_management: TOKEN } },
        http_config: { idle_timeout: '2s', read_header_timeout: '200ms', write_timeout: '200ms' },
        limits: { http_max_request_body_size: 2000 },
        disable_kv_key_validation: false,
      },
    })
    consul = connect({ address: agent.http, token: TOKEN })
  })
  after(() => agent.stop())

  test('timeouts end idle and slow connections, but no blocking query', async () => {
    const port = Number(new URL(agent.http).port)
    const [idle, slow] = [dial(port, '127.0.0.1').resume(), dial(port, '127.0.0.1')]
    const closed = once(idle, 'close')
    slow.write('GET / HTTP/1.1\r\n')
    assert.match(String(await once(slow, 'data')), /^HTTP\/1.1 408/)
    slow.destroy()
    assert.equal((await fetch(`${agent.http}/v1/catalog/nodes?index=99999&wait=2500ms`)).status, 200)
    await closed
  })

  test('the body limit spares keys, whose names are validated', async () => {
    const long = 'x'.repeat(3000)
    assert.equal((await put('/v1/acl/token', { Description: long })).status, 413)
    assert.equal((await put('/v1/kv/a', long)).status, 200)
    assert.equal((await put('/v1/kv/a%20', '')).status, 400)
    const inTxn = async (Verb: string) => (await put('/v1/txn', [{ KV: { Verb, Key: 'a/../b' } }])).status
    assert.deepEqual([await inTxn('set'), await inTxn('delete')], [400, 200])
  })

  test('a token has a name, which changes its hash', async () => {
    const created = await consul.acl.tokens.create({ Name: 'ci' })
    assert.ok((await consul.acl.tokens.list()).value.some(({ Name }) => Name === 'ci'))
    const renamed = await consul.acl.tokens.update(created.AccessorID, { ...created, Name: 'cd' })
    assert.equal(renamed.Name, 'cd')
    assert.notEqual(renamed.Hash, created.Hash)
  })

  test('a session check passes while its session lives', async () => {
    const Check = { CheckID: 'alive', Name: 'alive', Type: 'session', Definition: { SessionName: 'esm' } }
    await put('/v1/catalog/register', { Node: 'esm', Address: '127.0.0.2', Service: { Service: 'esm' }, Check })
    const create = (Name: string) => put('/v1/session/create', { Node: 'esm', Name, NodeChecks: ['alive'] })
    const passing = async () => (await consul.health.service('esm', { passing: true })).value.length
    assert.equal((await create('other')).status, 500)
    const { ID } = (await (await create('esm')).json()) as { ID: string }
    assert.equal(await passing(), 1)
    assert.equal((await create('other')).status, 200)
    await put(`/v1/session/destroy/${ID}`, '')
    assert.equal(await passing(), 0)
    assert.deepEqual(await (await fetch(`${agent.http}/v1/session/node/esm`)).json(), [])
  })

  test('servers filter by health for the client agents that ask for it', async () => {
    for (const Status of ['passing', 'warning', 'critical']) {
      const Check = { Name: 'c', Status }
      await put('/v1/catalog/register', { Node: Status, Address: '127.0.0.3', Service: { Service: 'web' }, Check })
    }
    const nodes = async (HealthFilterType: number) =>
      (await agent.call('Health.ServiceNodes', { ServiceName: 'web', HealthFilterType })).Nodes?.map(
        ({ Node }) => Node.Node,
      )
    assert.deepEqual(await Promise.all([0, 1, 2].map(nodes)), [
      ['critical', 'passing', 'warning'],
      ['passing', 'warning'],
      ['passing'],
    ])
  })

  test('provider=srv returns the targets of SRV records, also in a search domain', async ({ signal }) => {
    await put('/v1/catalog/register', { Node: 's', Address: '127.0.0.4', Service: { Service: 'serf', Port: 8301 } })
    const settings = { ...readResolverSettings(), ...parseResolvConf('search none.consul consul', 'vm', {}) }
    const host = { lookupSrv: (name: string) => lookUpSrv(name, settings, signal, [agent.dns!]) }
    const discover = (service: string, domain: string) => discoverSrv({ service, domain }, { host } as never)
    for (const domain of ['service.consul', 'service.consul.', 'service']) {
      assert.deepEqual(await discover('serf', domain), ['s.node.dc1.consul:8301'])
    }
    await assert.rejects(discover('none', 'service.consul'), /lookup _none._tcp.service.consul: no such host/)
  })

  test('a service without a name is refused as such', async () => {
    const response = await put('/v1/catalog/register', { Node: 'n', Address: '127.0.0.5', Service: { Port: 1 } })
    assert.equal(await response.text(), 'Must provide service name')
  })

  test('the RPC methods are listed', async () => {
    assert.ok((await consul.operator.rpcMethods()).includes('KVS.Apply'))
  })

  test('snapshot decode prints each record', async (context) => {
    const folder = await mkdtemp(`${tmpdir()}/decode-`)
    context.after(() => rm(folder, { recursive: true }))
    await put('/v1/kv/decoded?flags=18446744073709551615', 1)
    const saved = await fetch(`${agent.http}/v1/snapshot`, { headers: { 'X-Consul-Token': TOKEN } })
    await writeFile(`${folder}/a.snap`, Buffer.from(await saved.arrayBuffer()))
    const { code, stdout, stderr } = await runCommand(['snapshot', 'decode', `${folder}/a.snap`])
    assert.equal(code, 0, stderr)
    const lines = stdout.trim().split('\n')
    assert.equal(lines.map((line) => JSON.parse(line).Type)[0], 'SnapshotHeader')
    assert.match(
      lines.find((line) => line.includes('"decoded"'))!,
      /^(?=.*"Flags":18446744073709551615)(?=.*"MQ==")\{"Type":"KVS"/,
    )
    assert.match(stdout, /"Type":"ACLToken".*"CreateTime":"20\d\d-/)
  })
})

test('without validation, an unsafe key is written with a warning', async (context) => {
  const agent = await startTestAgent()
  context.after(() => agent.stop())
  const { status, headers } = await fetch(`${agent.http}/v1/kv/%20a`, { method: 'PUT' })
  assert.deepEqual([status, headers.has('X-Consul-KV-Warning')], [200, true])
})
