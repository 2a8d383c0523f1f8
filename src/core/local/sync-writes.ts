/** The writes of one run of anti-entropy to the node and to single rows, and the record of how they ended. */

import { CHECKS_MAX } from '../../base/limits/table.ts'
import type { Fields } from '../../base/logging/log.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import { originOf } from '../../model/catalog/origin.ts'
import { unsyncedKindOf } from '../../model/catalog/unsynced-check.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { PASSING, severity } from './listed.ts'
import { runsDifferently, sameCheck } from './same.ts'
import { type CheckEntry, type Ids, noIds, type ServiceEntry, TABLES } from './state.ts'
import {
  agentToken,
  checkUpdate,
  deregistration,
  type Failure,
  failureOf,
  type RowId,
  registration,
  type SyncDeps,
  type Task,
  write,
} from './sync-calls.ts'
import type { Planned } from './sync-plan.ts'
import { registrationToken } from './tokens.ts'
import { Verdicts } from './verdicts.ts'

/** How Consul's log names each write: when it succeeds, when it fails, and when ACLs block it. */
const WORDING = {
  node: ['Synced node info', 'Syncing node info', 'Node info update blocked by ACLs'],
  service: ['Synced service', 'Syncing service', 'Service registration blocked by ACLs'],
  check: ['Synced check', 'Syncing check', 'Check registration blocked by ACLs'],
  status: ["Synced check status with the agent's token", 'Syncing check status', 'Check status update blocked by ACLs'],
  'delete-service': ['Deregistered service', 'Deregistering service', 'Service deregistration blocked by ACLs'],
  'delete-check': ['Deregistered check', 'Deregistering check', 'Check deregistration blocked by ACLs'],
} as const

/** After any other outage, the write may have been applied. */
const NOT_APPLIED = new Set<ErrorCode>(['no-leader', 'no-servers', 'rate-limited', 'retry-elsewhere', 'retry-later'])

export class SyncWrites {
  /** The first error that ends the run, and the first that concerns only some entries. */
  failure: string | null = null
  refusal: string | null = null
  /** Whether the agent's token has turned out to lack write permission on the node. */
  isAgentDenied = false
  /** The planned entries that are not written yet. */
  readonly unwritten = noIds()
  /** The entries whose plan is outdated. The next run follows at once, and writes them. */
  readonly postponed = noIds()
  readonly deps: SyncDeps

  constructor(deps: SyncDeps) {
    this.deps = deps
  }

  *node(): Task {
    const { state, settings } = this.deps
    state.nodeDirty = false
    const failure = failureOf(yield registration(settings, agentToken(settings), { SkipNodeUpdate: false }))
    this.isAgentDenied ||= failure?.cause === 'denied'
    if (failure?.cause === 'denied') return this.#report('node', { node: settings.nodeId }, failure)
    state.nodeDirty ||= failure !== undefined
    this.#report('node', {}, failure && { ...failure, cause: 'outage' })
  }

  *nodeCheck({ row, token, ticket }: Planned<HealthCheck>): Task {
    const { state, settings, log } = this.deps
    const id = row.CheckID
    if (this.postponed.checks.has(id)) return
    const failure = yield* this.register(token, undefined, [row])
    if (failure?.cause === 'refused') this.refuse(ticket, failure)
    if (failure?.cause !== 'denied' || (yield* this.updateStatus(row))) return
    if (this.failure !== null || state.listed.floor([row]) >= severity(row)) return
    // A configured check whose token never had permission would stay critical, and the whole node with it.
    const wasPermitted = state.listed.check(id) !== undefined || !state.checks.get(id)?.configured
    if (!wasPermitted || (yield* this.register(agentToken(settings), undefined, [row]))) return
    if (settings.serversUpdateChecks?.()) return
    const message = "Reported a failing node check with the agent's token; it needs a valid token to pass again"
    log('warn', message, { check: id, error: failure.message })
  }

  /** Writes a service, checks, or both, atomically. */
  *register(token: string, Service: NodeService | undefined, rows: HealthCheck[]): Task<Failure | undefined> {
    const { state, settings } = this.deps
    // A row that this write creates would still look as if it awaited its first result.
    const failed = rows.filter(({ CheckID }) => state.check(CheckID)?.hasUnsentFailure && state.listed.check(CheckID))
    const Checks = this.#forced(rows, failed)
    const sent = Checks.length > 1 ? { Checks } : Checks[0] && { Check: Checks[0] }
    const call = registration(settings, token, { ...(Service && { Service }), ...sent })
    const owner = Service?.ID ?? rows[0]!.ServiceID
    const foreign = rows
      .flatMap((row) => state.listed.check(row.CheckID) ?? [])
      .filter((row) => row.ServiceID !== owner)
    let failure = yield* write(settings, call)
    if (failure?.cause === 'denied' && (yield* this.#evict(owner, Service, foreign)))
      failure = yield* write(settings, call)
    if (Service !== undefined) this.#report('service', { service: Service.ID }, failure)
    else if (failure?.cause !== 'missing')
      for (const row of rows) this.#report('check', { check: row.CheckID }, failure)
    if (failure !== undefined) return failure
    if (Service !== undefined) {
      state.serviceListed(Service)
      this.unwritten.services.delete(Service.ID)
      if (!state.dirty.services.has(Service.ID)) state.retagged.delete(Service.ID)
    }
    for (const row of rows) {
      this.#checkWritten(row)
      const entry = state.check(row.CheckID)
      if (!entry?.hasUnsentFailure) continue
      if (failed.includes(row)) entry.hasUnsentFailure = false
      else state.touchCheck(row.CheckID)
    }
    return undefined
  }

  /** Whether `updateStatus` may succeed. */
  mayUpdateStatus({ CheckID, ServiceID }: HealthCheck): boolean {
    const { state, settings } = this.deps
    if (this.isAgentDenied || !settings.serversUpdateChecks?.()) return false
    const listed = state.listed.check(CheckID)
    if (listed !== undefined) return listed.ServiceID === ServiceID
    // A row that the agent may not read can be healthy, and a check without a result knows no better.
    return state.listed.mayHaveUnknownChecks(ServiceID) && new Verdicts(state).ofCheck(CheckID) !== 'unchecked'
  }

  /**
   * Writes only the status and output of a check whose own token is denied, with the agent's token.
   * @returns false if the catalog lacks the check, or the write has failed
   */
  *updateStatus(row: HealthCheck): Task<boolean> {
    const { state, settings } = this.deps
    if (!this.mayUpdateStatus(row)) return false
    const { CheckID, Status, Output } = row
    const failure = yield* write(settings, checkUpdate(settings, row))
    this.isAgentDenied ||= failure?.cause === 'denied'
    if (failure?.cause === 'missing' || failure?.errorKind === 'unknown-method') return false
    this.#report('status', { check: CheckID }, failure)
    if (failure !== undefined) return false
    const listed = { ...(state.listed.check(CheckID) ?? row), Status, Output }
    if (sameCheck(row, listed, true) && !runsDifferently(row, listed)) this.#checkWritten(row)
    else state.listed.setCheck(listed)
    return true
  }

  *removeService(id: string, entry: ServiceEntry): Task {
    const { state } = this.deps
    const rows = state.listed.checksOf(id)
    if (!(yield* this.deregister({ ServiceID: id }, entry))) return
    this.unwritten.services.delete(id)
    if (state.services.get(id) === entry) state.dropService(id)
    for (const { CheckID } of rows) {
      // One that was deleted since the plan was made may yet be written by this run.
      if (state.checks.get(CheckID)?.deleted && !state.dirty.checks.has(CheckID)) state.dropCheck(CheckID)
    }
  }

  *removeCheck(id: string, entry: CheckEntry): Task {
    const { state } = this.deps
    // It went with its service.
    if (!state.checks.has(id)) return
    const owner = state.listed.check(id)?.ServiceID ?? ''
    if (state.checks.get(id) !== entry || this.postponed.services.has(owner)) this.postponed.checks.add(id)
    if (this.postponed.checks.has(id)) return
    // Without its checks, a service that could not be removed would be passing.
    if (this.unwritten.services.has(owner) && state.service(owner) === undefined) return
    if (!(yield* this.deregister({ CheckID: id }, entry))) return
    this.unwritten.checks.delete(id)
    if (state.checks.get(id) === entry) state.dropCheck(id)
  }

  *removeUnsyncedChecks(serviceId: string, checkIds: readonly string[]): Task {
    const { state, reporter } = this.deps
    for (const CheckID of checkIds) if (!(yield* this.deregister({ CheckID }, state.services.get(serviceId)))) return
    reporter.cleared(serviceId)
  }

  /**
   * Uses the agent token, since the registration's may have been deleted, and that of `entry` if the agent's is denied.
   * @returns whether the row is gone
   */
  *deregister(row: RowId, entry?: ServiceEntry | CheckEntry): Task<boolean> {
    const { state, settings } = this.deps
    const token = agentToken(settings)
    const own = entry && registrationToken(entry, settings.tokens)
    const isUnknown = entry !== undefined && ('service' in entry ? entry.service : entry.check) === null
    const origin = entry?.removal ?? originOf(isUnknown ? 'unknown-to-agent' : 'replaced')
    if ('ServiceID' in row) this.#rememberChecksOf(row.ServiceID)
    let failure = yield* write(settings, deregistration(settings, token, row, origin))
    this.isAgentDenied ||= failure?.cause === 'denied'
    if (failure?.cause === 'denied' && own && own !== token)
      failure = yield* write(settings, deregistration(settings, own, row, origin))
    if (failure?.errorKind === 'unknown-service' || failure?.errorKind === 'unknown-check') failure = undefined
    if ('ServiceID' in row) this.#report('delete-service', { service: row.ServiceID }, failure)
    // An unsynced check that is removed unseen has probably never existed.
    else if (failure !== undefined || unsyncedKindOf(row.CheckID) === undefined)
      this.#report('delete-check', { check: row.CheckID }, failure)
    if (failure !== undefined) return false
    if ('ServiceID' in row) state.listed.deleteService(row.ServiceID)
    else state.listed.deleteCheck(row.CheckID)
    return true
  }

  /** Passes a refusal on to the request that caused it, which is rolled back. */
  refuse(ticket: number | undefined, failure: Failure): void {
    const changed = ticket === undefined ? undefined : this.deps.answers.refuse(ticket, failure)
    if (changed !== undefined) this.postpone(changed)
  }

  postpone(ids: Record<keyof Ids, Iterable<string>>): void {
    for (const table of TABLES) for (const id of ids[table]) this.postponed[table].add(id)
  }

  #checkWritten(row: HealthCheck): void {
    const { state, checks } = this.deps
    const id = row.CheckID
    state.listed.setCheck(row)
    state.restoredChecks.delete(id)
    this.unwritten.checks.delete(id)
    if (state.check(id)?.check === row) checks.sent(id)
  }

  /** Call before a service is deregistered. The checks that the agent still has would seem never to have been listed. */
  #rememberChecksOf(serviceId: string): void {
    const { state, emit } = this.deps
    const { withdrawnChecks } = state
    const sizeBefore = withdrawnChecks.size
    const kept = state.listed.checksOf(serviceId).flatMap(({ CheckID }) => state.checkIdLike(CheckID) ?? [])
    for (const id of kept) withdrawnChecks.add(id)
    if (withdrawnChecks.size > sizeBefore) emit({ kind: 'record', changes: { withdrawnChecks: [...withdrawnChecks] } })
  }

  /**
   * The catalog ignores a write that changes only how a check is run, or nothing, as a first failure without an output
   * does. Such a check is preceded, in the same request, by a copy with a difference that the catalog does notice.
   */
  #forced(rows: HealthCheck[], failed: readonly HealthCheck[]): HealthCheck[] {
    const ignored = rows.filter(
      (row) => failed.includes(row) || runsDifferently(row, this.deps.state.listed.check(row.CheckID)),
    )
    const copies = ignored.slice(0, Math.max(0, CHECKS_MAX - rows.length))
    return [...copies.map((row) => ({ ...row, Notes: `${row.Notes}.` })), ...rows]
  }

  /**
   * A token may not overwrite a row that belongs to another service. If an ID has passed to a different service on this
   * node, the agent deregisters the old row with its own token.
   * @returns whether to repeat the write now
   */
  *#evict(ServiceID: string, service: NodeService | undefined, foreign: HealthCheck[]): Task<boolean> {
    const { listed } = this.deps.state
    const name = listed.serviceName(ServiceID)
    const isRenamed = service !== undefined && name !== service.Service
    // Without a failing check of the node, the instance would be healthy until that check is back as its own.
    const losesFailure = foreign.some((row) => row.ServiceID === '' && severity(row) > PASSING)
    if (name !== undefined && (isRenamed || losesFailure)) {
      // Its checks go with it, so the instance needs a new plan.
      if (!(yield* this.deregister({ ServiceID }))) return false
      this.postponed.services.add(ServiceID)
    }
    let evicted = false
    for (const { CheckID } of foreign) if (yield* this.deregister({ CheckID })) evicted = true
    return evicted && !this.postponed.services.has(ServiceID)
  }

  #report(kind: keyof typeof WORDING, subject: Fields, failure: Failure | undefined): void {
    const { state, log } = this.deps
    const [done, failed, blocked] = WORDING[kind]
    if (failure === undefined) return log('info', done, subject)
    const { cause, code, message: error, accessor: accessorID = '' } = failure
    if (cause === 'denied') return log('warn', blocked, { ...subject, accessorID, error })
    log('warn', `${failed} failed.`, { ...subject, error })
    if (cause === 'outage') {
      this.failure ??= error
      if (NOT_APPLIED.has(code)) return
      state.needsFullSync = true
      // It may also still be on its way. Any later write voids it, but a run that finds no difference makes none.
      state.nodeDirty = true
    } else this.refusal ??= error
  }
}
