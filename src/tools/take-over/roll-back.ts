/** Returns a service to Consul, after a take-over has failed or on the operator's request. */
import { realpathSync } from 'node:fs'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { asUser } from '../as-user/run.ts'
import { discardDataDir, inspectOldData, oldUserOf } from './directories.ts'
import type { Plan, RunningUnits, TakeOverRecord } from './facts.ts'
import * as files from './files.ts'
import { runsConsul } from './guard.ts'
import { noteRunningUnits, restoreUnits, startRelatedUnits } from './other-units.ts'
import { productOf } from './processes.ts'
import { removeRecord, writeRecord } from './record.ts'
import { awaitHealthy, hold, kill, release, start } from './service.ts'
import type { Session } from './session.ts'
import { systemctl } from './systemd.ts'

const SETTLE_MS: Millis = 1_000

/** @returns whether the converted server has not voted. If so, it never will, and the take-over must be rolled back. */
export async function preventVote({ owner, newDir }: Plan): Promise<boolean> {
  // An earlier release would have started without removing the marker.
  return !(await asUser(owner, 'hasServerRun', newDir)) && asUser(owner, 'preventFirstStart', newDir)
}

/** For a server in the phase `switched`, call it only after `preventVote` has succeeded. It goes on after an interrupt. */
export async function rollBack(session: Session, record: TakeOverRecord): Promise<void> {
  const { plan } = record
  const runsProconsul = productOf(plan.unit) === 'proconsul'
  const isUnconfirmed = plan.isServer && record.phase === 'preparing'
  if (isUnconfirmed && (runsProconsul || (await asUser(plan.owner, 'hasServerRun', plan.newDir)))) {
    // The operator has finished an interrupted take-over by hand.
    await writeRecord({ ...record, phase: 'switched', convertedChangeAt: (await inspectOldData(plan)).changedAt })
    throw new Error('Proconsul has been started meanwhile, and may have voted. Run the command again')
  }
  // What the failed start has pulled in does not count.
  const units = record.units ?? (await noteRunningUnits(record))
  if (record.phase !== 'preparing' || runsProconsul) {
    // A full volume may be why the take-over has failed, and must not keep Consul down.
    await stopProconsul(session, plan, (error) =>
      session.io.err(`Warning: Consul may lack the latest registrations and keys: ${messageOf(error)}`),
    )
    await writeRecord({ ...record, phase: 'preparing', units })
  }
  await files.switchToConsul(plan)
  if (!plan.wasEnabled) await systemctl('disable', '--quiet', plan.unit).catch(() => '')
  if (plan.consulPid === undefined) await release(plan)
  else await startConsul(session, plan, units, async () => undefined)
  await discardDataDir(plan)
  await removeRecord(plan.unit)
}

/** @param onCopyError handles a failure to give Consul the agent's local state, which otherwise rejects */
export async function stopProconsul(
  { io }: Session,
  plan: Plan,
  onCopyError?: (error: unknown) => void,
): Promise<void> {
  if (await runsConsul(plan)) return
  await hold(plan)
  await kill(plan)
  // The agent's user cannot write another user's directory, and the unit's Consul could not use it.
  if (oldUserOf(plan).uid !== plan.owner.uid) return
  const isReturned = await asUser(plan.owner, 'returnLocalState', plan).catch(onCopyError)
  if (isReturned === false)
    io.err(`Warning: ${plan.newDir} is encrypted, so Consul has the registrations and keys that it had before.`)
}

export async function startConsul(
  session: Session,
  plan: Plan,
  units: RunningUnits,
  problem: () => Promise<string | undefined>,
): Promise<void> {
  await start(plan)
  if (!plan.hasSystemd) return
  await startRelatedUnits(plan, units)
  const expected = { product: 'consul', dataDir: realpathSync(plan.oldDir), problem, settleMs: SETTLE_MS } as const
  await awaitHealthy({ ...session, signal: new AbortController().signal }, plan.unit, expected)
  await restoreUnits(session.io, plan, units)
}
