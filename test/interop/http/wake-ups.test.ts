/**
 * Blocking queries wait through changes of other rows, wherever Consul's do by its recording, and return for a change
 * of their own. So do those through a client agent. Lists that clients use as a signal still wake with the same body.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { type AgentProcess, CONSUL, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { makeUntil, withinDeadline } from '../../support/until.ts'
import { consulOutcome } from '../harness/outcomes.ts'

const WAIT_MS = 60_000
const until = makeUntil(WAIT_MS)

const PATHS = [
  'catalog/nodes',
  'catalog/nodes?node-meta=rack:a',
  'catalog/services?node-meta=rack:a',
  'catalog/services?node-meta=rack:a&cached',
  'catalog/service/web',
  'catalog/service/absent',
  'catalog/connect/absent',
  'catalog/node/mine',
  'catalog/node/absent',
  'catalog/node-services/absent',
  'health/service/web',
  'health/service/absent',
  'health/service/absent?cached',
  'health/service/absent?near=mine',
  'health/connect/absent',
  'health/checks/web',
  'health/checks/absent',
  'health/node/mine',
  'health/state/warning',
  'session/node/mine',
  'config/service-defaults/web',
  'config/service-resolver',
  'discovery-chain/web',
  'connect/intentions/match?by=destination&name=web',
  'internal/ui/node/mine',
  'kv/absent',
  // These wake with the same body.
  'catalog/services',
  'catalog/services?node-meta=rack:b',
  'kv/other/?keys',
]

type Write = [path: string, body?: unknown]

function instance(Node: string, Service: string, Status: string, Port = 1): Write {
  const NodeMeta = { rack: Node === 'other' ? 'b' : 'a' }
  const service = { Service, Port, Connect: { Native: true } }
  const Check = { CheckID: Service, Name: Service, ServiceID: Service, Status }
  return ['catalog/register', { Node, Address: '10.0.0.1', NodeMeta, Service: service, Check }]
}

const session = (Node: string): Write => ['session/create', { Node, Checks: [], NodeChecks: [] }]
const defaults = (Name: string, Protocol: string): Write => ['config', { Kind: 'service-defaults', Name, Protocol }]
const intention = (Name: string, Action: string): Write => [
  'config',
  { Kind: 'service-intentions', Name, Sources: [{ Name: 'a', Action }] },
]

const SETUP = [
  instance('mine', 'web', 'passing'),
  instance('other', 'db', 'passing'),
  defaults('web', 'tcp'),
  intention('web', 'deny'),
  ['kv/other/a', 0] as Write,
]
const OTHER_CHANGES = [1, 2, 3].flatMap((round): Write[] => [
  instance('other', 'db', round % 2 ? 'critical' : 'passing', 1 + round),
  instance('other', 'brief', 'passing'),
  ['catalog/deregister', { Node: 'other', ServiceID: 'brief' }],
  session('other'),
  defaults('db', round % 2 ? 'http' : 'tcp'),
  intention('db', round % 2 ? 'allow' : 'deny'),
  ['kv/other/a', round],
])
const OWN_CHANGES: Write[] = [
  instance('absent', 'absent', 'passing'),
  instance('mine', 'web', 'warning', 2),
  session('mine'),
  defaults('web', 'http'),
  ['config', { Kind: 'service-resolver', Name: 'web', ConnectTimeout: '1s' }],
  intention('web', 'allow'),
  ['kv/absent', 1],
]

async function write(server: AgentProcess, writes: Write[], pauseMs = 0): Promise<void> {
  for (const [path, body] of writes) {
    const response = await server.http('PUT', `/v1/${path}`, JSON.stringify(body))
    assert.equal(response.status, 200, `${path}: ${response.body}`)
    // Gives a needless wake-up the time to happen before a needed one hides it.
    await new Promise((done) => setTimeout(done, pauseMs))
  }
}

/** After this, the agent changes its node no more. */
function synced(server: AgentProcess, node: string): Promise<void> {
  return until(`${node} has synced`, async () => {
    const bodies = [
      await server.http('GET', `/v1/catalog/node/${node}`),
      await server.http('GET', `/v1/health/node/${node}`),
    ]
    return bodies[0]!.body.includes('consul-network-segment') && bodies[1]!.body.includes('serfHealth')
  })
}

async function blockedQueries(server: AgentProcess): Promise<number> {
  const { body } = await server.http('GET', '/v1/agent/metrics?format=prometheus')
  return Number(/^consul_rpc_queries_blocking (\d+)/m.exec(body)?.[1] ?? 0)
}

/** @returns for each path, whether its first response had the same body as before */
async function watchAll(server: AgentProcess, reader: AgentProcess): Promise<Record<string, boolean>> {
  const responses: Promise<[string, boolean]>[] = []
  for (const path of PATHS) {
    const before = await blockedQueries(server)
    const first = await reader.http('GET', `/v1/${path}`)
    const blocking = `/v1/${path}${path.includes('?') ? '&' : '?'}index=${first.headers['x-consul-index']}`
    const response = withinDeadline(`${path} returns`, WAIT_MS, reader.http('GET', blocking))
    responses.push(response.then(({ body }) => [path, body === first.body]))
    // A stream is no blocking query, and the cache may have its own already.
    if (!/^health\/(service|connect)\/\w+$|cached/.test(path))
      await until(`${path} blocks`, async () => (await blockedQueries(server)) > before)
  }
  await write(server, OTHER_CHANGES, 10)
  await write(server, OWN_CHANGES)
  return Object.fromEntries(await Promise.all(responses))
}

/** @param clientCommand absent to read from the server */
async function scenario(command: string, clientCommand?: string): Promise<Record<string, boolean>> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-wake-ups-'))
  const common = [
    '-bind=127.0.0.1',
    '-log-level=err',
    '-hcl=ports { grpc_tls = -1 }',
    '-hcl=disable_coordinates = true',
  ]
  const metrics = '-hcl=telemetry { prometheus_retention_time = "1h" disable_hostname = true }'
  const gossip = '-hcl=gossip_lan { probe_interval = "5s" probe_timeout = "3s" }'
  const agents = [await startAgentProcess(['-dev', '-node=x', metrics, gossip, ...common], { command })]
  try {
    const server = agents[0]!
    if (clientCommand !== undefined) {
      const own = ['-node=client', `-data-dir=${folder}`, `-retry-join=127.0.0.1:${server.ports.serfLan}`]
      agents.push(await startAgentProcess([...own, ...common], { command: clientCommand }))
      await synced(server, 'client')
    }
    await synced(server, 'x')
    await write(server, SETUP)
    return await watchAll(server, agents.at(-1)!)
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  }
}

const SIGNALS = PATHS.slice(-3)

async function assertLikeConsul(ours: Record<string, boolean>): Promise<void> {
  const consuls = await consulOutcome('wake-ups', scenario)
  assert.deepEqual(Object.keys(consuls), PATHS)
  for (const path of SIGNALS) assert.ok(consuls[path], `Consul wakes ${path} with the same body`)
  assert.deepEqual(
    PATHS.filter((path) => ours[path]),
    SIGNALS,
  )
}

test('a server wakes only the queries whose result has changed', async () => {
  await assertLikeConsul(await scenario(CONSUL))
})

test('so does a client agent', async () => {
  await assertLikeConsul(await scenario(CONSUL, CONSUL))
})

test("so does Consul's client agent with our server", { skip: NO_CONSUL_1_16 }, async () => {
  await assertLikeConsul(await scenario(CONSUL, process.env.REAL_CONSUL_1_16))
})
