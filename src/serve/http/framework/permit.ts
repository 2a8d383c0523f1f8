/**
 * Whether the asker's token allows what is asked of this agent itself. What is asked of the cluster is judged by the
 * servers, around the table of methods; here is what never reaches them. Rules: Consul's agent/acl.go.
 */
import { quoteGo } from '../../../base/go-quote.ts'
import type { Authorizer, Resource } from '../../../core/acl/authorizer.ts'
import { demand } from '../../../core/acl/denied.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { HealthCheck } from '../../../model/health.ts'
import { demandCheckIds, demandServiceId } from '../endpoints/agent/permit-local.ts'
import type { Exchange } from './exchange.ts'
import { token } from './options.ts'

export type Access = 'read' | 'write'

export function authorizer(exchange: Exchange): Authorizer | Promise<Authorizer> {
  return exchange.backend.authorize(token(exchange))
}

/** @throws ConsulError permission-denied */
export async function permit(
  exchange: Exchange,
  resource: Resource,
  access: Access,
  segment = '',
): Promise<Authorizer> {
  const can = await authorizer(exchange)
  demand(can, resource, access, segment)
  return can
}

/** The agent itself, by its node's name. */
export function permitAgent(exchange: Exchange, access: Access): Promise<Authorizer> {
  return permit(exchange, 'agent', access, exchange.backend.self.nodeName)
}

/** A check counts with its service, or else with its node. */
export function mayRead(can: Authorizer, { ServiceName }: HealthCheck, nodeName: string): boolean {
  if (can.all) return true
  return ServiceName === '' ? can.allowed('node', 'read', nodeName) : can.allowed('service', 'read', ServiceName)
}

/** A registered service. */
export function vetServiceUpdate(can: Authorizer, exchange: Exchange, id: string): void {
  if (can.all) return
  const { self } = exchange.backend
  if (!self.services().some(({ service }) => service.ID === id)) throw unknownService(id)
  demandServiceId(can, self, id)
}

/** A registered check. */
export function vetCheckUpdate(can: Authorizer, exchange: Exchange, id: string): void {
  if (can.all) return
  const { self } = exchange.backend
  if (!self.checks().some(({ check }) => check.CheckID === id)) throw unknownCheck(id)
  demandCheckIds(can, self, [id])
}

export function unknownService(id: string): ConsulError {
  return new ConsulError(
    'not-found',
    `Unknown service ID ${quoteGo(id)}. Ensure that the service ID is passed, not the service name.`,
  )
}

export function unknownCheck(id: string): ConsulError {
  return new ConsulError(
    'not-found',
    `Unknown check ID ${quoteGo(id)}. Ensure that the check ID is passed, not the check name.`,
  )
}
