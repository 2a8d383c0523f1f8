/**
 * Decides which methods may be sent again when the outcome of the first call is unknown. The first copy may still wait in
 * a paused server, and run after the caller's next write. So it is not enough that two copies in a row have the effect of
 * one: a method is repeated only if a late copy changes no stored state.
 */
import type { Method } from '../../model/rpc.ts'
import { methods } from './index.ts'

/** A late renewal only makes its session or lease last longer. */
const DUPLICABLE_HANDLERS: ReadonlySet<Method> = new Set<Method>([
  'Status.Leader',
  'Status.Peers',
  'ACL.PolicyResolve',
  'ACL.RoleResolve',
  'Catalog.ListDatacenters',
  'Session.Renew',
  'Agentless.Extend',
])

const IDEMPOTENT_HANDLERS: ReadonlySet<Method> = new Set<Method>([
  ...DUPLICABLE_HANDLERS,
  'Status.Ping',
  'Status.RaftStats',
  'Coordinate.ListDatacenters',
  // The leader accepts the result of a job once.
  'Agentless.Poll',
  'Agentless.Monitors',
  'Agentless.Status',
  'Operator.RaftGetConfiguration',
  'Operator.AutopilotGetConfiguration',
  'Operator.ServerHealth',
  'Operator.AutopilotState',
  'Operator.Top',
  // They name one log entry, which is skipped once.
  'Operator.RaftEntryStep',
  'Operator.RaftSkipEntry',
])

/** Whether the call is also sent to a second server while the first is silent: a read, or a renewal. */
export function mayDuplicate(method: Method): boolean {
  const { kind } = methods[method]
  return kind === 'read' || kind === 'once' || DUPLICABLE_HANDLERS.has(method)
}

export function isIdempotent(method: Method): boolean {
  const { kind } = methods[method]
  return kind === 'read' || kind === 'once' || IDEMPOTENT_HANDLERS.has(method)
}
