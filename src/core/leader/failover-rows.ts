/**
 * The writes with which a leader keeps what failovers store in step with the targets and the declarations. Each is one
 * plain row of the system metadata, so that a server without the feature ends up with the same rows.
 */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { Index } from '../../base/text/units.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { FAILOVER_ROW_PREFIX, FAILOVER_STATE_PREFIX, type SystemMetadata } from '../../model/cluster/system-metadata.ts'
import type { ServiceFailover } from '../../model/sites/declarations.ts'
import type { FailoverState, ServiceUpdate } from '../../model/sites/failover.ts'
import { serviceIndex } from '../store/catalog/service-indexes.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { exactKey, fold, serviceKey, serviceNamePrefix } from '../store/engine/tables.ts'
import { declarations, findDeclaration } from '../store/sites/declarations.ts'
import { failedOverNames, ownerOfRow, rowPrefix, targetsIndex } from '../store/sites/failover.ts'
import { hashText } from '../store/sites/failover-exports.ts'
import { systemMetadata } from '../store/system-metadata.ts'

/** Without a value, the row is deleted. */
export type RowWrite = [key: string, value?: string]

export const isTargetOf = (declared: ServiceFailover | undefined, datacenter: string): boolean =>
  declared !== undefined && (declared.Nearest || declared.Datacenters.includes(datacenter))

const hashes = new WeakMap<SystemMetadata, string>()

function hashOf(row: SystemMetadata): string {
  if (!hashes.has(row)) hashes.set(row, hashText(row.Value))
  return hashes.get(row)!
}

/**
 * The writes that make the rows equal to an update. Deletions come last, so that no lookup finds a target empty while
 * its instances are replaced.
 * @returns undefined if the update lacks an instance that is not stored either
 */
export function* updateWrites(
  txn: ReadTxn,
  datacenter: string,
  { Service, Hashes, Instances }: Pick<ServiceUpdate, 'Service' | 'Hashes' | 'Instances'>,
): Slices<RowWrite[] | undefined> {
  const prefix = rowPrefix(Service, datacenter)
  const missing = new Set(Hashes)
  const outdated = new Set<string>()
  const slice = new SliceCounter()
  for (const row of txn.prefix('system-metadata', exactKey(prefix))) {
    if (!missing.delete(hashOf(row))) outdated.add(row.Key)
    if (slice.full(4)) yield
  }
  const writes: RowWrite[] = []
  for (const text of Instances) {
    if (slice.full(16)) yield
    if (!missing.delete(hashText(text))) continue
    const instance: CheckServiceNode = JSON.parse(text)
    const key = prefix + hashText(serviceKey(instance.Node.Node, instance.Service.ID))
    outdated.delete(key)
    writes.push([key, text])
  }
  for (const key of outdated) writes.push([key])
  return missing.size === 0 ? writes : undefined
}

/** Deletes the rows that no declaration needs, and those of targets that have been gone for long. */
export function* orphanWrites(txn: ReadTxn, keepsRows: (datacenter: string) => boolean): Slices<RowWrite[]> {
  const writes: RowWrite[] = []
  const slice = new SliceCounter()
  let [first] = txn.prefix('system-metadata', FAILOVER_ROW_PREFIX)
  while (first !== undefined) {
    const [service, datacenter] = ownerOfRow(first.Key)
    const prefix = exactKey(rowPrefix(service, datacenter))
    const isNeeded = keepsRows(datacenter) && isTargetOf(findDeclaration(txn, 'failover', service), datacenter)
    for (const { Key } of isNeeded ? [] : txn.prefix('system-metadata', prefix)) {
      writes.push([Key])
      if (slice.full()) yield
    }
    if (slice.full(4)) yield
    ;[first] = txn.prefix('system-metadata', FAILOVER_ROW_PREFIX, prefix)
  }
  return writes
}

/**
 * Records which names have failed over, for the history. Lookups do not read these rows.
 * @param reviewed the index of each service at its last review; updated here
 */
export function* stateWrites(txn: ReadTxn, reviewed: Map<string, Index>): Slices<RowWrite[]> {
  const writes: RowWrite[] = []
  const keys = new Set<string>()
  const slice = new SliceCounter()
  for (const declared of declarations(txn, 'failover')) {
    if (slice.full(4)) yield
    const { Service } = declared
    const key = FAILOVER_STATE_PREFIX + fold(Service)
    keys.add(key)
    const [instance] = txn.by('services-by-name', serviceNamePrefix(Service))
    const index = Math.max(serviceIndex(txn, Service, instance !== undefined, true), targetsIndex(txn, Service))
    if (reviewed.get(key) === index) continue
    reviewed.set(key, index)
    const state: FailoverState = { Service, FailedOver: (yield* failedOverNames(txn, declared)).FailedOver }
    const value = state.FailedOver.length > 0 ? JSON.stringify(state) : undefined
    if (value !== systemMetadata(txn, key)) writes.push([key, value])
  }
  for (const key of reviewed.keys()) if (!keys.has(key)) reviewed.delete(key)
  for (const { Key } of txn.prefix('system-metadata', FAILOVER_STATE_PREFIX)) if (!keys.has(Key)) writes.push([Key])
  return writes
}
