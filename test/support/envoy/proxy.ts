/** Runs Envoy through `consul connect envoy`, and observes it through its admin API and its log. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { CONSUL, freePorts } from '../process.ts'
import { pollPauseMs } from '../until.ts'
import { http } from './apps.ts'
import { type EnvoyVersion, envoyBinary } from './binaries.ts'

const WAIT_MS = 60_000
const POLL_MS = 25
const OUTPUT_CHARS_MAX = 6_000
/** Log lines about a resource that Envoy rejected, or a deprecated or unknown field. */
const COMPLAINT = /config for \S+ rejected|deprecated|unknown field/i

const sparePorts: number[] = []

const running = new Set<ChildProcess>()
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** A port that stays reserved for this process. */
export async function freePort(): Promise<number> {
  while (sparePorts.length === 0) sparePorts.push(...Object.values(await freePorts()).filter((port) => port > 0))
  return sparePorts.pop()!
}

export interface EnvoyOptions {
  version?: EnvoyVersion
  /** Further flags of `consul connect envoy`. */
  args?: string[]
  /** Further flags of Envoy. */
  envoyArgs?: string[]
  env?: Record<string, string>
  /** Complaints in Envoy's log that the test provokes. */
  tolerate?: RegExp
  /** Replaces `bin/consul`. */
  command?: string
  /** A program and its arguments that run the command, such as `ip netns exec NAME`. */
  wrapper?: string[]
  /** The address of the admin API; by default a free port of 127.0.0.1. */
  adminHost?: string
  adminPort?: number
  /** Kills an Envoy that is still starting. */
  signal?: AbortSignal
  /** Extra text for timeout errors. */
  diagnostics?: () => string
}

export interface Host {
  address: string
  port: number
  healthy: boolean
}

export interface Envoy {
  readonly child: ChildProcess
  readonly adminPort: number
  /** Its stdout and stderr so far. */
  output(): string
  /** The body of a GET request to the admin API. */
  admin(path: string): Promise<string>
  /** The entries of `/config_dump?resource=`, such as `dynamic_active_clusters` or `dynamic_route_configs`. */
  dump<T = Record<string, unknown>>(resource: string): Promise<T[]>
  /** The sum of the counters and gauges whose names match. */
  stat(pattern: RegExp): Promise<number>
  /** The hosts of each active cluster. */
  clusters(): Promise<Map<string, Host[]>>
  /** Polls until the condition is true. An error counts as false. Fails at once if Envoy exits. */
  until(what: string, condition: () => Promise<boolean>): Promise<void>
  /** Resolves when Envoy serves on all these ports, and no listener or cluster is warming. */
  listening(...ports: number[]): Promise<void>
  /**
   * Resolves when the matching clusters exist and have exactly `count` healthy endpoints in all.
   * @param cluster a pattern, or the start of a name up to a dot: `api`, `v2.api`, `api.default.dc2`
   */
  endpoints(cluster: string | RegExp, count: number): Promise<void>
  /** Kills Envoy. Rejects if it had exited, rejected a resource or logged a deprecation. */
  stop(): Promise<void>
}

interface ClusterStatus {
  name: string
  host_statuses?: {
    address: { socket_address?: { address: string; port_value: number } }
    health_status: { eds_health_status?: string; failed_outlier_check?: boolean }
  }[]
}

/** Resolves when the admin API responds, which is before Envoy has its configuration. */
export async function startEnvoy(options: EnvoyOptions): Promise<Envoy> {
  const { version, args = [], envoyArgs = [], env, tolerate, command = CONSUL, diagnostics = () => '' } = options
  const adminPort = options.adminPort ?? (await freePort())
  options.signal?.throwIfAborted()
  const host = options.adminHost ?? '127.0.0.1'
  const [program, ...before] = [...(options.wrapper ?? []), command]
  const child = spawn(
    program,
    [
      ...before,
      ...['connect', 'envoy', `-envoy-binary=${envoyBinary(version)}`, `-admin-bind=${host}:${adminPort}`, ...args],
      ...['--', '--concurrency', '1', ...envoyArgs],
    ],
    { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] },
  )
  const kill = () => child.kill('SIGKILL')
  running.add(child)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data))
  let exited = false
  const closed = new Promise<void>((done) =>
    child.once('close', () => {
      exited = true
      running.delete(child)
      done()
    }),
  )
  const report = () => `connect envoy ${args.join(' ')}:\n${output.slice(-OUTPUT_CHARS_MAX)}\n${diagnostics()}`
  const json = async <T>(path: string): Promise<T> => JSON.parse(await envoy.admin(path))
  let stopping: Promise<void> | undefined

  async function stop(): Promise<void> {
    const crashed = exited
    kill()
    await closed
    assert.ok(!crashed, `Envoy exited by itself\n${report()}`)
    const complaints = output.split('\n').filter((line) => COMPLAINT.test(line) && !tolerate?.test(line))
    assert.ok(complaints.length === 0, `Envoy (${args.join(' ')}) complained:\n${complaints.slice(0, 10).join('\n')}`)
  }

  const envoy: Envoy = {
    child,
    adminPort,
    output: () => output,
    admin: async (path) => (await http(adminPort, { host, path })).body,
    dump: async <T>(resource: string) =>
      (await json<{ configs?: T[] }>(`/config_dump?resource=${resource}`)).configs ?? [],
    async stat(pattern) {
      const lines = (await envoy.admin('/stats?usedonly')).matchAll(/^(.+): (\d+)$/gm)
      return [...lines].reduce((sum, [, name, value]) => sum + (pattern.test(name!) ? Number(value) : 0), 0)
    },
    async clusters() {
      const { cluster_statuses = [] } = await json<{ cluster_statuses?: ClusterStatus[] }>('/clusters?format=json')
      return new Map(cluster_statuses.map((cluster) => [cluster.name, hostsOf(cluster)]))
    },
    async until(what, condition) {
      const startedAt = Date.now()
      let last: unknown = ''
      const failed = (error: unknown) => {
        last = error
      }
      while (!(await condition().catch(failed))) {
        if (exited) throw new Error(`Envoy exited while waiting for: ${what}\n${report()}`)
        const waitedMs = Date.now() - startedAt
        if (waitedMs > WAIT_MS) throw new Error(`timed out waiting for: ${what} (${last})\n${report()}`)
        await sleep(pollPauseMs(waitedMs, POLL_MS))
      }
    },
    listening: (...ports) =>
      envoy.until(`listeners on ports ${ports.join(', ')}`, async () => {
        if ((await envoy.admin('/ready')).trim() !== 'LIVE') return false
        const listeners = await envoy.admin('/listeners')
        if (!ports.every((port) => listeners.includes(`:${port}\n`))) return false
        return (
          (await envoy.stat(/^(listener_manager\.total_listeners_warming|cluster_manager\.warming_clusters)$/)) === 0
        )
      }),
    endpoints: (cluster, count) =>
      envoy.until(`${count} healthy endpoints of ${cluster}`, async () => {
        const matches = (name: string) =>
          typeof cluster === 'string' ? `${name.replace(/^.*~/, '')}.`.startsWith(`${cluster}.`) : cluster.test(name)
        const found = [...(await envoy.clusters())].filter(([name]) => matches(name))
        const healthy = found.flatMap(([, hosts]) => hosts).filter((host) => host.healthy)
        if (found.length > 0 && healthy.length === count) return true
        throw new Error(JSON.stringify(found))
      }),
    stop() {
      stopping ??= stop()
      return stopping
    },
  }
  try {
    await envoy.until('the admin API', async () => options.signal?.aborted || (await envoy.admin('/ready')) !== '')
    options.signal?.throwIfAborted()
  } catch (error) {
    kill()
    await closed
    throw error
  }
  return envoy
}

function hostsOf({ host_statuses = [] }: ClusterStatus): Host[] {
  return host_statuses.map(({ address: { socket_address }, health_status }) => ({
    address: socket_address?.address ?? '',
    port: socket_address?.port_value ?? 0,
    healthy: health_status.eds_health_status !== 'UNHEALTHY' && !health_status.failed_outlier_check,
  }))
}
