/** Starts one durable agent of Consul or Proconsul on loopback. Both get the same configuration. */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Disposables } from '../../src/base/disposables.ts'
import { pickPorts } from '../../test/support/ports.ts'
import { CACHE } from '../load.ts'
import { type Process, startProcess } from './processes.ts'

/** A program to measure. */
export interface Product {
  /** Its column heading. */
  name: string
  command: string
  /** Extra HCL for all its agents, and for its servers. */
  config: string[]
  serverConfig: string[]
  /** It serves requests on all its threads, as Consul does. */
  isParallel?: boolean
  /** The command loads the profiler hook (profile.ts). */
  profiled?: boolean
}

export interface Agent extends Process {
  ports: Record<'http' | 'https' | 'dns' | 'server' | 'serf_lan' | 'serf_wan' | 'grpc_tls', number>
  /** Calls the API over plain HTTP, by default with the management token. Throws unless the status is 200. */
  api<T = unknown>(method: 'GET' | 'PUT' | 'POST', path: string, body?: object | string, token?: string): Promise<T>
}

export interface AgentOptions {
  /** Also its node name. */
  role: string
  server: boolean
  /** Configuration keys. With `tls` among them, the agent listens for HTTPS too, and with `connect` for gRPC. */
  settings: Record<string, unknown>
  managementToken?: string
  flags?: string[]
}

/** Creates a folder in the checkout, since the system's temporary folder may be in memory, where fsync is free. */
export function makeDataFolder(disposables: Disposables): string {
  const folder = mkdtempSync(join(CACHE, 'bench-'))
  const remove = () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  process.once('exit', remove)
  disposables.defer(() => {
    process.off('exit', remove)
    remove()
  })
  return folder
}

/** Resolves once the agent's HTTP API responds. */
export async function startAgent(disposables: Disposables, product: Product, options: AgentOptions): Promise<Agent> {
  const { role, server, settings, managementToken, flags = [] } = options
  const folder = makeDataFolder(disposables)
  const [http = 0, https = 0, dns = 0, rpc = 0, lan = 0, wan = 0, grpc = 0] = await pickPorts(7)
  const ports = {
    http,
    https: 'tls' in settings ? https : -1,
    dns,
    server: rpc,
    serf_lan: lan,
    serf_wan: wan,
    grpc_tls: 'connect' in settings ? grpc : -1,
  }
  const file = join(folder, 'agent.json')
  const common = {
    node_name: role,
    server,
    data_dir: join(folder, 'data'),
    bind_addr: '127.0.0.1',
    ports: { ...ports, grpc: -1 },
    log_level: 'err',
    disable_update_check: true,
    retry_interval: '1s',
    performance: { raft_multiplier: 1 },
  }
  writeFileSync(file, JSON.stringify({ ...common, ...settings }))
  const extra = [...product.config, ...(server ? product.serverConfig : [])].map((hcl) => `-hcl=${hcl}`)
  const commandLine = [product.command, 'agent', `-config-file=${file}`, ...extra, ...flags]
  const started = startProcess(disposables, role, commandLine, product.profiled)

  // Not `fetch`, which takes more CPU time per request than the agent.
  async function send(
    method: string,
    path: string,
    body?: string,
    token = managementToken,
  ): Promise<{ status?: number; body: string }> {
    const headers = token === undefined ? {} : { 'X-Consul-Token': token }
    const sent = request({ host: '127.0.0.1', port: http, method, path, headers }).end(body)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    return { status: response.statusCode, body: await text(response) }
  }

  async function api<T>(method: string, path: string, content?: object | string, token?: string): Promise<T> {
    const { status, body } = await send(
      method,
      path,
      typeof content === 'object' ? JSON.stringify(content) : content,
      token,
    )
    if (status !== 200) throw new Error(`${product.name}: ${method} ${path}: ${status} ${body}`)
    return JSON.parse(body || 'null') as T
  }
  await started.until('its HTTP API', () => send('GET', '/v1/status/leader').then(() => true))
  return { ...started, ports, api }
}
