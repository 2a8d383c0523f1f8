/**
 * Registers and deregisters health checks: updates the row and the indexes of the affected services, and invalidates
 * dependent sessions (docs/internals/fsm-and-snapshots.md). Source: Consul's agent/consul/state/catalog.go,
 * `ensureCheckTxn` and `deleteCheckTxn`.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import { drainIdOf } from '../../../model/catalog/drain-check.ts'
import type { HealthCheck } from '../../../model/catalog/health.ts'
import type { WriteTxn } from '../engine/rows.ts'
import { raiseTableIndex, setTableIndex } from '../engine/table-indexes.ts'
import { checkKey, checkPrefix, nodeKey, serviceKey } from '../engine/tables.ts'
import { ROW_WRITE } from '../engine/write-costs.ts'
import { destroySession } from '../kv/session.ts'
import { raiseSystemMetadataIndex } from '../system-metadata.ts'
import { hasDrains } from './drain-records.ts'
import { sameCheck } from './same.ts'
import { kindIndexKey, raiseServiceIndexes, raiseServicesOfNode, serviceIndexKey } from './service-indexes.ts'

/** The nodes whose services a command has raised already. Without it, many node checks would each visit them all. */
export type RaisedNodes = Set<string>

/**
 * Inserts or updates a check. An unchanged check raises no index, but a critical one invalidates its sessions even if
 * it was already critical.
 * @returns an error message, or undefined on success
 */
export function* ensureCheck(
  txn: WriteTxn,
  index: Index,
  wanted: HealthCheck,
  raised?: RaisedNodes,
): Slices<string | undefined> {
  if (txn.slice.full(ROW_WRITE)) yield
  const key = checkKey(wanted.Node, wanted.CheckID)
  const before = txn.get('checks', key)
  if (txn.get('nodes', nodeKey(wanted.Node)) === undefined) return 'Missing node registration'
  const service = wanted.ServiceID === '' ? undefined : txn.get('services', serviceKey(wanted.Node, wanted.ServiceID))
  if (wanted.ServiceID !== '' && service === undefined) return 'Missing service registration'
  if (wanted.CheckID === '') return 'failed inserting check: object missing primary index'
  const check: HealthCheck = {
    ...wanted,
    Status: wanted.Status === '' ? 'critical' : wanted.Status,
    ServiceName: service === undefined ? wanted.ServiceName : service.Service.Service,
    ServiceTags: service === undefined ? wanted.ServiceTags : service.Service.Tags,
    CreateIndex: before?.CreateIndex ?? index,
    ModifyIndex: index,
  }
  const isSame = before !== undefined && sameCheck(before, check)
  if (!isSame) {
    if (service !== undefined) raiseServiceIndexes(txn, index, service.Service)
    else yield* raiseOnce(txn, index, wanted, raised)
  }
  if (check.Status === 'critical') yield* destroySessions(txn, index, check)
  if (isSame) return undefined
  txn.put('checks', check)
  raiseCheckIndexes(txn, index, check)
  return undefined
}

/** Removes a check, if it exists, and invalidates its sessions. */
export function* deleteCheck(
  txn: WriteTxn,
  index: Index,
  nodeName: string,
  checkId: string,
  raised?: RaisedNodes,
): Slices<void> {
  const key = checkKey(nodeName, checkId)
  const check = txn.get('checks', key)
  if (check === undefined) return
  if (check.ServiceID === '') {
    yield* raiseOnce(txn, index, check, raised)
    raiseTableIndex(txn, 'services', index)
  } else {
    raiseTableIndex(txn, serviceIndexKey(check.ServiceName), index)
    const service = txn.get('services', serviceKey(check.Node, check.ServiceID))
    if (service !== undefined) raiseTableIndex(txn, kindIndexKey(service.Service.Kind), index)
  }
  txn.delete('checks', key)
  raiseCheckIndexes(txn, index, check)
  if (txn.slice.full(ROW_WRITE)) yield
  yield* destroySessions(txn, index, check)
}

/** The list of drains says which of them have their check. */
function raiseCheckIndexes(txn: WriteTxn, index: Index, check: HealthCheck): void {
  setTableIndex(txn, 'checks', index)
  if (drainIdOf(check.CheckID) !== undefined && hasDrains(txn, check.Node)) raiseSystemMetadataIndex(txn, index)
}

/** A service that the command adds later raises its own indexes. */
function* raiseOnce(
  txn: WriteTxn,
  index: Index,
  { PeerName = '', Node }: HealthCheck,
  raised?: RaisedNodes,
): Slices<void> {
  const key = `${PeerName}\0${nodeKey(Node)}`
  if (raised?.has(key)) return
  raised?.add(key)
  yield* raiseServicesOfNode(txn, index, Node)
}

function* destroySessions(txn: WriteTxn, index: Index, check: HealthCheck): Slices<void> {
  for (const { Session } of txn.prefix('session-checks', checkPrefix(check.Node, check.CheckID))) {
    yield* destroySession(txn, index, Session)
  }
}
