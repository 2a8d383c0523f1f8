/**
 * The rules of the log commands Register and Deregister: what they do to nodes, services and their counters
 * (docs/internals/fsm-and-snapshots.md). The rules of checks are in health.ts.
 *
 * The body is trusted as far as the real servers trust it: whoever proposed it has validated it. What is refused here
 * is what every server of a cluster must refuse alike, and then nothing of the command is kept: a failed result undoes
 * the transaction. Source: Consul's agent/consul/state/catalog.go.
 */

import type { Index } from '../../../base/units.ts'
import { uuidFault } from '../../../base/uuid.ts'
import type { DeregisterRequest, Node, NodeService, RegisterRequest } from '../../../model/catalog.ts'
import type { Result } from '../../../model/command.ts'
import { SERF_HEALTH } from '../../../model/health.ts'
import type { Imported } from '../../../model/query.ts'
import { deleteCounter, raiseCounter, setCounter } from '../engine/counters.ts'
import type { ReadTxn, WriteTxn } from '../engine/rows.ts'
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
import { destroySession, sessionsOfNode } from '../kv/session.ts'
import { leaveInstance, meetInstance } from '../mesh/gateway-services.ts'
import { freeVirtualIp, withVirtualIps } from '../mesh/virtual-ip.ts'
import { homeOf, writableCatalogOf } from '../peering/imported.ts'
import { deleteCheck, ensureCheck, raiseServicesOfNode } from './health.ts'
import { metadataFault } from './metadata.ts'
import { changesNode, isAsAsked, nodeOf, sameNode, sameService, storedWeights } from './same.ts'
import {
  kindCounter,
  LAST_EXTINCTION,
  LAST_NODE_EXTINCTION,
  nodeCounter,
  raiseNodeCounters,
  raiseServiceCounters,
  serviceCounter,
} from './service-counters.ts'

/** Node, then service, then `Check`, then `Checks`; all or nothing. */
export function applyRegister(txn: WriteTxn, index: Index, body: RegisterRequest): Result {
  const message = isMixed(body)
    ? 'Cannot register services and checks for multiple peer names in one registration request'
    : register(writableCatalogOf(txn, body.PeerName), index, labelled(body))
  return message === undefined ? { kind: 'done' } : { kind: 'failed', message }
}

/** A service with its checks, or a check, or a node with all on it. What is not there is passed over. */
export function applyDeregister(all: WriteTxn, index: Index, body: DeregisterRequest): Result {
  const txn = writableCatalogOf(all, body.PeerName)
  if (body.ServiceID) {
    if (hasMisspelt(txn, body.Node, body.ServiceID)) return { kind: 'failed', message: 'Missing service registration' }
    deleteService(txn, index, body.Node, body.ServiceID)
  } else if (body.CheckID) deleteCheck(txn, index, body.Node, body.CheckID)
  else deleteNode(txn, index, body.Node)
  return { kind: 'done' }
}

/** Whether a part says that it belongs to another cluster than the node. */
function isMixed({ PeerName, Service, Check, Checks }: RegisterRequest): boolean {
  const isOther = (part: Imported | null | undefined) => Boolean(part?.PeerName) && part?.PeerName !== PeerName
  return isOther(Service) || isOther(Check) || (Checks?.some(isOther) ?? false)
}

/** With the name of the peer on every part, if it is a peer's. */
export function labelled(body: RegisterRequest): RegisterRequest {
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

/** @returns why it cannot be */
function register(txn: WriteTxn, index: Index, body: RegisterRequest): string | undefined {
  const before = txn.get('nodes', nodeKey(body.Node))
  if (changesNode(body, before)) {
    const fault = ensureNode(txn, index, nodeOf(body, undefined))
    if (fault !== undefined) return `failed inserting node: ${fault}`
  }
  const standing = body.Service && txn.get('services', serviceKey(body.Node, body.Service.ID))
  if (body.Service && !(standing && isAsAsked(standing.Service, body.Service))) {
    const fault = ensureService(txn, index, body.Node, body.Service)
    if (fault !== undefined) return `failed inserting service: ${fault}`
  }
  const checks = body.Checks ?? []
  for (const check of body.Check ? [body.Check, ...checks] : checks) {
    if (nodeKey(check.Node) !== nodeKey(body.Node))
      return `check node "${check.Node}" does not match node "${body.Node}"`
    const fault = ensureCheck(txn, index, check)
    if (fault !== undefined) return `failed inserting check: ${fault} on node "${check.Node}"`
  }
  return undefined
}

/** Inserts or changes a node; a known id under a new name renames the node, which loses all that was on it. */
export function ensureNode(txn: WriteTxn, index: Index, wanted: Node): string | undefined {
  if (wanted.Node === '') return 'object missing primary index'
  let before: Node | undefined
  if (wanted.ID !== '') {
    const fault = uuidFault(wanted.ID)
    if (fault !== undefined) return `node lookup by ID failed, wrong UUID: ${fault} for '${wanted.ID}'`
    before = nodeById(txn, wanted.ID)
    const renames = before !== undefined && nodeKey(before.Node) !== nodeKey(wanted.Node)
    if (before === undefined || renames) {
      const conflict = nameConflict(txn, wanted, !renames)
      if (conflict !== undefined) {
        const whose = renames ? `"${wanted.ID}" (${wanted.Address})` : `"${wanted.ID}"`
        return `Error while renaming Node ID: ${whose}: ${conflict}`
      }
    }
    if (before !== undefined && renames) deleteNode(txn, index, before.Node)
  }
  before ??= txn.get('nodes', nodeKey(wanted.Node))
  if (before !== undefined && sameNode(before, wanted)) return undefined
  txn.put('nodes', { ...wanted, CreateIndex: before?.CreateIndex ?? index, ModifyIndex: index })
  raiseNodeCounters(txn, index, wanted.Node)
  raiseServicesOfNode(txn, index, wanted.Node)
  return undefined
}

export function nodeById(txn: ReadTxn, id: string): Node | undefined {
  for (const node of txn.by('nodes-by-id', nodeIdPrefix(id))) return node
  return undefined
}

/**
 * A name belongs to its node as long as gossip has not given that node up: unknown to gossip, or failed, it may be
 * taken over by another id.
 * @param fromNamesake a node without an id may always be given one
 */
function nameConflict(txn: WriteTxn, wanted: Node, fromNamesake: boolean): string | undefined {
  const holder = txn.get('nodes', nodeKey(wanted.Node))
  if (holder === undefined || holder.ID === wanted.ID) return undefined
  if (holder.ID === '' && fromNamesake) return undefined
  const health = txn.get('checks', checkKey(holder.Node, SERF_HEALTH))
  if (health === undefined || health.Status === 'critical') return undefined
  return `Node name ${wanted.Node} is reserved by node ${holder.ID} with name ${holder.Node} (${holder.Address})`
}

export function ensureService(txn: WriteTxn, index: Index, nodeName: string, asked: NodeService): string | undefined {
  const fault = metadataFault(asked.Kind, asked.Meta)
  if (fault !== undefined) return `Invalid Service Meta for node ${nodeName} and serviceID ${asked.ID}: ${fault}`
  // Gateways and addresses come first: what they get stays, even if the row turns out to be the same.
  // Gateways stand before services of this cluster: whether there are any is looked up among those.
  meetInstance(homeOf(txn), index, asked)
  const wanted = withVirtualIps(txn, index, asked)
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
  raiseCounter(txn, 'services', index)
  raiseServiceCounters(txn, index, service)
  raiseNodeCounters(txn, index, nodeName)
  return undefined
}

/**
 * Whether a check names the service in other letters than its registration does. Consul's servers, who tell of each change,
 * then look for a service that is gone, and refuse to delete it alone.
 */
export function hasMisspelt(txn: ReadTxn, nodeName: string, id: string): boolean {
  const service = txn.get('services', serviceKey(nodeName, id))?.Service
  if (service === undefined) return false
  for (const check of txn.by('checks-by-node-service', nodeServicePrefix(nodeName, id)))
    if (check.ServiceID !== service.ID) return true
  return false
}

export function deleteService(txn: WriteTxn, index: Index, nodeName: string, id: string): void {
  const key = serviceKey(nodeName, id)
  const row = txn.get('services', key)
  if (row === undefined) return
  const { Service: service } = row
  for (const check of [...txn.by('checks-by-node-service', nodeServicePrefix(nodeName, id))]) {
    deleteCheck(txn, index, nodeName, check.CheckID)
  }
  setCounter(txn, 'checks', index)
  txn.delete('services', key)
  raiseCounter(txn, 'services', index)
  raiseCounter(txn, kindCounter(service.Kind), index)
  raiseNodeCounters(txn, index, nodeName)
  if (hasInstances(txn, service.Service)) {
    raiseCounter(txn, serviceCounter(service.Service), index)
  } else {
    deleteCounter(txn, serviceCounter(service.Service))
    setCounter(txn, LAST_EXTINCTION, index)
    freeVirtualIp(txn, index, service.Service, service.PeerName)
  }
  if (!service.PeerName) leaveInstance(txn, index, service)
}

function hasInstances(txn: WriteTxn, name: string): boolean {
  for (const _ of txn.by('services-by-name', serviceNamePrefix(name))) return true
  return false
}

/** With its services, checks and coordinates; its sessions end last, as none may outlive the node. */
export function deleteNode(txn: WriteTxn, index: Index, name: string): void {
  const key = nodeKey(name)
  if (txn.get('nodes', key) === undefined) return
  const services = [...txn.prefix('services', nodePrefix(name))]
  for (const row of services) raiseServiceCounters(txn, index, row.Service)
  for (const row of services) deleteService(txn, index, name, row.Service.ID)
  for (const check of [...txn.prefix('checks', nodePrefix(name))]) deleteCheck(txn, index, name, check.CheckID)
  for (const coordinate of [...txn.prefix('coordinates', nodePrefix(name))]) {
    txn.delete('coordinates', coordinateKey(coordinate.Node, coordinate.Segment))
    setCounter(txn, 'coordinates', index)
  }
  txn.delete('nodes', key)
  setCounter(txn, 'nodes', index)
  deleteCounter(txn, nodeCounter(name))
  setCounter(txn, LAST_NODE_EXTINCTION, index)
  for (const session of sessionsOfNode(txn, name)) destroySession(txn, index, session.ID)
}
