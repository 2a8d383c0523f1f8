/**
 * Compares the instances of a node with its agent's unsynced report (model/cluster/unsynced-report.ts), on the leader.
 * It only ever adds or removes unsynced checks. unsynced-rules.ts decides which, and nodes.ts when.
 */
import { fold } from '../../base/text/text.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import { drainIdOf } from '../../model/catalog/drain-check.ts'
import {
  type HealthCheck,
  NO_CHECK,
  NODE_MAINTENANCE,
  SERF_HEALTH,
  SERVICE_MAINTENANCE_PREFIX,
} from '../../model/catalog/health.ts'
import {
  causesOf,
  UNSYNCED_KINDS,
  UNSYNCED_PREFIXES,
  type UnsyncedKind,
  unsyncedCheckId,
  unsyncedKindOf,
  withCauses,
} from '../../model/catalog/unsynced-check.ts'
import { decodeUnsyncedReport, STARTING, statements, UNSYNCED_TAG } from '../../model/cluster/unsynced-report.ts'
import type { Command } from '../../model/command.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { checkKey, nodeKey, nodePrefix, nodeServicePrefix, serviceKey } from '../store/engine/tables.ts'
import type { GossipMember, Reconciliation } from './reconcile.ts'
import { causesFor, faultsOf, NOT_CHECKED } from './unsynced-causes.ts'
import { AT_START, decideOutcome, nodeReportedOf, type Reason, reportedOf, type Situation } from './unsynced-rules.ts'

const OPS_MAX = 128
/** An agent reports no sooner than 3 s after a sync, so a report that arrives within this time was sent before it. */
const IN_FLIGHT_MS: Millis = 2_000
/** A report that has not changed this long after a sync is current: the agent has missed the reply. */
const OUTDATED_MS: Millis = 15_000
/** The checks that wait for such times are added together, since each review compares the whole node. */
const REVIEW_MS_MIN: Millis = 500

const REASONS = {
  deregistered: ['excluded', 'The instance is deregistered'],
  maintenance: ['excluded', 'The instance is in maintenance'],
  'lost-role': ['excluded', 'The instance has lost a tag that names a role'],
  critical: ['failing', 'A check of the instance is critical'],
  unchecked: ['failing', 'The instance has not been checked since its agent started'],
} as const satisfies Record<Reason, [UnsyncedKind, string]>

/** Remembers the latest syncs, since gossip is slower than RPC and an older report must not undo them. */
export class RecentSyncs {
  /** By node and instance, the oldest first. */
  readonly #syncs = new Map<string, { at: Instant; tag: string | undefined }>()

  /** @param tag the member's report at that time */
  add(now: Instant, node: string, instance: string, tag: string | undefined): void {
    for (const [key, { at }] of this.#syncs) {
      if (at + OUTDATED_MS > now) break
      this.#syncs.delete(key)
    }
    const key = checkKey(node, instance)
    this.#syncs.delete(key)
    this.#syncs.set(key, { at: now, tag })
  }

  /** From this time on, the report counts for the instance. */
  trustedAt(node: string, instance: string, tag: string): Instant {
    const sync = this.#syncs.get(checkKey(node, instance))
    return sync === undefined ? 0 : sync.at + (sync.tag === tag ? OUTDATED_MS : IN_FLIGHT_MS)
  }
}

/**
 * The instances of one node that the leader has yet to compare with its report. A sync concerns only its own instance,
 * and a write covers only some, so comparing all of them each time would take quadratic time.
 */
export class Uncompared {
  /** When all are due. */
  allAt: Instant | undefined = Number.NEGATIVE_INFINITY
  /** Folded. */
  readonly ids = new Set<string>()

  addAll(at: Instant = Number.NEGATIVE_INFINITY): void {
    this.allAt = Math.min(at, this.allAt ?? at)
  }

  /** @param id "" for the node, whose checks count for all */
  add(id: string): void {
    if (id === '') this.addAll()
    else this.ids.add(fold(id))
  }
}

type Member = Pick<GossipMember, 'name' | 'tags'>

export interface UnsyncedContext {
  now: Instant
  syncs: RecentSyncs
  datacenter: string
  /** Whether any leader would keep the causes of an unsynced check current. */
  namesCauses(): boolean
}

/**
 * Takes instances from `uncompared` until a write is full. If a check must wait, all are due again then.
 * @returns undefined only if none is left
 */
export function reconcileUnsynced(
  txn: ReadTxn,
  member: Member,
  uncompared: Uncompared,
  { now, syncs, datacenter, namesCauses }: UnsyncedContext,
): Reconciliation | undefined {
  const { name, tags } = member
  const tag = tags[UNSYNCED_TAG] ?? ''
  const judge = judgeOf(txn, member, namesCauses)
  if (uncompared.allAt !== undefined && uncompared.allAt <= now) {
    uncompared.allAt = undefined
    if (judge !== undefined)
      for (const { Service } of txn.prefix('services', nodePrefix(name))) uncompared.add(Service.ID)
    for (const prefix of Object.values(UNSYNCED_PREFIXES))
      for (const { CheckID } of txn.prefix('checks', checkKey(name, prefix)))
        uncompared.ids.add(fold(CheckID).slice(prefix.length))
  }
  const added: HealthCheck[] = []
  const removed: HealthCheck[] = []
  for (const id of uncompared.ids) {
    if (added.length + removed.length + UNSYNCED_KINDS.length > OPS_MAX) break
    uncompared.ids.delete(id)
    const existing = UNSYNCED_KINDS.flatMap(
      (kind) => txn.get('checks', checkKey(name, unsyncedCheckId(kind, id))) ?? [],
    )
    const { wanted, isUrgent } = judge?.(id, existing) ?? NO_CHECKS
    const changed = wanted.filter(
      (check) => !existing.some((row) => isSameRow(row, check) && row.Output === check.Output),
    )
    const trustedAt = Math.max(syncs.trustedAt(name, id, tag), syncs.trustedAt(name, '', tag))
    if (changed.length > 0 && trustedAt > now && !isUrgent) uncompared.addAll(Math.max(trustedAt, now + REVIEW_MS_MIN))
    else {
      for (const check of changed) added.push(check)
      for (const row of existing) if (!wanted.some((check) => isSameRow(row, check))) removed.push(row)
    }
  }
  return writeOf(name, added, removed, datacenter)
}

interface Judgement {
  /** The unsynced checks that the instance should have. */
  wanted: readonly HealthCheck[]
  /** Whether the report counts even right after a sync. */
  isUrgent: boolean
}
const NO_CHECKS: Judgement = { wanted: [], isUrgent: false }

/** @param existing the instance's unsynced checks, in the order of `UNSYNCED_KINDS` */
type Judge = (serviceId: string, existing: readonly HealthCheck[]) => Judgement

/** @returns undefined for a member that can sync */
function judgeOf(txn: ReadTxn, { name, tags }: Member, namesCauses: () => boolean): Judge | undefined {
  const report = decodeUnsyncedReport(tags[UNSYNCED_TAG])
  if (report === undefined && tags[UNSYNCED_TAG] !== STARTING) return undefined
  // The rows of the name's former owner are none of this agent's business.
  if (txn.get('nodes', nodeKey(name))?.ID !== tags.id) return undefined
  const isReturning = txn.get('checks', checkKey(name, SERF_HEALTH))?.Status === 'critical'
  const isReportPartial = report !== undefined && report.omitted > 0
  const nodeChecks = syncedChecks(txn, name, '')
  const ofNode = report === undefined ? AT_START : nodeReportedOf(report, idsOf(nodeChecks), statusOf(nodeChecks))
  const faults = (owner: string, checks: HealthCheck[]) =>
    report ? faultsOf(report, owner, idsOf(checks)) : NOT_CHECKED
  const isNodeOut = ofNode.isInMaintenance || ofNode.health !== 'fine'
  const nodeFaults = isNodeOut ? [faults('', nodeChecks)] : []
  const isNaming = namesCauses()
  return (id, existing) => {
    const service = txn.get('services', serviceKey(name, id))?.Service
    if (service === undefined || service.ID === 'consul') return NO_CHECKS
    const checks = syncedChecks(txn, name, id)
    const last = existing.at(-1)
    const situation: Situation = {
      ...(report === undefined ? AT_START : reportedOf(report, service, idsOf(checks), ofNode)),
      catalog: statusOf(checks),
      hasUnsyncedFailure: checks.some(
        ({ CheckID, Status }) => Status !== 'critical' && report?.lists(statements.checkPasses(CheckID)),
      ),
      existing: (last && unsyncedKindOf(last.CheckID)) ?? 'none',
      isReturning,
      isReportPartial,
    }
    const outcome = decideOutcome(situation)
    if (outcome === 'remove' || (outcome === 'keep' && last === undefined)) return NO_CHECKS
    const before = last === undefined ? [] : causesOf(last)
    const causes = isNaming ? causesFor(situation, [...nodeFaults, faults(id, checks)], before) : undefined
    const rows = outcome === 'keep' ? existing : [checkOf(name, service.ID, outcome)]
    return {
      wanted: rows.map((row) => ({ ...row, Output: withCauses(row.Output, causes) })),
      // A write from before a partition may arrive after it. A check takes nothing from a node that is still failed.
      isUrgent: isReturning && outcome !== 'unchecked',
    }
  }
}

const idsOf = (checks: readonly HealthCheck[]) => checks.map(({ CheckID }) => CheckID)
const isSameRow = (a: HealthCheck, b: HealthCheck) => fold(a.CheckID) === fold(b.CheckID)

/** Without the checks that the servers own, which may end at any time. */
function syncedChecks(txn: ReadTxn, node: string, serviceId: string): HealthCheck[] {
  const isServers = (id: string) =>
    id === SERF_HEALTH || drainIdOf(id) !== undefined || unsyncedKindOf(id) !== undefined
  const all = [...txn.by('checks-by-node-service', nodeServicePrefix(node, serviceId))]
  return all.filter(({ CheckID }) => !isServers(CheckID))
}

function statusOf(checks: readonly HealthCheck[]): Situation['catalog'] {
  const critical = checks.filter(({ Status }) => Status === 'critical')
  const isMaintenance = (id: string) => id === NODE_MAINTENANCE || id.startsWith(SERVICE_MAINTENANCE_PREFIX)
  if (critical.some(({ CheckID }) => isMaintenance(CheckID))) return 'maintenance'
  return critical.length > 0 ? 'critical' : 'passing'
}

function checkOf(Node: string, ServiceID: string, reason: Reason): HealthCheck {
  const [kind, text] = REASONS[reason]
  // Clients show the notes of a maintenance check, and the output of any other.
  const Output = `${text}, says its agent, which has not synced with the servers`
  const CheckID = unsyncedCheckId(kind, ServiceID)
  return { ...NO_CHECK, Node, CheckID, Name: 'Agent cannot sync', Status: 'critical', ServiceID, Notes: Output, Output }
}

/** Additions go first, so that an instance whose check changes is never without one. */
function writeOf(
  member: string,
  added: HealthCheck[],
  removed: HealthCheck[],
  Datacenter: string,
): Reconciliation | undefined {
  if (added.length + removed.length === 0) return undefined
  const opOf = (Verb: 'set' | 'delete') => (Check: HealthCheck) => ({ ...NO_TXN_OP, Check: { Verb, Check } })
  const Ops: TxnOp[] = [...added.map(opOf('set')), ...removed.map(opOf('delete'))]
  const message = added.length > 0 ? 'member has not synced, marking instances critical' : 'removing unsynced checks'
  return { command: { type: 'Txn', body: { Datacenter, Token: '', Ops } }, level: 'info', message, fields: { member } }
}

export function onlyChangesUnsyncedChecks({ type, body }: Command): boolean {
  return type === 'Txn' && (body.Ops?.every(({ Check }) => Check && unsyncedKindOf(Check.Check.CheckID)) ?? false)
}
