/** Returns a service to Consul, after a take-over has failed or on the operator's request. */
import { realpathSync } from 'node:fs'
import type { Millis } from '../../base/text/units.ts'
import { asUser } from '../as-user/run.ts'
import { discardDataDir, inspectOldData, oldUserOf } from './directories.ts'
import type { Plan, TakeOverRecord } from './facts.ts'
import * as files from './files.ts'
import { ownAgent } from './plan.ts'
import { runningAgents } from './processes.ts'
import { removeRecord, writeRecord } from './record.ts'
import { awaitHealthy, hold, kill, release, start } from './service.ts'
import type { Session } from './session.ts'
import { systemctl } from './systemd.ts'

const SETTLE_MS: Millis = 1_000

export const productOf = (unit: string) => ownAgent({ agents: runningAgents(), service: { unit } })?.product

/** Never call it for a server in the phase `switched`. It goes on after an interrupt. */
export async function rollBack(session: Session, record: TakeOverRecord): Promise<void> {
  const { plan } = record
  const runsProconsul = productOf(plan.unit) === 'proconsul'
  if (plan.isServer && (runsProconsul || (await asUser(plan.owner, 'hasServerRun', plan.newDir)))) {
    // The operator has finished an interrupted take-over by hand.
    await writeRecord({ ...record, phase: 'switched', convertedChangeAt: (await inspectOldData(plan)).changedAt })
    throw new Error('Proconsul has been started meanwhile, and may have voted. Run the command again')
  }
  if (record.phase !== 'preparing' || runsProconsul) {
    await stopProconsul(session, plan)
    await writeRecord({ ...record, phase: 'preparing' })
  }
  await files.switchToConsul(plan)
  if (!plan.wasEnabled) await systemctl('disable', '--quiet', plan.unit).catch(() => '')
  if (plan.consulPid === undefined) await release(plan)
  else await startConsul(session, plan, async () => undefined)
  await discardDataDir(plan)
  await removeRecord(plan.unit)
}

export async function stopProconsul({ io }: Session, plan: Plan): Promise<void> {
  if (productOf(plan.unit) === 'consul') return
  await hold(plan)
  await kill(plan)
  // The agent's user cannot write another user's directory, and the unit's Consul could not use it.
  if (oldUserOf(plan).uid !== plan.owner.uid) return
  const isReturned = await asUser(plan.owner, 'returnLocalState', plan)
  if (!isReturned)
    io.err(`Warning: ${plan.newDir} is encrypted, so Consul has the registrations and keys that it had before.`)
}

export async function startConsul(
  session: Session,
  plan: Plan,
  problem: () => Promise<string | undefined>,
): Promise<void> {
  await start(plan)
  if (!plan.hasSystemd) return
  const expected = { product: 'consul', dataDir: realpathSync(plan.oldDir), problem, settleMs: SETTLE_MS } as const
  await awaitHealthy({ ...session, signal: new AbortController().signal }, plan.unit, expected)
}
