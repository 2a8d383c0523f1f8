/**
 * Applies a method's datacenter rule (model/method-traits.ts) to a request, and types the handlers that calls are
 * routed to.
 */

import { uuidError } from '../../base/uuid.ts'
import type { Env } from '../../core/methods/table.ts'
import { tokenByAccessor } from '../../core/store/acl/acl.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import { type HandlerMethod, traitsOf } from '../../model/method-traits.ts'
import type { ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../model/rpc.ts'

/** The methods that are implemented by handlers instead of by the method table. */
export type Handlers = { [M in HandlerMethod]: (args: Args<M>, context?: CallContext) => Reply<M> | Promise<Reply<M>> }
/** Synchronous variants of the leader's handlers, for `peek`. One that returns undefined has had no effect. */
export type ImmediateHandlers = { [M in Method]?: (args: Args<M>) => Reply<M> | undefined }

/**
 * The datacenter that serves a request. Federation state requests use `TargetDatacenter`, since their `Datacenter`
 * names the datacenter that the state describes (model/mesh/federation-state.ts).
 */
export function datacenterOf({ TargetDatacenter, Datacenter }: ToDatacenter & { TargetDatacenter?: string }) {
  return TargetDatacenter ?? Datacenter
}

/** Fills in the datacenter. Consul servers treat a request without one as meant for another datacenter. */
export function inDatacenter<A>(args: A, datacenter: string): A {
  return (args as ToDatacenter).Datacenter ? args : { ...args, Datacenter: datacenter }
}

/** The target datacenter of a request, or undefined if it is the local one. */
export function remoteDatacenter(args: unknown, local: string): string | undefined {
  const wanted = datacenterOf(args as ToDatacenter)
  return wanted === '' || wanted === local ? undefined : wanted
}

export interface RoutingContext {
  /** Whether ACLs are enabled. */
  aclEnabled: boolean
  datacenter: string
  primaryDatacenter: string
  /** Which tokens this datacenter may write (core/methods/table.ts). */
  tokens: Env['tokens']
}

/**
 * @returns the arguments with the datacenter that must serve them
 * @throws ConsulError refused if this datacenter does not support the operation
 */
export function routeArgs<M extends Method>(method: M, args: Args<M>, context: RoutingContext): Args<M> {
  const rule = traitsOf(method).datacenter
  if (rule === 'requested' || (!context.aclEnabled && method.startsWith('ACL.'))) return args
  const { datacenter, primaryDatacenter: Datacenter, tokens } = context
  if (method === 'ConfigEntry.Apply') checkExportTarget(args as Args<'ConfigEntry.Apply'>, context)
  if (rule === 'token-set') {
    const { ACLToken } = args as Args<'ACL.TokenSet'>
    if (!ACLToken.Local) return { ...args, Datacenter }
    if (tokens === 'none') throw new ConsulError('refused', 'Local tokens are disabled')
    return args
  }
  if (datacenter === Datacenter) return args
  if (rule === 'primary') return { ...args, Datacenter }
  if (tokens !== 'none') return args
  if (rule === 'logins') {
    throw refused('Token replication is required for auth methods to function', 'no-local-tokens')
  }
  const targetsPrimary = (args as ToDatacenter).Datacenter === Datacenter
  // List only the primary's global tokens: its local ones are not valid here.
  const listFilter = rule === 'token-list' && !targetsPrimary ? { IncludeLocal: false, IncludeGlobal: true } : {}
  return { ...args, ...listFilter, Datacenter }
}

/** Exports are not replicated. A write that is meant for a secondary datacenter would replace those of the primary. */
function checkExportTarget({ Entry, Datacenter }: Args<'ConfigEntry.Apply'>, context: RoutingContext): void {
  if (Entry?.Kind !== 'exported-services' || (Datacenter || context.datacenter) === context.primaryDatacenter) return
  const reason = Datacenter
    ? 'must not target secondary datacenters'
    : 'in secondary datacenters must target the primary datacenter explicitly'
  throw new ConsulError('refused', `exported-services writes ${reason}.`)
}

/**
 * Whether the leader of a secondary datacenter must forward a token write to the primary, because the token is global
 * or unknown here.
 */
export function belongsToPrimary(txn: ReadTxn, method: Method, args: unknown): boolean {
  switch (method) {
    case 'ACL.TokenClone': {
      const { ACLToken } = args as Args<'ACL.TokenClone'>
      return tokenByAccessor(txn, ACLToken.AccessorID)?.Local === false
    }
    case 'ACL.TokenDelete':
    case 'ACL.TokenRotate': {
      const { TokenID } = args as Args<'ACL.TokenDelete' | 'ACL.TokenRotate'>
      if (uuidError(TokenID) !== undefined || TokenID === ANONYMOUS_TOKEN_ID) return false
      return tokenByAccessor(txn, TokenID)?.Local !== true
    }
    default:
      return false
  }
}
