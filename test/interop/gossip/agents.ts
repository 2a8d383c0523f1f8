/**
 * Starts Proconsul and Consul agents for gossip tests. Each is a process with its own loopback address and the same
 * ports, and is polled over HTTP.
 */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CONSUL, launchAgent } from '../../support/launch.ts'
import { portFlags } from '../../support/ports.ts'
import { realConsul } from '../../support/real-consul.ts'

export const REAL = realConsul()
const PORTS = { http: 26_000, dns: 26_001, server: 26_002, serfLan: 26_003 }
const WAN_PORT = 26_004
/**
 * Long enough for several push/pull rounds (every 30 s), which repair missed gossip. The first peer may have missed it
 * too.
 */
const WAIT_MS = 120_000
const POLL_MS = 25
/** Dev mode declares a member failed after a third of a second, in both pools, which is too short on a busy machine. */
const SLOW_GOSSIP = ['lan', 'wan'].map(
  (pool) => `-hcl=gossip_${pool} { probe_interval = "300ms" probe_timeout = "300ms" suspicion_mult = 12 }`,
)
export const KEY = 'MDEyMzQ1Njc4OWFiY2RlZg=='

export interface Member {
  Name: string
  Addr: string
  Port: number
  Status: number
  Tags: Record<string, string>
}

export interface TestAgent {
  name: string
  host: string
  /** Data directory; "" in dev mode. */
  folder: string
  /** The LAN join address. */
  lan: string
  output(): string
  /** Resolves with the exit code when the process exits. */
  exited(): Promise<number | null>
  kill(signal: NodeJS.Signals): Promise<void>
  get<T>(path: string): Promise<T>
  request(method: string, path: string, body?: string): Promise<{ status: number; body: string }>
  put(path: string, body?: string): Promise<{ status: number; body: string }>
  members(): Promise<Record<string, string>>
}

const STATUS = ['none', 'alive', 'leaving', 'left', 'failed']
const started: TestAgent[] = []
const folders = new Set<string>()
/** A random subnet, so that concurrent test processes do not collide. */
const NETWORK = `127.${randomInt(20, 250)}.${randomInt(1, 250)}`
let nextHost = 1

export type Kind = 'ours' | 'real' | 'ours-client' | 'real-client' | 'ours-durable' | 'real-durable'

export interface StartOptions {
  /** A killed agent to restart with the same address, ports and data directory. */
  restart?: TestAgent
  /** Do not wait for startup, because the agent may exit before it is polled. */
  noWait?: boolean
}

/** @param kind the implementation, and whether it is a dev-mode server, a client, or a server with a data directory */
export async function start(
  kind: Kind,
  name: string,
  extra: string[] = [],
  { restart, noWait = false }: StartOptions = {},
): Promise<TestAgent> {
  const host = restart?.host ?? `${NETWORK}.${nextHost++}`
  const dev = kind === 'ours' || kind === 'real'
  const folder = dev ? '' : (restart?.folder ?? mkdtempSync(join(tmpdir(), 'proconsul-gossip-')))
  // Bootstrapped servers do not add each other as Raft peers, so each keeps leading its own cluster.
  const server = [`-serf-wan-port=${WAN_PORT}`, '-bootstrap', ...(dev ? ['-dev', '-grpc-port=-1'] : ['-server'])]
  const args = [
    ...(kind.endsWith('-client') ? [] : server),
    ...(dev ? [] : [`-data-dir=${folder}`]),
    `-node=${name}`,
    `-bind=${host}`,
    `-client=${host}`,
    ...portFlags(PORTS),
    '-log-level=debug',
    ...(kind.startsWith('ours') ? ['-grpc-tls-port=-1'] : []),
    ...(dev ? SLOW_GOSSIP : []),
    ...extra,
  ]
  const { child, output, exited, kill } = launchAgent(kind.startsWith('ours') ? CONSUL : REAL!, args)
  if (folder !== '') folders.add(folder)
  const ask = (method: string, path: string, body?: string) =>
    new Promise<{ status: number; body: string }>((done, fail) => {
      const headers = { 'Content-Length': Buffer.byteLength(body ?? '') }
      const call = request({ host, port: PORTS.http, method, path, headers, agent: false }, (response) => {
        let text = ''
        response.on('data', (data) => {
          text += data
        })
        response.on('end', () => done({ status: response.statusCode!, body: text }))
      })
      call.on('error', fail)
      call.end(body)
    })
  const agent: TestAgent = {
    name,
    host,
    folder,
    lan: `${host}:${PORTS.serfLan}`,
    output,
    exited: () => exited.then(() => child.exitCode),
    kill: async (signal) => void (await kill(signal)),
    get: async (path) => JSON.parse((await ask('GET', path)).body),
    request: ask,
    put: (path, body) => ask('PUT', path, body),
    async members() {
      const members: Member[] = await this.get('/v1/agent/members')
      return Object.fromEntries(members.map(({ Name, Status }) => [Name, STATUS[Status] ?? String(Status)]))
    },
  }
  started.push(agent)
  if (noWait) return agent
  await eventually(`${name} to come up`, async () => 'alive' === (await agent.members())[name])
  // HTTP is served earlier, but until then a signal aborts the start instead of causing a graceful leave.
  await eventually(`${name} to finish its start`, async () => output().includes('Consul agent running!'))
  return agent
}

/** Polls until the condition is true. Fails after two minutes, with the agents' output. */
export async function eventually(what: string, condition: () => Promise<boolean>): Promise<void> {
  const until = Date.now() + WAIT_MS
  for (;;) {
    if (await condition().catch(() => false)) return
    if (Date.now() > until) {
      const outputs = started.map(({ name, output }) => `--- ${name}\n${output().slice(-3000)}`)
      assert.fail(`timed out waiting for ${what}\n${outputs.join('\n')}`)
    }
    await new Promise((done) => setTimeout(done, POLL_MS))
  }
}

/** Waits for a log line, which may arrive later than the HTTP responses. */
export async function waitForLog(agent: TestAgent, pattern: RegExp): Promise<void> {
  await eventually(`${agent.name} to log ${pattern}`, async () => pattern.test(agent.output()))
}

export async function allSee(agents: TestAgent[], expected: Record<string, string>): Promise<void> {
  for (const agent of agents) {
    await eventually(`${agent.name} to see ${JSON.stringify(expected)}`, async () => {
      const found = await agent.members()
      return Object.entries(expected).every(([name, status]) => found[name] === status)
    })
  }
}

export interface UserEvent {
  Name: string
  Payload: string | null
}

export async function waitForEvent(agent: TestAgent, name: string, payload: string): Promise<void> {
  await eventually(`${agent.name} to hear ${name}`, async () => {
    const events = await agent.get<UserEvent[]>(`/v1/event/list?name=${name}`)
    return events.some(({ Payload }) => Payload === Buffer.from(payload).toString('base64'))
  })
}

export async function stopAll(): Promise<void> {
  await Promise.all(started.splice(0).map((agent) => agent.kill('SIGKILL')))
  for (const folder of folders) rmSync(folder, { recursive: true, force: true })
  folders.clear()
}
