/** Decides from the facts of a machine what a take-over does there. It has no effects. */
import type { AgentSettings, Facts, Launch, OldDirectory, Plan, RunningAgent } from './facts.ts'
import { savedExecutable, settingsFile } from './paths.ts'
import { isEnabled, isVerbatim, settingOf } from './unit-file.ts'
import { dropInText } from './unit-texts.ts'

const MEGABYTE = 1 << 20
/** Free space beyond the size of the old directory, for the first segments of the log. */
const SPARE_BYTES = 64 * MEGABYTE

export type Decision =
  | { kind: 'refuse'; reasons: string[] }
  | { kind: 'take-over'; plan: Plan }
  /** An earlier run was interrupted before Proconsul could start. Undo it, and decide again. */
  | { kind: 'clean-up'; plan: Plan }
  /** Proconsul may have started, so the data is not converted again. */
  | { kind: 'resume'; plan: Plan }

const refuse = (...reasons: string[]): Decision => ({ kind: 'refuse', reasons })

export function ownAgent({
  agents,
  service,
}: Pick<Facts, 'agents'> & { service: { unit: string } }): RunningAgent | undefined {
  return agents.find(({ unit }) => unit === service.unit)
}

/** Whether the old directory has Consul's data, and Consul has used it since the last conversion. */
export function awaitsTakeOver(facts: Facts): boolean {
  const { oldDir, record, settingsChangedAt } = facts
  if (oldDir?.content !== 'server' && oldDir?.content !== 'client') return false
  // Consul's failed attempts to start there change its files.
  if (oldDir.isGuarded && record?.phase !== 'preparing') return false
  const running = ownAgent(facts)
  if (running !== undefined) return running.product === 'consul'
  if (record?.phase === 'preparing') return true
  // Earlier releases kept no record, and wrote the settings file last.
  const convertedAt = record?.plan.oldDir === oldDir.path ? record.convertedChangeAt : settingsChangedAt
  return convertedAt === undefined || oldDir.changedAt > convertedAt
}

/** @param force turns the risks into warnings */
export function decide(facts: Facts, force = false): Decision {
  const { service, record, launch, config, oldDir } = facts
  const { unit, loadState } = service
  const isAwaited = awaitsTakeOver(facts)
  if (record?.phase === 'preparing') return { kind: 'clean-up', plan: record.plan }
  if (record?.phase === 'switched' && !isAwaited) return { kind: 'resume', plan: record.plan }
  if (loadState === 'not-found') return refuse(`there is no unit ${unit}: name Consul's service with -unit`)
  if (loadState !== 'loaded') return refuse(`systemd cannot start ${unit}, since it is ${loadState}`)
  if (!isAwaited && (oldDir !== undefined || typeof config !== 'string')) return refuse(whyNothingAwaits(facts))
  if (launch === undefined)
    return refuse(`no agent runs in ${unit}, and its ExecStart does not show the agent's arguments: start Consul first`)
  if (typeof config === 'string' || oldDir === undefined)
    return refuse(`Proconsul cannot load the configuration of ${unit}: ${config}`)
  const subject = { ...facts, launch, config, oldDir }
  const reasons = [unitObstacles, executableObstacles, agentObstacles, directoryObstacles].flatMap((find) =>
    find(subject),
  )
  const risks = force ? [] : risksOf(subject).map((risk) => risk && `${risk}. To go on anyway, pass -force`)
  const obstacles = [...reasons, ...risks].filter((reason) => typeof reason === 'string')
  return obstacles.length > 0 ? { kind: 'refuse', reasons: obstacles } : { kind: 'take-over', plan: planFor(subject) }
}

function whyNothingAwaits(facts: Facts): string {
  const { service, oldDir, settingsChangedAt, record } = facts
  if (oldDir?.content === 'proconsul' && ownAgent(facts)?.product === 'consul')
    return `Proconsul has run on ${oldDir.path} before: rename proconsul.json there, and try again`
  if (oldDir?.isGuarded && facts.executable?.kind === 'consul')
    return `the Consul data has already been migrated, but ${service.unit} starts Consul from ${facts.launch?.executable}, which refuses its stale data. Make that path a link to ${facts.self.path}, or see "consul migrate go-back -h"`
  if (settingsChangedAt !== undefined && oldDir?.content !== 'nothing')
    return `the Consul data has already been migrated: the service uses the directory set in ${settingsFile(service.unit)}`
  if (oldDir?.content === 'proconsul' || ownAgent(facts)?.product === 'proconsul')
    return `${service.unit} already runs Proconsul`
  if (record !== undefined && oldDir?.content !== 'nothing')
    return `the Consul data has already been migrated to ${record.plan.newDir}, but ${settingsFile(service.unit)} is missing: write PROCONSUL_DATA_DIR=${record.plan.newDir} into it`
  if (oldDir?.isGuarded)
    return `${oldDir.path} is stale, since an earlier take-over has converted it: see ${oldDir.path}/raft/peers.json`
  if (oldDir !== undefined) return `${oldDir.path} has already been migrated, or is not a Consul data directory`
  return 'no Consul data was found. If it is elsewhere, give its directory as an argument'
}

interface Subject extends Facts {
  launch: Launch
  config: AgentSettings
  oldDir: OldDirectory
}

type Obstacles = (string | false | undefined)[]

function unitObstacles({ service: { unit, directives }, launch, executable, self }: Subject): Obstacles {
  const otherRoot = ['RootDirectory', 'RootImage'].find((key) => settingOf(directives, key) !== '')
  const version = executable?.proconsulVersion
  return [
    isEnabled(directives, 'MemoryDenyWriteExecute') &&
      `Proconsul cannot run with MemoryDenyWriteExecute=yes, since it compiles code as it runs. Set it to no: systemctl edit ${unit}`,
    isEnabled(directives, 'DynamicUser') && `${unit} has DynamicUser=yes, so a new directory has no fixed owner`,
    otherRoot && `${unit} has ${otherRoot}, so its files are not this machine's`,
    launch.owner === undefined && `the user or group of ${unit} does not exist`,
    executable?.kind === 'proconsul' &&
      version === undefined &&
      `${launch.executable} is Proconsul, but "${launch.executable} version" fails for the service's user`,
    version !== undefined &&
      version !== self.version &&
      `${launch.executable} is Proconsul ${version}, and this command is ${self.version}: install one version first`,
  ]
}

/** Behind a script, the path and the working directory come from the agent's process, which its user controls. */
function executableObstacles(subject: Subject): Obstacles {
  const { service, launch, executable } = subject
  const isMissingConsul = executable?.kind === 'missing' && launch.executable.endsWith('/consul')
  const isAgentProgram = executable?.kind === 'consul' || executable?.kind === 'proconsul' || isMissingConsul
  const [sharing] = sharingUnitsOf(subject)
  const running = ownAgent(subject)
  const isUnknown = executable?.kind === 'script' || executable?.kind === 'other'
  const isRootsAgent = running?.owner.uid === 0 && running.fileId === executable?.fileId
  const mayDropPrivileges = !launch.isWrapped && launch.startsAsRoot && isUnknown && !isRootsAgent
  return [
    mayDropPrivileges &&
      `${service.unit} runs ${launch.executable} as root, which is not Consul and may change the agent's user: start Consul first`,
    launch.isWrapped &&
      !isAgentProgram &&
      `the agent of ${service.unit} was started from ${JSON.stringify(launch.executable)}, which is not Consul`,
    launch.isWrapped &&
      !isVerbatim(launch.workingDirectory) &&
      `a unit cannot name the agent's working directory, ${JSON.stringify(launch.workingDirectory)}: start it in another`,
    (executable?.isReplaceable || (executable?.isTargetReplaceable && saveFrom(subject) !== 'process')) &&
      sharing !== undefined &&
      `${sharing} also runs ${launch.executable}, which the agent's user can replace: give its directories to root`,
  ]
}

function sharingUnitsOf({ service, agents, executable }: Subject): string[] {
  if (executable?.proconsulVersion !== undefined) return []
  const isInOtherUnit = ({ unit }: RunningAgent) => unit !== service.unit && unit !== ''
  return agents.filter((agent) => isInOtherUnit(agent) && agent.fileId === executable?.fileId).map(({ unit }) => unit)
}

function agentObstacles(subject: Subject): Obstacles {
  const { service, agents, config, runningConfig, oldDir } = subject
  const running = ownAgent(subject)
  const stranger = agents.find((agent) => agent !== running && agent.dataDir === oldDir.realPath)
  const isChanged = runningConfig !== undefined && runningConfig.identity !== config.identity
  return [
    stranger && `process ${stranger.pid}, which is not the agent of ${service.unit}, uses ${oldDir.path}`,
    config.dataDir === '' && 'the agent runs in dev mode, and has no data to migrate',
    running?.isInContainer && 'the agent runs in a container: see "consul help guides/migrate in-a-container"',
    running !== undefined &&
      running.env.INVOCATION_ID === undefined &&
      `${service.unit} starts the agent with another environment than its own, so it cannot be given a new directory`,
    running?.dataDir !== undefined &&
      running.dataDir !== oldDir.realPath &&
      `the running agent uses ${running.dataDir}, not ${oldDir.path}`,
    isChanged && `the running agent is ${runningConfig.identity}, but ${service.unit} would start ${config.identity}`,
    (oldDir.content === 'server') !== config.isServer &&
      `${oldDir.path} has the data of a ${oldDir.content}, but ${service.unit} would start ${config.identity}`,
  ]
}

function directoryObstacles({ agents, oldDir, newDir }: Subject): Obstacles {
  const megabytes = (bytes: number) => `${Math.ceil(bytes / MEGABYTE)} MB`
  const needed = oldDir.content === 'server' ? oldDir.bytes + SPARE_BYTES : oldDir.bytes + MEGABYTE
  const parent = newDir.path.slice(0, newDir.path.lastIndexOf('/'))
  const isInside = `${newDir.path}/`.startsWith(`${oldDir.path}/`)
  const user = agents.find(({ dataDir }) => dataDir === newDir.path)
  return [
    isInside && parent !== oldDir.path && `${newDir.path} must be outside ${oldDir.path}, or directly inside it`,
    newDir.linkProblem,
    newDir.content === 'other' && `${newDir.path} is not empty: give another directory as the second argument`,
    user && `process ${user.pid} uses ${newDir.path}`,
    newDir.freeBytes < needed &&
      `${newDir.path} has ${megabytes(newDir.freeBytes)} free, and the conversion needs ${megabytes(needed)}`,
  ]
}

function risksOf(subject: Subject): Obstacles {
  const { launch, oldDir, config } = subject
  const { uid, groups = [] } = oldDir.user
  // An ID without an account, and so without groups, is what a removed package leaves behind.
  const isOtherUsers = ![0, launch.owner?.uid].includes(uid) && groups.length > 0
  return [
    isOtherUsers &&
      !oldDir.isGiven &&
      `${oldDir.path} has the data and tokens of user ${uid}: if they are this agent's, give that directory as an argument`,
    ownAgent(subject) !== undefined &&
      saveFrom(subject) === 'nowhere' &&
      `the running Consul cannot be saved, so a failure would leave no agent: install it as ${savedExecutable(launch.executable)}`,
    ownAgent(subject) !== undefined &&
      config.forgetsTokens &&
      config.lacksToken &&
      'the configuration has no agent or default token, so Consul probably has them only in memory, from "consul acl set-agent-token". Put them into acl.tokens first',
  ]
}

function planFor(subject: Subject): Plan {
  const { service, launch, config, executable, self, oldDir, newDir } = subject
  const { unit, directives, systemdVersion } = service
  const running = ownAgent(subject)
  const owner = launch.owner ?? { uid: 0, gid: 0 }
  const isInstalled = executable?.proconsulVersion !== undefined
  const isPackagedUnit = settingOf(directives, 'ExecStart').includes('$PROCONSUL_ARGS')
  const bindsLowPort = owner.uid !== 0 && config.lowestPort < subject.unprivilegedPortMin
  return {
    unit,
    isServer: config.isServer,
    oldDir: oldDir.path,
    newDir: newDir.path,
    movesNewDirAside: newDir.content === 'proconsul',
    owner,
    oldUser: oldDir.user,
    executable: launch.executable,
    install: isInstalled ? undefined : { how: self.install, from: self.path },
    save: saveFrom(subject),
    consulPid: running?.pid,
    consulFileId: running?.fileId,
    wasEnabled: service.isEnabled,
    hasSystemd: systemdVersion > 0,
    isPackagedUnit,
    dropIn: dropInText({
      unit,
      directives,
      systemdVersion,
      executable: launch.executable,
      newDir: newDir.path,
      // That unit would pass the new directory to Consul too. It may run its `ExecStartPre` as root.
      refusesConsul: config.isServer && isPackagedUnit && executable?.isReplaceable === false,
      isMainProcess: running === undefined ? !launch.isWrapped : running.pid === service.mainPid,
      needsPortCapability: bindsLowPort || running?.hasFileCapability === true,
    }),
    sharingUnits: sharingUnitsOf(subject),
    warnings: warningsFor(subject).filter((warning) => typeof warning === 'string'),
  }
}

function saveFrom(subject: Subject): Plan['save'] {
  const { fileId, savedFileId, proconsulVersion, mayCopyRunning } = subject.executable ?? {}
  const running = ownAgent(subject)
  const isConsulOnDisk = fileId !== undefined && proconsulVersion === undefined
  const runsSavedFile = running !== undefined && running.fileId === savedFileId && running.fileId !== fileId
  if (mayCopyRunning) return 'process'
  if (isConsulOnDisk && !runsSavedFile) return 'file'
  return savedFileId === undefined ? 'nowhere' : 'saved'
}

function warningsFor(subject: Subject): Obstacles {
  const { launch, executable, oldDir, newDir } = subject
  const isReplaced = executable?.proconsulVersion === undefined
  return [
    ...risksOf(subject),
    subject.config.forgetsTokens &&
      ownAgent(subject) !== undefined &&
      'without acl.enable_token_persistence, tokens from "consul acl set-agent-token" are lost, since Consul has them only in memory. If you have set any, put them into the configuration first',
    oldDir.user.uid !== launch.owner?.uid &&
      `the data in ${oldDir.path} belongs to user ${oldDir.user.uid}, and its copy will belong to the service's user`,
    oldDir.device !== newDir.device &&
      `${newDir.path} is on another file system than ${oldDir.path}. To keep the data on its volume, give the arguments ${oldDir.path} ${oldDir.path}/proconsul`,
    isReplaced &&
      executable?.package !== undefined &&
      `${launch.executable} belongs to the package ${executable.package}, whose next upgrade would put Consul back. Hold that package, or install Proconsul's package instead`,
    isReplaced &&
      executable?.fileId !== undefined &&
      executable.fileId !== ownAgent(subject)?.fileId &&
      saveFrom(subject) === 'process' &&
      `${launch.executable} is not the file that Consul runs from. It is replaced, and the running one is saved as ${savedExecutable(launch.executable)}`,
  ]
}
