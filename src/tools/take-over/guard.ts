/** Puts the guard against a start of Consul (host/consul-data/stale-guard.ts) into the old data of a server, and takes it out. */
import { existsSync } from 'node:fs'
import { messageOf } from '../../base/message-of.ts'
import type { Io } from '../../cli/command.ts'
import { asUser } from '../as-user/run.ts'
import { inspectOldData, oldUserOf } from './directories.ts'
import type { Plan } from './facts.ts'
import { dropInFile } from './paths.ts'
import { productOf } from './processes.ts'
import { allRecords } from './record.ts'

export async function guardOldData(plan: Plan): Promise<void> {
  if (plan.isServer) await asUser(oldUserOf(plan), 'addGuard', plan.oldDir)
}

export async function unguardOldData(plan: Plan): Promise<void> {
  if (plan.isServer) await asUser(oldUserOf(plan), 'removeGuard', plan.oldDir)
}

/** A Consul on guarded data does not count, since it is about to exit. */
export async function runsConsul(plan: Plan): Promise<boolean> {
  return productOf(plan.unit) === 'consul' && !(await inspectOldData(plan)).isGuarded
}

/**
 * Adds the guard that release 0.6.0 did not write, unless the operator has returned to Consul by hand.
 * @returns false if a directory could not be guarded
 */
export async function guardEarlierTakeOvers(io: Io): Promise<boolean> {
  let isComplete = true
  for (const { phase, plan, convertedChangeAt } of allRecords()) {
    if (!plan.isServer || phase === 'preparing' || !existsSync(dropInFile(plan.unit))) continue
    try {
      const { content, isGuarded, changedAt } = await inspectOldData(plan)
      const product = productOf(plan.unit)
      const isStale = product === 'proconsul' || (product === undefined && changedAt <= convertedChangeAt)
      if (content !== 'server' || isGuarded || !isStale) continue
      await guardOldData(plan)
      io.out(`Consul can no longer start on its stale data in ${plan.oldDir}.`)
    } catch (error) {
      io.err(`Warning: failed to keep Consul from starting on its stale data in ${plan.oldDir}: ${messageOf(error)}`)
      isComplete = false
    }
  }
  return isComplete
}
