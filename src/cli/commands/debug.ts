/**
 * `consul debug`: captures diagnostic data. Static information is captured once; metrics, logs and the CPU profile over
 * the whole duration; heap profiles once per interval. Everything is written to a directory and then archived. A failed
 * capture does not stop the others. Source of file names and messages: Consul's command/debug/debug.go.
 */

import { appendFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join, sep } from 'node:path'
import { gzipSync } from 'node:zlib'
import { ApiError, type Consul } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND, type Nanos } from '../../base/text/units.ts'
import { timeoutSignal } from '../../base/time/timers.ts'
import { makeFolders } from '../../host/disk/folders.ts'
import { rename } from '../../host/process/platform/files.ts'
import { startChild } from '../child.ts'
import { withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, durationFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'
import { interruptible } from '../interrupt.ts'

const TARGETS = ['metrics', 'logs', 'pprof', 'host', 'agent', 'members'] as const
type Target = (typeof TARGETS)[number]
const LEGACY_MEMBERS_TARGET = 'cluster'
const DURATION_MIN = 10 * NANOS_PER_SECOND
const INTERVAL_MIN = 5 * NANOS_PER_SECOND
/** Added to the duration so that the last interval can finish. */
const GRACE_MS = 2_000
const EXTENSION = '.tar.gz'
const PACKAGE_VERSION = 1

export interface DebugOptions {
  interval: Nanos
  duration: Nanos
  output: string
  archive: boolean
  capture: string[]
}

export const commands = {
  debug: command({
    usage: 'consul debug [options]',
    about:
      "Captures an agent's metrics, logs, profiles and configuration over a period of time and saves them in an archive. Review the archive before sharing it: it may contain host names and addresses.",
    flags: [
      ...CLIENT_FLAGS,
      boolFlag('archive', 'Pack the files into an archive. If false, they are left in a directory.', 'true'),
      stringsFlag(
        'capture',
        'What to capture: metrics, logs, pprof, host, agent or members. May be repeated. Defaults to all.',
      ),
      durationFlag('duration', 'Total duration of the capture.', '5m0s'),
      durationFlag('interval', 'Interval between captures of metrics and profiles.', '30s'),
      stringFlag(
        'since',
        'Collect data from this far in the past, such as "1h", instead of capturing live. Requires the hcdiag program.',
      ),
      stringFlag('output', 'Output path. Defaults to a name with the current timestamp.'),
    ],
    parseErrorPrefix: '==> Error parsing flags',
    async run(io, flags, args) {
      if (args.length > 0) return fail(io, '==> debug: Too many arguments provided, expected 0')
      if (flags.since) return runHcdiag(io, flags.since)
      const options: DebugOptions = {
        interval: flags.interval ?? 30 * NANOS_PER_SECOND,
        duration: flags.duration ?? 300 * NANOS_PER_SECOND,
        output: flags.output ?? `consul-debug-${Math.floor(Date.now() / 1000)}`,
        archive: flags.archive ?? true,
        capture: flags.capture ?? [],
      }
      return interruptible((signal) =>
        withAgent(
          io,
          flags,
          '==> Capture validation failed',
          (consul) => {
            checkTiming(options)
            return gather(io, consul, options, signal)
          },
          '==> Error connecting to Consul agent',
        ),
      )
    },
  }),
}

/** `-since` is delegated to HashiCorp's hcdiag, which collects past data from the host. */
async function runHcdiag(io: Io, since: string): Promise<number> {
  try {
    const child = await startChild({ args: ['hcdiag', '-consul', `-since=${since}`], shell: false, env: io.env })
    return (await child.exited).code ?? 1
  } catch (error) {
    return fail(io, `==> -since needs the program hcdiag: ${messageOf(error)}`)
  }
}

function checkTiming({ duration: total, interval }: DebugOptions): void {
  if (total < DURATION_MIN) throw new Error(`duration must be longer than ${formatGoDuration(DURATION_MIN)}`)
  // The message gives the minimum duration instead of the minimum interval, as Consul's does.
  if (interval < INTERVAL_MIN) throw new Error(`interval must be longer than ${formatGoDuration(DURATION_MIN)}`)
  if (total >= interval) return
  throw new Error(`duration (${formatGoDuration(total)}) must be longer than interval (${formatGoDuration(interval)})`)
}

/** @throws Error if the capture cannot start; later failures are printed and do not stop it */
export async function gather(io: Io, consul: Consul, options: DebugOptions, stop: AbortSignal): Promise<number> {
  const { version, targets } = await prepare(io, consul, options)
  const saved = options.archive ? `${options.output}${EXTENSION}` : options.output
  const [interval, total] = [formatGoDuration(options.interval), formatGoDuration(options.duration)]
  io.out('==> Starting debugger and capturing static information...')
  io.out(`     Agent Version: '${version}'`)
  io.out(`          Interval: '${interval}'`)
  io.out(`          Duration: '${total}'`)
  io.out(`            Output: '${saved}'`)
  io.out(`           Capture: '${targets.join(', ')}'`)
  for (const message of await captureStatic(consul, options.output, targets))
    io.err(`Static capture failed: ${message}`)
  if (targets.some((target) => target === 'metrics' || target === 'logs' || target === 'pprof')) {
    await captureDynamic(io, consul, options, targets, stop)
    if (stop.aborted) {
      io.err('==> Error encountered during collection: stopping collection due to shutdown signal')
    }
  }
  const index = {
    Version: PACKAGE_VERSION,
    AgentVersion: version,
    Interval: interval,
    Duration: total,
    Targets: targets,
  }
  writeJson(join(options.output, 'index.json'), index)
  if (options.archive) {
    try {
      await archive(options.output, saved)
    } catch (error) {
      return fail(io, `Archive creation failed: ${messageOf(error)}`)
    }
  }
  io.out(`    Saved debug archive: ${saved}`)
  return 0
}

async function prepare(io: Io, consul: Consul, options: DebugOptions): Promise<{ version: string; targets: Target[] }> {
  const self = await consul.agent.self().catch((error: unknown) => {
    throw new Error(`error querying target agent: ${messageOf(error)}. verify connectivity and agent address`)
  })
  const version = self.Config?.Version
  if (typeof version !== 'string') throw new Error('agent response did not contain version key')
  const debug = self.DebugConfig?.EnableDebug
  if (typeof debug !== 'boolean') throw new Error('agent response did not contain debug key')
  let wanted: string[] = options.capture.length === 0 ? [...TARGETS] : options.capture
  // With ACLs, operator:read is enough for profiles.
  if (!debug && self.DebugConfig?.ACLsEnabled !== true && wanted.includes('pprof')) {
    wanted = wanted.filter((target) => target !== 'pprof')
    io.err('[WARN] Unable to capture pprof. Set enable_debug to true on target agent to enable profiling.')
  }
  const targets = wanted.map((target) => {
    if (isTarget(target)) return target
    if (target === LEGACY_MEMBERS_TARGET) return 'members'
    throw new Error(`target not found: ${target}`)
  })
  if (existsSync(options.output)) throw new Error(`output directory already exists: ${options.output}`)
  try {
    await makeFolders(options.output)
  } catch (error) {
    throw new Error(`could not create output directory: ${messageOf(error)}`)
  }
  return { version, targets }
}

function isTarget(text: string): text is Target {
  return (TARGETS as readonly string[]).includes(text)
}

/** @returns the error messages */
async function captureStatic({ agent }: Consul, folder: string, targets: Target[]): Promise<string[]> {
  const sources: Partial<Record<Target, () => Promise<unknown>>> = {
    host: () => agent.host(),
    agent: () => agent.self(),
    members: () => agent.members({ wan: true }),
  }
  const errors: string[] = []
  for (const target of targets) {
    const source = sources[target]
    if (source === undefined) continue
    try {
      writeJson(join(folder, `${target}.json`), await source())
    } catch (error) {
      errors.push(messageOf(error))
    }
  }
  return errors
}

/** Runs the full-duration captures and the per-interval captures concurrently until the duration ends. */
async function captureDynamic(
  io: Io,
  consul: Consul,
  options: DebugOptions,
  targets: Target[],
  stop: AbortSignal,
): Promise<void> {
  const done = AbortSignal.any([stop, timeoutSignal(options.duration / NANOS_PER_MS + GRACE_MS)])
  const onError = (error: unknown) => {
    if (!done.aborted) io.err(`==> Capture failure ${messageOf(error)}`)
  }
  const context = { consul, folder: options.output, done, onError }
  const seconds = (time: Nanos) => Math.max(1, Math.floor(time / NANOS_PER_SECOND))
  io.out(`==> Beginning capture interval ${formatTime(Date.now())} (0)`)
  await Promise.all([
    targets.includes('metrics') ? captureMetrics(context) : undefined,
    targets.includes('logs')
      ? captureStream(context, 'consul.log', () => consul.agent.monitor({ level: 'TRACE' }, { signal: done }))
      : undefined,
    targets.includes('pprof')
      ? captureProfile(context, 'profile', 'profile.prof', seconds(options.duration))
      : undefined,
    targets.includes('pprof') ? captureProfile(context, 'trace', 'trace.out', seconds(options.interval)) : undefined,
    captureIntervals(io, context, options, targets),
  ])
}

async function captureIntervals(
  io: Io,
  context: CaptureContext,
  options: DebugOptions,
  targets: Target[],
): Promise<void> {
  const { done } = context
  for (let count = 0; !done.aborted; count++) {
    const at = Date.now()
    // Start the timer first, so that intervals stay regular even if captures fail immediately.
    const intervalOver = pause(options.interval / NANOS_PER_MS, done)
    if (targets.includes('pprof')) {
      const folder = join(options.output, folderName(at))
      await makeFolders(folder)
      const inside = { ...context, folder }
      await Promise.all([
        captureProfile(inside, 'heap', 'heap.prof'),
        captureProfile(inside, 'goroutine', 'goroutine.prof'),
      ])
    }
    if (done.aborted) return
    io.out(`==> Capture successful ${formatTime(at)} (${count})`)
    await intervalOver
  }
}

interface CaptureContext {
  consul: Consul
  folder: string
  done: AbortSignal
  onError(error: unknown): void
}

/** Writes a stream to a file until the capture ends. */
async function captureStream(
  { folder, done, onError }: CaptureContext,
  name: string,
  source: () => Promise<AsyncIterable<Uint8Array>>,
) {
  const file = join(folder, name)
  writeFileSync(file, '')
  try {
    for await (const bytes of await source()) appendFileSync(file, bytes)
  } catch (error) {
    if (!done.aborted) onError(error)
  }
}

/**
 * Streams the metrics of each aggregation interval. Agents before Consul 1.10 have no stream and give a single
 * snapshot.
 */
async function captureMetrics(context: CaptureContext): Promise<void> {
  const { agent } = context.consul
  const signal = context.done
  await captureStream(context, 'metrics.json', async () => {
    try {
      return await agent.metricsStream({ signal })
    } catch (error) {
      if (!(error instanceof ApiError) || error.status !== 404) throw error
      return once(Buffer.from(`${JSON.stringify(await agent.metrics({ signal }))}\n`))
    }
  })
}

async function* once(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes
}

/** @param seconds duration of a CPU profile or trace */
async function captureProfile(
  { consul, folder, done, onError }: CaptureContext,
  kind: 'heap' | 'goroutine' | 'profile' | 'trace',
  name: string,
  seconds?: number,
): Promise<void> {
  try {
    const profile = await consul.agent.profile(kind, { signal: done, ...(seconds !== undefined && { seconds }) })
    writeFileSync(join(folder, name), profile)
  } catch (error) {
    onError(error)
  }
}

/** Archives the directory to a temporary file, renames it when complete, and deletes the directory. */
async function archive(folder: string, path: string): Promise<void> {
  const names = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
  const { tarOf } = await import('../../agent/raft/archive.ts')
  const files = names.map((name) => ({
    name: join(basename(folder), name.slice(join(folder, '/').length)).replaceAll(sep, '/'),
    bytes: readFileSync(name),
  }))
  const tempPath = `${path}.tmp${process.pid}`
  writeFileSync(tempPath, gzipSync(tarOf(files, Math.floor(Date.now() / 1000))), { mode: 0o600 })
  await rename(tempPath, path)
  rmSync(folder, { recursive: true })
}

function writeJson(path: string, value: unknown): void {
  writeFileSync(path, JSON.stringify(value, null, '\t'))
}

/** The name of an interval's directory, such as `2026-12-21T04-35-10Z`, always in UTC. */
const folderName = (unixMs: number): string => `${new Date(unixMs).toISOString().slice(0, 19).replaceAll(':', '-')}Z`

function formatTime(unixMs: number): string {
  return `${new Date(unixMs).toISOString().slice(0, 19).replace('T', ' ')} +0000 UTC`
}
