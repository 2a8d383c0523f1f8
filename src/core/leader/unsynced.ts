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
  LOST_TAG,
  UNSYNCED_KINDS,
  UNSYNCED_PREFIXES,
  type UnsyncedKind,
  unsyncedCheckId,
  unsyncedKindOf,
} from '../../model/catalog/unsynced-check.ts'
import { decodeUnsyncedReport, STARTING, statements, UNSYNCED_TAG } from '../../model/cluster/unsynced-report.ts'
import type { Command } from '../../model/command.ts'
import { NO_TXN_OP, type TxnOp } from '../../model/txn.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { checkKey, nodeKey, nodePrefix, nodeServicePrefix } from '../store/engine/tables.ts'
import type { GossipMember, Reconciliation } from './reconcile.ts'
import {
  AT_START,
  decideOutcome,
  nodeReportedOf,
  type Outcome,
  type Reason,
  reportedOf,
  type Situation,
} from './unsynced-rules.ts'

const OPS_MAX = 128
/** An agent reports no sooner than 3 s after a sync, so a report that arrives within this time was sent before it. */
const IN_FLIGHT_MS: Millis = 2_000
/** A report that has not changed this long after a sync is current: the agent has missed the reply. */
const OUTDATED_MS: Millis = 15_000

const REASONS = {
  deregistered: ['excluded', 'The instance is deregistered'],
  maintenance: ['excluded', 'The instance is in maintenance'],
  'lost-role': ['excluded', `${LOST_TAG} that names a role`],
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

export interface UnsyncedChanges {
  write?: Reconciliation
  /** Set if a check must wait until then. */
  reviewAt?: Instant
}

type Member = Pick<GossipMember, 'name' | 'tags'>

export function reconcileUnsynced(
  txn: ReadTxn,
  member: Member,
  { now, syncs, datacenter }: { now: Instant; syncs: RecentSyncs; datacenter: string },
): UnsyncedChanges {
  const { name, tags } = member
  const tag = tags[UNSYNCED_TAG] ?? ''
  const added: HealthCheck[] = []
  /** The folded IDs of the checks that stay. */
  const kept = new Set<string>()
  const changes: UnsyncedChanges = {}
  for (const [id, situation] of situationsOf(txn, member)) {
    let outcome: Outcome = decideOutcome(situation)
    if (outcome !== 'keep' && outcome !== 'remove') {
      const [kind] = REASONS[outcome]
      const trustedAt = Math.max(syncs.trustedAt(name, id, tag), syncs.trustedAt(name, '', tag))
      // A write from before a partition may arrive after it. A check takes nothing from a node that is still failed.
      const isTrusted = trustedAt <= now || (situation.isReturning && outcome !== 'unchecked')
      if (hasCheck(txn, name, kind, id)) kept.add(fold(unsyncedCheckId(kind, id)))
      else if (isTrusted) added.push(checkOf(name, id, outcome))
      else {
        outcome = 'keep'
        changes.reviewAt = Math.min(trustedAt, changes.reviewAt ?? trustedAt)
      }
    }
    if (outcome === 'keep') for (const kind of UNSYNCED_KINDS) kept.add(fold(unsyncedCheckId(kind, id)))
  }
  const existing = UNSYNCED_KINDS.flatMap((kind) => [...txn.prefix('checks', checkKey(name, UNSYNCED_PREFIXES[kind]))])
  const removed = existing.filter(({ CheckID }) => !kept.has(fold(CheckID)))
  const write = writeOf(name, added, removed, datacenter)
  return write === undefined ? changes : { ...changes, write }
}

/** By service ID. It yields nothing for a member that can sync. */
function* situationsOf(txn: ReadTxn, { name, tags }: Member): Iterable<[string, Situation]> {
  const report = decodeUnsyncedReport(tags[UNSYNCED_TAG])
  if (report === undefined && tags[UNSYNCED_TAG] !== STARTING) return
  // The rows of the name's former owner are none of this agent's business.
  if (txn.get('nodes', nodeKey(name))?.ID !== tags.id) return
  const isReturning = txn.get('checks', checkKey(name, SERF_HEALTH))?.Status === 'critical'
  const isReportPartial = report !== undefined && report.omitted > 0
  const nodeChecks = syncedChecks(txn, name, '')
  const ofNode = report === undefined ? AT_START : nodeReportedOf(report, idsOf(nodeChecks), statusOf(nodeChecks))
  for (const { Service } of txn.prefix('services', nodePrefix(name))) {
    const { ID } = Service
    if (ID === 'consul') continue
    const checks = syncedChecks(txn, name, ID)
    const reported = report === undefined ? AT_START : reportedOf(report, Service, idsOf(checks), ofNode)
    const catalog = statusOf(checks)
    const existing = UNSYNCED_KINDS.findLast((kind) => hasCheck(txn, name, kind, ID)) ?? 'none'
    const hasUnsyncedFailure = checks.some(
      ({ CheckID, Status }) => Status !== 'critical' && report?.lists(statements.checkPasses(CheckID)),
    )
    yield [ID, { ...reported, catalog, hasUnsyncedFailure, existing, isReturning, isReportPartial }]
  }
}

const idsOf = (checks: readonly HealthCheck[]) => checks.map(({ CheckID }) => CheckID)

function hasCheck(txn: ReadTxn, node: string, kind: UnsyncedKind, serviceId: string): boolean {
  return txn.get('checks', checkKey(node, unsyncedCheckId(kind, serviceId))) !== undefined
}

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
  const Ops: TxnOp[] = [...added.map(opOf('set')), ...removed.map(opOf('delete'))].slice(0, OPS_MAX)
  const message = added.length > 0 ? 'member has not synced, marking instances critical' : 'removing unsynced checks'
  return { command: { type: 'Txn', body: { Datacenter, Token: '', Ops } }, level: 'info', message, fields: { member } }
}

export function onlyChangesUnsyncedChecks({ type, body }: Command): boolean {
  return type === 'Txn' && (body.Ops?.every(({ Check }) => Check && unsyncedKindOf(Check.Check.CheckID)) ?? false)
}
