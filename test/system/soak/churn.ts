/**
 * The churn soak (test/support/churn) on three durable servers and a client agent, each a process of its own. Each
 * agent has its own loopback address, and all use the same ports.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Instant, Millis } from '../../../src/base/text/units.ts'
import {
  type ChurnCluster,
  call,
  type Figure,
  MANAGEMENT_TOKEN,
  type Reply,
  SERVER_SETTINGS,
  SETTINGS,
  type Visitor,
} from '../../support/churn/cluster.ts'
import { type ChurnOptions, runChurn } from '../../support/churn/run.ts'
import { queryDns } from '../../support/dns-client.ts'
import { loggedExceptions } from '../../support/leaks.ts'
import { CONSUL, freePorts, type Ports } from '../../support/process.ts'
import { Daemon } from './daemon.ts'
import { DESCRIPTORS_ALLOWED, HEAP_ALLOWED, MIB, RESIDENT_ALLOWED } from './growth.ts'

const REQUEST_TIMEOUT_MS: Millis = 60_000
/** Segments of the log, which are preallocated. */
const DISK_ALLOWED = 8 * MIB
const FILES_ALLOWED = 4

/** @returns a line for each figure that has grown, and for each exception or exit of an agent */
export async function churnProcesses(options: ChurnOptions): Promise<string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-churn-'))
  options.print?.(`logs and data, which are kept after a failure: ${folder}`)
  const cluster = new ProcessCluster(folder, await freePorts())
  let findings: string[]
  try {
    findings = [...(await runChurn(cluster, options)), ...cluster.failures]
  } finally {
    await cluster.stop()
  }
  if (findings.length === 0) rmSync(folder, { recursive: true })
  return findings
}

class ProcessCluster implements ChurnCluster {
  readonly isReal = true
  readonly servers = ['s1', 's2', 's3']
  readonly client = 'client'
  readonly failures: string[] = []
  readonly #folder: string
  readonly #ports: Ports
  readonly #agents = new Map<string, { host: string; daemon: Daemon }>()
  #started = 0

  constructor(folder: string, ports: Ports) {
    this.#folder = folder
    this.#ports = ports
    const ofServers = { server: true, bootstrap_expect: this.servers.length, ...SERVER_SETTINGS }
    for (const name of this.servers) this.#start(name, ofServers)
    this.#start(this.client, {})
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#agents.values()].map(({ daemon }) => daemon.kill()))
  }

  now(): Instant {
    return performance.now()
  }

  sleep(ms: Millis): Promise<void> {
    return sleep(ms)
  }

  async send(agent: string, request: string, body: string, token: string): Promise<Reply> {
    const [method, path] = request.split(' ') as [string, string]
    const response = await fetch(`http://${this.#agents.get(agent)!.host}:${this.#ports.http}${path}`, {
      method,
      headers: { 'X-Consul-Token': token },
      body: body || null,
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    })
    const index = Number(response.headers.get('X-Consul-Index'))
    return { status: response.status, body: Buffer.from(await response.arrayBuffer()), index }
  }

  async lookUp(agent: string, name: string): Promise<void> {
    await queryDns(this.#ports.dns, name, 'A', this.#agents.get(agent)!.host)
  }

  async startVisitor(name: string, nodeId: string): Promise<Visitor> {
    const daemon = this.#start(name, { node_id: nodeId })
    const remove = async (signal: NodeJS.Signals) => {
      await daemon.kill(signal)
      this.#agents.delete(name)
      rmSync(join(this.#folder, name), { recursive: true })
    }
    return { leave: () => remove('SIGTERM'), crash: () => remove('SIGKILL') }
  }

  outside<T>(task: () => Promise<T>): Promise<T> {
    return task()
  }

  /** In turn: simultaneous garbage collections starve the leader on a small machine. */
  async resources(): Promise<Figure[]> {
    const figures: Figure[] = []
    for (const [agent, { daemon }] of this.#agents) {
      await call(this, agent, 'GET /debug/pprof/heap?gc=1')
      const metrics = String(await call(this, agent, 'GET /v1/agent/metrics?format=prometheus'))
      const gauge = (name: string) => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(metrics)![1])
      // Caches keep their entries for up to three days, within their budget.
      const cacheBytes = gauge('consul_runtime_cache_bytes')
      const sizes = fileSizes(join(this.#folder, agent, 'data'))
      const add = (name: string, value: number, unit: Figure['unit'], allowance: number) =>
        figures.push({ name: `${name} of ${agent}`, value, unit, allowance })
      add('heap without caches', gauge('go_memstats_heap_alloc_bytes') - cacheBytes, 'bytes', HEAP_ALLOWED)
      add('resident memory without caches', daemon.residentBytes() - cacheBytes, 'bytes', RESIDENT_ALLOWED)
      add('descriptors', daemon.descriptors().length, 'count', DESCRIPTORS_ALLOWED)
      const diskBytes = sizes.reduce((sum, size) => sum + size, 0)
      add('disk', diskBytes, 'bytes', DISK_ALLOWED)
      add('files', sizes.length, 'count', FILES_ALLOWED)
    }
    return figures
  }

  #start(name: string, own: object): Daemon {
    const host = hostOf(this.#started++)
    const { http, dns, server, serfLan, serfWan, grpcTls } = this.#ports
    const tokens = { initial_management: MANAGEMENT_TOKEN, agent: MANAGEMENT_TOKEN, default: MANAGEMENT_TOKEN }
    const settings = {
      node_name: name,
      data_dir: join(this.#folder, name, 'data'),
      bind_addr: host,
      client_addr: host,
      ports: { http, dns, server, serf_lan: serfLan, serf_wan: serfWan, grpc_tls: 'server' in own ? grpcTls : -1 },
      retry_join: this.servers.map((_, n) => hostOf(n)),
      retry_interval: '1s',
      acl: { enabled: true, default_policy: 'deny', tokens },
      ...SETTINGS,
      ...own,
    }
    const file = join(this.#folder, name, 'agent.json')
    mkdirSync(join(this.#folder, name))
    writeFileSync(file, JSON.stringify(settings))
    const daemon = new Daemon({
      name,
      executable: CONSUL,
      args: ['agent', `-config-file=${file}`],
      env: { PATH: process.env.PATH ?? '', HOME: process.env.HOME ?? '' },
      logFile: join(this.#folder, name, 'agent.log'),
      onLine: (line) => this.failures.push(...loggedExceptions(line).map(({ detail }) => `${name}: ${detail}`)),
      onUnexpectedExit: (status) => this.failures.push(`${name} exited with ${status}`),
    })
    this.#agents.set(name, { host, daemon })
    daemon.start()
    return daemon
  }
}

const hostOf = (number: number) => `127.1.${number >> 7}.${1 + (number & 0x7f)}`

function fileSizes(folder: string): number[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => statSync(join(parentPath, name), { throwIfNoEntry: false })?.size ?? 0)
}
