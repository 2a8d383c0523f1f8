/** Returns a service to Consul, after a take-over has failed or on the operator's request. */
import { existsSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import type { Millis } from '../../base/text/units.ts'
import { readLayout } from '../../host/disk/layout.ts'
import type { Plan, TakeOverRecord } from './facts.ts'
import * as files from './files.ts'
import { inspectOldDir } from './inspect.ts'
import { ownAgent } from './plan.ts'
import { runningAgents } from './processes.ts'
import { removeRecord, writeRecord } from './record.ts'
import { awaitHealthy, hold, kill, release, start } from './service.ts'
import type { Session } from './session.ts'
import { systemctl } from './systemd.ts'

const SETTLE_MS: Millis = 1_000
/** A server writes it once it has run in a cluster, and the conversion does not. */
const IDENTITY_FILE = 'raft/identity.json'

export const productOf = (unit: string) => ownAgent({ agents: runningAgents(), service: { unit } })?.product

/** Never call it for a server in the phase `switched`. It goes on after an interrupt. */
export async function rollBack(session: Session, record: TakeOverRecord): Promise<void> {
  const { plan } = record
  const runsProconsul = productOf(plan.unit) === 'proconsul'
  if (plan.isServer && (runsProconsul || existsSync(join(plan.newDir, IDENTITY_FILE)))) {
    // The operator has finished an interrupted take-over by hand.
    await writeRecord({ ...record, phase: 'switched', convertedChangeAt: inspectOldDir(plan.oldDir).changedAt })
    throw new Error('Proconsul has been started meanwhile, and may have voted. Run the command again')
  }
  if (record.phase !== 'preparing' || runsProconsul) {
    await stopProconsul(session, plan)
    await writeRecord({ ...record, phase: 'preparing' })
  }
  files.switchToConsul(plan)
  if (!plan.wasEnabled) await systemctl('disable', '--quiet', plan.unit).catch(() => '')
  if (plan.consulPid === undefined) await release(plan)
  else await startConsul(session, plan, async () => undefined)
  files.discardDataDir(plan.newDir)
  await removeRecord(plan.unit)
}

export async function stopProconsul({ io }: Session, plan: Plan): Promise<void> {
  if (productOf(plan.unit) === 'consul') return
  await hold(plan)
  await kill(plan)
  if (!existsSync(plan.newDir)) return
  if ((await readLayout(plan.newDir))?.encryption === undefined) await files.returnLocalState(plan)
  else io.err(`Warning: ${plan.newDir} is encrypted, so Consul has the registrations and keys that it had before.`)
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
