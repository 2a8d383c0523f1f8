/** Gathers the facts of this machine for the planner. It changes nothing. */
import { existsSync, readdirSync, readFileSync, realpathSync, statfsSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { isSea } from 'node:sea'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { PROCONSUL_VERSION } from '../../agent/config/version.ts'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { fileIdOf } from '../../host/consul-data/process-files.ts'
import { LAYOUT_FILE } from '../../host/disk/layout.ts'
import type { Host } from '../../host/host.ts'
import type {
  AgentSettings,
  Executable,
  Facts,
  Invocation,
  Launch,
  NewDirectory,
  OldDirectory,
  Request,
  RunningAgent,
} from './facts.ts'
import { configuredPaths, findLaunch, loadAgentConfig, proconsulVersionOf } from './launch.ts'
import {
  DEFAULT_UNIT,
  defaultDataDir,
  PACKAGED_EXECUTABLE,
  savedExecutable,
  settingsFile,
  USUAL_DATA_DIRS,
} from './paths.ts'
import { awaitsTakeOver, ownAgent } from './plan.ts'
import { runningAgents } from './processes.ts'
import { allRecords, readRecord } from './record.ts'
import { readService, runProgram } from './systemd.ts'

const SERVER_FILES = ['raft/raft.db', 'raft/wal']
const GOSSIP_FILE = 'serf/local.snapshot'
/** The directories that are converted, and can be large. Others may hold an operator's backups. */
const CONVERTED = ['raft', 'services', 'checks']
const UNPRIVILEGED_PORT_MIN = 1024

/** Without a name: the unit of an unfinished take-over, else that of the only Consul agent, else `consul`. */
export async function chooseUnit(name: string | undefined, host: Host): Promise<string> {
  if (name !== undefined) return name.endsWith('.service') ? name : `${name}.service`
  const records = allRecords()
  const running = runningAgents().filter(({ product, unit }) => product === 'consul' && unit !== '')
  const candidates = [
    records.filter(({ phase }) => phase !== 'done').map(({ plan }) => plan.unit),
    // Once one service has been taken over, the same command must not go on to the next.
    records.map(({ plan }) => plan.unit),
    running.map(({ unit }) => unit),
  ].find((units) => units.length > 0) ?? [DEFAULT_UNIT]
  if (candidates.includes(DEFAULT_UNIT)) return DEFAULT_UNIT
  // A stopped Consul in the usual unit may be the one that is meant.
  if (records.length === 0 && (await isStoppedConsul(DEFAULT_UNIT, host))) candidates.push(DEFAULT_UNIT)
  if (candidates.length > 1) throw new Error(`${candidates.join(' and ')} are agents: choose one with -unit`)
  return candidates[0] ?? DEFAULT_UNIT
}

async function isStoppedConsul(unit: string, host: Host): Promise<boolean> {
  const facts = await inspect(unit, {}, host)
  const isInUse = facts.agents.some(({ dataDir }) => dataDir === facts.oldDir?.realPath)
  return facts.service.loadState === 'loaded' && awaitsTakeOver(facts) && !isInUse
}

export async function inspect(name: string, request: Request, host: Host): Promise<Facts> {
  const service = await readService(name)
  const { unit } = service
  const agents = runningAgents()
  const running = ownAgent({ agents, service })
  const record = readRecord(unit)
  const launch = await findLaunch(service, running)
  const load = (from: Invocation) => settingsOf(loadAgentConfig(from, host))
  let config: Facts['config'] = 'its arguments are unknown'
  try {
    if (launch !== undefined) config = load(launch)
  } catch (error) {
    config = messageOf(error).trim()
  }
  const hasOtherArgs = running?.product === 'consul' && running.args.join('\0') !== launch?.args.join('\0')
  const configured = launch && configuredPaths(launch).dataDir
  return {
    service,
    agents,
    record,
    launch,
    config,
    runningConfig: hasOtherArgs ? attempt(() => load(running)) : undefined,
    settingsChangedAt: attempt(() => statSync(settingsFile(unit)).mtimeMs),
    executable: launch && (await inspectExecutable(launch)),
    self: findSelf(),
    oldDir: findOldDir(request.oldDir, configured ?? record?.plan.oldDir, running),
    newDir: inspectNewDir(request.newDir ?? defaultDataDir(unit)),
    unprivilegedPortMin:
      attempt(() => Number(readFileSync('/proc/sys/net/ipv4/ip_unprivileged_port_start', 'utf8'))) ??
      UNPRIVILEGED_PORT_MIN,
  }
}

function settingsOf({
  server,
  dev,
  dataDir,
  nodeName,
  datacenter,
  advertiseAddr,
  ports,
  acl,
}: RuntimeConfig): AgentSettings {
  return {
    isServer: server,
    forgetsTokens: acl.enabled && !acl.tokenPersistence,
    dataDir: dev ? '' : dataDir,
    identity: `the ${server ? 'server' : 'client agent'} ${nodeName} of ${datacenter} at ${advertiseAddr}`,
    lowestPort: Object.values(ports).reduce((lowest, port) => (port > 0 && port < lowest ? port : lowest), Infinity),
  }
}

async function inspectExecutable({ executable: path, owner }: Launch): Promise<Executable> {
  const output = (program: string, ...args: string[]) => runProgram(program, args).catch(() => '')
  const [proconsulVersion, dpkg, rpm] = await Promise.all([
    proconsulVersionOf(path, owner),
    output('dpkg-query', '--search', path),
    output('rpm', '--query', '--queryformat=%{NAME}', '--file', path),
  ])
  return {
    fileId: fileIdOf(path),
    savedFileId: fileIdOf(savedExecutable(path)),
    proconsulVersion,
    package: /^([^\s:]+): /m.exec(dpkg)?.[1] ?? (rpm || undefined),
  }
}

/** An installed program is linked, so that its upgrades reach the service. One from the zip file is copied. */
function findSelf(): Facts['self'] {
  const version = PROCONSUL_VERSION
  if (!isSea()) return { path: resolve(process.argv[1] ?? '', '../../../bin/consul'), install: 'link', version }
  return { path: process.execPath, install: process.execPath === PACKAGED_EXECUTABLE ? 'link' : 'copy', version }
}

function findOldDir(
  given: string | undefined,
  configured: string | undefined,
  running: RunningAgent | undefined,
): OldDirectory | undefined {
  if (given !== undefined) return inspectOldDir(given)
  const inUse = running?.product === 'consul' ? running.dataDir : undefined
  const paths = [configured, inUse, ...USUAL_DATA_DIRS].filter((path) => path !== undefined)
  return paths.map(inspectOldDir).find(({ content }) => content !== 'nothing')
}

export function inspectOldDir(path: string): OldDirectory {
  const has = (name: string) => existsSync(join(path, name))
  const written = [...SERVER_FILES, GOSSIP_FILE].flatMap((name) => filesIn(join(path, name)))
  const consulContent = SERVER_FILES.some(has) ? 'server' : has(GOSSIP_FILE) ? 'client' : 'nothing'
  return {
    path,
    realPath: attempt(() => realpathSync(path)) ?? path,
    content: has(LAYOUT_FILE) ? 'proconsul' : consulContent,
    changedAt: written.reduce((newest, { mtimeMs }) => Math.max(newest, mtimeMs), 0),
    bytes: CONVERTED.flatMap((name) => filesIn(join(path, name))).reduce((sum, { size }) => sum + size, 0),
    device: attempt(() => statSync(path).dev) ?? 0,
  }
}

/** A file, or a directory with all that is in it. Consul may delete a file meanwhile. */
function filesIn(path: string): { size: number; mtimeMs: number }[] {
  const names = attempt(() => readdirSync(path, { recursive: true, encoding: 'utf8' })) ?? []
  return ['', ...names].flatMap((name) => attempt(() => statSync(join(path, name))) ?? [])
}

function inspectNewDir(path: string): NewDirectory {
  let existing = path
  while (!existsSync(existing)) existing = dirname(existing)
  const listed = existing === path ? (attempt(() => readdirSync(path)) ?? [path]) : []
  const names = listed.filter((name) => name !== 'lost+found')
  const { bavail, bsize } = statfsSync(existing)
  return {
    path,
    content: names.includes(LAYOUT_FILE) ? 'proconsul' : names.length > 0 ? 'other' : 'nothing',
    freeBytes: bavail * bsize,
    device: statSync(existing).dev,
  }
}
