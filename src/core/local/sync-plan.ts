/**
 * What one run of anti-entropy writes: a snapshot of the dirty entries. Changes during the run belong to the next one,
 * so that the catalog never combines statuses that the agent did not have at the same time.
 */
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { PASSING, severity, worst } from './listed.ts'
import type { CheckEntry, Ids, LocalState, ServiceEntry } from './state.ts'
import type { SyncDeps } from './sync-calls.ts'
import { registrationToken } from './tokens.ts'
import { Verdicts } from './verdicts.ts'

export interface Planned<Row> {
  row: Row
  token: string
  /** The request that defined the row, if it still awaits its answer. */
  ticket: number | undefined
}

export interface InstancePlan {
  id: string
  /** Absent if only checks have changed. */
  service: Planned<NodeService> | undefined
  checks: Planned<HealthCheck>[]
  /** All its checks, including those in sync. */
  health: HealthCheck[]
}

/** In the order of writing: what makes an instance less healthy precedes what makes it healthier. */
export interface Plan {
  removedServices: Map<string, ServiceEntry>
  /** Instances that lose a failing check to another owner before they get their own. They are registered anew. */
  uncovered: Set<string>
  failingNodeChecks: Planned<HealthCheck>[]
  instances: InstancePlan[]
  otherNodeChecks: Planned<HealthCheck>[]
  removedChecks: Map<string, CheckEntry>
}

/** The checks that the servers have rejected, and that have not changed since. */
export function stuckChecks({ rejected, dirty }: LocalState): Set<string> {
  return new Set([...rejected.checks].filter((id) => !dirty.checks.has(id)))
}

/**
 * Moves the IDs of the planned entries from the state's dirty and rejected ones to `taken`.
 * @param stuck the `stuckChecks`, from before a full run has made them dirty again
 */
export function takePlan(deps: SyncDeps, taken: Ids, stuck: ReadonlySet<string>): Plan {
  const { state, settings, answers } = deps
  const { dirty, rejected } = state
  const plan: Plan = {
    removedServices: new Map(),
    uncovered: uncoveredServices(state, stuck),
    failingNodeChecks: [],
    instances: [],
    otherNodeChecks: [],
    removedChecks: new Map(),
  }
  const take = (table: keyof Ids, id: string) => {
    taken[table].add(id)
    rejected[table].delete(id)
  }
  const planned = <Row>(table: keyof Ids, id: string, row: Row): Planned<Row> => {
    take(table, id)
    return { row, token: registrationToken(state[table].get(id)!, settings.tokens), ticket: answers.author(table, id) }
  }

  for (const id of plan.uncovered) dirty.services.add(id)
  // An instance that has lost a check is planned again, since that check may be what held its other writes back.
  const instances = new Set(state.formerOwners)
  for (const id of dirty.services) {
    const entry = state.services.get(id)
    if (entry?.deleted) {
      take('services', id)
      plan.removedServices.set(id, entry)
      // The removal also hits a service whose ID differs only in case.
      dirty.services.add(state.serviceIdLike(id) ?? id)
    } else instances.add(id)
  }
  for (const id of dirty.checks) {
    const entry = state.checks.get(id)
    if (entry === undefined) continue
    const { check } = entry
    const row = state.listed.check(id)
    if (entry.deleted && check !== null) instances.add(check.ServiceID)
    // A check whose ID differs only in case has taken its row.
    if (entry.deleted && state.checkIdLike(id) !== undefined) state.dropCheck(id)
    else if (entry.deleted || check === null) {
      take('checks', id)
      plan.removedChecks.set(id, entry)
      if (row !== undefined) instances.add(row.ServiceID)
    } else if (check.ServiceID === '') {
      const improves = severity(check) === PASSING || (row?.ServiceID === '' && severity(check) < severity(row))
      plan[improves ? 'otherNodeChecks' : 'failingNodeChecks'].push(planned('checks', id, check))
    } else instances.add(check.ServiceID)
  }
  for (const id of instances) {
    const service = state.service(id)
    if (service === undefined) continue
    // A service goes with all its checks: the catalog may lack them, and copies its name and tags onto them.
    const isWhole = dirty.services.has(id) || rejected.services.has(id)
    const health = state.healthOf(id)
    const checks = health
      .filter(({ CheckID }) => isWhole || dirty.checks.has(CheckID) || rejected.checks.has(CheckID))
      .map((check) => planned('checks', check.CheckID, withDueOutput(deps, check)))
    plan.instances.push({ id, service: isWhole ? planned('services', id, service) : undefined, checks, health })
  }
  dirty.services.clear()
  dirty.checks.clear()
  state.formerOwners.clear()
  return plan
}

/** A check that only accompanies its service does not bring a deferred output forward, which would wake watches. */
function withDueOutput({ state, checks }: SyncDeps, check: HealthCheck): HealthCheck {
  const id = check.CheckID
  const row = checks.isDeferred(id) && !state.dirty.checks.has(id) ? state.listed.check(id) : undefined
  return row?.Status === check.Status ? { ...check, Output: row.Output } : check
}

function uncoveredServices(state: LocalState, stuck: ReadonlySet<string>): Set<string> {
  const { listed } = state
  const changed = [...state.dirty.checks].flatMap((id) => state.check(id)?.check ?? [])
  const losers = new Set<string>()
  /** The services that take a failing check from the node, and so from all others. */
  const takers = new Set<string>()
  for (const { CheckID, ServiceID } of changed) {
    const row = listed.check(CheckID)
    if (row === undefined || row.ServiceID === ServiceID || severity(row) === PASSING) continue
    if (row.ServiceID === '') takers.add(ServiceID)
    else losers.add(row.ServiceID)
  }
  for (const { ServiceID } of changed) if (takers.size > (takers.has(ServiceID) ? 1 : 0)) losers.add(ServiceID)
  const verdicts = new Verdicts(state)
  /** An instance could not be registered again with a stuck check, so it stays for as long as it may be serving. */
  const counts = ({ CheckID }: HealthCheck) => !stuck.has(CheckID) || verdicts.ofCheck(CheckID) === 'critical'
  const isUncovered = (id: string) => {
    const own = state.healthOf(id)
    return [own, [...own, ...state.healthOf('')]].some((checks) => listed.floor(checks) < worst(checks.filter(counts)))
  }
  return new Set([...losers].filter((id) => state.service(id) && listed.serviceName(id) && isUncovered(id)))
}
