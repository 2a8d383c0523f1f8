/** Stops and starts the agent of a service, and waits until it is healthy. */
import { pause } from '../../api/transport/retry.ts'
import { attempt } from '../../base/attempt.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { writeText } from '../as-user/text-file.ts'
import type { Plan, RunningAgent } from './facts.ts'
import { removeDropIn } from './files.ts'
import { holdFile } from './paths.ts'
import { agentIn, agentOf, isRunning } from './processes.ts'
import type { Session } from './session.ts'
import { isActive, propertiesOf, recentLog, systemctl } from './systemd.ts'
import { holdText } from './unit-texts.ts'

const POLL_MS: Millis = 200
/** A start that is quicker prints no progress. */
const PROGRESS_MS: Millis = 5_000
const EXIT_POLL_MS: Millis = 20
const EXIT_MS_MAX: Millis = 30_000

const stopAlone = (unit: string) => systemctl('stop', '--job-mode=ignore-requirements', unit)

/** From now on nothing else starts the service. Call it well before `kill`, since the reload takes time. */
export async function hold({ unit, hasSystemd }: Plan): Promise<void> {
  if (!hasSystemd) return
  writeText(holdFile(unit), holdText(process.pid))
  await systemctl('daemon-reload')
}

/**
 * On any other signal a client agent may leave, which ends its sessions and deregisters its instances. An agent has
 * stored all that it has acknowledged. Unlike `systemctl stop`, a kill does not stop the units that require this one.
 */
export async function kill({ unit, hasSystemd }: Plan): Promise<void> {
  if (!hasSystemd) return
  const { MainPID, SubState } = await propertiesOf(unit, ['MainPID', 'SubState'])
  const pids = [Number(MainPID), agentIn(unit)?.pid ?? 0].filter((pid) => pid > 0)
  for (const pid of pids) attempt(() => process.kill(pid, 'SIGKILL'))
  // A service that is between two attempts to start, or whose main process is unknown, does not notice that.
  if (Number(MainPID) === 0 && SubState !== 'dead' && SubState !== 'failed') await stopAlone(unit)
  const deadline = Date.now() + EXIT_MS_MAX
  while (pids.some(isRunning)) {
    if (Date.now() > deadline) throw new Error(`the agent of ${unit} does not exit, although it was killed`)
    await pause(EXIT_POLL_MS)
  }
}

/** Releases the hold, and starts the service unless it runs. It does not wait, since the unit may wait for a join. */
export async function start({ unit, hasSystemd }: Plan): Promise<void> {
  await release({ unit, hasSystemd })
  if (!hasSystemd) return
  // After failed attempts, systemd would wait for its timer, or refuse because of the limit of starts.
  if ((await propertiesOf(unit, ['SubState'])).SubState === 'auto-restart') await stopAlone(unit)
  await systemctl('reset-failed', unit).catch(() => '')
  await systemctl('start', '--no-block', unit)
}

export async function release({ unit, hasSystemd }: Pick<Plan, 'unit' | 'hasSystemd'>): Promise<void> {
  removeDropIn(holdFile(unit))
  if (hasSystemd) await systemctl('daemon-reload')
}

export interface Expectation {
  product: RunningAgent['product']
  /** Without links. */
  dataDir: string
  /** @returns why the agent is not healthy; may also reject with that */
  problem(): Promise<string | undefined>
  /** How long the same process must stay healthy. */
  settleMs: Millis
}

/** @throws Error with the agent's last words, as soon as it has exited, or when the time is over */
export async function awaitHealthy(session: Session, unit: string, expected: Expectation): Promise<void> {
  const { io, signal, timeoutMs } = session
  const startedAt = Date.now()
  const failure = async (reason: string) => {
    const log = await recentLog(unit, startedAt)
    return new Error(log === '' ? reason : `${reason}. The log of ${unit} ends with:\n${log.replaceAll(/^/gm, '  ')}`)
  }
  const restartsBefore = (await propertiesOf(unit, ['NRestarts'])).NRestarts
  let agent: RunningAgent | undefined
  let healthySince: number | undefined
  for (let shown = ''; ; await pause(POLL_MS, signal)) {
    signal.throwIfAborted()
    const { NRestarts, Job, SubState } = await propertiesOf(unit, ['NRestarts', 'Job', 'SubState'])
    const hasExited = SubState === 'auto-restart' || Number(NRestarts) > Number(restartsBefore)
    if (hasExited || (!Job && !(await isActive(unit)))) throw await failure('the agent has exited, or has not started')
    const previous = agent
    agent = (agent && agentOf(agent.pid)) ?? agentIn(unit)
    const problem = agentProblem(agent, expected) ?? (await expected.problem().catch(messageOf))
    if (problem !== undefined || agent?.pid !== previous?.pid) healthySince = undefined
    else healthySince ??= Date.now()
    if (healthySince !== undefined && Date.now() - healthySince >= expected.settleMs) return
    if (problem === undefined) continue
    if (Date.now() - startedAt > timeoutMs) throw await failure(`after ${timeoutMs / 1000}s, ${problem}`)
    if (problem === shown || Date.now() - startedAt < PROGRESS_MS) continue
    io.err(`Waiting: ${problem}`)
    shown = problem
  }
}

function agentProblem(agent: RunningAgent | undefined, { product, dataDir }: Expectation): string | undefined {
  if (agent?.dataDir === undefined) return 'the agent is still starting'
  if (agent.product !== product) return 'the service runs the wrong executable'
  return agent.dataDir === dataDir ? undefined : `the agent uses ${agent.dataDir} instead of ${dataDir}`
}
