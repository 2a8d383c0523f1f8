/**
 * Runs a cluster of Proconsul and Consul server processes in any mix. Each has its own address and a data directory
 * that survives restarts, so it can be killed, paused, partitioned and restarted. Also provides clients that record
 * histories for the checkers in src/sim.
 */
import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { performance } from 'node:perf_hooks'
import type { Action, History, OperationResult, Value } from '../../src/sim/history.ts'
import { type CheckedProcess, launchTestAgent } from './checked-process.ts'
import { firstElections, sendTimeoutNow } from './elections.ts'
import type { Launched } from './launch.ts'
import type { LeakOptions } from './leaks.ts'
import { portFlags } from './ports.ts'
import { CONSUL, realConsul } from './process.ts'
import { isFrozen } from './sockets.ts'
import { pollPauseMs } from './until.ts'

export type Kind = 'ours' | 'real'

export interface Reply {
  status: number
  index: number
  /** Since the server that responded heard from the leader; 0 at the leader. */
  lastContactMs: number
  body: string
}

export interface QuorumServer {
  readonly name: string
  readonly kind: Kind
  readonly host: string
  readonly up: boolean
  /** How often it has been started. */
  readonly starts: number
  start(): void
  signal(signal: NodeJS.Signals): void
  /** Sends SIGSTOP and waits until the process has stopped. Needs Linux's /proc. */
  freeze(): Promise<void>
  /** Sends SIGKILL and waits for the process to exit. */
  kill(): Promise<void>
  /** Closes the harness's own connections, and applies the checks of leaks.ts. */
  checkLeaks(): Promise<void>
  leave(): Promise<void>
  ask(method: string, path: string, body?: string, timeoutMs?: number): Promise<Reply>
  output(): string
}

export interface Quorum {
  servers: QuorumServer[]
  /** The client agents. */
  clients: QuorumServer[]
  /** Starts a client agent of Proconsul, and waits until it can write. Needs the default network. */
  startClient(): Promise<QuorumServer>
  /** Adds a server that joins the others. */
  add(kind: Kind, name: string): QuorumServer
  /** Waits until all running servers agree on a leader, and returns it. */
  leader(): Promise<QuorumServer>
  /** Makes a server of this kind the leader, unless one is, and returns it. */
  elect(kind: Kind): Promise<QuorumServer>
  until(what: string, condition: () => Promise<boolean> | boolean, timeoutMs?: number): Promise<void>
  stop(): Promise<void>
}

export interface QuorumOptions extends LeakOptions {
  /** The first three octets of the servers' addresses. Defaults to a loopback network. */
  network?: string
  /** Wraps the command, e.g. to run it in a network namespace. */
  within?(host: string, command: string, args: string[]): { command: string; args: string[] }
  /** Consul's binary; defaults to `realConsul()`. */
  real?: string | undefined
  /** Overrides top-level keys of DEFAULTS. */
  settings?: Record<string, unknown>
  /** HCL for Proconsul's servers only, since Consul rejects the block `proconsul`. */
  serverConfig?: string
}

/**
 * Dead server cleanup is off by default. It would shrink the cluster to two voters, even for a while after the third
 * returns, and the next partition would then leave no quorum.
 */
const DEFAULTS = {
  /** Otherwise Consul would contact HashiCorp to check for updates. */
  disable_update_check: true,
  autopilot: { cleanup_dead_servers: false },
}

const PORTS = { http: 24_000, dns: 24_001, server: 24_002, serfLan: 24_003, serfWan: 24_004 }
export const HTTP_PORT = PORTS.http
export const SERVER_PORT = PORTS.server
export const LAN_PORT = PORTS.serfLan
const WAIT_MS = 120_000
const POLL_MS = 20
/** Request timeout, far above any normal response time. Requests that time out are retried. */
export const RESPONSE_TIMEOUT_MS = 5_000
const EXPECTED = 3
const OUTPUT_CHARS_MAX = 200_000
/** The last octet of the first client agent's address. */
const CLIENTS_FROM = 101

/** @param kinds the kinds of the three initial servers */
export async function startQuorum(kinds: Kind[], options: QuorumOptions = {}): Promise<Quorum> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-quorum-'))
  const settings = join(folder, 'settings.json')
  writeFileSync(settings, JSON.stringify({ ...DEFAULTS, ...options.settings }))
  const network = options.network ?? `127.${randomInt(20, 250)}.${randomInt(1, 250)}`
  const servers: QuorumServer[] = []
  const clients: QuorumServer[] = []

  function makeAgent(kind: Kind, name: string, host: string, flags: string[]): QuorumServer {
    const args = [
      ...flags,
      `-data-dir=${join(folder, name)}`,
      `-config-file=${settings}`,
      `-node=${name}`,
      `-bind=${host}`,
      `-client=${host}`,
      ...portFlags(PORTS),
      '-grpc-port=-1',
      '-retry-interval=1s',
      ...Array.from(
        { length: Math.max(EXPECTED, servers.length) },
        (_, n) => `-retry-join=${network}.${n + 1}:${PORTS.serfLan}`,
      ),
    ]
    const binary = kind === 'ours' ? CONSUL : (options.real ?? realConsul()!)
    return makeServer(kind, name, host, () =>
      launchTestAgent(binary, args, {
        checked: kind === 'ours',
        provokes: options.provokes,
        within: options.within?.bind(options, host),
        outputCharsMax: OUTPUT_CHARS_MAX,
      }),
    )
  }

  function add(kind: Kind, name: string): QuorumServer {
    const server = makeAgent(kind, name, `${network}.${servers.length + 1}`, [
      '-server',
      ...(servers.length < EXPECTED ? [`-bootstrap-expect=${EXPECTED}`] : []),
      ...(kind === 'ours' && options.serverConfig !== undefined ? [`-hcl=${options.serverConfig}`] : []),
    ])
    servers.push(server)
    return server
  }

  async function until(what: string, condition: () => Promise<boolean> | boolean, timeoutMs = WAIT_MS): Promise<void> {
    const startedAt = performance.now()
    for (;;) {
      try {
        if (await condition()) return
      } catch {
        // Retry.
      }
      const waitedMs = performance.now() - startedAt
      if (waitedMs > timeoutMs) {
        const tails = [...servers, ...clients].map((server) => `${server.name}:\n${server.output().slice(-3000)}`)
        throw new Error(`timed out waiting for: ${what}\n${tails.join('\n')}`)
      }
      await new Promise((done) => setTimeout(done, pollPauseMs(waitedMs, POLL_MS)))
    }
  }

  const raftOf = ({ host }: QuorumServer) => ({ host, port: PORTS.server, settings: options.settings })
  const quorum: Quorum = {
    servers,
    clients,
    add,
    until,
    async startClient() {
      const client = makeAgent('ours', `agent-${clients.length + 1}`, `${network}.${CLIENTS_FROM + clients.length}`, [])
      clients.push(client)
      client.start()
      await until(`${client.name} takes writes`, () => takesWrite(client))
      return client
    },
    async leader() {
      let found: QuorumServer | undefined
      await until('all name one leader', async () => {
        const up = servers.filter((server) => server.up)
        const named = await Promise.all(
          up.map((server) => server.ask('GET', '/v1/status/leader', undefined, RESPONSE_TIMEOUT_MS)),
        )
        const [first] = named
        found = servers.find(({ host }) => JSON.parse(first!.body) === `${host}:${PORTS.server}`)
        return found?.up === true && named.every(({ body }) => body === first!.body)
      })
      return found!
    },
    async elect(kind) {
      await until(`a server of the kind ${kind} leads`, async () => {
        if ((await quorum.leader()).kind === kind) return true
        await sendTimeoutNow(raftOf(servers.find((server) => server.up && server.kind === kind)!))
        return false
      })
      return quorum.leader()
    },
    async stop() {
      // Client agents go first: their RPCs and streams would look like leaks on the servers.
      await Promise.all(clients.map((client) => client.checkLeaks().then(client.kill)))
      await Promise.all(servers.map((server) => server.checkLeaks()))
      await Promise.all(servers.map((server) => server.kill()))
      rmSync(folder, { recursive: true, force: true })
    },
  }
  for (const [n, kind] of kinds.entries()) add(kind, `${kind}-${n + 1}`).start()
  const startElection = firstElections()
  try {
    await Promise.all(
      servers.map((server) =>
        startElection({ ...raftOf(server), isRunning: () => server.up, get: (path) => server.ask('GET', path) }),
      ),
    )
    await until('the cluster takes writes at each server', async () =>
      (await Promise.all(servers.map(takesWrite))).every(Boolean),
    )
    return quorum
  } catch (error) {
    await quorum.stop()
    throw error
  }
}

async function takesWrite(agent: QuorumServer): Promise<boolean> {
  const { body } = await agent.ask('PUT', `/v1/kv/started/${agent.name}`, 'yes', RESPONSE_TIMEOUT_MS)
  return body.trim() === 'true'
}

function makeServer(kind: Kind, name: string, host: string, launch: () => CheckedProcess): QuorumServer {
  let latest: CheckedProcess | undefined
  /** The latest process, until it exits. */
  let running: Launched | undefined
  let earlierOutput = ''
  let starts = 0
  let agent = new Agent({ keepAlive: true })
  const output = () => (earlierOutput + (latest?.launched.output() ?? '')).slice(-OUTPUT_CHARS_MAX)
  return {
    name,
    kind,
    host,
    get up() {
      return running !== undefined
    },
    get starts() {
      return starts
    },
    start() {
      starts++
      earlierOutput = output()
      latest = launch()
      const { launched } = latest
      running = launched
      launched.child.once('close', () => {
        if (running === launched) running = undefined
      })
    },
    signal: (signal) => void running?.child.kill(signal),
    async freeze() {
      running?.child.kill('SIGSTOP')
      while (running !== undefined && !isFrozen(running.child.pid!)) await new Promise((done) => setTimeout(done, 1))
    },
    async kill() {
      await running?.kill()
      agent.destroy()
      agent = new Agent({ keepAlive: true })
    },
    async checkLeaks() {
      agent.destroy()
      await latest?.checkLeaks()
    },
    async leave() {
      // The response may be lost if the server closes the connection first.
      await this.ask('PUT', '/v1/agent/leave', undefined, 30_000).catch(() => {})
      await running?.exited
    },
    ask: (method, path, body, timeoutMs = 10_000) =>
      new Promise((done, fail) => {
        const call = request({ host, port: PORTS.http, method, path, agent }, (response) => {
          let text = ''
          response.setEncoding('utf8')
          response.on('data', (data) => {
            text += data
          })
          response.on('error', fail)
          response.on('end', () => {
            clearTimeout(timer)
            const header = (name: string) => Number(response.headers[`x-consul-${name}`] ?? 0)
            done({
              status: response.statusCode!,
              index: header('index'),
              lastContactMs: header('lastcontact'),
              body: text,
            })
          })
        })
        const timer = setTimeout(() => call.destroy(new Error('timeout')), timeoutMs)
        call.on('error', (error) => {
          clearTimeout(timer)
          fail(error)
        })
        call.on('close', () => fail(new Error('the connection was closed')))
        call.end(body)
      }),
    output,
  }
}

interface Read {
  value: Value
  session: string
  index: number
}

/** Request timeout, after which a client tries another server. */
export const CLIENT_TIMEOUT_MS = 1500
const KEY_LIFE_MS = 1000
const KEYS = 3
/** Mean think time between requests, which keeps histories short enough to check and limits CPU load. */
const THINK_MS = 8

/** One of the few keys that all clients use at the moment. Keys are replaced so that their histories stay short. */
export function activeKey(prefix: string): string {
  return `${prefix}/${Math.floor(performance.now() / KEY_LIFE_MS)}.${randomInt(KEYS)}`
}

/** Decodes the response to a KV get, with status 200 or 404. */
export function readOf({ status, body }: Reply): Read {
  if (status === 404) return { value: null, session: '', index: 0 }
  const [row] = JSON.parse(body) as [{ Value: string | null; Session?: string; ModifyIndex: number }]
  return {
    value: Buffer.from(row.Value ?? '', 'base64').toString(),
    session: row.Session ?? '',
    index: row.ModifyIndex,
  }
}

export interface ClientOptions {
  name: string
  history: History
  /** Key prefix, which separates histories of the same cluster. */
  keys: string
  /** Chooses the server for the next request. */
  pick(): QuorumServer
  /** Uses `?consistent` for all reads, because Consul's lease reads can be stale. */
  onlyConsistent?: boolean
}

/** A client of several servers that records its operations in a history. */
export class HistoryClient {
  stopped = false
  /** Keys whose write was acknowledged. */
  readonly acknowledged: string[] = []
  private readonly options: ClientOptions
  private readonly seen = new Map<string, Read>()
  private session = ''
  private values = 0

  constructor(options: ClientOptions) {
    this.options = options
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      if (this.session === '' && this.values % 20 === 0) await this.openSession()
      await this.step()
      await new Promise((done) => setTimeout(done, Math.random() * 2 * THINK_MS))
    }
  }

  async readAll(keys: Iterable<string>): Promise<void> {
    for (const key of keys) while (!(await this.read(key, '?consistent'))) {}
  }

  private async step(): Promise<void> {
    const { keys, onlyConsistent } = this.options
    const key = activeKey(keys)
    const plainRead = onlyConsistent ? '?consistent' : ''
    const draw = Math.random()
    if (draw < 0.15) await this.acknowledge()
    else if (draw < 0.35) await this.write(key, '', { kind: 'put', value: this.fresh() })
    else if (draw < 0.6) await this.read(key, plainRead)
    else if (draw < 0.7) await this.read(key, '?consistent')
    else if (draw < 0.85) await this.cas(key, plainRead)
    else if (draw < 0.9) await this.remove(key)
    else if (this.session !== '') {
      const { session } = this
      const value = this.fresh()
      if (draw < 0.96) await this.write(key, `?acquire=${session}`, { kind: 'lock', session, value })
      else await this.write(key, `?release=${session}`, { kind: 'unlock', session, value })
    }
  }

  private fresh(): string {
    return `${this.options.name}:${++this.values}`
  }

  private async acknowledge(): Promise<void> {
    const { keys, name } = this.options
    const key = `acknowledged/${keys}/${this.fresh()}`
    const reply = await this.ask('PUT', `/v1/kv/${key}`, name)
    if (reply !== 'refused' && reply !== 'unknown') this.acknowledged.push(key)
  }

  private async cas(key: string, plainRead: string): Promise<void> {
    const known = this.seen.get(key)
    if (known === undefined) {
      await this.read(key, plainRead)
      return
    }
    await this.write(key, `?cas=${known.index}`, { kind: 'cas', expected: known.value, value: this.fresh() })
  }

  private async write(key: string, query: string, action: Action & { value: string }): Promise<void> {
    await this.record(key, action, 'PUT', query, action.value)
  }

  private async remove(key: string): Promise<void> {
    await this.record(key, { kind: 'delete' }, 'DELETE', '')
  }

  private async read(key: string, query: string): Promise<boolean> {
    return this.record(key, { kind: 'get' }, 'GET', query)
  }

  private async record(key: string, action: Action, method: string, query: string, body?: string): Promise<boolean> {
    const { history, name } = this.options
    const pending = history.begin(name, key, action, performance.now())
    const reply = await this.ask(method, `/v1/kv/${key}${query}`, body)
    if (reply === 'refused') pending.discard()
    if (reply === 'refused' || reply === 'unknown') return false
    pending.complete(method === 'GET' ? this.seenAt(key, reply) : resultOf(reply), performance.now())
    return true
  }

  private seenAt(key: string, reply: Reply): OperationResult {
    const read = readOf(reply)
    this.seen.set(key, read)
    return { value: read.value, session: read.session }
  }

  private async openSession(): Promise<void> {
    const Node = `client-${this.options.name}`
    const registered = await this.ask('PUT', '/v1/catalog/register', JSON.stringify({ Node, Address: '10.9.9.9' }))
    if (typeof registered === 'string') return
    const wanted = { Node, LockDelay: '0s', NodeChecks: [] }
    const reply = await this.ask('PUT', '/v1/session/create', JSON.stringify(wanted))
    if (typeof reply !== 'string') this.session = (JSON.parse(reply.body) as { ID: string }).ID
  }

  /** After an error the outcome of a write is unknown, unless the connection was refused. */
  private async ask(method: string, path: string, body?: string): Promise<Reply | 'refused' | 'unknown'> {
    try {
      const reply = await this.options.pick().ask(method, path, body, CLIENT_TIMEOUT_MS)
      return reply.status === 200 || (method === 'GET' && reply.status === 404) ? reply : 'unknown'
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ECONNREFUSED' ? 'refused' : 'unknown'
    }
  }
}

function resultOf({ body }: Reply): OperationResult {
  return body.trim() === 'true'
}
