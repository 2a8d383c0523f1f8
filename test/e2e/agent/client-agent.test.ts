/** Behaviour specific to client agents: RPC rate limits, node identity, and operation without a server. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { Agent } from '../../../src/index.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { freePorts, httpRequest } from '../../support/process.ts'

suite('a client agent', { timeout: 180_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-client-'))
  const agents: Agent[] = []
  let lan = ''
  let names = 0

  before(async () => {
    const { serfLan } = await freePorts()
    lan = `127.0.0.1:${serfLan}`
    const server = await startAgent({
      config: { node_name: 'server', ports: { http: 0, dns: -1, server: 0, serf_lan: serfLan, serf_wan: -1 } },
    })
    agents.push(server)
    await server.ready
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.stop()))
    rmSync(folder, { recursive: true, force: true })
  })

  async function startClient(extra: Record<string, unknown> = {}): Promise<Agent> {
    const name = `client-${++names}`
    const client = await startAgent({
      config: {
        node_name: name,
        bind_addr: '127.0.0.1',
        data_dir: join(folder, name),
        ports: { http: 0, dns: -1, serf_lan: 0 },
        start_join: [lan],
        ...extra,
      },
    })
    agents.push(client)
    return client
  }

  const send = (agent: Agent, method: string, path: string, body?: string) =>
    httpRequest(Number(new URL(agent.http).port), method, path, body)

  test('registers in the catalog and forwards requests to its server', async () => {
    const client = await startClient()
    await client.ready
    assert.equal((await send(client, 'PUT', '/v1/kv/a', 'x')).body, 'true')
    assert.equal((await send(client, 'GET', '/v1/kv/a?raw')).body, 'x')
    assert.match((await send(agents[0]!, 'GET', '/v1/catalog/nodes')).body, new RegExp(client.nodeName))
    const self = JSON.parse((await send(client, 'GET', '/v1/agent/self')).body) as {
      Config: { Server: boolean }
      Stats: Record<'consul' | 'build', Record<string, string>>
    }
    assert.equal(self.Stats.build.version_metadata, '')
    assert.equal(self.Config.Server, false)
    assert.deepEqual(self.Stats.consul, { acl: 'disabled', known_servers: '1', server: 'false' })
    assert.equal((await send(client, 'GET', '/v1/agent/members?wan=1')).body, 'null')
  })

  test('forwards bodies of several megabytes intact', async () => {
    const client = await startClient()
    await client.ready
    const readFromServer = async <T>(path: string) => JSON.parse((await send(agents[0]!, 'GET', path)).body) as T
    const Output = 'a line of "output" with é in it\n'.repeat(50_000)
    const check = { Node: 'large', Address: '10.0.0.1', Check: { Name: 'c', Status: 'passing', Output } }
    const registered = await send(client, 'PUT', '/v1/catalog/register', JSON.stringify(check))
    assert.deepEqual([registered.status, registered.body], [200, 'true'])
    const [stored] = await readFromServer<{ Output: string }[]>('/v1/health/node/large')
    assert.ok(stored!.Output === Output)

    const Tags = Array.from({ length: 60_000 }, (_, i) => `tag number ${i} of very many`)
    const created = await send(
      client,
      'POST',
      '/v1/query',
      JSON.stringify({ Name: 'q', Service: { Service: 'web', Tags } }),
    )
    assert.equal(created.status, 200)
    const { ID } = JSON.parse(created.body) as { ID: string }
    const [query] = await readFromServer<{ Service: { Tags: string[] } }[]>(`/v1/query/${ID}`)
    assert.ok(JSON.stringify(query!.Service.Tags) === JSON.stringify(Tags))

    const Config = Object.fromEntries(Array.from({ length: 30_000 }, (_, i) => [`key ${i}`, { at: i, of: ['x', 'y'] }]))
    const entry = JSON.stringify({ Kind: 'proxy-defaults', Name: 'global', Config })
    assert.equal((await send(client, 'PUT', '/v1/config', entry)).body, 'true')
    const storedEntry = await readFromServer<{ Config: Record<string, unknown> }>('/v1/config/proxy-defaults/global')
    assert.deepEqual(storedEntry.Config['key 29999'], { at: 29999, of: ['x', 'y'] })
    assert.equal(Object.keys(storedEntry.Config).length, 30_000)

    const malformed = await send(client, 'PUT', '/v1/config', `${entry.slice(0, -2)},`)
    assert.deepEqual([malformed.status, malformed.body], [400, 'Request decoding failed: unexpected EOF'])
  })

  test('enforces its RPC rate limit', async () => {
    const client = await startClient({ limits: { rpc_rate: 0, rpc_max_burst: 20 } })
    const responses: string[] = []
    for (let n = 0; n < 30; n++) {
      const { status, body } = await send(client, 'GET', '/v1/kv/a?raw')
      responses.push(`${status} ${body}`)
    }
    assert.equal(responses[0], '200 x')
    assert.equal(responses.at(-1), '429 ')
  })

  test('without a server fails RPCs immediately, and still serves its local services', async () => {
    const client = await startClient({ start_join: [] })
    const { status, body } = await send(client, 'GET', '/v1/kv/a')
    assert.deepEqual([status, body], [500, 'No known Consul servers'])
    assert.equal((await send(client, 'PUT', '/v1/agent/service/register', '{"Name":"own"}')).status, 200)
    assert.match((await send(client, 'GET', '/v1/agent/services')).body, /"own"/)
    assert.equal((await send(client, 'PUT', `/v1/agent/join/${lan}`)).status, 200)
    for (let body = ''; !body.includes(client.nodeName);) {
      body = (await send(agents[0]!, 'GET', '/v1/catalog/service/own')).body
      await new Promise((done) => setTimeout(done, 20))
    }
  })

  test('from another datacenter cannot join', async () => {
    const client = await startClient({ datacenter: 'elsewhere', start_join: [] })
    assert.match((await send(client, 'PUT', `/v1/agent/join/${lan}`)).body, /wrong datacenter/)
  })

  test('keeps its node ID and services across a restart', async () => {
    const client = await startClient()
    await send(client, 'PUT', '/v1/agent/service/register', '{"Name":"kept","Meta":{"a":"b"}}')
    await client.stop()
    const again = await startAgent({
      config: {
        node_name: client.nodeName,
        bind_addr: '127.0.0.1',
        data_dir: join(folder, client.nodeName),
        ports: { http: 0, dns: -1, serf_lan: 0 },
      },
    })
    agents.push(again)
    assert.equal(again.nodeId, client.nodeId)
    assert.match((await send(again, 'GET', '/v1/agent/services')).body, /"kept".*"a"/)
  })

  test('does not re-register in the catalog after leaving', async () => {
    const client = await startClient()
    await client.ready
    await client.leave()
    const isInCatalog = async () => (await send(agents[0]!, 'GET', '/v1/catalog/nodes')).body.includes(client.nodeName)
    while (await isInCatalog()) await new Promise((done) => setTimeout(done, 20))
    assert.equal((await send(client, 'PUT', '/v1/agent/service/register', '{"Name":"late"}')).status, 200)
    // This uses the same connection, so it is ordered after any RPC that the registration caused.
    assert.equal((await send(client, 'PUT', '/v1/kv/behind', 'x')).body, 'true')
    assert.equal(await isInCatalog(), false)
  })

  // Must run last: as in Consul, members remember the conflicting node for a while, which disturbs later joins.
  test("with another node's ID cannot join", async () => {
    const first = await startClient()
    await first.ready
    const client = await startClient({ node_id: first.nodeId, start_join: [] })
    assert.match((await send(client, 'PUT', `/v1/agent/join/${lan}`)).body, /conflicting node ID/)
  })
})

suite('an agent with invalid service definitions', { timeout: 120_000 }, () => {
  for (const server of [true, false]) {
    test(`releases its ports and data directory: ${server ? 'a server' : 'a client'}`, async () => {
      const folder = mkdtempSync(join(tmpdir(), 'proconsul-refused-'))
      const { serfLan, serfWan, server: rpc } = await freePorts()
      const start = (services: object[]) =>
        startAgent({
          config: {
            node_name: 'x',
            bind_addr: '127.0.0.1',
            data_dir: folder,
            server,
            bootstrap: server,
            ports: { http: 0, dns: -1, serf_lan: serfLan, serf_wan: serfWan, server: rpc },
            services,
          },
        })
      const check = { args: ['true'], interval: '1s' }
      await assert.rejects(start([{ name: 'web', check }]), /Scripts are disabled on this agent/)
      const agent = await start([{ name: 'web' }])
      await agent.stop()
      rmSync(folder, { recursive: true, force: true })
    })
  }
})
