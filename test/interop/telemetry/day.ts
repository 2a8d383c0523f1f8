/**
 * One scripted day of a datacenter, for the tests of metrics, logs and dashboards. Three servers and a client agent of
 * either product run with ACLs and Prometheus telemetry, and get the same requests and the same faults.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { queryDns } from '../../support/dns-client.ts'
import {
  type AgentProcess,
  CONSUL,
  freePorts,
  type HttpResult,
  httpRequest,
  type Ports,
  startAgentProcess,
} from '../../support/process.ts'
import { makeUntil, type Until } from '../../support/until.ts'

/** The management token, which the agents use too. */
export const TOKEN = '0da70000-0000-4000-8000-000000000001'
const UNKNOWN_TOKEN = '0da70000-0000-4000-8000-000000000002'
const WAIT_MS = 90_000
/** How often the traffic repeats each request. */
const ROUNDS = 10
/** With the default threshold of 200 ms, a stall of the machine makes a server unhealthy. */
const AUTOPILOT = { cleanup_dead_servers: false, last_contact_threshold: '10s' }

export type Product = 'proconsul' | 'consul'

export interface DayAgent {
  readonly name: string
  readonly server: boolean
  /** On 127.0.0.1. They stay the same across restarts. */
  readonly ports: Ports
  /** The `host:port` of its HTTP API. */
  readonly address: string
  readonly up: boolean
  readonly starts: number
  /** The output of all its processes so far. */
  logLines(): string[]
  /** @param token defaults to the management token */
  http(method: string, path: string, body?: string | Uint8Array, token?: string): Promise<HttpResult>
  start(): Promise<void>
  /** Sends SIGKILL. */
  kill(): Promise<void>
}

export interface Day {
  /** The servers, and then the client agent. */
  readonly agents: readonly DayAgent[]
  readonly servers: readonly DayAgent[]
  readonly client: DayAgent
  /** Undefined while the quorum is lost. */
  leader: DayAgent | undefined
  readonly until: Until
}

export interface DayOptions {
  /** Merged into the configuration of every agent. */
  config?: Record<string, unknown>
  /** Called after each phase. The day goes on when it resolves. */
  afterPhase(phase: Phase, day: Day): Promise<void> | void
}

const SCRIPT = {
  start: startAll,
  traffic,
  refusals,
  /** The leader is killed, and stays down. */
  'new-leader': async (day: Day) => {
    await day.leader!.kill()
    await awaitLeader(day)
  },
  'server-back': startAll,
  /** Both followers are killed, and the former leader has lost an election. */
  'lost-quorum': loseQuorum,
  'quorum-back': startAll,
  restore,
}

export type Phase = keyof typeof SCRIPT
export const PHASES = Object.keys(SCRIPT) as Phase[]

/** Runs the day, and stops the agents. Consul is the binary that `REAL_CONSUL_1_16` names. */
export async function runDay(product: Product, { config = {}, afterPhase }: DayOptions): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-day-'))
  const ports = [await freePorts(), await freePorts(), await freePorts(), await freePorts()]
  const agents = ['s1', 's2', 's3', 'c1'].map((name, n) => {
    const server = name !== 'c1'
    const settings = {
      data_dir: join(folder, name),
      node_name: name,
      bind_addr: '127.0.0.1',
      retry_join: ports.slice(0, 3).map(({ serfLan }) => `127.0.0.1:${serfLan}`),
      retry_interval: '1s',
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: TOKEN, agent: TOKEN } },
      telemetry: { prometheus_retention_time: '1h', disable_hostname: true },
      ...(server && { server, bootstrap_expect: 3, autopilot: AUTOPILOT }),
    }
    const args = [settings, config].map((each) => `-hcl=${JSON.stringify(each)}`)
    return makeAgent(product === 'consul' ? process.env.REAL_CONSUL_1_16! : CONSUL, name, server, ports[n]!, args)
  })
  const tails = () => agents.map((agent) => `${agent.name}:\n${agent.logLines().slice(-20).join('\n')}`).join('\n')
  const until = makeUntil(WAIT_MS, tails)
  const day: Day = { agents, servers: agents.slice(0, 3), client: agents[3]!, leader: undefined, until }
  try {
    for (const phase of PHASES) {
      await SCRIPT[phase](day)
      await afterPhase(phase, day)
    }
  } finally {
    await Promise.all(agents.map((agent) => agent.kill()))
    rmSync(folder, { recursive: true, force: true })
  }
}

function makeAgent(command: string, name: string, server: boolean, ports: Ports, args: string[]): DayAgent {
  const processes: AgentProcess[] = []
  let up = false
  return {
    name,
    server,
    ports,
    address: `127.0.0.1:${ports.http}`,
    get up() {
      return up
    },
    get starts() {
      return processes.length
    },
    logLines: () => processes.flatMap((each) => each.output().split('\n')).filter((line) => line !== ''),
    http: (method, path, body, token = TOKEN) =>
      httpRequest(ports.http, method, path, body, { 'X-Consul-Token': token }),
    async start() {
      processes.push(await startAgentProcess(args, { command, ports, wait: false }))
      up = true
    },
    async kill() {
      up = false
      await processes.at(-1)?.kill('SIGKILL')
    },
  }
}

/** Sends a request that must get this status, and returns the body. */
async function expect(status: number, ...[agent, ...request]: [DayAgent, ...Parameters<DayAgent['http']>]) {
  const response = await agent.http(...request)
  assert.equal(response.status, status, `${request[0]} ${request[1]} at ${agent.name}: ${response.body}`)
  return response.body
}

const read = async (agent: DayAgent, path: string) => JSON.parse(await expect(200, agent, 'GET', path))

/** Starts the agents that are down, and waits until all are healthy members, and all servers are voters. */
async function startAll(day: Day): Promise<void> {
  for (const agent of day.agents) if (!agent.up) await agent.start()
  await awaitLeader(day)
  await day.until('three healthy voters', async () => {
    const { Healthy, FailureTolerance } = await read(day.leader!, '/v1/operator/autopilot/health')
    return Healthy && FailureTolerance === 1
  })
  for (const agent of day.agents)
    await day.until(`${agent.name} sees four healthy nodes`, async () => {
      const members: { Status: number }[] = await read(agent, '/v1/agent/members')
      const checks: { CheckID: string }[] = await read(agent, '/v1/health/state/passing')
      const alive = [members.filter(({ Status }) => Status === 1), checks.filter((c) => c.CheckID === 'serfHealth')]
      return alive.every(({ length }) => length === day.agents.length)
    })
}

/** Waits until the running servers name one of them as the leader, and it takes a write. */
async function awaitLeader(day: Day): Promise<void> {
  await day.until('a leader', async () => {
    const running = day.servers.filter(({ up }) => up)
    const named = await Promise.all(running.map((server) => read(server, '/v1/status/leader')))
    day.leader = running.find(({ ports }) => named.every((address) => address === `127.0.0.1:${ports.server}`))
    return day.leader !== undefined && (await day.leader.http('PUT', '/v1/kv/leader', day.leader.name)).status === 200
  })
}

/** Leaves the service `web` passing and `db` critical, one session with a lock, and one user event. */
async function traffic({ agents, client, until }: Day): Promise<void> {
  const put = (path: string, body: unknown) => expect(200, client, 'PUT', path, JSON.stringify(body))
  await put('/v1/acl/policy', {
    Name: 'dns',
    Rules: 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }',
  })
  await put('/v1/acl/token/00000000-0000-0000-0000-000000000002', { Policies: [{ Name: 'dns' }] })
  for (const [Name, Status] of Object.entries({ web: 'passing', db: 'critical' }))
    await put('/v1/agent/service/register', { Name, Port: 80, Check: { TTL: '1h', Status } })
  await until('the services are in the catalog', async () => 'db' in (await read(client, '/v1/catalog/services')))
  await put('/v1/config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
  const { ID } = JSON.parse(await put('/v1/session/create', { TTL: '1h' }))
  await put(`/v1/kv/lock?acquire=${ID}`, 'held')
  await put('/v1/event/fire/deploy', 'v2')
  for (const agent of agents)
    for (let round = 0; round < ROUNDS; round++) {
      const key = `${agent.name}/${round}`
      await expect(200, agent, 'PUT', `/v1/kv/${key}`, 'value')
      await expect(200, agent, 'PUT', '/v1/txn', JSON.stringify([{ KV: { Verb: 'set', Key: key, Value: 'dg==' } }]))
      await expect(200, agent, 'PUT', `/v1/session/renew/${ID}`)
      for (const path of [`kv/${key}`, `kv/${key}?consistent`, 'kv/lock?stale', 'catalog/nodes', 'health/service/web'])
        await read(agent, `/v1/${path}`)
      await queryDns(agent.ports.dns, 'web.service.consul')
    }
}

/** Requests that are denied or invalid, at every agent. */
async function refusals({ agents }: Day): Promise<void> {
  for (const agent of agents)
    for (let round = 0; round < ROUNDS; round++) {
      await expect(403, agent, 'PUT', '/v1/kv/denied', 'value', '')
      await expect(403, agent, 'GET', '/v1/kv/lock', undefined, '')
      await expect(403, agent, 'GET', '/v1/kv/lock', undefined, UNKNOWN_TOKEN)
      await expect(403, agent, 'PUT', '/v1/catalog/register', '{"Node":"n","Address":"10.0.0.1"}', '')
      await expect(404, agent, 'GET', '/v1/kv/missing')
      await expect(500, agent, 'PUT', '/v1/session/create', '{"Node":"missing"}')
      await expect(500, agent, 'GET', '/v1/catalog/nodes?dc=missing')
    }
}

async function loseQuorum(day: Day): Promise<void> {
  const survivor = day.leader!
  const elections = () => survivor.logLines().filter((line) => /reached, (re)?starting election/.test(line)).length
  const electionsBefore = elections()
  await Promise.all(day.servers.filter((server) => server !== survivor).map((server) => server.kill()))
  day.leader = undefined
  await day.until('the leader steps down', async () => (await read(survivor, '/v1/status/leader')) === '')
  // Each is held for `rpc_hold_timeout`.
  await Promise.all([survivor, day.client].map((agent) => expect(500, agent, 'PUT', '/v1/kv/lost', 'value')))
  await day.until('a second election', async () => elections() >= electionsBefore + 2)
}

async function restore(day: Day): Promise<void> {
  const { ports } = day.leader!
  const saved = await httpRequest(ports.http, 'GET', '/v1/snapshot', undefined, { 'X-Consul-Token': TOKEN }, 'latin1')
  await expect(200, day.leader!, 'PUT', '/v1/kv/after-snapshot', 'value')
  await expect(200, day.leader!, 'PUT', '/v1/snapshot', Buffer.from(saved.body, 'latin1'))
  for (const server of day.servers)
    await day.until(
      `${server.name} has restored`,
      async () => (await server.http('GET', '/v1/kv/after-snapshot?stale')).status === 404,
    )
  await startAll(day)
}
