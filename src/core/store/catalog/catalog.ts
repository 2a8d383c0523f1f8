/**
 * Applies Register and Deregister to nodes, services and their table indexes (docs/internals/fsm-and-snapshots.md).
 * Checks are handled in health.ts.
 *
 * As in Consul, the proposer has already validated the request. This file rejects only what every server of a cluster
 * must reject identically; a failed result rolls the command back. Source: Consul's agent/consul/state/catalog.go.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Index } from '../../../base/text/units.ts'
import { uuidError } from '../../../base/uuid.ts'
import type { DeregisterRequest, Node, NodeService, RegisterRequest } from '../../../model/catalog/catalog.ts'
import { SERF_HEALTH } from '../../../model/catalog/health.ts'
import { withDefaultPort } from '../../../model/catalog/service-ports.ts'
import type { Result } from '../../../model/command.ts'
import type { Imported } from '../../../model/query.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
import { deleteTableIndex, raiseTableIndex, setTableIndex } from '../engine/table-indexes.ts'
import {
  checkKey,
  coordinateKey,
  nodeIdPrefix,
  nodeKey,
  nodePrefix,
  nodeServicePrefix,
  serviceKey,
  serviceNamePrefix,
} from '../engine/tables.ts'
import { ROW_WRITE } from '../engine/write-costs.ts'
import { destroySession } from '../kv/session.ts'
import { addInstanceToGateways, removeInstanceFromGateways } from '../mesh/gateway-services.ts'
import { freeVirtualIp, withVirtualIps } from '../mesh/virtual-ip.ts'
import { writableCatalogOf } from '../peering/imported.ts'
import { drainHolding } from './drain-records.ts'
import { drainNode, drainService, moveDrains } from './drains.ts'
import { deleteCheck, ensureCheck, type RaisedNodes } from './health.ts'
import { metadataError } from './metadata.ts'
import { changesNode, matchesRegistration, nodeOf, sameNode, sameService, storedWeights } from './same.ts'
import {
  kindIndexKey,
  LAST_EXTINCTION,
  LAST_NODE_EXTINCTION,
  nodeIndexKey,
  raiseNodeIndexes,
  raiseServiceIndexes,
  raiseServicesOfNode,
  serviceIndexKey,
} from './service-indexes.ts'

/** Atomically registers the node, the service, `Check` and `Checks`, in that order. */
export function* applyRegister(txn: WriteTxn, index: Index, body: RegisterRequest): Slices<Result> {
  const message = hasMixedPeers(body)
    ? 'Cannot register services and checks for multiple peer names in one registration request'
    : yield* register(writableCatalogOf(txn, body.PeerName), index, withPeerName(body))
  return message === undefined ? { kind: 'done' } : { kind: 'failed', message }
}

/** Removes a service with its checks, a single check, or a node with everything on it. A missing target is ignored. */
export function* applyDeregister(all: WriteTxn, index: Index, body: DeregisterRequest): Slices<Result> {
  const txn = writableCatalogOf(all, body.PeerName)
  if (body.ServiceID) {
    if (hasCaseMismatchedCheck(txn, body.Node, body.ServiceID))
      return { kind: 'failed', message: 'Missing service registration' }
    yield* deleteService(txn, index, body.Node, body.ServiceID)
  } else if (body.CheckID) {
    const isHeld = drainHolding(all, { ...body, CheckID: body.CheckID }) !== undefined
    if (!isHeld) yield* deleteCheck(txn, index, body.Node, body.CheckID)
  } else yield* deleteNode(txn, index, body.Node)
  return { kind: 'done' }
}

/** Whether the service or a check has a different peer name than the node. */
function hasMixedPeers({ PeerName, Service, Check, Checks }: RegisterRequest): boolean {
  const isOther = (part: Imported | null | undefined) => Boolean(part?.PeerName) && part?.PeerName !== PeerName
  return isOther(Service) || isOther(Check) || (Checks?.some(isOther) ?? false)
}

/** Copies the request's peer name, if any, to its service and checks. */
export function withPeerName(body: RegisterRequest): RegisterRequest {
  const { PeerName, Service, Check, Checks } = body
  if (!PeerName) return body
  const label = <T extends Imported>(part: T): T => ({ ...part, PeerName })
  return {
    ...body,
    Service: Service ? label(Service) : null,
    Check: Check ? label(Check) : null,
    Checks: Checks?.map(label) ?? null,
  }
}

/** @returns an error message, or undefined on success */
function* register(txn: WriteTxn, index: Index, body: RegisterRequest): Slices<string | undefined> {
  const before = txn.get('nodes', nodeKey(body.Node))
  if (changesNode(body, before)) {
    const error = yield* ensureNode(txn, index, nodeOf(body, undefined))
    if (error !== undefined) return `failed inserting node: ${error}`
  }
  const existing = body.Service && txn.get('services', serviceKey(body.Node, body.Service.ID))
  if (body.Service && !(existing && matchesRegistration(existing.Service, body.Service))) {
    const error = yield* ensureService(txn, index, body.Node, body.Service)
    if (error !== undefined) return `failed inserting service: ${error}`
  }
  const checks = body.Checks ?? []
  const raised: RaisedNodes = new Set()
  for (const check of body.Check ? [body.Check, ...checks] : checks) {
    if (nodeKey(check.Node) !== nodeKey(body.Node))
      return `check node "${check.Node}" does not match node "${body.Node}"`
    const error = yield* ensureCheck(txn, index, check, raised)
    if (error !== undefined) return `failed inserting check: ${error} on node "${check.Node}"`
  }
  return undefined
}

/** Inserts or updates a node. A known ID with a new name renames the node and removes its services and checks. */
export function* ensureNode(txn: WriteTxn, index: Index, wanted: Node): Slices<string | undefined> {
  if (wanted.Node === '') return 'object missing primary index'
  let before: Node | undefined
  if (wanted.ID !== '') {
    const error = uuidError(wanted.ID)
    if (error !== undefined) return `node lookup by ID failed, wrong UUID: ${error} for '${wanted.ID}'`
    before = nodeById(txn, wanted.ID)
    const renames = before !== undefined && nodeKey(before.Node) !== nodeKey(wanted.Node)
    if (before === undefined || renames) {
      const conflict = nameConflict(txn, wanted, !renames)
      if (conflict !== undefined) {
        const subject = renames ? `"${wanted.ID}" (${wanted.Address})` : `"${wanted.ID}"`
        return `Error while renaming Node ID: ${subject}: ${conflict}`
      }
    }
    if (before !== undefined && renames) {
      yield* deleteNode(txn, index, before.Node)
      if (!wanted.PeerName) yield* moveDrains(txn, index, before.Node, wanted.Node)
    }
  }
  before ??= txn.get('nodes', nodeKey(wanted.Node))
  if (before !== undefined && sameNode(before, wanted)) return undefined
  txn.put('nodes', { ...wanted, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
  raiseNodeIndexes(txn, index, wanted.Node)
  yield* raiseServicesOfNode(txn, index, wanted.Node)
  if (!wanted.PeerName) yield* drainNode(txn, index, wanted.Node)
  return undefined
}

export function nodeById(txn: ReadTxn, id: string): Node | undefined {
  for (const node of txn.by('nodes-by-id', nodeIdPrefix(id))) return node
  return undefined
}

/**
 * Returns an error message if another node has the name. A node with a different ID may take the name over only if the
 * existing node's Serf health check is missing or critical.
 * @param allowWithoutId lets an existing node without an ID be given one
 */
function nameConflict(txn: WriteTxn, wanted: Node, allowWithoutId: boolean): string | undefined {
  const holder = txn.get('nodes', nodeKey(wanted.Node))
  if (holder === undefined || holder.ID === wanted.ID) return undefined
  if (holder.ID === '' && allowWithoutId) return undefined
  const health = txn.get('checks', checkKey(holder.Node, SERF_HEALTH))
  if (health === undefined || health.Status === 'critical') return undefined
  return `Node name ${wanted.Node} is reserved by node ${holder.ID} with name ${holder.Node} (${holder.Address})`
}

export function* ensureService(
  txn: WriteTxn,
  index: Index,
  nodeName: string,
  given: NodeService,
): Slices<string | undefined> {
  // Consul 1.22 logs a service with named ports without its `Port`.
  const requested = withDefaultPort(given)
  const error = metadataError(requested.Kind, requested.Meta)
  if (error !== undefined) return `Invalid Service Meta for node ${nodeName} and serviceID ${requested.ID}: ${error}`
  // Gateway mappings and virtual IPs are updated first, even if the row turns out unchanged. Consul also adds
  // an imported proxy's destination to the local wildcard gateways, until its next restore; a peer must not do that.
  if (!requested.PeerName) addInstanceToGateways(txn, index, requested)
  const wanted = yield* withVirtualIps(txn, index, requested)
  if (txn.get('nodes', nodeKey(nodeName)) === undefined) return 'Missing node registration'
  if (wanted.ID === '') return 'failed inserting service: object missing primary index'
  const row = txn.get('services', serviceKey(nodeName, wanted.ID))
  if (row !== undefined && sameService(row.Service, wanted)) return undefined
  const service: NodeService = {
    ...wanted,
    Weights: storedWeights(wanted.Weights),
    LocallyRegisteredAsSidecar: false,
    CreateIndex: row?.Service.CreateIndex ?? index,
    ModifyIndex: index,
  }
  txn.put('services', { Node: nodeName, Service: service })
  raiseTableIndex(txn, 'services', index)
  raiseServiceIndexes(txn, index, service)
  raiseNodeIndexes(txn, index, nodeName)
  if (!service.PeerName) yield* drainService(txn, index, nodeName, service)
  return undefined
}

/**
 * Whether a check refers to the service ID in a different letter case. Consul's servers refuse to deregister such a
 * service on its own: publishing the change event looks up the service after it is deleted.
 */
export function hasCaseMismatchedCheck(txn: ReadTxn, nodeName: string, id: string): boolean {
  const service = txn.get('services', serviceKey(nodeName, id))?.Service
  if (service === undefined) return false
  for (const check of txn.by('checks-by-node-service', nodeServicePrefix(nodeName, id)))
    if (check.ServiceID !== service.ID) return true
  return false
}

export function* deleteService(txn: WriteTxn, index: Index, nodeName: string, id: string): Slices<void> {
  const key = serviceKey(nodeName, id)
  const row = txn.get('services', key)
  if (row === undefined) return
  const { Service: service } = row
  for (const check of txn.by('checks-by-node-service', nodeServicePrefix(nodeName, id))) {
    yield* deleteCheck(txn, index, nodeName, check.CheckID)
  }
  setTableIndex(txn, 'checks', index)
  txn.delete('services', key)
  raiseTableIndex(txn, 'services', index)
  raiseTableIndex(txn, kindIndexKey(service.Kind), index)
  raiseNodeIndexes(txn, index, nodeName)
  if (hasInstances(txn, service.Service)) {
    raiseTableIndex(txn, serviceIndexKey(service.Service), index)
  } else {
    deleteTableIndex(txn, serviceIndexKey(service.Service))
    setTableIndex(txn, LAST_EXTINCTION, index)
    freeVirtualIp(txn, index, service.Service, service.PeerName)
  }
  if (!service.PeerName) removeInstanceFromGateways(txn, index, service)
  if (txn.slice.full(2 * ROW_WRITE)) yield
}

function hasInstances(txn: WriteTxn, name: string): boolean {
  for (const _ of txn.by('services-by-name', serviceNamePrefix(name))) return true
  return false
}

/** Deletes a node with its services, checks and coordinates, and then destroys its sessions. */
export function* deleteNode(txn: WriteTxn, index: Index, name: string): Slices<void> {
  const key = nodeKey(name)
  if (txn.get('nodes', key) === undefined) return
  yield* raiseServicesOfNode(txn, index, name)
  for (const row of txn.prefix('services', nodePrefix(name))) yield* deleteService(txn, index, name, row.Service.ID)
  for (const check of txn.prefix('checks', nodePrefix(name))) yield* deleteCheck(txn, index, name, check.CheckID)
  for (const coordinate of [...txn.prefix('coordinates', nodePrefix(name))]) {
    txn.delete('coordinates', coordinateKey(coordinate.Node, coordinate.Segment))
    setTableIndex(txn, 'coordinates', index)
  }
  txn.delete('nodes', key)
  setTableIndex(txn, 'nodes', index)
  deleteTableIndex(txn, nodeIndexKey(name))
  setTableIndex(txn, LAST_NODE_EXTINCTION, index)
  for (const session of txn.by('sessions-by-node', nodePrefix(name))) yield* destroySession(txn, index, session.ID)
}
