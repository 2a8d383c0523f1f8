/** The usage of the catalog, from the counts that the engine keeps (engine/row-counts.ts). */
import type { ServiceUsage } from '../../../model/cluster/operator.ts'
import { NATIVE } from '../engine/row-counts.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { readIndex } from '../read-indexes.ts'

/** The kinds of instance that are counted separately. */
export const INSTANCE_KINDS = [
  'connect-proxy',
  'ingress-gateway',
  'mesh-gateway',
  'terminating-gateway',
  'api-gateway',
  NATIVE,
]
const OF_KIND = 'instances of '

/** @returns the counts, and the index of the last change of a service or of the number of nodes */
export function serviceUsage(txn: ReadTxn): { index: number; usage: ServiceUsage } {
  const index = Math.max(txn.tableIndex('services'), readIndex(txn, 'node count', ''))
  const counts = txn.counts()
  const kinds = new Map(INSTANCE_KINDS.map((kind) => [kind, 0]))
  for (const [name, count] of counts) if (name.startsWith(OF_KIND)) kinds.set(name.slice(OF_KIND.length), count)
  const usage = {
    Services: counts.get('service names') ?? 0,
    ServiceInstances: counts.get('instances') ?? 0,
    BillableServiceInstances: counts.get('billable instances') ?? 0,
    Nodes: counts.get('nodes') ?? 0,
    ConnectServiceInstances: Object.fromEntries(kinds),
  }
  return { index, usage }
}
