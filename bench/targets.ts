/**
 * Starts the benchmark targets, Consul and Proconsul, in the same way: on free ports of 127.0.0.1 and, in durable mode,
 * with a fresh data directory.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { get } from 'node:http'
import { join, resolve } from 'node:path'
import { performance } from 'node:perf_hooks'
import { type Launched, launchAgent } from '../test/support/launch.ts'
import { pickPorts, portFlags } from '../test/support/ports.ts'
import { realConsul } from '../test/support/real-consul.ts'

const ROOT = resolve(import.meta.dirname, '..')
/** Polls often, because the start time is measured. */
const START = { timeoutMs: 120_000, pollMs: 2 }

export type Mode = 'dev' | 'durable'
export type TargetName = 'consul' | 'proconsul'

export interface Target {
  name: TargetName
  http: string
  httpPort: number
  dnsPort: number
  pid: number
  /** Time from process start until a leader served a read. */
  startMs: number
  stop(): Promise<void>
}

/** Path of the Consul binary: the given one, `REAL_CONSUL_1_16`, or the one installed by `npm run test:setup`. */
export function findConsul(given: string | undefined): string {
  const found = given ?? process.env.REAL_CONSUL_1_16 ?? realConsul()
  if (found === undefined) throw new Error('no Consul binary to compare with: pass its path with --consul PATH')
  return found
}

/** Whether a Consul binary is 1.14 or later. Its servers listen on port 8503 unless `ports.grpc_tls` is -1. */
export function hasGrpcTls(command: string): boolean {
  return /Consul v1\.(?:1[4-9]|2\d)/.test(execFileSync(command, ['version'], { encoding: 'utf8' }))
}

/**
 * Builds the published package from this checkout.
 * @returns the path of its command
 */
export function stagePackage(): string {
  execFileSync('npm', ['run', 'build'], { cwd: ROOT, stdio: ['ignore', 'ignore', 'inherit'] })
  const folder = join(ROOT, '.cache/package')
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  for (const name of ['bin', 'dist', 'package.json']) cpSync(join(ROOT, name), join(folder, name), { recursive: true })
  return join(folder, 'bin/consul')
}

/**
 * Builds the single executable from this checkout.
 * @returns its path
 */
export function stageExecutable(): string {
  execFileSync('npm', ['run', 'package', '--', 'zip'], { cwd: ROOT, stdio: ['ignore', 'ignore', 'inherit'] })
  const folder = join(ROOT, '.cache/executable')
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  const archive = readdirSync(join(ROOT, 'packages')).find((name) => name.endsWith('.zip'))!
  execFileSync('unzip', ['-q', join(ROOT, 'packages', archive), '-d', folder])
  return join(folder, 'consul')
}

/** A running agent and its ports. */
export interface StartedAgent extends Target {
  serverPort: number
  serfLanPort: number
}

export async function startTarget(name: TargetName, command: string, mode: Mode): Promise<Target> {
  const folder = mode === 'durable' ? mkdtempSync(join(ROOT, '.cache/bench-')) : undefined
  const args = folder === undefined ? ['-dev'] : ['-server', '-bootstrap', `-data-dir=${folder}`]
  const removeFolder = () => {
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
  }
  const agent = await startAgent(name, command, ['-node=bench', ...args]).catch((error: unknown) => {
    removeFolder()
    throw error
  })
  return {
    ...agent,
    async stop() {
      await agent.stop()
      removeFolder()
    },
  }
}

/**
 * @param args flags without the ports; the node name must contain "bench"
 * @param token a token that can read the catalog, if ACLs are enabled
 */
export async function startAgent(name: TargetName, command: string, args: string[], token = ''): Promise<StartedAgent> {
  const ports = await pickPorts(5)
  const { child, startMs, kill } = await startOnPorts([command], ['-log-level=err', ...args], ports, token)
  const [httpPort, dnsPort, serverPort, serfLanPort] = ports as [number, number, number, number]
  return {
    name,
    http: `http://127.0.0.1:${httpPort}`,
    httpPort,
    dnsPort,
    serverPort,
    serfLanPort,
    pid: child.pid!,
    startMs,
    stop: async () => void (await kill()),
  }
}

export interface ReadyAgent extends Pick<Launched, 'child' | 'output' | 'kill'> {
  /** Time from process start until a leader served a read. */
  startMs: number
}

/**
 * Starts an agent that listens only on loopback.
 * @param program the command line before "agent"; a Node.js program gets an IPC channel
 * @param ports HTTP, DNS, server, LAN and WAN
 */
export async function startOnPorts(
  program: [string, ...string[]],
  args: string[],
  ports: number[],
  token = '',
): Promise<ReadyAgent> {
  const [http, dns, server, serfLan, serfWan] = ports as [number, number, number, number, number]
  const usual = [
    ...portFlags({ http, dns, server, serfLan, serfWan }),
    '-grpc-port=-1',
    '-bind=127.0.0.1',
    '-client=127.0.0.1',
  ]
  const startedAt = performance.now()
  const { child, output, kill, until } = launchAgent(program, [...usual, ...args], {
    channel: program.length > 1 ? 'ipc' : undefined,
  })
  await until('a leader', () => leaderResponds(`http://127.0.0.1:${http}`, token), START)
  return { child, output, kill, startMs: performance.now() - startedAt }
}

function leaderResponds(base: string, token: string): Promise<boolean> {
  return new Promise((done) => {
    get(
      `${base}/v1/catalog/nodes`,
      { agent: false, headers: token === '' ? {} : { 'X-Consul-Token': token } },
      (response) => {
        let body = ''
        response
          .on('data', (data) => (body += data))
          .on('end', () => done(response.statusCode === 200 && body.includes('bench')))
      },
    ).on('error', () => done(false))
  })
}

/** Resident memory in MB: the total, and the part that is not file-backed. */
export function residentMb(pid: number): { all: number; anonymous: number } {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const field = (name: string) => Number(new RegExp(`${name}:\\s+(\\d+) kB`).exec(status)?.[1] ?? 0) / 1024
  return { all: field('VmRSS'), anonymous: field('RssAnon') }
}

/** Linux counts CPU time in hundredths of a second. */
const MS_PER_TICK = 10

/** CPU time of the process so far. */
export function cpuMs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ')
  return (Number(fields[11]) + Number(fields[12])) * MS_PER_TICK
}
