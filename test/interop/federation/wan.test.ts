/**
 * Tests WAN federation between a Consul datacenter and a Proconsul datacenter, each with a server and a client agent.
 * Cross-datacenter requests work from every agent, over HTTP and DNS.
 */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import { type AgentProcess, realConsul, startAgentProcess } from '../../support/process.ts'
import { missingConsul } from '../../support/real-consul.ts'
import { makeUntil } from '../../support/until.ts'

const REAL = { '1.8.7': realConsul(), '1.16.4': process.env.REAL_CONSUL_1_16 || undefined }

const WAIT_MS = 60_000
/**
 * The RPC hold timeout, and a bound well below it for requests that must fail without waiting, even on a busy machine.
 */
const HOLD = '120s'
const FAIL_FAST_MS = 60_000

const until = makeUntil(WAIT_MS)

interface Datacenter {
  name: string
  server: AgentProcess
  client: AgentProcess
}

for (const [version, real] of Object.entries(REAL)) {
  const skip = missingConsul(version)
  suite(`WAN federation with Consul ${version}`, { skip, timeout: 400_000 }, () => defineTests(version, real))
}

function defineTests(version: string, real: string | undefined): void {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-datacenters-'))
  const agents: AgentProcess[] = []
  let ours: Datacenter
  let theirs: Datacenter

  async function startDatacenter(name: string, command: { command?: string }): Promise<Datacenter> {
    // Dev mode declares a member failed after a third of a second, which is too short on a busy machine.
    const slowGossip = '{ probe_interval = "500ms" probe_timeout = "500ms" suspicion_mult = 6 }'
    const hold = `-hcl=performance { rpc_hold_timeout = "${HOLD}" }`
    const common = [`-datacenter=${name}`, '-bind=127.0.0.1', '-log-level=err', `-hcl=gossip_lan ${slowGossip}`, hold]
    const encrypted = version === '1.16.4' && command.command !== undefined ? ['-hcl=ports { grpc_tls = -1 }'] : []
    const inWan = ['-dev', ...encrypted, `-node=server-${name}`, `-hcl=gossip_wan ${slowGossip}`]
    const server = await startAgentProcess([...inWan, ...common], command)
    agents.push(server)
    const client = await startAgentProcess(
      [
        `-node=client-${name}`,
        `-data-dir=${join(folder, name)}`,
        `-retry-join=127.0.0.1:${server.ports.serfLan}`,
        ...common,
      ],
      command,
    )
    agents.push(client)
    return { name, server, client }
  }

  before(async () => {
    ours = await startDatacenter('ours', {})
    theirs = await startDatacenter('theirs', { command: real! })
    const joined = await ours.server.http('PUT', `/v1/agent/join/127.0.0.1:${theirs.server.ports.serfWan}?wan=1`)
    assert.equal(joined.status, 200)
    for (const agent of agents) {
      await until('every agent knows both datacenters', async () => {
        const { body } = await agent.http('GET', '/v1/catalog/datacenters')
        return (JSON.parse(body) as string[]).length === 2
      })
    }
    // The leader registers new members asynchronously.
    for (const { name, server } of [ours, theirs]) {
      await until('its client is in the catalog', async () =>
        (await server.http('GET', `/v1/health/node/client-${name}`)).body.includes('serfHealth'),
      )
    }
  })
  after(async () => {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  })

  /** Every agent, paired with the remote datacenter. */
  const callers = () =>
    [ours, theirs].flatMap(({ server, client }, at) => {
      const other = at === 0 ? theirs : ours
      return [
        { agent: server, other, who: `server, ${at === 0 ? 'ours' : 'theirs'}` },
        { agent: client, other, who: `client, ${at === 0 ? 'ours' : 'theirs'}` },
      ]
    })

  test('each agent lists its own datacenter first', async () => {
    for (const { server, client, name } of [ours, theirs]) {
      for (const agent of [server, client]) {
        const { body } = await agent.http('GET', '/v1/catalog/datacenters')
        assert.deepEqual(JSON.parse(body), [name, name === 'ours' ? 'theirs' : 'ours'])
      }
    }
  })

  test('every agent reads and writes remote keys', async () => {
    for (const [at, { agent, other, who }] of callers().entries()) {
      const key = `/v1/kv/across/${at}`
      assert.equal((await agent.http('PUT', `${key}?dc=${other.name}`, who)).body.trim(), 'true', who)
      assert.equal((await agent.http('GET', `${key}?dc=${other.name}&raw`)).body, who)
      assert.equal((await agent.http('GET', `${key}?dc=${other.name}&raw&consistent`)).body, who)
      assert.equal((await agent.http('GET', `${key}?dc=${other.name}&raw&stale`)).body, who)
      assert.equal((await other.client.http('GET', `${key}?raw`)).body, who)
      assert.equal((await agent.http('GET', key)).status, 404)
    }
  })

  test('a blocking query in the remote datacenter is woken', async () => {
    for (const [at, { agent, other, who }] of callers().entries()) {
      const key = `/v1/kv/watched/${at}`
      const { headers } = await other.server.http('GET', key)
      const waiting = agent.http('GET', `${key}?raw&dc=${other.name}&index=${headers['x-consul-index']}`)
      await other.client.http('PUT', key, who)
      assert.equal((await waiting).body, who)
    }
  })

  test('a blocking health query sees a remote registration', async () => {
    for (const [at, { agent, other, who }] of callers().entries()) {
      const path = `/v1/health/service/followed-${at}?dc=${other.name}`
      const { headers, body } = await agent.http('GET', path)
      assert.equal(body.trim(), '[]', who)
      const waiting = agent.http('GET', `${path}&index=${headers['x-consul-index']}`)
      const service = JSON.stringify({ Name: `followed-${at}`, Port: 80 + at })
      assert.equal((await other.client.http('PUT', '/v1/agent/service/register', service)).status, 200)
      // The index of an unknown service is the catalog's, so an unrelated write can end the query early.
      let response = await waiting
      while (response.body.trim() === '[]')
        response = await agent.http('GET', `${path}&index=${response.headers['x-consul-index']}`)
      const [found] = JSON.parse(response.body) as { Service: { Port: number } }[]
      assert.equal(found?.Service.Port, 80 + at, who)
    }
  })

  test('sessions and locks work in the remote datacenter', async () => {
    for (const [at, { agent, other, who }] of callers().entries()) {
      const dc = `dc=${other.name}`
      const body = `{"Node":"client-${other.name}"}`
      const path = `/v1/session/create?${dc}`
      let created = await agent.http('PUT', path, body)
      if (version === '1.16.4' && agent === theirs.client) {
        assert.match(created.body, /must be created at server agent/)
        created = await theirs.server.http('PUT', path, body)
      }
      const { ID } = JSON.parse(created.body) as { ID: string }
      const lock = `/v1/kv/lock/${at}`
      assert.equal((await agent.http('PUT', `${lock}?acquire=${ID}&${dc}`)).body.trim(), 'true', who)
      assert.equal((await agent.http('PUT', `/v1/session/renew/${ID}?${dc}`)).status, 200)
      assert.match((await other.client.http('GET', lock)).body, new RegExp(ID))
      assert.equal((await agent.http('PUT', `/v1/session/destroy/${ID}?${dc}`)).body.trim(), 'true')
    }
  })

  test('catalog, health and status come from the remote datacenter', async () => {
    for (const { agent, other, who } of callers()) {
      const get = async (path: string) => (await agent.http('GET', `${path}?dc=${other.name}`)).body
      const nodes = JSON.parse(await get('/v1/catalog/nodes')) as { Node: string; Datacenter: string }[]
      assert.deepEqual(
        nodes.map(({ Node, Datacenter }) => `${Node} ${Datacenter}`),
        [`client-${other.name} ${other.name}`, `server-${other.name} ${other.name}`],
        who,
      )
      assert.match(await get('/v1/health/service/consul'), new RegExp(`server-${other.name}`))
      assert.match(await get('/v1/health/node/client-'.concat(other.name)), /serfHealth/)
      assert.equal(JSON.parse(await get('/v1/status/leader')), `127.0.0.1:${other.server.ports.server}`)
    }
  })

  test('events are fired in the remote datacenter, from servers and clients', async () => {
    for (const [at, { agent, other, who }] of callers().entries()) {
      assert.equal((await agent.http('PUT', `/v1/event/fire/across-${at}?dc=${other.name}`)).status, 200, who)
      for (const listener of [other.server, other.client]) {
        await until(`${who} is heard`, async () =>
          (await listener.http('GET', '/v1/event/list')).body.includes(`across-${at}`),
        )
      }
    }
  })

  test('DNS names with a datacenter are resolved there', async () => {
    for (const { agent, other, who } of callers()) {
      const query = (name: string) => queryDns(agent.ports.dns, name, 'A')
      for (const name of [`client-${other.name}.node.${other.name}.consul`, `consul.service.${other.name}.consul`]) {
        const { answers } = await query(name)
        assert.deepEqual(
          answers?.map((response) => 'data' in response && response.data),
          ['127.0.0.1'],
          `${who}: ${name}`,
        )
      }
      assert.equal((await query('consul.service.nowhere.consul')).answers?.length, 0, who)
    }
  })

  test('a remote snapshot is saved and restored without affecting the local state', async () => {
    for (const [at, { agent, other, who }] of callers().entries()) {
      const url = `http://127.0.0.1:${agent.ports.http}/v1/snapshot?dc=${other.name}`
      const key = `/v1/kv/snapshot/${at}`
      assert.equal((await agent.http('PUT', `${key}?dc=${other.name}`, 'saved')).body.trim(), 'true', who)
      const saved = await fetch(url)
      assert.equal(saved.status, 200, who)
      assert.ok(Number(saved.headers.get('X-Consul-Index')) > 0, who)
      const archive = Buffer.from(await saved.arrayBuffer())
      assert.equal((await agent.http('PUT', `${key}?dc=${other.name}`, 'later')).body.trim(), 'true', who)
      assert.equal((await agent.http('PUT', key, 'here')).body.trim(), 'true', who)
      const restored = await fetch(url, { method: 'PUT', body: archive })
      assert.deepEqual([restored.status, await restored.text()], [200, ''], who)
      // Check from both datacenters.
      for (const [reader, path] of [
        [agent, `${key}?dc=${other.name}&raw`],
        [other.server, `${key}?raw`],
      ] as const) {
        assert.equal((await reader.http('GET', path)).body, 'saved', who)
      }
      assert.equal((await agent.http('GET', `${key}?raw`)).body, 'here', who)
      const damaged = await fetch(url, { method: 'PUT', body: archive.subarray(0, 100) })
      assert.equal(damaged.status, 500, who)
      assert.match(await damaged.text(), /failed to (decompress|read) snapshot/, who)
      assert.equal((await other.server.http('GET', `${key}?raw`)).body, 'saved', who)
    }
  })

  test('an unknown datacenter fails at once with "No path to datacenter"', async () => {
    for (const { agent, who } of callers()) {
      const start = Date.now()
      const { status, body } = await agent.http('GET', '/v1/kv/x?dc=nowhere')
      assert.deepEqual([status, body.endsWith('No path to datacenter')], [500, true], `${who}: ${body}`)
      assert.ok(Date.now() - start < FAIL_FAST_MS)
    }
  })

  test('when the remote datacenter is down, requests to it fail at once and local ones succeed', async () => {
    await Promise.all([theirs.server.kill(), theirs.client.kill()])
    for (const agent of [ours.server, ours.client]) {
      const start = Date.now()
      const { status, body } = await agent.http('GET', '/v1/kv/x?dc=theirs')
      assert.deepEqual([status, body.endsWith('No path to datacenter')], [500, true], body)
      assert.ok(Date.now() - start < FAIL_FAST_MS)
      assert.equal((await agent.http('PUT', '/v1/kv/own', 'x')).body.trim(), 'true')
    }
  })
}
