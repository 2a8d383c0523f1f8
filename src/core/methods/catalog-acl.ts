/**
 * Authorization of catalog writes. A write needs permission for its new content and for every stored row that it replaces
 * or deletes. Rows are looked up as the state store does (case-insensitive keys, nodes also by ID), while rules match the
 * exact names in those rows. docs/access-control.md lists the rules and the cascades.
 */
import { quoteGo } from '../../base/go-quote.ts'
import type { DeregisterRequest, Node, NodeService, RegisterRequest } from '../../model/catalog.ts'
import { type HealthCheck, SERF_HEALTH } from '../../model/health.ts'
import type { Imported } from '../../model/query.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { demandStored } from '../acl/denied.ts'
import { demandOverrides, entryOverrides, proxyOverrides } from '../acl/envoy-overrides.ts'
import { nodeById } from '../store/catalog/catalog.ts'
import { changesNode } from '../store/catalog/same.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { checkKey, fold, nodeKey, serviceKey } from '../store/engine/tables.ts'
import { standingEntry } from '../store/mesh/config-entry.ts'
import { demand, refused } from './refuse.ts'

/**
 * A registration that leaves the node as it is needs no permission for the node. The caller has authorized the new service.
 * @throws ConsulError
 */
export function vetRegistration(txn: ReadTxn, can: Authorizer, body: RegisterRequest): void {
  for (const check of body.Checks ?? []) refuseStranger(txn, body, check)
  if (can.all) return
  if (changesNode(body, txn.get('nodes', nodeKey(body.Node)))) demandNodeSet(txn, can, body)
  const { Service: service } = body
  if (service) demandStoredService(txn, can, body.Node, service.ID)
  for (const check of body.Checks ?? []) {
    if (check.ServiceID !== '' && check.ServiceID !== service?.ID) {
      demand(can, 'service', 'write', txn.get('services', serviceKey(body.Node, check.ServiceID))!.Service.Service)
    }
    demandCheckSet(txn, can, check)
  }
}

/** A check is of this node, and of a service that is on it under just that id. */
function refuseStranger(txn: ReadTxn, body: RegisterRequest, { Node, CheckID, ServiceID }: HealthCheck): void {
  if (fold(Node) !== fold(body.Node)) {
    throw refused(`Node '${Node}' for check '${CheckID}' doesn't match register request node '${body.Node}'`)
  }
  if (ServiceID === '' || ServiceID === body.Service?.ID) return
  const row = txn.get('services', serviceKey(body.Node, ServiceID))
  if (row?.Service.ID !== ServiceID) throw refused(`Unknown service ID '${ServiceID}' for check ID '${CheckID}'`)
}

/**
 * Write permission on a node suffices to remove anything from it.
 * @throws ConsulError
 */
export function vetDeregistration(txn: ReadTxn, can: Authorizer, body: DeregisterRequest): void {
  if (can.all) return
  if (body.PeerName) return demandImported(can, body)
  if (can.allowed('node', 'write', storedNodeName(txn, body.Node))) return
  if (body.ServiceID) {
    const row = txn.get('services', serviceKey(body.Node, body.ServiceID))
    if (row === undefined) throw refused(`Unknown service ID '${body.ServiceID}'`)
    demand(can, 'service', 'write', row.Service.Service)
  } else if (body.CheckID) {
    const check = txn.get('checks', checkKey(body.Node, body.CheckID))
    if (check === undefined) throw refused(`Unknown check ID '${body.CheckID}'`)
    demand(can, ...checkOwner(txn, check))
  } else {
    demand(can, 'node', 'write', storedNodeName(txn, body.Node))
  }
}

/** Rules name local nodes and services only, so rows imported from a peer belong to the peering. */
export function demandImported(can: Authorizer, { PeerName }: Imported): void {
  if (PeerName) demand(can, 'peering', 'write', '')
}

/** The spelling that rules are matched against: that of the stored node, if there is one. */
export function storedNodeName(txn: ReadTxn, name: string): string {
  return txn.get('nodes', nodeKey(name))?.Node ?? name
}

/** Write permission on a node, as the request spells its name and as it is stored. */
export function demandNode(txn: ReadTxn, can: Authorizer, name: string): void {
  demand(can, 'node', 'write', name)
  demandStored(can, 'node', 'write', storedNodeName(txn, name), `node name ${quoteGo(name)}`)
}

/** A known ID under a new name is a rename, which deletes the node of the old name. */
export function demandNodeSet(txn: ReadTxn, can: Authorizer, { Node, ID }: { Node: string; ID?: Node['ID'] }): void {
  demandNode(txn, can, Node)
  const renamed = ID ? nodeById(txn, ID) : undefined
  if (renamed !== undefined) demandStored(can, 'node', 'write', renamed.Node, `node ID "${ID}"`)
}

/** Write permission on the service instance with this ID, if there is one. */
export function demandStoredService(txn: ReadTxn, can: Authorizer, node: string, id: string): void {
  const stored = txn.get('services', serviceKey(node, id))
  if (stored === undefined || can.all) return
  demandStored(can, 'service', 'write', stored.Service.Service, `service ID ${quoteGo(id)}`)
}

/** Write permission on the check with this ID, if there is one. */
export function demandStoredCheck(txn: ReadTxn, can: Authorizer, node: string, id: string): void {
  const stored = txn.get('checks', checkKey(node, id))
  if (stored === undefined || can.all) return
  demandStored(can, ...checkOwner(txn, stored), `check ID ${quoteGo(id)}`)
}

/** A service that is not stored yet comes with the same request, and is authorized there. */
export function demandCheckSet(txn: ReadTxn, can: Authorizer, check: HealthCheck): void {
  const { Node, CheckID, ServiceID, ServiceName } = check
  // The leader deregisters a node that has serfHealth and is no gossip member.
  if (ServiceID === '' || fold(CheckID) === fold(SERF_HEALTH)) demandNode(txn, can, Node)
  if (ServiceID !== '') demandStoredService(txn, can, Node, ServiceID)
  // A node check keeps the service name of the request, and is listed among that service's checks.
  else if (ServiceName !== '') demand(can, 'service', 'write', ServiceName)
  demandStoredCheck(txn, can, Node, CheckID)
}

/** A check belongs to its service, whose name may have changed since the check was written, or else to its node. */
function checkOwner(txn: ReadTxn, check: HealthCheck): ['node' | 'service', 'write', string] {
  if (check.ServiceID === '') return ['node', 'write', storedNodeName(txn, check.Node)]
  const service = txn.get('services', serviceKey(check.Node, check.ServiceID))?.Service
  return ['service', 'write', service?.Service ?? check.ServiceName]
}

/** Agents register a proxy with the central defaults merged in, so the overrides of those count as approved too. */
export function demandProxyOverrides(txn: ReadTxn, can: Authorizer, node: string, service: NodeService): void {
  if (can.all) return
  demandOverrides(can, proxyOverrides(service.Proxy), () => [
    ...proxyOverrides(txn.get('services', serviceKey(node, service.ID))?.Service.Proxy),
    ...entryOverrides(standingEntry(txn, 'proxy-defaults', 'global')),
    ...entryOverrides(standingEntry(txn, 'service-defaults', defaultsName(service))),
  ])
}

/** Only a sidecar's token is checked against its destination. */
function defaultsName({ Kind, Service, Proxy: proxy }: NodeService): string {
  return Kind === 'connect-proxy' ? proxy.DestinationServiceName : Service
}
