/** The healthy instances of a service in the form in which other datacenters store them, for their failovers. */
import { WeakCache } from '../../../base/cache/weak-cache.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import type { CheckServiceNode } from '../../../model/catalog/health-methods.ts'
import { isHealthy } from '../../../model/catalog/selection.ts'
import { instancesOf } from '../catalog/health-reads.ts'
import { serviceIndex } from '../catalog/service-indexes.ts'
import type { ReadTxn } from '../engine/rows.ts'

export interface ExportedInstance {
  instance: CheckServiceNode
  hash: string
  /** Its last change, except for the deletion of a check. */
  index: Index
}

export interface Exported {
  /** Changes only with the exported form of an instance. */
  version: string
  instances: ExportedInstance[]
}

const HEALTHY = { onlyPassing: false }
const NONE: Exported = { version: hashText(''), instances: [] }
const INSTANCE_BYTES = 96
/** By the store's list of the instances, which lasts until the service changes. */
const byList = new WeakCache<object, Exported>()
/** By an instance's service row, so that the change of one instance does not encode all others again. */
const byService = new WeakCache<object, ExportedInstance>()

export function* exportedInstances(txn: ReadTxn, service: string): Slices<Exported & { index: Index }> {
  const all = yield* instancesOf(txn, service)
  const index = serviceIndex(txn, service, all.length > 0, true)
  const known = all.length === 0 ? NONE : byList.get(all)
  if (known !== undefined) return { ...known, index }
  const instances: ExportedInstance[] = []
  const slice = new SliceCounter()
  for (const instance of all) {
    if (isHealthy(instance, HEALTHY)) instances.push(exported(instance))
    if (slice.full(8)) yield
  }
  const found = { version: hashText(instances.map(({ hash }) => hash).join('')), instances }
  byList.set(all, found, INSTANCE_BYTES * (1 + instances.length))
  return { ...found, index }
}

function exported(instance: CheckServiceNode): ExportedInstance {
  const { Node, Service, Checks } = instance
  const known = byService.get(Service)
  const before = known?.instance
  if (before?.Node === Node && before.Checks.length === Checks.length && before.Checks.every((c, i) => c === Checks[i]))
    return known!
  const index = Checks.reduce(
    (max, each) => Math.max(max, each.ModifyIndex),
    Math.max(Node.ModifyIndex, Service.ModifyIndex),
  )
  const found = { instance, hash: hashText(exportedText(instance)), index }
  byService.set(Service, found, INSTANCE_BYTES)
  return found
}

/** Without the output of the checks, which may change with each run, and the indexes that follow it. */
export function exportedText({ Node, Service, Checks }: CheckServiceNode): string {
  const quiet = Checks.map((check) => ({ ...check, Output: '', ModifyIndex: check.CreateIndex }))
  return JSON.stringify({ Node, Service, Checks: quiet }, jsonValue)
}

/** Free-form values, and the fields that only a later Consul knows, can have types that JSON lacks. */
function jsonValue(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return Number(value)
  return value instanceof Uint8Array ? undefined : value
}

/** 64 bits, in 14 characters. Only the owners of a service could make two of its instances collide. */
export function hashText(text: string): string {
  let [a, b] = [0xdeadbeef, 0x41c6ce57]
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    a = Math.imul(a ^ unit, 0x9e3779b1)
    b = Math.imul(b ^ unit, 0x5f356495)
    a ^= b >>> 15
    b ^= a >>> 13
  }
  return [a, b].map((lane) => (lane >>> 0).toString(36).padStart(7, '0')).join('')
}
