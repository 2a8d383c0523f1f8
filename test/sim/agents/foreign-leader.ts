/**
 * Makes leaders ignore unsynced reports, as Consul's do: they neither add nor remove an unsynced check. All simulated
 * servers share the setting, since they run in the test's process.
 */
import type { Instant } from '../../../src/base/text/units.ts'
import { Nodes, type NodesEffect } from '../../../src/core/leader/nodes.ts'
import { UnsyncedReporter } from '../../../src/core/local/unsynced-reporter.ts'

const { step, take } = Nodes.prototype
const { serversReadReports } = UnsyncedReporter.prototype
const steppedAt = new WeakMap<Nodes, Instant>()

export function ignoreUnsyncedReports(isIgnoring: boolean): void {
  Object.assign(Nodes.prototype, isIgnoring ? { step: stepAndRecordTime, take: takeOtherEffects } : { step, take })
  // Agents would see in gossip that a server is of another version.
  UnsyncedReporter.prototype.serversReadReports = isIgnoring ? () => false : serversReadReports
}

function stepAndRecordTime(this: Nodes, ...[now, input]: Parameters<Nodes['step']>): void {
  steppedAt.set(this, now)
  step.call(this, now, input)
}

/** Such a write fails as a conflict, after which the leader goes on with the node's other rows. */
function takeOtherEffects(this: Nodes): NodesEffect[] {
  return take.call(this).flatMap((effect) => {
    if (effect.kind !== 'write' || !steppedAt.has(this) || !writesUnsyncedChecks(effect)) return effect
    step.call(this, steppedAt.get(this)!, { kind: 'failed', name: effect.name, error: 'ignored', isConflict: true })
    return takeOtherEffects.call(this)
  })
}

function writesUnsyncedChecks({ command }: NodesEffect & { kind: 'write' }): boolean {
  const operations = command.type === 'Txn' ? command.body.Ops : undefined
  return operations?.some(({ Check }) => Check?.Check.CheckID.includes('_proconsul_unsynced:')) ?? false
}
