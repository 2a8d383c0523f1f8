/**
 * Compares the instances of a node with what its agent reports by gossip (model/cluster/unsynced-report.ts), on the leader.
 * It only ever adds or removes marks (model/catalog/unsynced-check.ts). nodes.ts decides when.
 */
import { fold } from '../../base/text/text.ts'
import type { Instant, Millis } from '../../base/text/units.ts'
import type { NodeService } from '../../model/catalog/catalog.ts'
import { drainIdOf } from '../../model/catalog/drain-check.ts'
import {
  type HealthCheck,
  NO_CHECK,
  NODE_MAINTENANCE,
  SERF_HEALTH,
  SERVICE_MAINTENANCE_PREFIX,
} from '../../model/catalog/health.ts'
import {
  LOST_TAG,
  UNSYNCED_KINDS,
  UNSYNCED_PREFIXES,
  type UnsyncedKind,
  unsyncedCheckId,
  unsyncedKindOf,
} from '../../model/catalog/unsynced-check.ts'
import {
  decodeUnsyncedReport,
  STARTING,
  statements,
  UNSYNCED_TAG,
  type UnsyncedReport,
} from '../../model/cluster/unsynced-report.ts'
import type { Command } from '../../model/command.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { checkKey, nodeKey, nodePrefix, nodeServicePrefix } from '../store/engine/tables.ts'
import type { GossipMember, Reconciliation } from './reconcile.ts'

const OPS_MAX = 128
/** An agent reports no sooner than 3 s after a sync, so a report that arrives within this time was sent before it. */
const IN_FLIGHT_MS: Millis = 2_000
/** A report that has not changed this long after a sync is current: the agent has missed the reply. */
const OUTDATED_MS: Millis = 15_000

const REASONS = {
  deregistered: ['excluded', 'The instance is deregistered'],
  maintenance: ['excluded', 'The instance is in maintenance'],
  untagged: ['excluded', LOST_TAG],
  critical: ['failing', 'A check of the instance is critical'],
  unchecked: ['failing', 'The instance has not been checked since its agent started'],
} as const satisfies Record<string, [UnsyncedKind, string]>
type Reason = keyof typeof REASONS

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

export interface MarkChanges {
  write?: Reconciliation
  /** Set if a mark must wait until then. */
  reviewAt?: Instant
}

export function reconcileUnsynced(
  txn: ReadTxn,
  member: Pick<GossipMember, 'name' | 'tags'>,
  context: { now: Instant; syncs: RecentSyncs; datacenter: string },
): MarkChanges {
  const { name, tags } = member
  const tag = tags[UNSYNCED_TAG] ?? ''
  const report = decodeUnsyncedReport(tag)
  const obsolete = new Map<string, HealthCheck>()
  for (const kind of UNSYNCED_KINDS)
    for (const mark of txn.prefix('checks', checkKey(name, UNSYNCED_PREFIXES[kind])))
      obsolete.set(fold(mark.CheckID), mark)
  const added: HealthCheck[] = []
  const changes: MarkChanges = {}
  // The rows of the name's former owner are none of this agent's business.
  if ((report !== undefined || tag === STARTING) && txn.get('nodes', nodeKey(name))?.ID === tags.id) {
    const isReturning = txn.get('checks', checkKey(name, SERF_HEALTH))?.Status === 'critical'
    const ofNode = statusInCatalog(txn, name, '')
    for (const { Service } of txn.prefix('services', nodePrefix(name))) {
      if (Service.ID === 'consul') continue
      const { ID } = Service
      const reason = report ? reasonOf(report, Service, ofNode, statusInCatalog(txn, name, ID)) : 'unchecked'
      const isMarked = (kind: UnsyncedKind) => obsolete.delete(fold(unsyncedCheckId(kind, ID)))
      // A report that had no room for some instances does not show that this one has recovered.
      if (reason === undefined && report !== undefined && report.omitted > 0) UNSYNCED_KINDS.forEach(isMarked)
      if (reason === undefined) continue
      // Without a result, an instance stays as it is: in discovery after a quick restart, and otherwise out.
      if (reason === 'unchecked' && (UNSYNCED_KINDS.filter(isMarked).length > 0 || !isReturning)) continue
      if (isMarked(REASONS[reason][0])) continue
      const trustedAt = Math.max(...[ID, ''].map((id) => context.syncs.trustedAt(name, id, tag)))
      // A write from before a partition may arrive after it. A mark takes nothing from a node that is still failed.
      if (trustedAt <= context.now || (isReturning && reason !== 'unchecked')) added.push(markOf(name, ID, reason))
      else {
        UNSYNCED_KINDS.forEach(isMarked)
        changes.reviewAt = Math.min(trustedAt, changes.reviewAt ?? trustedAt)
      }
    }
  }
  const write = writeOf(name, added, [...obsolete.values()], context.datacenter)
  return write === undefined ? changes : { ...changes, write }
}

interface CatalogStatus {
  isCritical: boolean
  isInMaintenance: boolean
}

/** By the checks that the agent has synced. The others may end at any time. */
function statusInCatalog(txn: ReadTxn, node: string, serviceId: string): CatalogStatus {
  const status = { isCritical: false, isInMaintenance: false }
  for (const { CheckID, Status } of txn.by('checks-by-node-service', nodeServicePrefix(node, serviceId))) {
    if (Status !== 'critical' || CheckID === SERF_HEALTH || drainIdOf(CheckID) || unsyncedKindOf(CheckID)) continue
    status.isCritical = true
    status.isInMaintenance ||= CheckID === NODE_MAINTENANCE || CheckID.startsWith(SERVICE_MAINTENANCE_PREFIX)
  }
  return status
}

function reasonOf(
  { refutes }: UnsyncedReport,
  { ID, Service, Tags, EnableTagOverride }: NodeService,
  ofNode: CatalogStatus,
  own: CatalogStatus,
): Reason | undefined {
  if (ofNode.isInMaintenance || own.isInMaintenance) return undefined
  const isRefuted = (statement: (id: string) => string) => refutes(statement(ID)) || refutes(statement(''))
  if (refutes(statements.registered(ID, Service))) return 'deregistered'
  if (isRefuted(statements.inService)) return 'maintenance'
  const hasOwnTags = !EnableTagOverride || refutes(statements.tagsOverridden(ID))
  const lacksTag = Tags?.some((tag) => refutes(statements.tagged(ID, tag)))
  if (lacksTag && hasOwnTags) return 'untagged'
  if (lacksTag && refutes(statements.knowsCatalog)) return 'unchecked'
  if (ofNode.isCritical || own.isCritical) return undefined
  if (isRefuted(statements.notCritical)) return 'critical'
  return isRefuted(statements.checked) ? 'unchecked' : undefined
}

function markOf(Node: string, ServiceID: string, reason: Reason): HealthCheck {
  const [kind, text] = REASONS[reason]
  // Clients show the notes of a maintenance check, and the output of any other.
  const Output = `${text}, says its agent, which has not synced with the servers`
  const CheckID = unsyncedCheckId(kind, ServiceID)
  return { ...NO_CHECK, Node, CheckID, Name: 'Agent cannot sync', Status: 'critical', ServiceID, Notes: Output, Output }
}

/** Additions go first, so that an instance whose mark changes is never without one. */
function writeOf(
  member: string,
  added: HealthCheck[],
  removed: HealthCheck[],
  Datacenter: string,
): Reconciliation | undefined {
  if (added.length + removed.length === 0) return undefined
  const opOf = (Verb: 'set' | 'delete') => (Check: HealthCheck) => ({ ...NO_TXN_OP, Check: { Verb, Check } })
  const Ops: TxnOp[] = [...added.map(opOf('set')), ...removed.map(opOf('delete'))].slice(0, OPS_MAX)
  const message =
    added.length > 0 ? 'member has not synced, marking instances critical' : 'removing the marks of unsynced instances'
  return { command: { type: 'Txn', body: { Datacenter, Token: '', Ops } }, level: 'info', message, fields: { member } }
}

export function onlyChangesUnsyncedChecks({ type, body }: Command): boolean {
  return type === 'Txn' && (body.Ops?.every(({ Check }) => Check && unsyncedKindOf(Check.Check.CheckID)) ?? false)
}
