/**
 * Runs agents as child processes on 127.0.0.1 with free ports: Proconsul through `bin/consul`, and Consul through its
 * binary. There are no fixed sleeps: a start waits for a leader, and a stop for the process to exit.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { launchTestAgent } from './checked-process.ts'
import { CONSUL, type Launched } from './launch.ts'
import type { LeakOptions } from './leaks.ts'
import { freePorts, type Ports, portFlags } from './ports.ts'

export { CONSUL, ROOT } from './launch.ts'
export { freePorts, type Ports } from './ports.ts'
export { realConsul } from './real-consul.ts'

const POLL_MS = 10

export interface HttpResult {
  status: number
  headers: Record<string, string | string[] | undefined>
  body: string
}

export interface AgentProcess extends Pick<Launched, 'child' | 'output' | 'exited' | 'printed'> {
  ports: Ports
  http(method: string, path: string, body?: string | Uint8Array, headers?: Record<string, string>): Promise<HttpResult>
  /** Without a signal, checks for leaks (leaks.ts) and then sends SIGKILL. A given signal is sent immediately. */
  kill(signal?: NodeJS.Signals): Promise<number | NodeJS.Signals>
}

export interface AgentProcessOptions extends LeakOptions {
  /** The program to run; defaults to `bin/consul`. */
  command?: string
  /** Whether to apply the checks of leaks.ts; defaults to true for `bin/consul`. */
  checked?: boolean
  ports?: Ports
  /** Opens `ports.grpc` and `ports.grpcTls`. Consul 1.8.7 does not have the latter. */
  grpc?: boolean
  /** If false, returns immediately instead of waiting for a leader. */
  wait?: boolean
  env?: Record<string, string>
  /** The ACL token for that wait. */
  token?: string
}

/** @param args the arguments after `agent`, without the port flags */
export async function startAgentProcess(
  args: string[],
  {
    command = CONSUL,
    checked = command === CONSUL,
    ports,
    grpc = false,
    wait = true,
    env,
    token,
    provokes,
  }: AgentProcessOptions = {},
): Promise<AgentProcess> {
  const own = ports ?? (await freePorts())
  const folder = command === CONSUL ? undefined : folderFor(args)
  const { launched, checkLeaks } = launchTestAgent(
    command,
    [
      ...(command === CONSUL ? ['-grpc-tls-port=-1'] : []),
      ...args,
      ...portFlags(own),
      ...(grpc ? [`-grpc-port=${own.grpc}`, `-hcl=ports { grpc_tls = ${own.grpcTls} }`] : ['-grpc-port=-1']),
      ...(folder === undefined ? [] : [`-data-dir=${folder}`]),
    ],
    { env, checked, provokes },
  )
  const { child, output, exited, printed } = launched
  if (folder !== undefined) child.once('close', () => rmSync(folder, { recursive: true, force: true }))
  const agent: AgentProcess = {
    child,
    ports: own,
    output,
    exited,
    http: (method, path, body, headers) => httpRequest(own.http, method, path, body, headers),
    printed,
    async kill(signal) {
      if (signal === undefined) await checkLeaks()
      return launched.kill(signal)
    },
  }
  if (wait) await launched.until('a leader', () => hasLeader(agent, token))
  return agent
}

async function hasLeader(agent: AgentProcess, token?: string): Promise<boolean> {
  const headers: Record<string, string> = token === undefined ? {} : { 'X-Consul-Token': token }
  const { status, body } = await agent.http('GET', '/v1/health/state/passing', undefined, headers)
  return status === 200 && body.includes('serfHealth')
}

/**
 * Waits until an agent has synced its node's addresses and metadata to the catalog and has a coordinate. Both affect
 * responses, the coordinate through `near` ordering.
 * @param agent a single dev server
 */
export async function settled(agent: AgentProcess, node = 'x'): Promise<void> {
  const Coord = { Vec: Array(8).fill(0), Error: 1.5, Adjustment: 0, Height: 0.00001 }
  const { status, body } = await agent.http('PUT', '/v1/coordinate/update', JSON.stringify({ Node: node, Coord }))
  if (status !== 200) throw new Error(`no coordinate for ${node}: ${body}`)
  const isSynced = async () =>
    (await agent.http('GET', `/v1/catalog/node/${node}`)).body.includes('consul-network-segment')
  const hasCoordinate = async () => (await agent.http('GET', `/v1/coordinate/node/${node}`)).status === 200
  while (!(await isSynced()) || !(await hasCoordinate())) await new Promise((done) => setTimeout(done, POLL_MS))
}

/**
 * Consul persists services even in dev mode, and without its own data directory would load those of the previous agent.
 */
function folderFor(args: readonly string[]): string | undefined {
  if (!args.includes('-dev') || args.some((arg) => arg.startsWith('-data-dir'))) return undefined
  return mkdtempSync(join(tmpdir(), 'proconsul-real-'))
}

export function httpRequest(
  port: number,
  method: string,
  path: string,
  body?: string | Uint8Array,
  headers: Record<string, string> = {},
  encoding: BufferEncoding = 'utf8',
): Promise<HttpResult> {
  return new Promise((done, fail) => {
    const call = request({ host: '127.0.0.1', port, method, path, headers, agent: false }, (response) => {
      const chunks: Buffer[] = []
      response.on('data', (chunk) => chunks.push(chunk))
      response.on('error', fail)
      response.on('end', () =>
        done({
          status: response.statusCode!,
          headers: response.headers,
          body: Buffer.concat(chunks).toString(encoding),
        }),
      )
    })
    call.on('error', fail)
    // A response that is cut off may emit neither `end` nor `error`. This has no effect once the promise is settled.
    call.on('close', () =>
      setImmediate(() => fail(new Error('the connection was closed before the response was complete'))),
    )
    call.end(body)
  })
}

/** Runs a command until it exits or times out. */
export function runCommand(
  args: string[],
  {
    command = CONSUL,
    env = {},
    input,
    cwd,
    timeoutMs,
  }: { command?: string; env?: Record<string, string>; input?: string; cwd?: string; timeoutMs?: number } = {},
): Promise<{ code: number; stdout: string; stderr: string }> {
  return new Promise((done, fail) => {
    const child = spawn(command, args, { env: { ...process.env, ...env }, cwd, stdio: 'pipe', timeout: timeoutMs })
    let stdout = ''
    let stderr = ''
    child.stdout.on('data', (data) => (stdout += data))
    child.stderr.on('data', (data) => (stderr += data))
    child.on('error', fail)
    child.on('close', (code) => done({ code: code ?? -1, stdout, stderr }))
    // The command may exit without reading its input.
    child.stdin.on('error', () => {})
    child.stdin.end(input ?? '')
  })
}
