/**
 * Makes a registration take effect that changes only a `Locality` or a `SocketPath`.
 *
 * Consul's servers ignore those fields when they compare rows, and all servers must apply an entry identically
 * (same.ts). So such a registration is logged as a transaction that first writes the row with a difference
 * that they do notice. Readers see only the final row.
 */
import type { RegisterRequest } from '../../../model/catalog/catalog.ts'
import type { TxnOp } from '../../../model/txn.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { nodeKey, serviceKey } from '../engine/tables.ts'
import { deepEqual, nodeOf } from './same.ts'

export const NO_OP: TxnOp = { KV: null, Intention: null, Node: null, Service: null, Check: null, Session: null }

/**
 * @param body a validated and authorized registration, with `Check` merged into `Checks`
 * @returns the equivalent operations, or undefined if the registration needs none
 */
export function overwriteOps(txn: ReadTxn, body: RegisterRequest): TxnOp[] | undefined {
  const node = txn.get('nodes', nodeKey(body.Node))
  if (node === undefined) return undefined
  const { Node: name, Service: service, SkipNodeUpdate } = body
  const stored = service ? txn.get('services', serviceKey(name, service.ID))?.Service : undefined
  const nodeMoved = !SkipNodeUpdate && !deepEqual(node.Locality, body.Locality)
  const serviceMoved =
    stored !== undefined &&
    (!deepEqual(stored.Locality, service?.Locality) || stored.SocketPath !== service?.SocketPath)
  if (!nodeMoved && !serviceMoved) return undefined

  const ops: Partial<TxnOp>[] = []
  const wanted = nodeOf(body, undefined)
  if (nodeMoved) ops.push({ Node: { Verb: 'set', Node: { ...wanted, Address: `${wanted.Address}.` } } })
  if (!SkipNodeUpdate) ops.push({ Node: { Verb: 'set', Node: wanted } })
  if (service) {
    const different = { ...service, EnableTagOverride: !service.EnableTagOverride }
    if (serviceMoved) ops.push({ Service: { Verb: 'set', Node: name, Service: different } })
    ops.push({ Service: { Verb: 'set', Node: name, Service: service } })
  }
  for (const Check of body.Checks ?? []) ops.push({ Check: { Verb: 'set', Check } })
  return ops.map((op) => ({ ...NO_OP, ...op }))
}
