/**
 * Starts and stops drains, and keeps their checks in the catalog (docs/internals/drains.md). After every command, each
 * drained node, instance and sidecar that is registered has one critical check for each of its drains.
 */
import { DRAINS_MAX, DRAINS_PER_TARGET_MAX } from '../../../base/limits/table.ts'
import type { SliceCounter, Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { NodeService, ServiceRow } from '../../../model/catalog/catalog.ts'
import type { DrainCommand, DrainTarget, StoredDrain } from '../../../model/catalog/drain.ts'
import { drainIdOf } from '../../../model/catalog/drain-check.ts'
import { checkOfDrain, drainChecksOf, isSidecar } from '../../../model/catalog/drain-coverage.ts'
import type { Result } from '../../../model/command.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { fold, nodeKey, nodePrefix, nodeServicePrefix, serviceKey, serviceNamePrefix } from '../engine/tables.ts'
import { LOOKUP, ROW_WRITE } from '../engine/write-costs.ts'
import { checksOfDrain, deleteDrain, drainsOf, findDrain, hasDrains, putDrain, storedDrains } from './drain-records.ts'
import { deleteCheck, ensureCheck } from './health.ts'

/** @returns the reason for a refusal, if any. The errors of a transaction name the services that need `Force` */
export function* applyDrains(txn: WriteTxn, index: Index, command: DrainCommand): Slices<Result | undefined> {
  for (const { ID, Node, ServiceName, ServiceID } of command.Stop) {
    // The node may have been renamed since the command was proposed.
    const drain = findDrain(txn, ID, Node, ServiceName, ServiceID) ?? findDrain(txn, ID)
    if (drain !== undefined) yield* stop(txn, index, drain)
    if (txn.slice.full(ROW_WRITE)) yield
  }
  if (command.Start.length === 0) return undefined
  const endangered = command.Force ? [] : yield* lastHealthy(txn, command.Start, txn.slice)
  if (endangered.length > 0) {
    const Errors = endangered.map((What) => ({ OpIndex: 0, What }))
    return { kind: 'txn', response: { Results: null, Errors }, isUnmet: true }
  }
  for (const drain of command.Start) {
    // Only its own author replaces a drain, so that nobody shortens that of another by accident.
    for (const other of drainsOf(txn, drain))
      if (other.Author === drain.Author && other.AccessorID === drain.AccessorID) yield* stop(txn, index, other)
    if (drainsOf(txn, drain).length >= DRAINS_PER_TARGET_MAX)
      return tooMany(`one instance or node can have ${DRAINS_PER_TARGET_MAX}`)
    putDrain(txn, index, drain)
    if (txn.slice.full(ROW_WRITE)) yield
    if (drain.ServiceID === '') yield* drainNode(txn, index, drain.Node)
    else for (const { Node, Service } of coveredBy(txn, drain)) yield* drainService(txn, index, Node, Service)
  }
  let count = 0
  for (const _ of storedDrains(txn)) {
    if (++count > DRAINS_MAX) return tooMany(`a datacenter can have ${DRAINS_MAX}`)
    if (txn.slice.full()) yield
  }
  return undefined
}

function tooMany(limit: string): Result {
  return { kind: 'failed', message: `Too many drains: ${limit}. Stop those that are no longer needed` }
}

function* stop(txn: WriteTxn, index: Index, drain: StoredDrain): Slices<void> {
  for (const { Node, CheckID } of checksOfDrain(txn, drain)) yield* deleteCheck(txn, index, Node, CheckID)
  deleteDrain(txn, index, drain)
  if (txn.slice.full(ROW_WRITE)) yield
}

/** Gives a node the checks of its drains. Call it when the node has changed. */
export function* drainNode(txn: WriteTxn, index: Index, name: string): Slices<void> {
  const Node = txn.get('nodes', nodeKey(name))?.Node
  if (Node === undefined) return
  for (const drain of drainsOf(txn, { Node, ServiceName: '', ServiceID: '' }))
    yield* ensureCheck(txn, index, { ...checkOfDrain(drain), Node })
}

/** Gives a stored service exactly the checks of the drains that cover it. Call it when the service has changed. */
export function* drainService(txn: WriteTxn, index: Index, Node: string, service: NodeService): Slices<void> {
  if (!hasDrains(txn, Node)) return
  const ServiceID = service.ID
  const wanted = drainChecksOf(service, (...scope) => storedDrains(txn, Node, ...scope))
  for (const stored of [...txn.by('checks-by-node-service', nodeServicePrefix(Node, ServiceID))]) {
    if (drainIdOf(stored.CheckID) === undefined || fold(stored.ServiceID) !== fold(ServiceID)) continue
    if (!wanted.some(({ CheckID }) => CheckID === stored.CheckID)) yield* deleteCheck(txn, index, Node, stored.CheckID)
  }
  for (const check of wanted) yield* ensureCheck(txn, index, { ...check, Node, ServiceID })
}

/** A node that is renamed is still the same machine, and takes its drains along. */
export function* moveDrains(txn: WriteTxn, index: Index, from: string, Node: string): Slices<void> {
  for (const drain of [...storedDrains(txn, from)]) {
    deleteDrain(txn, index, drain)
    putDrain(txn, index, { ...drain, Node })
    if (txn.slice.full(2 * ROW_WRITE)) yield
  }
}

/** The registered instances that a drain takes out of service. */
export function coveredBy(txn: ReadTxn, target: DrainTarget): ServiceRow[] {
  const { Node, ServiceName, ServiceID } = target
  if (ServiceID === '') return [...txn.prefix('services', nodePrefix(Node))]
  const proxies = [...txn.by('services-by-destination', serviceNamePrefix(ServiceName) + nodePrefix(Node))]
  const sidecars = proxies.filter(({ Service }) => isSidecar(Service, target))
  const instance = registeredInstance(txn, target)
  return instance === undefined ? sidecars : [instance, ...sidecars]
}

/** Another service that takes over the ID does not inherit the drain. */
export function registeredInstance(txn: ReadTxn, target: DrainTarget): ServiceRow | undefined {
  const row = txn.get('services', serviceKey(target.Node, target.ServiceID))
  return row !== undefined && fold(row.Service.Service) === fold(target.ServiceName) ? row : undefined
}

const [PASSING, WARNING, CRITICAL] = [0, 1, 2]

/**
 * The services whose healthiest instance would be less healthy with these drains. So the last passing instance counts
 * even beside one with a warning, which `?passing` would not return.
 */
export function* lastHealthy(txn: ReadTxn, targets: readonly DrainTarget[], slice: SliceCounter): Slices<string[]> {
  const drained = new Set<string>()
  const services = new Map<string, { name: string; best: number }>()
  for (const target of targets) {
    for (const row of coveredBy(txn, target)) {
      const name = row.Service.Service
      drained.add(serviceKey(row.Node, row.Service.ID))
      const best = Math.min(severityOf(txn, row), services.get(fold(name))?.best ?? CRITICAL)
      services.set(fold(name), { name, best })
      if (slice.full(2 * LOOKUP)) yield
    }
  }
  const endangered: string[] = []
  for (const { name, best } of services.values()) {
    let isReplaced = best === CRITICAL
    for (const row of isReplaced ? [] : txn.by('services-by-name', serviceNamePrefix(name))) {
      isReplaced = !drained.has(serviceKey(row.Node, row.Service.ID)) && severityOf(txn, row) <= best
      if (isReplaced) break
      if (slice.full(2 * LOOKUP)) yield
    }
    if (!isReplaced) endangered.push(name)
  }
  return endangered
}

function severityOf(txn: ReadTxn, { Node, Service }: ServiceRow): number {
  let worst = PASSING
  for (const id of ['', Service.ID]) {
    for (const { Status } of txn.by('checks-by-node-service', nodeServicePrefix(Node, id))) {
      if (Status === 'critical') return CRITICAL
      if (Status !== 'passing') worst = WARNING
    }
  }
  return worst
}
