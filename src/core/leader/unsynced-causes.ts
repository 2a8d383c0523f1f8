/**
 * Finds the checks that an unsynced check stands for, so that a prepared query that ignores them ignores it too.
 * Undefined means that there may be another cause, and no query ignores it.
 */
import { maintenanceCheckId } from '../../model/catalog/health.ts'
import { CAUSES_MAX, statements, type UnsyncedReport } from '../../model/cluster/unsynced-report.ts'
import { type Health, ownHealthOf, type Situation } from './unsynced-rules.ts'

/** What a report says of the checks of one instance, or of its node. */
export interface Faults {
  critical: string[]
  /** Without a first result. Undefined if the report does not say which. */
  unchecked: string[] | undefined
}

export const NOT_CHECKED: Faults = { critical: [], unchecked: undefined }

/**
 * @param owner a service ID, or "" for the node
 * @param checkIds its checks in the catalog
 * @returns undefined if the report takes it out without naming all the checks
 */
export function faultsOf(report: UnsyncedReport, owner: string, checkIds: readonly string[]): Faults | undefined {
  const { health, isInMaintenance } = ownHealthOf(report, owner, checkIds)
  if (health === 'fine' && !isInMaintenance) return { critical: [], unchecked: [] }
  const candidates = [...new Set([...checkIds, maintenanceCheckId(owner)])]
  const listed = (statement: (id: string) => string) => candidates.filter((id) => report.lists(statement(id)))
  for (let count = 1; count <= Math.min(CAUSES_MAX, candidates.length); count++) {
    const named = (health: Exclude<Health, 'fine'>) => listed((id) => statements.cause(owner, id, health, count))
    const [critical, unchecked] = [named('critical'), named('unchecked')]
    if (critical.length + unchecked.length !== count) continue
    // The agent has not counted the checks that it cannot see in the catalog.
    return {
      critical: [...critical, ...listed(statements.checkPasses)],
      unchecked: [...unchecked, ...listed(statements.checkHasResult)],
    }
  }
  return health === 'unchecked' && !isInMaintenance ? NOT_CHECKED : undefined
}

/**
 * @param faults of the instance and of its node
 * @param before the causes of its present unsynced check; empty without one
 */
export function causesFor(
  { registration, role, isReturning, isReportPartial }: Situation,
  faults: readonly (Faults | undefined)[],
  before: readonly string[] | undefined,
): string[] | undefined {
  if (registration !== 'held' || role !== 'held' || isReportPartial) return undefined
  // Without a result, a check keeps out only what it has kept out before, or what was out with its node.
  const stillOut = isReturning ? undefined : before
  const causes = new Set<string>()
  for (const each of faults) {
    const pending = each?.unchecked?.filter((id) => stillOut?.includes(id) ?? true) ?? stillOut
    if (each === undefined || pending === undefined) return undefined
    for (const id of [...each.critical, ...pending]) causes.add(id)
  }
  if (causes.size > 0) return [...causes].sort()
  return before?.length ? [...before] : undefined
}
