/** Registers the snapshot agent as a service, and keeps its two TTL checks current. */
import { ApiError, type Consul } from '../../api/index.ts'
import { messageOf } from '../../base/message-of.ts'
import { backupHealth } from '../../core/backup/status.ts'
import { type BackupRecord, SAVING_CHECK_NAME } from '../../model/cluster/backup.ts'
import { forCleanup, type SnapshotAgentDeps, timed } from './connection.ts'

const ALIVE_CHECK_NAME = 'Consul Snapshot Agent Alive'
const TTL = '30s'
const HEARTBEAT_MS = 10_000

export interface Registration {
  /** Shows the health of the backups in the second check; undefined removes that check. */
  report(record: BackupRecord | undefined): void
  /** Stops the heartbeats, and leaves the service registered. */
  stop(): Promise<void>
}

export async function register(
  { config, host, log }: SnapshotAgentDeps,
  { agent }: Consul,
  id: string,
  signal: AbortSignal,
): Promise<Registration> {
  const [aliveId, savingId] = [`${id}:alive`, `${id}:saving`]
  const alive = { CheckID: aliveId, Name: ALIVE_CHECK_NAME, TTL, Status: 'passing' as const }
  const Checks = [{ ...alive, DeregisterCriticalServiceAfter: config.deregisterAfter }]
  const registerService = () => agent.registerService({ ID: id, Name: config.backup.service, Checks }, timed(signal))
  let record: BackupRecord | undefined
  /** Undefined if unknown: an earlier connection may have registered it. */
  let hasSavingCheck: boolean | undefined
  let isQueued = false
  let stopped = false
  let updating = Promise.resolve()

  async function update(): Promise<void> {
    await agent.updateCheck(aliveId, 'passing', 'The snapshot agent is running', timed(signal)).catch(async (error) => {
      if (!(error instanceof ApiError)) throw error
      // The agent has lost the service, or deregistered it while this process was paused.
      hasSavingCheck = undefined
      await registerService()
    })
    if (record === undefined) {
      if (hasSavingCheck !== false && savingId in (await agent.checks(timed(signal)))) {
        await agent.deregisterCheck(savingId, timed(signal))
      }
      hasSavingCheck = false
      return
    }
    const { Status, Output } = backupHealth(record, host.date())
    const check = { CheckID: savingId, Name: SAVING_CHECK_NAME, ServiceID: id, TTL, Status }
    const wasRegistered = hasSavingCheck
    hasSavingCheck = undefined
    if (!wasRegistered) await agent.registerCheck(check, timed(signal))
    await agent.updateCheck(savingId, Status, Output, timed(signal))
    hasSavingCheck = true
  }

  function schedule(): void {
    if (isQueued) return
    isQueued = true
    updating = updating
      .then(() => {
        isQueued = false
        return stopped ? undefined : update()
      })
      .catch((error: unknown) => {
        if (!signal.aborted) log.warn('Failed to update the health checks', { error: messageOf(error) })
      })
  }

  await registerService()
  const timer = setInterval(schedule, HEARTBEAT_MS)
  return {
    report(next) {
      if (next === undefined && hasSavingCheck === false && record === undefined) return
      record = next
      schedule()
    },
    stop() {
      stopped = true
      clearInterval(timer)
      return updating
    },
  }
}

export function deregister({ log }: SnapshotAgentDeps, { agent }: Consul, id: string): Promise<void> {
  return agent
    .deregisterService(id, forCleanup())
    .catch((error: unknown) => log.warn('Failed to deregister the service', { error: messageOf(error) }))
}
