/** Instance selection on a secured server with a read worker, and on a client agent in another zone. */

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { type Consul, connect } from '../../../src/api/index.ts'
import type { Agent } from '../../../src/index.ts'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { startAgent } from '../../support/checked-agent.ts'
import { queryDns } from '../../support/dns-client.ts'
import { freePorts } from '../../support/process.ts'
import { MANAGEMENT, PATIENT_GOSSIP } from '../../support/secured.ts'
import { NO_READ_WORKERS } from '../../support/system-features.ts'
import { makeUntil } from '../../support/until.ts'

const until = makeUntil(60_000)
const folder = mkdtempSync(join(tmpdir(), 'proconsul-selection-'))
const DNS_TOKEN = '22222222-2222-2222-2222-222222222222'
const WEB = { prefer: 'zone', min_healthy: 2, weighted: true, fail_open: true, strict_tags: ['primary'] }
/** Instance `i` has the address 10.0.0.`i`. */
const LOCALITIES = ['east/a', 'east/a', 'east/b', 'east/b', 'west/a']

const agents: { agent: Agent; config: Record<string, unknown> }[] = []
let consul: Consul

after(async () => {
  await Promise.all(agents.map(({ agent }) => agent.stop()))
  rmSync(folder, { recursive: true, force: true })
})

before(async () => {
  const ca = await makeTestCa()
  const { cert, key } = await ca.issue(serverNames())
  const files = writeAll(folder, { ca: ca.cert, cert, key })
  const defaults = { ca_file: files.ca, cert_file: files.cert, key_file: files.key }
  const retry_join: string[] = []
  for (const server of [true, false]) {
    const { http, dns, server: rpc, serfLan } = await freePorts()
    const node_name = server ? 'server' : 'client'
    const config = {
      ...PATIENT_GOSSIP,
      node_name,
      server,
      bootstrap: server,
      data_dir: join(folder, node_name),
      bind_addr: '127.0.0.1',
      retry_join: [...retry_join],
      ports: { http, dns, server: rpc, serf_lan: serfLan, serf_wan: -1, grpc_tls: -1 },
      performance: { rpc_hold_timeout: '30s' },
      acl: {
        enabled: true,
        default_policy: 'deny',
        tokens: { initial_management: MANAGEMENT, agent: MANAGEMENT, dns: DNS_TOKEN },
      },
      tls: { defaults: { ...defaults, verify_incoming: true, verify_outgoing: true } },
      locality: { region: 'east', zone: server ? 'b' : 'a' },
      dns_config: { udp_answer_limit: 8 },
      proconsul: { instance_selection: { 'we*': WEB }, read_workers: { min: 1, max: 1 } },
    }
    const agent = await startAgent({ config, log: () => {} })
    agents.push({ agent, config })
    retry_join.push(`127.0.0.1:${serfLan}`)
    consul = connect({ address: agent.http, token: MANAGEMENT })
    await until(`${node_name} is registered`, async () => (await consul.catalog.node(node_name)).value !== null)
  }
  await consul.acl.tokens.create({ SecretID: DNS_TOKEN, TemplatedPolicies: [{ TemplateName: 'builtin/dns' }] })
  await consul.query.create({ Name: 'q', Service: { Service: 'web' } })
  if (NO_READ_WORKERS) return
  await until('the read worker serves', async () => {
    const { Gauges } = await connect({ address: agents[0]!.agent.http, token: MANAGEMENT }).agent.metrics()
    return Gauges.some(({ Name, Value }) => Name.endsWith('workers.serving') && Value === 1)
  })
})

/** Registers an external node. */
async function register(i: number, Status: string, at = LOCALITIES[i]!): Promise<void> {
  const [Region, Zone] = at.split('/') as [string, string]
  await consul.catalog.register({
    Node: `n${i}`,
    Address: `10.0.0.${i}`,
    Locality: { Region, Zone },
    Service: { Service: 'web', Tags: ['primary'], Weights: { Passing: 1, Warning: 0 } },
    Check: { Name: 'alive', ServiceID: 'web', Status },
  })
}

async function setStatuses(...statuses: string[]): Promise<void> {
  for (const i of LOCALITIES.keys()) await register(i, statuses[i] ?? 'passing')
}

/** The sorted addresses by service name, by prepared query over DNS, and by prepared query over HTTP. */
async function lookUp(agent: Agent): Promise<string[][]> {
  const byDns = async (name: string) =>
    (await queryDns(agent.dns!.port, name)).answers!.map((record) => (record.type === 'A' ? record.data : ''))
  const result = await connect({ address: agent.http, token: DNS_TOKEN }).query.execute('q')
  const found = [await byDns('web.service.consul'), await byDns('q.query.consul')]
  return [...found, result!.Nodes.map(({ Node }) => Node.Address)].map((addresses) => addresses.sort())
}

async function expect(onServer: number[], onClient: number[]): Promise<void> {
  for (const [i, instances] of [onServer, onClient].entries()) {
    const addresses = instances.map((instance) => `10.0.0.${instance}`)
    const expected = [addresses, addresses, addresses]
    const { agent } = agents[i]!
    // A second lookup could reach a worker or a cache that is further behind.
    let found: unknown
    await until('the answers change', async () => {
      found = await lookUp(agent).catch((error) => error)
      return isDeepStrictEqual(found, expected)
    }).catch(() => assert.deepEqual(found, expected))
  }
}

test('each agent answers from its own zone, then its region, then everywhere, and then fails open', async () => {
  await setStatuses()
  await expect([2, 3], [0, 1])
  await register(4, 'passing', 'east/a')
  await expect([2, 3], [0, 1, 4])
  await setStatuses('warning')
  await expect([2, 3], [1, 2, 3])
  await setStatuses('critical', 'critical', 'critical')
  await expect([3, 4], [3, 4])
  await setStatuses(...LOCALITIES.map(() => 'critical'))
  await expect([0, 1, 2, 3, 4], [0, 1, 2, 3, 4])
})

test('a strict tag does not fail open, while the service does', async () => {
  await consul.query.create({ Name: 'q-primary', Service: { Service: 'web', Tags: ['primary'] } })
  await setStatuses(...LOCALITIES.map(() => 'critical'))
  await expect([0, 1, 2, 3, 4], [0, 1, 2, 3, 4])
  for (const { agent } of agents) {
    for (const name of ['primary.web.service.consul', 'q-primary.query.consul'])
      assert.deepEqual((await queryDns(agent.dns!.port, name)).answers, [], name)
    assert.deepEqual((await connect({ address: agent.http, token: DNS_TOKEN }).query.execute('q-primary'))?.Nodes, [])
  }
})

test('a reload changes the settings, also with the agent cache, and removes them', async () => {
  const reload = async (instance_selection: object, use_cache: boolean) => {
    for (const { agent, config } of agents) {
      config.proconsul = { ...(config.proconsul as object), instance_selection }
      config.dns_config = { udp_answer_limit: 8, use_cache }
      await agent.reload()
    }
  }
  await setStatuses()
  await expect([2, 3], [0, 1])
  await reload({ web: { prefer: 'region' } }, true)
  await expect([0, 1, 2, 3], [0, 1, 2, 3])
  await reload({}, true)
  await expect([0, 1, 2, 3, 4], [0, 1, 2, 3, 4])
})
