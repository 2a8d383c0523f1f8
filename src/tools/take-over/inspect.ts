/** Gathers the facts of this machine for the planner. It changes nothing, and runs none of the operator's programs. */
import { closeSync, constants, openSync, readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { isSea } from 'node:sea'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { PROCONSUL_VERSION } from '../../agent/config/version.ts'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import { fileIdOf } from '../../host/consul-data/process-files.ts'
import { USUAL_DATA_DIRS } from '../../host/consul-data/usual-dirs.ts'
import { isReplaceableBy } from '../../host/disk/replaceable.ts'
import type { Host } from '../../host/host.ts'
import { NOBODY, type User } from '../../host/process/accounts.ts'
import { identifyProgram } from '../as-user/program.ts'
import { asUser } from '../as-user/run.ts'
import { userOfData } from '../migrate/as-root.ts'
import { inspectNewDir } from './directories.ts'
import type {
  AgentSettings,
  Executable,
  Facts,
  Invocation,
  Launch,
  OldDirectory,
  Request,
  RunningAgent,
} from './facts.ts'
import { findLaunch, loadAgentConfig } from './launch.ts'
import {
  DEFAULT_UNIT,
  defaultDataDir,
  PACKAGED_EXECUTABLE,
  savedExecutable,
  settingsFile,
  stagedExecutable,
} from './paths.ts'
import { awaitsTakeOver, ownAgent } from './plan.ts'
import { runningAgents } from './processes.ts'
import { allRecords, readRecord } from './record.ts'
import { readService, runProgram } from './systemd.ts'

const WRITABLE_BY_OTHERS = 0o022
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
  const user = launch?.owner ?? record?.plan.owner ?? NOBODY
  const load = async (from: Invocation) => settingsOf(await loadAgentConfig(from, user, host))
  let config: Facts['config'] = 'its arguments are unknown'
  try {
    if (launch !== undefined) config = await load(launch)
  } catch (error) {
    config = messageOf(error).trim()
  }
  const hasOtherArgs = running?.product === 'consul' && running.args.join('\0') !== launch?.args.join('\0')
  const configured = launch && (await asUser(user, 'configuredPaths', launch)).dataDir
  return {
    service,
    agents,
    record,
    launch,
    config,
    runningConfig: hasOtherArgs ? await load(running).catch(() => undefined) : undefined,
    settingsChangedAt: attempt(() => statSync(settingsFile(unit)).mtimeMs),
    executable: launch && (await inspectExecutable(launch, user, running, agents)),
    self: findSelf(),
    oldDir: await findOldDir(request.oldDir, configured ?? record?.plan.oldDir, running, user),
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
  autoConfig,
}: RuntimeConfig): AgentSettings {
  const hasToken = acl.tokens.agent !== '' || acl.tokens.default !== '' || autoConfig.client !== undefined
  return {
    isServer: server,
    forgetsTokens: acl.enabled && !acl.tokenPersistence,
    lacksToken: !server && acl.defaultPolicy === 'deny' && !hasToken,
    dataDir: dev ? '' : dataDir,
    identity: `the ${server ? 'server' : 'client agent'} ${nodeName} of ${datacenter} at ${advertiseAddr}`,
    lowestPort: Object.values(ports).reduce((lowest, port) => (port > 0 && port < lowest ? port : lowest), Infinity),
  }
}

async function inspectExecutable(
  { executable: path }: Launch,
  user: User,
  running: RunningAgent | undefined,
  agents: readonly RunningAgent[],
): Promise<Executable> {
  const output = (program: string, ...args: string[]) => runProgram(program, args).catch(() => '')
  const [kind, dpkg, rpm] = await Promise.all([
    asUser(user, 'identifyProgram', path),
    output('dpkg-query', '--search', path),
    output('rpm', '--query', '--queryformat=%{NAME}', '--file', path),
  ])
  const [fileId, savedFileId] = [fileIdOf(path), fileIdOf(savedExecutable(path))]
  const runsAnotherFile = running?.product === 'consul' && ![fileId, savedFileId].includes(running.fileId)
  const isTargetReplaceable = isReplaceableBy(user, path)
  const isShared = agents.some((agent) => agent.unit !== running?.unit && agent.unit !== '' && agent.fileId === fileId)
  // systemd mounts the saved file for the other units as root, so it must not be that link.
  const needsCopy = runsAnotherFile || (running?.product === 'consul' && isShared && isTargetReplaceable)
  const version = kind === 'proconsul' ? await runProgram(path, ['version'], user).catch(() => '') : ''
  return {
    kind,
    fileId,
    savedFileId,
    // A link at the path itself is replaced, so its target does not count.
    isReplaceable: isReplaceableBy(user, stagedExecutable(path)),
    isTargetReplaceable,
    mayCopyRunning: needsCopy && mayCopyExecutable(running, path),
    proconsulVersion: /^Proconsul v(\S+)/m.exec(version)?.[1],
    package: /^([^\s:]+): /m.exec(dpkg)?.[1] ?? (rpm || undefined),
  }
}

/** Going back installs the copy at `path`, where root may run it. */
function mayCopyExecutable({ pid, fileId }: RunningAgent, path: string): boolean {
  const owners = [0, attempt(() => statSync(path).uid)]
  const fd = attempt(() => openSync(`/proc/${pid}/exe`, 'r'))
  if (fd === undefined) return false
  try {
    const held = `/proc/self/fd/${fd}`
    const { uid, gid, mode } = statSync(held)
    const isProtected = owners.includes(uid) && (mode & (gid === 0 ? constants.S_IWOTH : WRITABLE_BY_OTHERS)) === 0
    return fileIdOf(held) === fileId && isProtected && identifyProgram(held) === 'consul'
  } finally {
    closeSync(fd)
  }
}

/** An installed program is linked, so that its upgrades reach the service. One from the zip file is copied. */
function findSelf(): Facts['self'] {
  const version = PROCONSUL_VERSION
  if (!isSea()) return { path: resolve(process.argv[1] ?? '', '../../../bin/consul'), install: 'link', version }
  return { path: process.execPath, install: process.execPath === PACKAGED_EXECUTABLE ? 'link' : 'copy', version }
}

/** A path from the agent's configuration or process is read as the agent's user, so it opens nobody else's data. */
async function findOldDir(
  given: string | undefined,
  configured: string | undefined,
  running: RunningAgent | undefined,
  agentUser: User,
): Promise<OldDirectory | undefined> {
  async function inspectOldDir(path: string): Promise<OldDirectory> {
    const isNamedByRoot = path === given || USUAL_DATA_DIRS.includes(path)
    const owner = (isNamedByRoot && attempt(() => userOfData(path))) || agentUser
    const user = [0, owner.uid].includes(agentUser.uid) ? agentUser : owner
    return { ...(await asUser(user, 'inspectOldDir', path)), user, isGiven: path === given }
  }
  if (given !== undefined) return inspectOldDir(given)
  const inUse = running?.product === 'consul' ? running.dataDir : undefined
  for (const path of new Set([configured, inUse, ...USUAL_DATA_DIRS].filter((each) => each !== undefined))) {
    const found = await inspectOldDir(path)
    if (found.content !== 'nothing') return found
  }
  return undefined
}
