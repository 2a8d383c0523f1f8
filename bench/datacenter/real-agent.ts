/** A server or client agent of the product under test, which can be killed and started again on its data. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Disposables } from '../../src/base/disposables.ts'
import { Launched } from '../../test/support/launch.ts'
import type { Ports } from '../../test/support/ports.ts'
import { makeDataFolder, type Product } from '../table/agents.ts'
import { treeCpuMs, treeResidentMb } from '../table/processes.ts'
import { CpuQuota } from './cpu-quota.ts'
import type { ProbeCommand, ProbeReply } from './probe-hook.ts'

export const MANAGEMENT_TOKEN = '20000000-0000-4000-8000-000000000000'
const REQUEST_TIMEOUT_MS = 30_000
const OUTPUT_CHARS_MAX = 4000

export interface RealAgentOptions {
  name: string
  server: boolean
  ports: Ports
  /** Configuration keys. */
  settings: object
  hasQuota?: boolean
}

export class RealAgent {
  readonly name: string
  readonly ports: Ports
  readonly quota: CpuQuota | undefined
  readonly #product: Product
  readonly #args: string[]
  #launched: Launched | undefined
  /** Of its killed processes. */
  #earlierCpuMs = 0

  constructor(disposables: Disposables, product: Product, options: RealAgentOptions) {
    const { name, server, ports, settings, hasQuota } = options
    this.quota = hasQuota ? new CpuQuota(disposables, name) : undefined
    this.name = name
    this.ports = ports
    this.#product = product
    const folder = makeDataFolder(disposables)
    const { http, dns, serfLan, serfWan } = ports
    const own = {
      node_name: name,
      server,
      data_dir: join(folder, 'data'),
      bind_addr: '127.0.0.1',
      ports: { http, dns, server: ports.server, serf_lan: serfLan, serf_wan: serfWan, grpc: -1, grpc_tls: -1 },
      log_level: 'err',
      disable_update_check: true,
    }
    const file = join(folder, 'agent.json')
    writeFileSync(file, JSON.stringify(Object.assign(own, settings)))
    const extra = [...product.config, ...(server ? product.serverConfig : [])].map((hcl) => `-hcl=${hcl}`)
    this.#args = ['agent', `-config-file=${file}`, ...extra]
    disposables.defer(() => this.kill())
  }

  get isRunning(): boolean {
    return this.#launched?.hasExited() === false
  }

  /** The end of its log, if it has exited by itself. */
  get crashLog(): string | undefined {
    return this.#launched?.hasExited() ? this.#launched.output() : undefined
  }

  start(): void {
    const channel = this.#product.profiled ? 'ipc' : undefined
    this.#launched = new Launched(this.#product.command, this.#args, { channel, outputCharsMax: OUTPUT_CHARS_MAX })
    this.quota?.add(this.#launched.child.pid!)
  }

  async kill(): Promise<void> {
    const launched = this.#launched
    this.#earlierCpuMs = this.cpuMs()
    this.#launched = undefined
    await launched?.kill()
  }

  /** Of all its processes so far. */
  cpuMs(): number {
    return this.#earlierCpuMs + (this.isRunning ? treeCpuMs(this.#launched!.child.pid!) : 0)
  }

  residentMb(): number {
    return this.isRunning ? treeResidentMb(this.#launched!.child.pid!) : 0
  }

  /** @returns undefined for Consul, and if the agent does not answer */
  async probe(command: ProbeCommand): Promise<ProbeReply | undefined> {
    if (!this.#product.profiled || !this.isRunning) return undefined
    const { child } = this.#launched!
    child.send(command, () => {})
    const reply = once(child, 'message', { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) })
    return reply.then(
      ([message]) => message as ProbeReply,
      () => undefined,
    )
  }

  /** Sends a request with the management token, unless the path has the parameter `token`. */
  async send(
    method: 'GET' | 'PUT',
    path: string,
    content?: object,
    timeoutMs = REQUEST_TIMEOUT_MS,
  ): Promise<{ status: number; index: number; body: Buffer }> {
    const [headers, signal] = [{ 'X-Consul-Token': MANAGEMENT_TOKEN }, AbortSignal.timeout(timeoutMs)]
    const sent = request({ host: '127.0.0.1', port: this.ports.http, method, path, headers, signal })
    const [response] = (await once(sent.end(content && JSON.stringify(content)), 'response')) as [IncomingMessage]
    sent.on('error', () => {})
    return {
      status: response.statusCode!,
      index: Number(response.headers['x-consul-index']),
      body: await buffer(response),
    }
  }

  /** Like `send`, but throws unless the status is 200. @returns the decoded body */
  async api<T = unknown>(method: 'GET' | 'PUT', path: string, content?: object): Promise<T> {
    const { status, body } = await this.send(method, path, content)
    if (status !== 200) throw new Error(`${this.name}: ${method} ${path}: ${status} ${body}`)
    return JSON.parse(String(body) || 'null') as T
  }

  async stats(): Promise<{ term: number; isLeader: boolean; members: number; failed: number }> {
    type Self = { Stats: { raft?: Record<string, string>; serf_lan: Record<string, string> } }
    const { raft, serf_lan } = (await this.api<Self>('GET', '/v1/agent/self')).Stats
    const [members, failed] = [Number(serf_lan.members), Number(serf_lan.failed)]
    return { term: Number(raft?.term), isLeader: raft?.state === 'Leader', members, failed }
  }
}
