/** `consul restart`: makes the agent run the installed version and configuration, and waits until it is healthy. */
import { ApiError, type Consul } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { setTimeout } from '../../base/time/timers.ts'
import { isOutdatedVersion, OUTDATED_REMEDY } from '../../model/cluster/release.ts'
import { EXEC_JOB_VARIABLE, RESTART_TIMEOUT_MS, type RestartStatus } from '../../model/cluster/restart.ts'
import { agentClient, withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, durationFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS } from '../http-flags.ts'

const POLL_MS: Millis = 100
const PROGRESS_MS: Millis = 2_000
/** The least time that the agent gets to become healthy, however short the timeout. */
const RECOVERY_MS_MIN: Millis = 30_000
/** The listeners stay open during a restart, so only this many failures in a row are put down to it. */
const FAILURES_MAX = 30

export const commands = {
  restart: command({
    usage: 'consul restart [options]',
    about: `Makes the agent run the version and the configuration that are now installed, without leaving the cluster or closing its ports. The command returns when the agent is healthy again. If the new version rejects the configuration, the old one keeps running.

A server restarts only when the cluster can spare it, and servers take turns, so it is safe to run this on all agents at once. Requires agent:write.`,
    flags: [
      ...CLIENT_FLAGS,
      boolFlag('force', 'Restart even if the cluster cannot spare the agent, or long requests have not finished.'),
      durationFlag('timeout', 'How long to wait until a restart is safe, and then until the agent is healthy.', '2m0s'),
    ],
    async run(io, flags, rest) {
      if (rest.length > 0) return fail(io, `Too many arguments (expected 0, got ${rest.length})`)
      const timeoutMs = flags.timeout === undefined ? RESTART_TIMEOUT_MS : flags.timeout / NANOS_PER_MS
      return withAgent(io, flags, 'Error restarting', async (consul) => {
        const before = await requestRestart(io, consul, flags.force === true, timeoutMs)
        // The usual hints about a silent or missing agent would mislead.
        const unobserved = agentClient(flags, io, {})
        const after = await awaitRecovery(unobserved, before, Math.max(timeoutMs, RECOVERY_MS_MIN))
        const { Version, Problem, Warnings = [] } = after
        const change = Version === before.Version ? '' : ` (before: ${before.Version})`
        io.out(`The agent has restarted, and runs Proconsul ${Version}${change}`)
        for (const warning of Warnings) io.err(`Warning: ${warning}`)
        return Problem === '' ? 0 : fail(io, `The agent is not healthy: ${Problem}`)
      })
    },
  }),
}

async function requestRestart(io: Io, consul: Consul, force: boolean, waitMs: Millis): Promise<RestartStatus> {
  // If this read fails, so does the request, with the error to show.
  const { Version } = await consul.agent.restartStatus().catch(() => ({ Version: undefined }))
  if (isOutdatedVersion(Version))
    throw new Error(`the agent runs Proconsul ${Version}, which is too old for a rolling upgrade. ${OUTDATED_REMEDY}`)
  const done = new AbortController()
  void showProgress(io, consul, done.signal)
  try {
    return await consul.agent.restart({ force, safeWithinMs: waitMs, fromJob: Boolean(io.env[EXEC_JOB_VARIABLE]) })
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== 404) throw error
    throw new Error('the running agent is Consul, or an outdated Proconsul: follow the migration or upgrade guide')
  } finally {
    done.abort()
  }
}

async function showProgress(io: Io, consul: Consul, signal: AbortSignal): Promise<void> {
  for (let shown = ''; !signal.aborted;) {
    const status = await pause(PROGRESS_MS, signal)
      .then(() => consul.agent.restartStatus({ signal }))
      .catch(() => undefined)
    if (!status?.WaitingFor || status.WaitingFor === shown) continue
    shown = status.WaitingFor
    io.err(`Waiting: ${shown}`)
  }
}

/** @returns the status of the restarted agent, once it is healthy or the time is over */
async function awaitRecovery(consul: Consul, before: RestartStatus, timeoutMs: Millis): Promise<RestartStatus> {
  const deadline = new AbortController()
  const { signal } = deadline
  setTimeout(() => deadline.abort(), timeoutMs).unref()
  let restarted: RestartStatus | undefined
  for (let failures = 0; !signal.aborted && restarted?.Problem !== '';) {
    await pause(POLL_MS)
    const status = await consul.agent.restartStatus({ signal }).catch((error: unknown) => {
      if (++failures < FAILURES_MAX) return undefined
      const hint = 'Unless its address or its ACL settings have changed, see its log'
      throw new Error(`failed to read the agent's status after the restart: ${messageOf(error)}. ${hint}`)
    })
    if (status === undefined) continue
    failures = 0
    if (status.ProcessID !== before.ProcessID)
      throw new Error('the agent has exited and was started again: see its log')
    if (status.Restarts > before.Restarts) restarted = status
  }
  if (restarted === undefined) throw new Error(`the agent is not back after ${timeoutMs / 1000}s: see its log`)
  return restarted
}
