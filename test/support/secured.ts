/** Starts Proconsul and Consul agents with ACLs enabled and a default-deny policy. Each agent gets its own ports. */

import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { firstElections } from './elections.ts'
import type { LeakOptions } from './leaks.ts'
import {
  type AgentProcess,
  freePorts,
  type HttpResult,
  type Ports,
  realConsul,
  runCommand,
  startAgentProcess,
} from './process.ts'
import { missingConsul } from './real-consul.ts'
import { withinDeadline } from './until.ts'

export type Kind = 'ours' | '1.8.7' | '1.16.4'

/** Path of each Consul binary; undefined for Proconsul or if it is not installed. */
const COMMANDS: Record<Kind, string | undefined> = {
  ours: undefined,
  '1.8.7': realConsul(),
  '1.16.4': process.env.REAL_CONSUL_1_16,
}

/** @returns the skip reason if a binary is missing, or false */
export function missing(...kinds: Kind[]): string | false {
  return kinds.map((kind) => kind !== 'ours' && missingConsul(kind)).find(Boolean) ?? false
}

/** Secret of the initial management token. */
export const MANAGEMENT = '11111111-1111-1111-1111-111111111111'

const WAIT_MS = 60_000
const POLL_MS = 50
/** For all requests but blocking queries: several hold timeouts, and less than the deadline of a file in the gate. */
const RESPONSE_MS = 150_000

const SETTINGS = {
  performance: { leave_drain_time: '100ms', rpc_hold_timeout: '30s' },
  // Servers that a test keeps down must not be removed.
  autopilot: { server_stabilization_time: '200ms', cleanup_dead_servers: false },
  retry_interval: '500ms',
  // Dev mode declares a node failed after a third of a second, which is too fast for a busy machine.
  gossip_lan: { probe_interval: '500ms', probe_timeout: '500ms', suspicion_mult: 6 },
  gossip_wan: { probe_interval: '500ms', probe_timeout: '500ms', suspicion_mult: 6 },
}

/** For tests in which no agent may be declared failed, even if one stalls while it loads a large library. */
export const PATIENT_GOSSIP = {
  gossip_lan: { probe_interval: '10s', probe_timeout: '5s', suspicion_mult: 10 },
  gossip_wan: { probe_interval: '10s', probe_timeout: '5s', suspicion_mult: 10 },
}

export interface SecuredAgentOptions extends LeakOptions {
  kind: Kind
  /** Replaces the kind's executable. */
  command?: string
  name: string
  server?: boolean
  /** Opens `ports.grpc` and `ports.grpcTls`. */
  grpc?: boolean
  datacenter?: string
  /** The loopback address for gossip and RPC; 127.0.0.1 by default. */
  address?: string
  /** The value of `-bootstrap-expect`. */
  expect?: number
  /** Agents to join on the LAN. `wan` lists those to join on the WAN. */
  lan?: readonly SecuredAgent[]
  wan?: readonly SecuredAgent[]
  /** Overrides for the `acl` block. `tokens` replaces the default tokens. */
  acl?: Record<string, unknown>
  settings?: Record<string, unknown>
  /** Sets the agent up with `consul cluster init` or `join`. */
  enrollment?: Enrollment | undefined
  /** Additional environment variables. */
  env?: Record<string, string>
  /** Name of the data directory, to reuse another agent's. Defaults to one of its own. */
  home?: string
  /** An earlier agent whose ports to reuse. */
  after?: SecuredAgent
  /** Chosen in advance, for settings that name one. */
  ports?: Ports
  /** For joins without a port, which use the agent's own. */
  serfLanPort?: number
}

export interface Enrollment {
  configDir: string
  /** Absent for the first server. */
  invitation?: { token: string; server: SecuredAgent } | undefined
}

/** Does nothing at a restart. The test's own settings are read after the directory. */
async function enroll({ configDir, invitation }: Enrollment, flags: string[], ports: Ports): Promise<void> {
  if (existsSync(configDir)) return
  mkdirSync(configDir)
  const local = {
    ports: { server: ports.server, serf_lan: ports.serfLan, serf_wan: ports.serfWan, https: -1 },
    ...(invitation === undefined && { acl: { tokens: { initial_management: MANAGEMENT } } }),
  }
  writeFileSync(join(configDir, 'local.json'), JSON.stringify(local))
  const servers = invitation ? [`${invitation.server.address}:${invitation.server.ports.server}`] : []
  const args = ['cluster', invitation ? 'join' : 'init', `-config-dir=${configDir}`, ...flags, ...servers]
  const { code, stderr } = await runCommand(args, { env: { CONSUL_JOIN_TOKEN: invitation?.token ?? '' } })
  if (code !== 0) throw new Error(stderr)
}

export interface SecuredAgent {
  readonly name: string
  readonly kind: Kind
  readonly address: string
  readonly ports: Ports
  readonly agent: AgentProcess
  /** @param token defaults to the management token; "" for none */
  request(method: string, path: string, body?: unknown, token?: string): Promise<HttpResult>
  /**
   * Like `request`, but rejects unless the status is 200.
   * @returns the decoded body
   */
  must<T>(method: string, path: string, body?: unknown, token?: string): Promise<T>
}

export interface Secured {
  start(options: SecuredAgentOptions): Promise<SecuredAgent>
  /** Polls until the condition is true. An error counts as false. */
  until(what: string, condition: () => Promise<boolean>): Promise<void>
  readonly folder: string
  stop(): Promise<void>
}

export function secured(): Secured {
  /** Created lazily, so that a skipped suite leaves nothing behind. */
  let folder: string | undefined
  const home = () => {
    folder ??= mkdtempSync(join(tmpdir(), 'proconsul-secured-'))
    return folder
  }
  const started: SecuredAgent[] = []
  const startElection = firstElections()

  async function until(what: string, condition: () => Promise<boolean>): Promise<void> {
    const end = Date.now() + WAIT_MS
    let last: unknown
    const failed = (error: unknown) => {
      last = error
    }
    while (!(await condition().catch(failed))) {
      if (Date.now() > end) {
        const logs = started.map(({ name, agent }) => `${name}:\n${agent.output().slice(-3000)}`)
        throw new Error(`timed out waiting for: ${what} (${last})\n${logs.join('\n')}`)
      }
      await new Promise((done) => setTimeout(done, POLL_MS))
    }
  }

  return {
    get folder() {
      return home()
    },
    until,
    async start(options) {
      const { kind, name, server = false, datacenter = 'dc1', expect = 1, lan = [], wan = [], after } = options
      const { address = '127.0.0.1', enrollment } = options
      const file = join(home(), `${name}-${started.length}.json`)
      const { tokens = { agent: MANAGEMENT }, ...acl } = options.acl ?? {}
      const first = server && !enrollment ? { master: MANAGEMENT } : {}
      writeFileSync(
        file,
        JSON.stringify({
          ...SETTINGS,
          ...(kind === '1.16.4' && { ports: { grpc_tls: -1 } }),
          ...options.settings,
          acl: { enabled: true, default_policy: 'deny', ...acl, tokens: { ...first, ...(tokens as object) } },
        }),
      )
      const ports = {
        ...(after?.ports ?? options.ports ?? (await freePorts())),
        ...(options.serfLanPort && { serfLan: options.serfLanPort }),
      }
      const command = options.command ?? COMMANDS[kind]
      const grpcTls = (options.settings?.ports as { grpc_tls?: number } | undefined)?.grpc_tls
      const dataDir = join(home(), options.home ?? `${name}-${kind}`)
      const machine = [`-bind=${address}`, `-node=${name}`, `-data-dir=${dataDir}`]
      if (enrollment) await enroll(enrollment, machine, ports)
      const agent = await startAgentProcess(
        [
          ...(enrollment ? [`-config-dir=${enrollment.configDir}`] : []),
          ...[...machine, `-datacenter=${datacenter}`, '-log-level=debug', `-config-file=${file}`],
          ...(server ? ['-server'] : []),
          // Overrides the flag with which `startAgentProcess` disables the port.
          ...(command === undefined && grpcTls !== undefined ? [`-grpc-tls-port=${grpcTls}`] : []),
          ...(server && expect > 0 ? [`-bootstrap-expect=${expect}`] : []),
          ...lan.map((other) => `-retry-join=${other.address}:${other.ports.serfLan}`),
          ...wan.map((other) => `-retry-join-wan=${other.address}:${other.ports.serfWan}`),
        ],
        {
          ports,
          grpc: options.grpc ?? false,
          wait: false,
          provokes: options.provokes,
          env: options.env,
          ...(command !== undefined && { command }),
        },
      )
      const handle: SecuredAgent = {
        name,
        kind,
        address,
        ports,
        agent,
        request: (method, path, body, token = MANAGEMENT) => {
          const text = body === undefined || typeof body === 'string' ? body : JSON.stringify(body)
          const headers: Record<string, string> = token === '' ? {} : { 'X-Consul-Token': token }
          const response = agent.http(method, path, text as string | undefined, headers)
          if (/[?&](index|hash)=/.test(path)) return response
          return withinDeadline(`${name}: ${method} ${path}`, RESPONSE_MS, response, () => agent.output().slice(-3000))
        },
        async must(method, path, body, token) {
          const response = await handle.request(method, path, body, token)
          if (response.status !== 200)
            throw new Error(`${name}: ${method} ${path}: ${response.status} ${response.body}`)
          return JSON.parse(response.body || 'null')
        },
      }
      started.push(handle)
      // A single server of Proconsul leads at once.
      if (server && (expect > 1 || (expect === 1 && kind !== 'ours'))) {
        void startElection({
          host: address,
          port: ports.server,
          settings: options.settings,
          isRunning: () => agent.child.exitCode === null && agent.child.signalCode === null,
          get: (path) => agent.http('GET', path),
        })
      }
      return handle
    },
    async stop() {
      await Promise.all(started.map(({ agent }) => agent.kill()))
      if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
    },
  }
}
