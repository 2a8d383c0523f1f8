/**
 * Writes one service instance with its checks, normally in one request. If a check's token is denied, the agent's own
 * token updates its status. If the servers still do not accept that the instance is critical, the agent withdraws it.
 */
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { CRITICAL, PASSING, severity, worst } from './listed.ts'
import { showsLostRole } from './roles.ts'
import type { Failure, Task } from './sync-calls.ts'
import type { InstancePlan, Planned } from './sync-plan.ts'
import type { SyncWrites } from './sync-writes.ts'
import { registrationToken } from './tokens.ts'
import { checkCounts, Verdicts } from './verdicts.ts'

/** One request. */
interface Batch {
  token: string
  checks: Planned<HealthCheck>[]
  /** Whether it includes the service, unless an earlier batch has written that. */
  hasService: boolean
  /** Set if the token was denied. The batch then has one check, of which only the status is written. */
  denial?: Failure
}

const rowsOf = ({ checks }: Pick<Batch, 'checks'>) => checks.map(({ row }) => row)
const worstFirst = (a: Batch, b: Batch) => worst(rowsOf(b)) - worst(rowsOf(a))

export class InstanceSync {
  readonly #writes: SyncWrites
  readonly #plan: InstancePlan
  readonly #removesUnknownRows: boolean
  /** Until it is written. */
  #service: Planned<NodeService> | undefined
  #error: string | undefined
  /** The planned health, without the checks that have turned out never to have had permission. */
  #health: HealthCheck[]
  /** The requests that are still to be sent. */
  #batches: Batch[] = []

  /** @param removesUnknownRows whether the agent may read and remove all rows of its node */
  constructor(writes: SyncWrites, plan: InstancePlan, removesUnknownRows: boolean) {
    this.#removesUnknownRows = removesUnknownRows
    this.#writes = writes
    this.#plan = plan
    this.#service = plan.service
    this.#health = plan.health
  }

  *run(): Task {
    const { state, settings, log } = this.#writes.deps
    const { id, service, checks } = this.#plan
    this.#error = service && settings.refusal?.(service.row)
    if (this.#error !== undefined) {
      log('error', 'Service registration refused', { service: id, error: this.#error })
      this.#service = undefined
    }
    this.#batches = this.#byToken(checks)
    for (let batch = this.#batches.shift(); batch !== undefined; batch = this.#batches.shift()) {
      // A healthier batch must not go ahead without a failing one that was rejected.
      const shown = Math.max(state.listed.floor(this.#health), worst(rowsOf(batch)))
      if (this.#error === undefined || shown >= worst(this.#health)) yield* this.#send(batch)
    }
    if (this.#isOutdated()) {
      this.#writes.postpone({ services: service ? [id] : [], checks: checks.map(({ row }) => row.CheckID) })
    } else if (this.#error !== undefined && this.#writes.failure === null) yield* this.#withdraw()
  }

  /** The service appears together with its worst check. */
  #byToken(checks: readonly Planned<HealthCheck>[]): Batch[] {
    const batches = new Map<string, Batch>()
    const batchOf = (token: string) => {
      if (!batches.has(token)) batches.set(token, { token, checks: [], hasService: true })
      return batches.get(token)!
    }
    if (this.#service !== undefined) batchOf(this.#service.token)
    for (const check of checks) batchOf(check.token).checks.push(check)
    return [...batches.values()].sort(worstFirst)
  }

  *#send(batch: Batch): Task {
    const writes = this.#writes
    const { state } = writes.deps
    const { id } = this.#plan
    const service = batch.hasService ? this.#service : undefined
    if (writes.failure !== null || this.#isOutdated() || (service === undefined && batch.checks.length === 0)) return
    if (batch.denial !== undefined) return yield* this.#updateStatus(batch, batch.denial)
    const failure = yield* writes.register(batch.token, service?.row, rowsOf(batch))
    if (failure === undefined) {
      if (service !== undefined) this.#service = undefined
      return
    }
    if (failure.cause === 'denied' && this.#lendServiceToken(batch)) return
    // If the catalog has the service from earlier, its health must stay current.
    const mayBeListed = failure.cause !== 'denied' || state.listed.serviceName(id) !== undefined
    const triesChecksAlone = service !== undefined && mayBeListed
    if (failure.cause === 'denied' && !triesChecksAlone && this.#planStatusUpdates(batch, failure)) return
    if (this.#hasNeverHadPermission(batch, failure)) return this.#ignore(batch)
    this.#error ??= failure.message
    if (failure.cause === 'missing' && this.#plan.service === undefined) {
      // Someone deleted the service, and perhaps the node's checks too.
      state.needsFullSync = true
      writes.postponed.services.add(id)
    } else if (failure.cause === 'refused') {
      const parts = this.#byRequest(batch, service)
      if (parts.length > 1) {
        for (const part of parts) yield* this.#send(part)
        return
      }
      writes.refuse((service ?? batch.checks[0]!).ticket, failure)
    } else if (failure.cause === 'full') writes.refuse(service?.ticket, failure)
    if (triesChecksAlone) yield* this.#send({ ...batch, hasService: false })
  }

  /** @returns whether the batch's checks are planned again, each by itself */
  #planStatusUpdates({ token, checks }: Batch, denial: Failure): boolean {
    if (!checks.some(({ row }) => this.#writes.mayUpdateStatus(row))) return false
    const updates = checks.map((check) => ({ token, checks: [check], hasService: false, denial }))
    this.#batches = [...this.#batches, ...updates].sort(worstFirst)
    return true
  }

  *#updateStatus(batch: Batch, denial: Failure): Task {
    const { row } = batch.checks[0]!
    const listed = this.#writes.deps.state.listed.check(row.CheckID)
    const worsens = listed === undefined ? severity(row) === CRITICAL : severity(row) > severity(listed)
    if ((worsens || !this.#isListedWrongly()) && (yield* this.#writes.updateStatus(row))) return
    if (this.#hasNeverHadPermission(batch, denial)) this.#ignore(batch)
    else this.#error ??= denial.message
  }

  /** Whether a recovery would send callers to where the instance no longer is, or to a role that it has lost. */
  #isListedWrongly(): boolean {
    const { state } = this.#writes.deps
    const service = this.#plan.service?.row
    return service !== undefined && (state.listed.isElsewhere(service) || showsLostRole(state, service))
  }

  #ignore(batch: Batch): void {
    const denied = new Set(rowsOf(batch).map(({ CheckID }) => CheckID))
    this.#health = this.#health.filter(({ CheckID }) => !denied.has(CheckID))
    // The verdict is about the present checks, so it does not let an older plan list the instance without them.
    if (this.#hasChanged()) this.#writes.postponed.services.add(this.#plan.id)
  }

  /**
   * A check from a file falls back on its service's token. Consul never shows such a check, so it enters the catalog
   * only when it passes, and only if the agent could remove it after it has left the file. A caller's check never falls
   * back, since a deleted token must not add or change one.
   * @returns whether the batch's checks are planned again
   */
  #lendServiceToken({ token: denied, checks }: Batch): boolean {
    const { state, settings } = this.#writes.deps
    const service = state.services.get(this.#plan.id)
    const token = service && registrationToken(service, settings.tokens)
    const borrows = ({ row }: Planned<HealthCheck>) => {
      const entry = state.check(row.CheckID)
      if (!entry?.configured) return false
      const hasPassed = entry.hasResult === true && severity(row) === PASSING
      return checkCounts(state, row.CheckID) || (hasPassed && this.#removesUnknownRows)
    }
    if (token === undefined || token === denied || !checks.some(borrows)) return false
    const again = checks.map((check) => (borrows(check) ? { ...check, token } : check))
    this.#batches = this.#byToken([...again, ...this.#batches.flatMap((batch) => batch.checks)])
    return true
  }

  /** As in Consul, the instance is then listed without these checks. */
  #hasNeverHadPermission({ checks }: Batch, { cause }: Failure): boolean {
    const { state } = this.#writes.deps
    return cause === 'denied' && checks.length > 0 && checks.every(({ row }) => !checkCounts(state, row.CheckID))
  }

  /** Whether the instance was redefined since the plan, or is less healthy than what remains of that. */
  #hasChanged(): boolean {
    const { state } = this.#writes.deps
    const { id } = this.#plan
    const changed = state.healthOf(id).filter(({ CheckID }) => state.dirty.checks.has(CheckID))
    return state.dirty.services.has(id) || worst(changed) > worst(this.#health)
  }

  /** Splits a refused batch, to find the request that is at fault. */
  #byRequest({ token, checks }: Batch, service: Planned<NodeService> | undefined): Batch[] {
    const { listed } = this.#writes.deps.state
    const parts = new Map<number | undefined, Batch>()
    if (service !== undefined) parts.set(service.ticket, { token, checks: [], hasService: true })
    for (const check of checks) {
      // The servers have accepted a listed check before.
      const ticket = check.ticket ?? (listed.check(check.row.CheckID) && service?.ticket)
      if (!parts.has(ticket)) parts.set(ticket, { token, checks: [], hasService: false })
      parts.get(ticket)!.checks.push(check)
    }
    if (service === undefined || listed.serviceName(this.#plan.id) !== undefined)
      return [...parts.values()].sort(worstFirst)
    // A new service must go first. It takes the bare status of another request's failing check with it.
    const own = parts.get(service.ticket)!
    const status = worst(rowsOf({ checks }))
    if (worst(rowsOf(own)) < status) {
      const { row } = checks.find((check) => severity(check.row) === status)!
      own.checks.push({ ...service, row: { ...row, Name: row.CheckID, Notes: '', Output: '' } })
    }
    return [...parts.values()]
  }

  #isOutdated(): boolean {
    const { services, checks } = this.#writes.postponed
    return services.has(this.#plan.id) || this.#plan.health.some(({ CheckID }) => checks.has(CheckID))
  }

  /**
   * An instance with a warning still serves, and so may one whose check has had no result. It stays, unless the removal
   * of a check would make it passing.
   */
  *#withdraw(): Task {
    const { state, log } = this.#writes.deps
    const { id } = this.#plan
    const health = this.#health
    if (state.withdrawn.has(id) || state.listed.floor(health) >= worst(health)) return
    const verdicts = new Verdicts(state)
    const worstChecks = health.filter((check) => severity(check) === worst(health))
    const failed = worstChecks.find(
      (check) => severity(check) === CRITICAL && verdicts.ofCheck(check.CheckID) === 'critical',
    )
    const isRemoved = (row: HealthCheck) => severity(row) > PASSING && state.check(row.CheckID) === undefined
    if (failed === undefined && !state.listed.checksOf(id).some(isRemoved)) return
    const failing = failed ?? worstChecks[0]!
    if (!(yield* this.#writes.deregister({ ServiceID: id }, state.services.get(id)))) return
    state.withdrawn.add(id)
    this.#writes.unwritten.services.add(id)
    const message = 'Service withdrawn from the catalog: its check fails and cannot be synced; register it again'
    log('warn', message, { service: id, check: failing.CheckID, error: this.#error! })
  }
}
