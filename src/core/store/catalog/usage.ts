/**
 * Computes catalog usage counts. Source: Consul's agent/consul/state/usage.go, which maintains them on each write
 * instead.
 */
import type { ServiceUsage } from '../../../model/cluster/operator.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { SliceCounter, type Slices } from '../engine/slices.ts'
import { readIndex } from '../read-indexes.ts'

/** The service that Consul's servers register themselves under. */
const CONSUL = 'consul'
const NATIVE = 'connect-native'
/** The kinds of instance that are counted separately. */
export const INSTANCE_KINDS = [
  'connect-proxy',
  'ingress-gateway',
  'mesh-gateway',
  'terminating-gateway',
  'api-gateway',
  NATIVE,
]

/** @returns the counts, and the index of the last change of a service or of the number of nodes */
export function* serviceUsage(txn: ReadTxn): Slices<{ index: number; usage: ServiceUsage }> {
  const index = Math.max(txn.tableIndex('services'), readIndex(txn, 'node count', ''))
  const slice = new SliceCounter()
  const kinds: Record<string, number> = Object.fromEntries(INSTANCE_KINDS.map((kind) => [kind, 0]))
  const usage = { Services: 0, ServiceInstances: 0, BillableServiceInstances: 0, Nodes: 0 }
  let last: string | undefined
  for (const { Service } of txn.by('services-by-name', '')) {
    const name = Service.Service.toLowerCase()
    if (name !== last) usage.Services += 1
    last = name
    usage.ServiceInstances += 1
    if (Service.Kind !== '') kinds[Service.Kind] = (kinds[Service.Kind] ?? 0) + 1
    else if (Service.Service !== CONSUL) usage.BillableServiceInstances += 1
    if (Service.Connect.Native) kinds[NATIVE]! += 1
    if (slice.full()) yield
  }
  for (const _ of txn.prefix('nodes', '')) {
    usage.Nodes += 1
    if (slice.full()) yield
  }
  return { index, usage: { ...usage, ConnectServiceInstances: kinds } }
}
