/**
 * Agents of secured datacenters, ours and real ones at will: where nobody may do anything but by a token. Each has an
 * address of its own.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { LeakOptions } from './leaks.ts'
import { type AgentProcess, type Answer, freePorts, type Ports, realConsul, startAgentProcess } from './process.ts'
import { missingConsul } from './real-consul.ts'

export type Kind = 'ours' | '1.8.7' | '1.16.4'

/** Undefined where there is no such one here. */
const COMMANDS: Record<Kind, string | undefined> = {
  ours: undefined,
  '1.8.7': realConsul(),
  '1.16.4': process.env.REAL_CONSUL_1_16,
}

/** @returns why a test of these cannot run, or false */
export function missing(...kinds: Kind[]): string | false {
  return kinds.map((kind) => kind !== 'ours' && missingConsul(kind)).find(Boolean) ?? false
}

/** The secret of the first token, which may do all. */
export const MANAGEMENT = '11111111-1111-1111-1111-111111111111'

const WAIT_MS = 60_000
const LOOK_MS = 50

const SETTINGS = {
  performance: { raft_multiplier: 1, leave_drain_time: '100ms', rpc_hold_timeout: '30s' },
  // Whom a test keeps away for long must not be removed.
  autopilot: { server_stabilization_time: '200ms', cleanup_dead_servers: false },
  retry_interval: '500ms',
  // In dev mode a third of a second of silence is a death: too little on a busy machine.
  gossip_lan: { probe_interval: '500ms', probe_timeout: '500ms', suspicion_mult: 6 },
  gossip_wan: { probe_interval: '500ms', probe_timeout: '500ms', suspicion_mult: 6 },
}

export interface Wish extends LeakOptions {
  kind: Kind
  name: string
  server?: boolean
  datacenter?: string
  /** How many servers begin the datacenter together. */
  expect?: number
  /** Agents of the same datacenter, and of others. */
  lan?: readonly SecuredAgent[]
  wan?: readonly SecuredAgent[]
  /** Of its `acl` block; `tokens` as a whole. */
  acl?: Record<string, unknown>
  settings?: Record<string, unknown>
  /** Whose data directory it has; its own unless given. */
  home?: string
  /** Takes up the place of another: its ports. */
  after?: SecuredAgent
}

export interface SecuredAgent {
  readonly name: string
  readonly kind: Kind
  readonly ports: Ports
  readonly agent: AgentProcess
  /** @param token the management token's secret unless given; "" for none */
  ask(method: string, path: string, body?: unknown, token?: string): Promise<Answer>
  /** The same; rejects unless the answer is 200. @returns the body, decoded */
  must<T>(method: string, path: string, body?: unknown, token?: string): Promise<T>
}

export interface Secured {
  start(wish: Wish): Promise<SecuredAgent>
  /** Resolves once `holds`; who throws does not yet. */
  until(what: string, holds: () => Promise<boolean>): Promise<void>
  readonly folder: string
  stop(): Promise<void>
}

export function secured(): Secured {
  /** Of a suite that is passed over nothing may stay behind. */
  let made: string | undefined
  const home = () => {
    made ??= mkdtempSync(join(tmpdir(), 'proconsul-secured-'))
    return made
  }
  const started: SecuredAgent[] = []

  async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const end = Date.now() + WAIT_MS
    let last: unknown
    const failed = (error: unknown) => {
      last = error
    }
    while (!(await holds().catch(failed))) {
      if (Date.now() > end) {
        const told = started.map(({ name, agent }) => `${name}:\n${agent.output().slice(-3000)}`)
        throw new Error(`waited in vain: ${what} (${last})\n${told.join('\n')}`)
      }
      await new Promise((done) => setTimeout(done, LOOK_MS))
    }
  }

  return {
    get folder() {
      return home()
    },
    until,
    async start(wish) {
      const { kind, name, server = false, datacenter = 'dc1', expect = 1, lan = [], wan = [], after } = wish
      const file = join(home(), `${name}-${started.length}.json`)
      const { tokens = { agent: MANAGEMENT }, ...acl } = wish.acl ?? {}
      const first = server ? { master: MANAGEMENT } : {}
      writeFileSync(
        file,
        JSON.stringify({
          ...SETTINGS,
          ...(kind === '1.16.4' && { ports: { grpc_tls: -1 } }),
          ...wish.settings,
          acl: { enabled: true, default_policy: 'deny', ...acl, tokens: { ...first, ...(tokens as object) } },
        }),
      )
      const ports = after?.ports ?? (await freePorts())
      const command = COMMANDS[kind]
      const agent = await startAgentProcess(
        [
          ...['-bind=127.0.0.1', '-log-level=debug', `-config-file=${file}`],
          ...[
            `-node=${name}`,
            `-datacenter=${datacenter}`,
            `-data-dir=${join(home(), wish.home ?? `${name}-${kind}`)}`,
          ],
          ...(server ? ['-server'] : []),
          ...(server && expect > 0 ? [`-bootstrap-expect=${expect}`] : []),
          ...lan.map((other) => `-retry-join=127.0.0.1:${other.ports.serfLan}`),
          ...wan.map((other) => `-retry-join-wan=127.0.0.1:${other.ports.serfWan}`),
        ],
        { ports, wait: false, provokes: wish.provokes, ...(command !== undefined && { command }) },
      )
      const one: SecuredAgent = {
        ...{ name, kind, ports, agent },
        ask: (method, path, body, token = MANAGEMENT) => {
          const text = body === undefined || typeof body === 'string' ? body : JSON.stringify(body)
          return agent.http(method, path, text as string | undefined, token === '' ? {} : { 'X-Consul-Token': token })
        },
        async must(method, path, body, token) {
          const answer = await one.ask(method, path, body, token)
          if (answer.status !== 200) throw new Error(`${name}: ${method} ${path}: ${answer.status} ${answer.body}`)
          return JSON.parse(answer.body || 'null')
        },
      }
      started.push(one)
      return one
    },
    async stop() {
      await Promise.all(started.map(({ agent }) => agent.kill()))
      if (made !== undefined) rmSync(made, { recursive: true, force: true })
    },
  }
}
