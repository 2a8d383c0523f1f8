/**
 * `consul debug`: gathers what those need who look for a fault. Static facts once; metrics, log and processor
 * time over the whole; memory interval by interval; all of it in a folder, which becomes an archive. What one part cannot give never keeps the others from being
 * gathered. Source of files and words: Consul's command/debug/debug.go.
 */
import { appendFileSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { ApiError, type Consul } from '../../api/index.ts'
import { formatGoDuration } from '../../base/go-duration.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND, type Nanos } from '../../base/units.ts'
import { makeFolders } from '../../host/disk/folders.ts'
import { startChild } from '../child.ts'
import { withAgent } from '../client.ts'
import { command, type Io } from '../command.ts'
import { duration, text, texts, yes } from '../flag-kinds.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'

const TARGETS = ['metrics', 'logs', 'pprof', 'host', 'agent', 'members'] as const
type Target = (typeof TARGETS)[number]
const FORMER_MEMBERS = 'cluster'
const DURATION_MIN = 10 * NANOS_PER_SECOND
const INTERVAL_MIN = 5 * NANOS_PER_SECOND
/** Added to the whole, so that its last interval ends within it. */
const GRACE_MS = 2_000
const EXTENSION = '.tar.gz'
const PACKAGE_VERSION = 1

export interface DebugWish {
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
      'Watches the asked agent for a while, and gathers its metrics, log, profiles and settings in an archive. Look it through before you give it away: it may tell names and addresses.',
    flags: [
      ...CLIENT_FLAGS,
      yes('archive', 'Pack the files into one archive; without, they stay in a directory.', 'true'),
      texts(
        'capture',
        'What to gather: metrics, logs, pprof, host, agent or members. May be repeated; everything when not given.',
      ),
      duration('duration', 'How long to watch.', '5m0s'),
      duration('interval', 'How often to take metrics and profiles.', '30s'),
      text(
        'since',
        'Look back so long, as "1h", in place of watching: the program hcdiag does that, which must be installed.',
      ),
      text('output', 'Where the archive goes. The name tells the time when nothing is said.'),
    ],
    unparsed: '==> Error parsing flags',
    async run(io, flags, args) {
      if (args.length > 0) {
        io.err('==> debug: Too many arguments provided, expected 0')
        return 1
      }
      if (flags.since) return lookBack(io, flags.since)
      const wish: DebugWish = {
        interval: flags.interval ?? 30 * NANOS_PER_SECOND,
        duration: flags.duration ?? 300 * NANOS_PER_SECOND,
        output: flags.output ?? `consul-debug-${Math.floor(Date.now() / 1000)}`,
        archive: flags.archive ?? true,
        capture: flags.capture ?? [],
      }
      const stop = new AbortController()
      const end = () => stop.abort()
      process.on('SIGINT', end)
      process.on('SIGTERM', end)
      try {
        return await withAgent(
          io,
          flags,
          '==> Capture validation failed',
          (consul) => {
            checkTiming(wish)
            return gather(io, consul, wish, stop.signal)
          },
          '==> Error connecting to Consul agent',
        )
      } finally {
        process.off('SIGINT', end)
        process.off('SIGTERM', end)
      }
    },
  }),
}

/** What was before is in the logs and tables of the machine, which HashiCorp's collector knows. */
async function lookBack(io: Io, since: string): Promise<number> {
  try {
    const child = await startChild({ args: ['hcdiag', '-consul', `-since=${since}`], shell: false, env: io.env })
    return (await child.ended).code ?? 1
  } catch (error) {
    io.err(`==> -since needs the program hcdiag: ${messageOf(error)}`)
    return 1
  }
}

function checkTiming({ duration: whole, interval }: DebugWish): void {
  if (whole < DURATION_MIN) throw new Error(`duration must be longer than ${formatGoDuration(DURATION_MIN)}`)
  // The real one names the other bound here.
  if (interval < INTERVAL_MIN) throw new Error(`interval must be longer than ${formatGoDuration(DURATION_MIN)}`)
  if (whole >= interval) return
  throw new Error(`duration (${formatGoDuration(whole)}) must be longer than interval (${formatGoDuration(interval)})`)
}

/** @throws Error for what keeps it from beginning; later failures are told, and the rest goes on */
export async function gather(io: Io, consul: Consul, wish: DebugWish, stop: AbortSignal): Promise<number> {
  const { version, targets } = await prepare(io, consul, wish)
  const saved = wish.archive ? `${wish.output}${EXTENSION}` : wish.output
  const [interval, whole] = [formatGoDuration(wish.interval), formatGoDuration(wish.duration)]
  io.out('==> Starting debugger and capturing static information...')
  io.out(`     Agent Version: '${version}'`)
  io.out(`          Interval: '${interval}'`)
  io.out(`          Duration: '${whole}'`)
  io.out(`            Output: '${saved}'`)
  io.out(`           Capture: '${targets.join(', ')}'`)
  for (const fault of await captureStatic(consul, wish.output, targets)) io.err(`Static capture failed: ${fault}`)
  if (targets.some((target) => target === 'metrics' || target === 'logs' || target === 'pprof')) {
    await captureDynamic(io, consul, wish, targets, stop)
    if (stop.aborted) {
      io.err('==> Error encountered during collection: stopping collection due to shutdown signal')
    }
  }
  const about = {
    Version: PACKAGE_VERSION,
    AgentVersion: version,
    Interval: interval,
    Duration: whole,
    Targets: targets,
  }
  writeJson(join(wish.output, 'index.json'), about)
  if (wish.archive) {
    try {
      await archive(wish.output, saved)
    } catch (error) {
      io.err(`Archive creation failed: ${messageOf(error)}`)
      return 1
    }
  }
  io.out(`    Saved debug archive: ${saved}`)
  return 0
}

async function prepare(io: Io, consul: Consul, wish: DebugWish): Promise<{ version: string; targets: Target[] }> {
  const self = await consul.agent.self().catch((error: unknown) => {
    throw new Error(`error querying target agent: ${messageOf(error)}. verify connectivity and agent address`)
  })
  const version = self.Config?.Version
  if (typeof version !== 'string') throw new Error('agent response did not contain version key')
  const debug = self.DebugConfig?.EnableDebug
  if (typeof debug !== 'boolean') throw new Error('agent response did not contain debug key')
  let wanted: string[] = wish.capture.length === 0 ? [...TARGETS] : wish.capture
  if (!debug && wanted.includes('pprof')) {
    wanted = wanted.filter((target) => target !== 'pprof')
    io.err('[WARN] Unable to capture pprof. Set enable_debug to true on target agent to enable profiling.')
  }
  const targets = wanted.map((target) => {
    if (isTarget(target)) return target
    if (target === FORMER_MEMBERS) return 'members'
    throw new Error(`target not found: ${target}`)
  })
  if (existsSync(wish.output)) throw new Error(`output directory already exists: ${wish.output}`)
  try {
    await makeFolders(wish.output)
  } catch (error) {
    throw new Error(`could not create output directory: ${messageOf(error)}`)
  }
  return { version, targets }
}

function isTarget(text: string): text is Target {
  return (TARGETS as readonly string[]).includes(text)
}

/** @returns what went wrong */
async function captureStatic({ agent }: Consul, folder: string, targets: Target[]): Promise<string[]> {
  const sources: Partial<Record<Target, () => Promise<unknown>>> = {
    host: () => agent.host(),
    agent: () => agent.self(),
    members: () => agent.members({ wan: true }),
  }
  const faults: string[] = []
  for (const target of targets) {
    const source = sources[target]
    if (source === undefined) continue
    try {
      writeJson(join(folder, `${target}.json`), await source())
    } catch (error) {
      faults.push(messageOf(error))
    }
  }
  return faults
}

/** What lasts as long as the whole, and beside it an interval after another, until the time is up. */
async function captureDynamic(
  io: Io,
  consul: Consul,
  wish: DebugWish,
  targets: Target[],
  stop: AbortSignal,
): Promise<void> {
  const over = AbortSignal.any([stop, AbortSignal.timeout(wish.duration / NANOS_PER_MS + GRACE_MS)])
  const tell = (error: unknown) => {
    if (!over.aborted) io.err(`==> Capture failure ${messageOf(error)}`)
  }
  const parts = { consul, folder: wish.output, over, tell }
  const seconds = (time: Nanos) => Math.max(1, Math.floor(time / NANOS_PER_SECOND))
  io.out(`==> Beginning capture interval ${shownTime(Date.now())} (0)`)
  await Promise.all([
    targets.includes('metrics') ? captureMetrics(parts) : undefined,
    targets.includes('logs')
      ? keep(parts, 'consul.log', () => consul.agent.monitor({ level: 'TRACE' }, { signal: over }))
      : undefined,
    targets.includes('pprof') ? captureProfile(parts, 'profile', 'profile.prof', seconds(wish.duration)) : undefined,
    targets.includes('pprof') ? captureProfile(parts, 'trace', 'trace.out', seconds(wish.interval)) : undefined,
    captureIntervals(io, parts, wish, targets),
  ])
}

async function captureIntervals(io: Io, parts: Parts, wish: DebugWish, targets: Target[]): Promise<void> {
  const { over } = parts
  for (let count = 0; !over.aborted; count++) {
    const at = Date.now()
    // However fast the parts fail, the next interval begins in its time.
    const intervalOver = pause(wish.interval / NANOS_PER_MS, undefined, { signal: over }).catch(() => {})
    if (targets.includes('pprof')) {
      const folder = join(wish.output, folderName(at))
      await makeFolders(folder)
      const inside = { ...parts, folder }
      await Promise.all([
        captureProfile(inside, 'heap', 'heap.prof'),
        captureProfile(inside, 'goroutine', 'goroutine.prof'),
      ])
    }
    if (over.aborted) return
    io.out(`==> Capture successful ${shownTime(at)} (${count})`)
    await intervalOver
  }
}

interface Parts {
  consul: Consul
  folder: string
  over: AbortSignal
  tell(error: unknown): void
}

/** Writes down what comes, until the time is up. */
async function keep({ folder, over, tell }: Parts, name: string, source: () => Promise<AsyncIterable<Uint8Array>>) {
  const file = join(folder, name)
  writeFileSync(file, '')
  try {
    for await (const bytes of await source()) appendFileSync(file, bytes)
  } catch (error) {
    if (!over.aborted) tell(error)
  }
}

/** The figures of each interval that the agent measures by. Agents before Consul 1.10 tell only those of one. */
async function captureMetrics(parts: Parts): Promise<void> {
  const { agent } = parts.consul
  const signal = parts.over
  await keep(parts, 'metrics.json', async () => {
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

/** @param seconds of those that last */
async function captureProfile(
  { consul, folder, over, tell }: Parts,
  kind: 'heap' | 'goroutine' | 'profile' | 'trace',
  name: string,
  seconds?: number,
): Promise<void> {
  try {
    const profile = await consul.agent.profile(kind, { signal: over, ...(seconds !== undefined && { seconds }) })
    writeFileSync(join(folder, name), profile)
  } catch (error) {
    tell(error)
  }
}

/** The folder becomes one file beside it, which has its name only once it is whole; then the folder goes. */
async function archive(folder: string, path: string): Promise<void> {
  const names = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort()
  const { tarOf } = await import('../../agent/raft/archive.ts')
  const files = names.map((name) => ({
    name: join(basename(folder), name.slice(join(folder, '/').length)),
    bytes: readFileSync(name),
  }))
  const unfinished = `${path}.tmp${process.pid}`
  writeFileSync(unfinished, gzipSync(tarOf(files, Math.floor(Date.now() / 1000))), { mode: 0o600 })
  renameSync(unfinished, path)
  rmSync(folder, { recursive: true })
}

function writeJson(path: string, value: unknown): void {
  writeFileSync(path, JSON.stringify(value, null, '\t'))
}

/** As in `2026-12-21T04-35-10Z`: always in UTC. */
const folderName = (unixMs: number): string => `${new Date(unixMs).toISOString().slice(0, 19).replaceAll(':', '-')}Z`

function shownTime(unixMs: number): string {
  return `${new Date(unixMs).toISOString().slice(0, 19).replace('T', ' ')} +0000 UTC`
}
