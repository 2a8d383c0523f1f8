/**
 * Decides whether a request of the agent API is about the shared node (model/catalog/shared-node.ts), and reads from
 * it. What a server's configuration files define stays its own.
 */
import type { IndexedSharedInstances, SharedInstancesRequest } from '../../../../model/catalog/shared-node.ts'
import type { Self } from '../../../backend.ts'
import type { Exchange } from '../../framework/exchange.ts'
import { contextOf } from '../../framework/exchange.ts'
import { token } from '../../framework/options.ts'

export function sharesService({ context, backend }: Exchange, id: string): boolean {
  return context.sharedNode !== undefined && !isOwnService(backend.self, id)
}

export function sharesCheck({ context, backend }: Exchange, id: string): boolean {
  return context.sharedNode !== undefined && !isOwnCheck(backend.self, id)
}

export function isOwnService(self: Self, id: string): boolean {
  return self.services().some(({ service, configured }) => configured && service.ID === id)
}

/** A check of the server's node or of one of its own services. */
export function isOwnCheck(self: Self, id: string): boolean {
  const serviceId = self.checks().find(({ check }) => check.CheckID === id)?.check.ServiceID
  return serviceId !== undefined && (serviceId === '' || isOwnService(self, serviceId))
}

export function sharedRequest(exchange: Exchange): { Datacenter: string; Token: string; Node: string } {
  return { Datacenter: exchange.backend.self.datacenter, Token: token(exchange), Node: exchange.context.sharedNode! }
}

/** Reads from the leader, since the client's last write may have gone through another server. */
export function readShared(
  exchange: Exchange,
  selection: Partial<SharedInstancesRequest>,
  context = contextOf(exchange),
): Promise<IndexedSharedInstances> {
  const args = { ...sharedRequest(exchange), ServiceID: '', ServiceName: '', WithChecks: false, ...selection }
  return exchange.backend.call('Agentless.Instances', args, context)
}
