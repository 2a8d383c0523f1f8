/**
 * Leaves the machine's other units as they were before the agent was replaced. While it is down, a unit may be stopped
 * with it, or exit and fail to restart. Its start may pull in a unit that the operator has stopped.
 */
import { messageOf } from '../../base/message-of.ts'
import type { Io } from '../../cli/command.ts'
import type { Plan, RunningUnits, TakeOverRecord } from './facts.ts'
import { propertiesOf, systemctl } from './systemd.ts'

/** The units that systemd stops with this one, or does not start without it. */
const DEPENDENTS = ['BoundBy', 'RequiredBy', 'RequisiteOf', 'ConsistsOf']
const REQUIREMENTS = ['BindsTo', 'Requires', 'Requisite', 'PartOf']
/** Units that only ask for it. Of these, targets are left out: all of the system is among their dependents. */
const USERS = ['WantedBy', 'Before']

/** A unit that waits for its restart is `activating`. */
const RUNNING = ['active', 'reloading', 'activating']

const JOB_PROPERTIES = ['Type', 'RemainAfterExit', 'TriggeredBy', 'Restart', 'Result']

const reportedLater = () => {}
const isService = (unit: string) => unit.endsWith('.service')

async function unitsIn(unit: string, properties: readonly string[]): Promise<string[]> {
  const lists = Object.values(await propertiesOf(unit, properties))
  return splitNames(lists.join(' '))
}

/** systemd quotes a name that has a backslash. */
const splitNames = (text: string) =>
  (text.match(/\S+/g) ?? []).map((name) => (name.startsWith('"') ? name.slice(1, -1).replaceAll('\\\\', '\\') : name))

async function unitsInState(...states: string[]): Promise<string[]> {
  const table = await systemctl('list-units', '--plain', '--no-legend', '--full', `--state=${states.join()}`)
  return table.match(/^\S+\.(service|socket|target|timer|path|mount)(?= )/gm) ?? []
}

/** Adds the units that run now to those that an interrupted command has noted. */
export async function noteRunningUnits({ plan, units }: TakeOverRecord): Promise<RunningUnits> {
  if (!plan.hasSystemd) return { all: [], related: [] }
  const all = await unitsInState(...RUNNING)
  const users = (await unitsIn(plan.unit, USERS)).filter(isService)
  const related = new Set([plan.unit, ...users.filter((unit) => all.includes(unit))])
  for (const unit of related)
    for (const dependent of await unitsIn(unit, DEPENDENTS)) if (all.includes(dependent)) related.add(dependent)
  related.delete(plan.unit)
  return {
    all: [...new Set([...all, ...(units?.all ?? [])])],
    related: [...new Set([...related, ...(units?.related ?? [])])],
  }
}

async function stoppedAmong(units: readonly string[]): Promise<string[]> {
  const running = await unitsInState(...RUNNING)
  const stopped: string[] = []
  for (const unit of units) if (!running.includes(unit) && !(await isJob(unit))) stopped.push(unit)
  return stopped
}

async function startUnit(unit: string, ...flags: string[]): Promise<void> {
  // Its attempts to restart may have reached the limit of starts.
  await systemctl('reset-failed', '--', unit).catch(() => '')
  await systemctl('start', ...flags, '--', unit)
}

/** Call it right after the agent's start. It does not wait, and `restoreUnits` reports what has failed. */
export async function startRelatedUnits({ hasSystemd }: Plan, { related }: RunningUnits): Promise<void> {
  if (!hasSystemd || related.length === 0) return
  for (const unit of await stoppedAmong(related)) await startUnit(unit, '--no-block').catch(reportedLater)
}

/** Call it once the agent is healthy. A unit that does not start is no reason to undo that, so it only warns. */
export async function restoreUnits(io: Io, { unit, hasSystemd }: Plan, { all, related }: RunningUnits): Promise<void> {
  if (!hasSystemd) return
  const warn = (error: unknown) => io.err(`Warning: a unit is not as it was before: ${messageOf(error)}`)
  try {
    const failed = (await unitsInState('failed')).filter((each) => each !== unit && all.includes(each))
    const restarted = await stoppedAmong([...new Set([...related, ...failed.filter(isService)])])
    for (const each of restarted) {
      await startUnit(each).then(() => io.out(`Started ${each} again.`), warn)
    }
    // The first start of a stopped agent may bring up what it wants.
    if (all.includes(unit)) await stopPulledIn([unit, ...related, ...restarted], all)
  } catch (error) {
    warn(error)
  }
}

/** A job may have ended by itself, and must not run twice. */
async function isJob(unit: string): Promise<boolean> {
  const { Type, RemainAfterExit, TriggeredBy = '', Restart, Result } = await propertiesOf(unit, JOB_PROPERTIES)
  if ((Type === 'oneshot' && RemainAfterExit === 'no') || /\.timer\b/.test(TriggeredBy)) return true
  // A daemon that systemd has stopped with the agent has ended well too.
  const hasEndedWell = Restart === 'no' && Result === 'success'
  return hasEndedWell && !(await unitsIn(unit, REQUIREMENTS)).some(isService)
}

async function stopPulledIn(started: readonly string[], before: readonly string[]): Promise<void> {
  const added = (await unitsInState('running')).filter((unit) => isService(unit) && !before.includes(unit))
  if (added.length === 0) return
  const wanted = new Set<string>()
  for (const unit of started.filter(isService)) for (const each of await unitsIn(unit, ['Wants'])) wanted.add(each)
  for (const unit of added.filter((each) => wanted.has(each)))
    await systemctl('stop', '--job-mode=ignore-requirements', '--', unit)
}
