/**
 * Where a lookup of a declared service fails over to, and with which index. The leader stores the targets' healthy
 * instances as system metadata, which Consul keeps without reading it, and which no other read looks at.
 */
import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { isHealthy } from '../../../model/catalog/selection.ts'
import {
  FAILOVER_REFUSED,
  FAILOVER_ROW_PREFIX,
  FAILOVER_TARGETS,
  type SystemMetadata,
} from '../../../model/cluster/system-metadata.ts'
import type { ServiceFailover } from '../../../model/sites/declarations.ts'
import { type FailedOver, hasHealthy, UNLESS_HEALTHY, UNLESS_PASSING } from '../../../model/sites/failover.ts'
import { foldTags, hasTags } from '../catalog/catalog-reads.ts'
import { checkServiceNodesInSlices } from '../catalog/health-reads.ts'
import { LAST_EXTINCTION, serviceIndexKey } from '../catalog/service-indexes.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { collectRows } from '../engine/slices.ts'
import { deleteTableIndex, raiseTableIndex } from '../engine/table-indexes.ts'
import { exactKey, fold, serviceNamePrefix } from '../engine/tables.ts'
import { findDeclaration, kindPrefix } from './declarations.ts'

/** Starts the keys of a target's instances of a service. Neither name has a space. */
export const rowPrefix = (service: string, datacenter: string): string =>
  `${FAILOVER_ROW_PREFIX}${fold(service)} ${datacenter} `

export const ownerOfRow = (key: string) =>
  key.slice(FAILOVER_ROW_PREFIX.length).split(' ', 2) as [service: string, datacenter: string]

/** @returns the folded name of the service, if this is the key of a declared failover */
export function declaredIn(key: string): string | undefined {
  const prefix = kindPrefix('failover')
  return key.startsWith(prefix) ? key.slice(prefix.length) : undefined
}

const rowsIndexKey = (service: string) => `proconsul-failover.${service}`

/** Rows are immutable, so each is parsed once, and replies share the instance. */
const parsed = new WeakMap<SystemMetadata, CheckServiceNode>()

function instanceIn(row: SystemMetadata): CheckServiceNode {
  let instance = parsed.get(row)
  if (instance === undefined) {
    instance = JSON.parse(row.Value) as CheckServiceNode
    // A node that was written by a transaction, or restored from another datacenter's snapshot, may name none or another.
    instance.Node.Datacenter = ownerOfRow(row.Key)[1]
    parsed.set(row, instance)
  }
  return instance
}

/** The datacenters whose instances may be served, nearest first. */
export function servedTargets(txn: ReadTxn): readonly string[] {
  const row = txn.get('system-metadata', FAILOVER_TARGETS)
  return row === undefined ? [] : JSON.parse(row.Value)
}

export function reachableTargets(txn: ReadTxn, { Nearest, Datacenters }: ServiceFailover): readonly string[] {
  const served = servedTargets(txn)
  return Nearest ? served : Datacenters.filter((each) => served.includes(each))
}

/** Such a target has no stored instances of the service, so only lists need to know. */
export function lacksDeclaration(txn: ReadTxn, service: string, datacenter: string): boolean {
  const row = txn.get('system-metadata', FAILOVER_REFUSED)
  return row?.Value.includes(JSON.stringify(`${fold(service)} ${datacenter}`)) === true
}

export interface TargetInstances {
  Datacenter: string
  Nodes: CheckServiceNode[]
}

/** The healthy instances of the first target that has any. @param failover as in the request */
export function* firstTarget(
  txn: ReadTxn,
  declared: ServiceFailover,
  tags: readonly string[],
  failover: number,
): Slices<TargetInstances | undefined> {
  const [wanted, rule] = [foldTags(tags), { onlyPassing: failover === UNLESS_PASSING }]
  const suits = (instance: CheckServiceNode) => hasTags(instance.Service, wanted) && isHealthy(instance, rule)
  for (const Datacenter of reachableTargets(txn, declared)) {
    const stored = txn.prefix('system-metadata', exactKey(rowPrefix(declared.Service, Datacenter)))
    const rows = yield* collectRows(stored, (row) => suits(instanceIn(row)))
    if (rows.length > 0) return { Datacenter, Nodes: rows.map(instanceIn) }
  }
  return undefined
}

/** The declaration by which a lookup with these tags may fail over. */
export function failoverFor(txn: ReadTxn, service: string, tags: readonly string[]): ServiceFailover | undefined {
  const declared = findDeclaration(txn, 'failover', service)
  return declared && tags.every((tag) => declared.Tags.some((named) => fold(named) === fold(tag)))
    ? declared
    : undefined
}

/** The last change of what `firstTarget` reads. A lookup's index is the higher of this and the service's. */
export function targetsIndex(txn: ReadTxn, service: string): Index {
  return Math.max(txn.tableIndex(rowsIndexKey(service)), txn.tableIndex(FAILOVER_TARGETS))
}

/** The names of a declaration that have failed over, and the index of the local instances that this rests on. */
export function* failedOverNames(
  txn: ReadTxn,
  declared: ServiceFailover,
): Slices<{ Index: Index; FailedOver: FailedOver[] }> {
  const found = { Index: 0, FailedOver: [] as FailedOver[] }
  for (const Tag of ['', ...declared.Tags]) {
    const tags = Tag === '' ? [] : [Tag]
    const { Index, Nodes } = yield* checkServiceNodesInSlices(txn, declared.Service, { tags })
    found.Index = Index
    if (hasHealthy(Nodes, UNLESS_PASSING)) continue
    const OnlyPassing = hasHealthy(Nodes, UNLESS_HEALTHY)
    const target = yield* firstTarget(txn, declared, tags, OnlyPassing ? UNLESS_PASSING : UNLESS_HEALTHY)
    if (target) found.FailedOver.push({ Tag, Datacenter: target.Datacenter, ...(OnlyPassing && { OnlyPassing }) })
  }
  return found
}

/**
 * Call it after a row of the system metadata was written or deleted. Whatever takes a term out of `targetsIndex`
 * raises the service's own index instead, so that the index of a lookup never falls.
 */
export function raiseFailoverIndexes(txn: WriteTxn, index: Index, key: string): void {
  const declared = declaredIn(key)
  if (declared !== undefined) {
    raiseServiceIndex(txn, index, declared)
    deleteTableIndex(txn, rowsIndexKey(declared))
    if (!hasFailovers(txn)) deleteTableIndex(txn, FAILOVER_TARGETS)
  } else if (key.startsWith(FAILOVER_ROW_PREFIX)) {
    const [service] = ownerOfRow(key)
    if (findDeclaration(txn, 'failover', service)) raiseTableIndex(txn, rowsIndexKey(service), index)
  } else if (key === FAILOVER_TARGETS && hasFailovers(txn)) raiseTableIndex(txn, FAILOVER_TARGETS, index)
}

export function hasFailovers(txn: ReadTxn): boolean {
  const [row] = txn.prefix('system-metadata', kindPrefix('failover'))
  return row !== undefined
}

function raiseServiceIndex(txn: WriteTxn, index: Index, service: string): void {
  const [instance] = txn.by('services-by-name', serviceNamePrefix(service))
  raiseTableIndex(txn, instance === undefined ? LAST_EXTINCTION : serviceIndexKey(service), index)
}
