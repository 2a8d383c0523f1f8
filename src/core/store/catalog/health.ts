/**
 * Registers and deregisters health checks: updates the row and the indexes of the affected services, and invalidates
 * dependent sessions (docs/internals/fsm-and-snapshots.md). Source: Consul's agent/consul/state/catalog.go,
 * `ensureCheckTxn` and `deleteCheckTxn`.
 */

import type { Index } from '../../../base/units.ts'
import type { HealthCheck } from '../../../model/health.ts'
import type { WriteTxn } from '../engine/rows.ts'
import { raiseTableIndex, setTableIndex } from '../engine/table-indexes.ts'
import { checkKey, nodeKey, nodePrefix, serviceKey } from '../engine/tables.ts'
import { destroySession, sessionsOfCheck } from '../kv/session.ts'
import { sameCheck } from './same.ts'
import { kindIndexKey, raiseServiceIndexes, serviceIndexKey } from './service-indexes.ts'

/**
 * Inserts or updates a check. An unchanged check raises no index, but a critical one invalidates its sessions even if
 * it was already critical.
 * @returns an error message, or undefined on success
 */
export function ensureCheck(txn: WriteTxn, index: Index, wanted: HealthCheck): string | undefined {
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
    else raiseServicesOfNode(txn, index, wanted.Node)
  }
  if (check.Status === 'critical') destroySessions(txn, index, check)
  if (isSame) return undefined
  txn.put('checks', check)
  setTableIndex(txn, 'checks', index)
  return undefined
}

/** Removes a check, if it exists, and invalidates its sessions. */
export function deleteCheck(txn: WriteTxn, index: Index, nodeName: string, checkId: string): void {
  const key = checkKey(nodeName, checkId)
  const check = txn.get('checks', key)
  if (check === undefined) return
  if (check.ServiceID === '') {
    raiseServicesOfNode(txn, index, check.Node)
    raiseTableIndex(txn, 'services', index)
  } else {
    raiseTableIndex(txn, serviceIndexKey(check.ServiceName), index)
    const service = txn.get('services', serviceKey(check.Node, check.ServiceID))
    if (service !== undefined) raiseTableIndex(txn, kindIndexKey(service.Service.Kind), index)
  }
  txn.delete('checks', key)
  setTableIndex(txn, 'checks', index)
  destroySessions(txn, index, check)
}

/** Raises the index of every service on a node, since node-level changes affect them all. */
export function raiseServicesOfNode(txn: WriteTxn, index: Index, nodeName: string): void {
  for (const row of txn.prefix('services', nodePrefix(nodeName))) raiseServiceIndexes(txn, index, row.Service)
}

function destroySessions(txn: WriteTxn, index: Index, check: HealthCheck): void {
  for (const id of sessionsOfCheck(txn, check.Node, check.CheckID)) destroySession(txn, index, id)
}
