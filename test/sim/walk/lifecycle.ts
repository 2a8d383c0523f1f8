/** Starts and ends agents, and keeps the model in step. Their settings are the defaults, apart from the features'. */
import type { Millis } from '../../../src/base/text/units.ts'
import { loggedExceptions } from '../../support/leaks.ts'
import { BOUNDS_MS } from './bounds.ts'
import { bootstrapSettingsOf, hostNameOf, joinListOf, listedBy, listsMember } from './configuration.ts'
import { type AgentProcess, CHECK_TARGETS, type Launch } from './driver.ts'
import type { Agent } from './model.ts'
import type { Walk } from './walk.ts'

/** The agent's own timeouts of a leave and a shutdown, and a margin. */
const EXIT_MS: Millis = 30_000

export const ENDINGS = {
  leave: (process) => void process.request('PUT', '/v1/agent/leave', '', EXIT_MS),
  stop: (process) => process.terminate(),
  kill: (process) => process.kill(),
  'power-off': (process) => process.powerOff(),
} satisfies Record<string, (process: AgentProcess) => void>

export type Ending = keyof typeof ENDINGS

/** The service and its check both name the variant, so that a mixture of two registrations shows. */
export function definitionOf(name: string, variant: keyof typeof CHECK_TARGETS): object {
  return { name, port: 80, tags: [variant], check: { tcp: CHECK_TARGETS[variant], interval: '5s', notes: variant } }
}

/** Starts a process that the model does not know of. @param overrides replace the agent's usual settings */
export function launchAgent(walk: Walk, agent: Agent, overrides: object, snapshot?: Uint8Array): Promise<AgentProcess> {
  const isVerbose = walk.options.hasLogs ?? false
  const onLog = (line: string) => {
    if (isVerbose) walk.note(`    ${agent.id} ${line.replace(/^\d\S+ /, '').trimEnd()}`)
    if (loggedExceptions(line).length > 0) walk.onError(`${agent.id} logs ${line}`)
  }
  const { directory, version } = agent
  if (walk.plan.by === 'name')
    walk.driver.setHosts(new Map(walk.model.agents.map((each) => [hostNameOf(each), each.address])))
  return walk.driver.start({
    directory,
    snapshot,
    version,
    settings: { ...settingsOf(walk, agent), ...overrides },
    enrollment: walk.enrollmentOf?.(agent),
    isVerbose,
    onLog,
  })
}

export interface StartOptions extends Pick<Launch, 'snapshot'> {
  /** Replaces the `retry_join` that the plan's configuration gives it. */
  joinList?: readonly string[] | undefined
}

export async function startAgent(
  walk: Walk,
  agent: Agent,
  { joinList = joinListOf(walk, listedBy(walk, agent)), snapshot }: StartOptions = {},
): Promise<void> {
  const { deadlines } = walk
  // A real agent works before the walk learns that it has started.
  agent.isStarting = true
  agent.joinList = joinList
  deadlines.changed(BOUNDS_MS.start)
  deadlines.resume(agent, BOUNDS_MS.start)
  const process = await launchAgent(walk, agent, {}, snapshot)
  walk.presence.milestone(`start of ${agent.id}`)
  agent.isStarting = false
  agent.process = process
  void process.exited.then(() => agent.process === process && walk.fail('exit', `${agent.id} has exited by itself`))
  agent.readyAt = deadlines.allow(BOUNDS_MS.start, agent.nameFreeAt)
  deadlines.changed(BOUNDS_MS.start, agent.nameFreeAt)
  if (agent.role !== 'client') deadlines.allow(BOUNDS_MS.promotion)
  deadlines.allow(BOUNDS_MS.start, agent.wanNameFreeAt)
}

/** @param lastAct may itself end the process */
export async function endAgent(
  walk: Walk,
  agent: Agent,
  ending: Ending,
  lastAct?: (process: AgentProcess) => Promise<void>,
): Promise<void> {
  const { model, deadlines, driver } = walk
  const process = agent.process!
  const leaves = ending === 'leave' || (ending === 'stop' && agent.role === 'client')
  const isAnnounced = leaves && !agent.isCutOff && walk.now >= agent.readyAt
  if (agent.role === 'server') deadlines.outage(BOUNDS_MS.election)
  if (!isAnnounced) deadlines.interrupt(agent)
  if (leaves) agent.peers = []
  agent.process = undefined
  model.sessions.delete(agent)
  const boundMs = isAnnounced ? BOUNDS_MS.leave : deadlines.lose(1)
  deadlines.changed(boundMs)
  const { name, address, directory } = agent
  // Autopilot frees the name of a failed server.
  if (!isAnnounced && agent.role !== 'server')
    agent.reservations.push({ name, address, directory, until: walk.now + boundMs + BOUNDS_MS.reclaim })
  if (!isAnnounced && agent.role !== 'client' && model.agents.some(({ role }) => role === 'remote'))
    agent.wanReservations.push({ name, address, directory, until: walk.now + BOUNDS_MS.wanFailure + BOUNDS_MS.reclaim })
  await lastAct?.(process)
  ENDINGS[ending](process)
  const hasExited = await Promise.race([process.exited.then(() => true), driver.sleep(EXIT_MS)])
  if (!hasExited) walk.fail('exit', `${agent.id} still runs after "${ending}"`)
}

/** Restarts a client agent after a change of its configuration file. */
export async function reconfigure(walk: Walk, agent: Agent, ending: Ending = 'stop'): Promise<void> {
  const guides = listsMember(walk, agent) ? listedBy(walk, agent) : walk.model.reachable('server')
  await endAgent(walk, agent, ending)
  await startAgent(walk, agent, { joinList: joinListOf(walk, guides) })
}

export function emptyDirectory({ model }: Walk, agent: Agent): void {
  agent.directory = model.unique(agent.id)
  agent.isFounder = false
  agent.peers = []
  agent.api = ['none']
  agent.isInMaintenance = false
}

function settingsOf(walk: Walk, agent: Agent): Launch['settings'] {
  const own = {
    node_name: agent.name,
    bind_addr: agent.address,
    server: agent.role !== 'client',
    ...bootstrapSettingsOf(walk, agent),
    retry_join: agent.joinList,
    services: [{ ...definitionOf('web', 'healthy'), token: walk.tokens.get('web') }, ...(agent.file.services ?? [])],
    checks: agent.file.checks,
  }
  const added: { proconsul?: object }[] = walk.settings.map((settingsFor) => settingsFor(agent))
  const proconsul = Object.assign({}, ...added.map((each) => each.proconsul))
  const settings = Object.assign(own, ...added, { proconsul })
  if (agent.version === 'consul') delete settings.proconsul
  return settings
}
