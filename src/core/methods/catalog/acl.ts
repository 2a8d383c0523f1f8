/**
 * Authorization of catalog writes. A write needs permission for its new content and for every stored row that it
 * replaces or deletes. Rows are looked up as the state store does (case-insensitive keys, nodes also by ID), while
 * rules match the exact names in those rows. docs/reference/acl.md lists the rules and the cascades.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import type { DeregisterRequest, Node, NodeService, RegisterRequest } from '../../../model/catalog/catalog.ts'
import { type HealthCheck, SERF_HEALTH } from '../../../model/catalog/health.ts'
import type { Imported } from '../../../model/query.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { requireStoredPermission } from '../../acl/denied.ts'
import { authorizeOverrides, entryOverrides, proxyOverrides } from '../../acl/envoy-overrides.ts'
import { nodeById } from '../../store/catalog/catalog.ts'
import { changesNode } from '../../store/catalog/same.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { checkKey, fold, nodeKey, serviceKey } from '../../store/engine/tables.ts'
import { effectiveEntry } from '../../store/mesh/config-entry.ts'
import { refused, requirePermission } from '../errors.ts'
import { storedNodeName } from './visibility.ts'

/**
 * Authorizes a registration. One that leaves the node unchanged needs no permission for the node. The caller has
 * already authorized the new service.
 * @throws ConsulError
 */
export function vetRegistration(txn: ReadTxn, authorizer: Authorizer, body: RegisterRequest): void {
  for (const check of body.Checks ?? []) rejectForeignCheck(txn, body, check)
  if (authorizer.all) return
  if (changesNode(body, txn.get('nodes', nodeKey(body.Node)))) authorizeNodeSet(txn, authorizer, body)
  const { Service: service } = body
  if (service) authorizeStoredService(txn, authorizer, body.Node, service.ID)
  for (const check of body.Checks ?? []) {
    if (check.ServiceID !== '' && check.ServiceID !== service?.ID) {
      requirePermission(
        authorizer,
        'service',
        'write',
        txn.get('services', serviceKey(body.Node, check.ServiceID))!.Service.Service,
      )
    }
    authorizeCheckSet(txn, authorizer, check)
  }
}

/** A check must belong to the request's node, and to a service on that node with exactly that ID. */
function rejectForeignCheck(txn: ReadTxn, body: RegisterRequest, { Node, CheckID, ServiceID }: HealthCheck): void {
  if (fold(Node) !== fold(body.Node)) {
    throw refused(`Node '${Node}' for check '${CheckID}' doesn't match register request node '${body.Node}'`)
  }
  if (ServiceID === '' || ServiceID === body.Service?.ID) return
  const row = txn.get('services', serviceKey(body.Node, ServiceID))
  if (row?.Service.ID !== ServiceID)
    throw refused(`Unknown service ID '${ServiceID}' for check ID '${CheckID}'`, 'unknown-service')
}

/**
 * Write permission on a node suffices to remove anything from it.
 * @throws ConsulError
 */
export function vetDeregistration(txn: ReadTxn, authorizer: Authorizer, body: DeregisterRequest): void {
  if (authorizer.all) return
  if (body.PeerName) return authorizeImported(authorizer, body)
  if (authorizer.allowed('node', 'write', storedNodeName(txn, body.Node))) return
  if (body.ServiceID) {
    const row = txn.get('services', serviceKey(body.Node, body.ServiceID))
    if (row === undefined) throw refused(`Unknown service ID '${body.ServiceID}'`, 'unknown-service')
    requirePermission(authorizer, 'service', 'write', row.Service.Service)
  } else if (body.CheckID) {
    const check = txn.get('checks', checkKey(body.Node, body.CheckID))
    if (check === undefined) throw refused(`Unknown check ID '${body.CheckID}'`, 'unknown-check')
    requirePermission(authorizer, ...checkOwner(txn, check))
  } else {
    requirePermission(authorizer, 'node', 'write', storedNodeName(txn, body.Node))
  }
}

/** Requires `peering:write` for rows imported from a peer, because ACL rules can name only local nodes and services. */
export function authorizeImported(authorizer: Authorizer, { PeerName }: Imported): void {
  if (PeerName) requirePermission(authorizer, 'peering', 'write', '')
}

/** Write permission on a node, as the request spells its name and as it is stored. */
export function authorizeNode(txn: ReadTxn, authorizer: Authorizer, name: string): void {
  requirePermission(authorizer, 'node', 'write', name)
  requireStoredPermission(authorizer, 'node', 'write', storedNodeName(txn, name), `node name ${quoteGo(name)}`)
}

/**
 * Authorizes a node write. An existing node ID with a new name is a rename, which deletes the old node and so needs
 * write permission on the old name too.
 */
export function authorizeNodeSet(
  txn: ReadTxn,
  authorizer: Authorizer,
  { Node, ID }: { Node: string; ID?: Node['ID'] },
): void {
  authorizeNode(txn, authorizer, Node)
  const renamed = ID ? nodeById(txn, ID) : undefined
  if (renamed !== undefined) requireStoredPermission(authorizer, 'node', 'write', renamed.Node, `node ID "${ID}"`)
}

/** Write permission on the service instance with this ID, if there is one. */
export function authorizeStoredService(txn: ReadTxn, authorizer: Authorizer, node: string, id: string): void {
  const stored = txn.get('services', serviceKey(node, id))
  if (stored === undefined || authorizer.all) return
  requireStoredPermission(authorizer, 'service', 'write', stored.Service.Service, `service ID ${quoteGo(id)}`)
}

/** Write permission on the check with this ID, if there is one. */
export function authorizeStoredCheck(txn: ReadTxn, authorizer: Authorizer, node: string, id: string): void {
  const stored = txn.get('checks', checkKey(node, id))
  if (stored === undefined || authorizer.all) return
  requireStoredPermission(authorizer, ...checkOwner(txn, stored), `check ID ${quoteGo(id)}`)
}

/**
 * Authorizes a check write. If the check's service is not stored yet, it is part of the same request and is authorized
 * separately.
 */
export function authorizeCheckSet(txn: ReadTxn, authorizer: Authorizer, check: HealthCheck): void {
  const { Node, CheckID, ServiceID, ServiceName } = check
  // Writing `serfHealth` needs node permission, because the leader deregisters a node that has this check but is not a
  // gossip member.
  if (ServiceID === '' || fold(CheckID) === fold(SERF_HEALTH)) authorizeNode(txn, authorizer, Node)
  if (ServiceID !== '') authorizeStoredService(txn, authorizer, Node, ServiceID)
  // A node check keeps the request's `ServiceName` and is listed among that service's checks, so it needs write
  // permission on that service.
  else if (ServiceName !== '') requirePermission(authorizer, 'service', 'write', ServiceName)
  authorizeStoredCheck(txn, authorizer, Node, CheckID)
}

/** A check belongs to its service, whose name may have changed since the check was written, or else to its node. */
export function checkOwner(txn: ReadTxn, check: HealthCheck): ['node' | 'service', 'write', string] {
  if (check.ServiceID === '') return ['node', 'write', storedNodeName(txn, check.Node)]
  const service = txn.get('services', serviceKey(check.Node, check.ServiceID))?.Service
  return ['service', 'write', service?.Service ?? check.ServiceName]
}

/**
 * Authorizes a proxy's Envoy overrides. Those already in the stored service, proxy-defaults or service-defaults count
 * as approved, because agents register a proxy with these defaults merged in.
 */
export function authorizeProxyOverrides(
  txn: ReadTxn,
  authorizer: Authorizer,
  node: string,
  service: NodeService,
): void {
  if (authorizer.all) return
  authorizeOverrides(authorizer, proxyOverrides(service.Proxy), () => [
    ...proxyOverrides(txn.get('services', serviceKey(node, service.ID))?.Service.Proxy),
    ...entryOverrides(effectiveEntry(txn, 'proxy-defaults', 'global')),
    ...entryOverrides(effectiveEntry(txn, 'service-defaults', defaultsName(service))),
  ])
}

/**
 * Returns the name of the service-defaults entry whose overrides count as approved. Only a sidecar uses its
 * destination's entry, because only its token is checked against the destination.
 */
function defaultsName({ Kind, Service, Proxy: proxy }: NodeService): string {
  return Kind === 'connect-proxy' ? proxy.DestinationServiceName : Service
}
