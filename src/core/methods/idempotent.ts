/**
 * Decides which methods may be retried on another server when the outcome of the first call is unknown. Like Consul, it
 * goes by the type of request (agent/structs, RPCInfo.IsRead).
 */
import type { Method } from '../../model/rpc.ts'
import { methods } from './index.ts'

/** Handlers that are idempotent. */
const IDEMPOTENT_HANDLERS: ReadonlySet<Method> = new Set<Method>([
  'Status.Ping',
  'Status.Leader',
  'Status.Peers',
  'Status.RaftStats',
  'ACL.PolicyResolve',
  'ACL.RoleResolve',
  'Catalog.ListDatacenters',
  'Coordinate.ListDatacenters',
  'Coordinate.Update',
  'Session.Renew',
  'Agentless.Renew',
  'Agentless.Poll',
  'Agentless.Monitors',
  'Agentless.Status',
  'Operator.RaftGetConfiguration',
  'Operator.AutopilotGetConfiguration',
  'Operator.ServerHealth',
  'Operator.AutopilotState',
  'Operator.Top',
  'Operator.RaftEntryStep',
  'Operator.RaftSkipEntry',
])

const DUPLICABLE_HANDLERS: ReadonlySet<Method> = new Set<Method>([
  'Status.Leader',
  'Status.Peers',
  'ACL.PolicyResolve',
  'ACL.RoleResolve',
  'Catalog.ListDatacenters',
  'Session.Renew',
  'Agentless.Renew',
])

/** Repeating them changes nothing. Their clients expect an agent, on which they do not fail in an election. */
const IDEMPOTENT_WRITES: ReadonlySet<Method> = new Set<Method>([
  'Agentless.RegisterService',
  'Agentless.RegisterCheck',
  'Agentless.Deregister',
  'Agentless.Maintenance',
])

/** Whether two servers may handle the call at the same time: a read, or a renewal. */
export function mayDuplicate(method: Method): boolean {
  const { kind } = methods[method]
  return kind === 'read' || kind === 'once' || DUPLICABLE_HANDLERS.has(method)
}

/** Whether the call may be repeated while its server is still at work. A write could then overtake a later one. */
export function mayAbandon(method: Method): boolean {
  return isIdempotent(method) && !IDEMPOTENT_WRITES.has(method)
}

export function isIdempotent(method: Method): boolean {
  const { kind } = methods[method]
  return kind === 'read' || kind === 'once' || IDEMPOTENT_HANDLERS.has(method) || IDEMPOTENT_WRITES.has(method)
}
