/**
 * Authorization of writes to the agent's own services and checks. The agent compares IDs exactly, but the catalog
 * ignores case, and anti-entropy deletes catalog entries with the agent's token, not the caller's. So a write needs
 * permission for every local entry whose ID differs only in case, and for the IDs that the leader and maintenance mode
 * reserve.
 */

import { fold } from '../../../../base/text.ts'
import type { Authorizer } from '../../../../core/acl/authorizer.ts'
import { demand } from '../../../../core/acl/denied.ts'
import { demandOverrides, proxyOverrides } from '../../../../core/acl/envoy-overrides.ts'
import type { NodeService } from '../../../../model/catalog.ts'
import {
  type HealthCheck,
  NODE_MAINTENANCE,
  SERF_HEALTH,
  SERVICE_MAINTENANCE_PREFIX,
  serviceCheckId,
} from '../../../../model/health.ts'
import type { Self, ServiceRegistration } from '../../../backend.ts'

const CONSUL_SERVICE = 'consul'
const NODE_CHECK_IDS = [SERF_HEALTH, NODE_MAINTENANCE].map(fold)

type LocalView = Pick<Self, 'nodeName' | 'services' | 'checks'>

/**
 * Requires write access to the new service and to any service and checks that it replaces. @throws ConsulError
 * permission-denied
 */
export function demandServiceRegistration(
  can: Authorizer,
  local: LocalView,
  { service, checks }: ServiceRegistration,
): void {
  if (can.all) return
  const id = service.ID || service.Service
  demand(can, 'service', 'write', service.Service)
  demandServiceId(can, local, id)
  if (service.Kind === 'connect-proxy') demand(can, 'service', 'write', service.Proxy.DestinationServiceName)
  demandCheckIds(
    can,
    local,
    checks.map(({ check }, at) => serviceCheckId(id, check.CheckID, at, checks.length)),
  )
}

/** @throws ConsulError permission-denied */
export function demandLocalOverrides(can: Authorizer, local: LocalView, service: NodeService): void {
  const id = service.ID || service.Service
  const registered = () => local.services().find((each) => each.service.ID === id)?.service.Proxy
  demandOverrides(can, proxyOverrides(service.Proxy), () => proxyOverrides(registered()))
}

/** Requires write access to the new check and to any check that it replaces. @throws ConsulError permission-denied */
export function demandCheckRegistration(can: Authorizer, local: LocalView, check: HealthCheck): void {
  if (can.all) return
  demandOwner(can, local, check)
  demandCheckIds(can, local, [check.CheckID])
}

/** Requires write access to any service with this ID, ignoring case. @throws ConsulError permission-denied */
export function demandServiceId(can: Authorizer, local: LocalView, id: string): void {
  const key = fold(id)
  if (key === CONSUL_SERVICE) demand(can, 'service', 'write', CONSUL_SERVICE)
  for (const { service } of local.services()) {
    if (fold(service.ID) === key) demand(can, 'service', 'write', service.Service)
  }
}

/**
 * Requires write access to the owners of these check IDs, existing or reserved, ignoring case. @throws ConsulError
 * permission-denied
 */
export function demandCheckIds(can: Authorizer, local: LocalView, ids: readonly string[]): void {
  if (can.all || ids.length === 0) return
  const keys = new Set(ids.map(fold))
  for (const id of ids) {
    if (NODE_CHECK_IDS.includes(fold(id))) demand(can, 'node', 'write', local.nodeName)
    else if (fold(id).startsWith(SERVICE_MAINTENANCE_PREFIX)) {
      demandServiceId(can, local, id.slice(SERVICE_MAINTENANCE_PREFIX.length))
    }
  }
  for (const { check } of local.checks()) if (keys.has(fold(check.CheckID))) demandOwner(can, local, check)
}

/** A check is owned by its service, or by the node if it has none. */
function demandOwner(can: Authorizer, local: LocalView, { ServiceID }: HealthCheck): void {
  const owner = local.services().find(({ service }) => service.ID === ServiceID)?.service
  if (owner === undefined) demand(can, 'node', 'write', local.nodeName)
  else demand(can, 'service', 'write', owner.Service)
}
