/**
 * Runs many client agents and three servers in one process, and checks how quickly their services reach the catalog: at
 * startup, and after the servers lose all data. CLIENTS sets the number of agents; the full test uses 200:
 *
 *   CLIENTS=200 npm test -- test/system/cluster/many-clients.test.ts
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, suite, test } from 'node:test'
import type { Agent } from '../../../src/index.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { freePorts, httpRequest, type Ports } from '../../support/process.ts'

const CLIENTS = Number(process.env.CLIENTS ?? 16)
/** Far longer than a sync takes, but shorter than the periodic anti-entropy interval. */
const SYNC_MS = 40_000
const POLL_MS = 100

suite(`${CLIENTS} client agents and three servers`, { timeout: 300_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-many-'))
  const ports: Ports[] = []
  let servers: Agent[] = []
  const clients: Agent[] = []

  async function startServers(): Promise<void> {
    while (ports.length < 3) ports.push(await freePorts())
    const lan = ports.map(({ serfLan }) => `127.0.0.1:${serfLan}`)
    servers = await Promise.all(
      ports.map(({ http, server, serfLan, serfWan }, at) =>
        startAgent({
          config: {
            server: true,
            bootstrap_expect: 3,
            node_name: `server-${at}`,
            bind_addr: '127.0.0.1',
            data_dir: join(folder, `server-${at}`),
            ports: { http, server, serf_lan: serfLan, serf_wan: serfWan, dns: -1 },
            retry_join: lan,
            retry_interval: '500ms',
            limits: { rpc_max_conns_per_client: 2 * CLIENTS + 100 },
          },
        }),
      ),
    )
  }

  async function startClient(at: number): Promise<void> {
    const client = await startAgent({
      config: {
        node_name: `client-${at}`,
        bind_addr: '127.0.0.1',
        data_dir: join(folder, `client-${at}`),
        ports: { http: 0, serf_lan: 0, dns: -1 },
        retry_join: ports.map(({ serfLan }) => `127.0.0.1:${serfLan}`),
        retry_interval: '500ms',
      },
    })
    clients.push(client)
    const check = { CheckID: `alive-${at}`, TTL: '1h', Status: 'passing' }
    const { status } = await httpRequest(
      Number(new URL(client.http).port),
      'PUT',
      '/v1/agent/service/register',
      JSON.stringify({ Name: 'web', ID: `web-${at}`, Port: 1000 + at, Check: check }),
    )
    assert.equal(status, 200)
  }

  /** Number of the clients' services that a server reports as passing. */
  async function synced(): Promise<number> {
    const { status, body } = await httpRequest(ports[0]!.http, 'GET', '/v1/health/service/web?passing')
    return status === 200 ? (JSON.parse(body) as unknown[]).length : 0
  }

  async function allSynced(what: string): Promise<void> {
    const startedAt = performance.now()
    for (let found = 0; found < CLIENTS;) {
      found = await synced().catch(() => 0)
      if (performance.now() - startedAt > SYNC_MS) throw new Error(`${what}: ${found} of ${CLIENTS} in ${SYNC_MS} ms`)
      await new Promise((done) => setTimeout(done, POLL_MS))
    }
    if (process.env.CLIENTS !== undefined) console.log(`${what}: ${Math.round(performance.now() - startedAt)} ms`)
  }

  after(async () => {
    await Promise.all([...clients, ...servers].map((agent) => agent.stop()))
    rmSync(folder, { recursive: true, force: true })
  })

  test('all client registrations reach the catalog', async () => {
    await startServers()
    await servers[0]!.ready
    for (let at = 0; at < CLIENTS; at += 20) {
      await Promise.all(Array.from({ length: Math.min(20, CLIENTS - at) }, (_, n) => startClient(at + n)))
    }
    await allSynced('synced after the start')
    // The leader registers the servers as it discovers them.
    for (let known = 0; known !== CLIENTS + 3; await new Promise((done) => setTimeout(done, POLL_MS))) {
      const { body } = await httpRequest(ports[0]!.http, 'GET', '/v1/catalog/nodes')
      known = (JSON.parse(body) as unknown[]).length
      assert.ok(known <= CLIENTS + 3, body)
    }
  })

  test('the clients resync after all servers restart without data', async () => {
    await Promise.all(servers.map((agent) => agent.stop()))
    for (const at of servers.keys()) rmSync(join(folder, `server-${at}`, 'raft'), { recursive: true })
    await startServers()
    await servers[0]!.ready
    await allSynced('synced after the servers came back')
  })
})
