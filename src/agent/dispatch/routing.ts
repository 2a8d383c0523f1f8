/**
 * Routing rules of RPC methods: which have a handler, which run only on the leader, and which are forwarded to the
 * primary datacenter.
 */
import { uuidError } from '../../base/uuid.ts'
import type { Env } from '../../core/methods/table.ts'
import { tokenByAccessor } from '../../core/store/acl/acl.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import type { ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../model/rpc.ts'

/** The methods that are implemented by handlers instead of by the method table. */
export type Handlers = { [M in HandlerMethod]: (args: Args<M>, context?: CallContext) => Reply<M> | Promise<Reply<M>> }
/** Synchronous variants of the leader's handlers, for `peek`. One that returns undefined has had no effect. */
export type ImmediateHandlers = { [M in Method]?: (args: Args<M>) => Reply<M> | undefined }
export type HandlerMethod =
  | 'ACL.BootstrapTokens'
  | 'ACL.PolicyResolve'
  | 'ACL.RoleResolve'
  | 'ACL.Login'
  | 'ACL.Logout'
  | 'ACL.OIDCAuthURL'
  | 'ACL.OIDCCallback'
  | 'ACL.Authorize'
  | 'ACL.ReplicationStatus'
  | 'ACL.WatchChanges'
  | 'Agentless.Renew'
  | 'Agentless.Extend'
  | 'Agentless.Poll'
  | 'Agentless.Monitors'
  | 'Agentless.Status'
  | 'ConnectCA.Sign'
  | 'ConnectCA.SignIntermediate'
  | 'ConnectCA.ConfigurationSet'
  | 'AutoEncrypt.Sign'
  | 'AutoConfig.InitialConfiguration'
  | 'Status.Ping'
  | 'Status.Leader'
  | 'Status.Peers'
  | 'Status.RaftStats'
  | 'Catalog.ListDatacenters'
  | 'KVS.Restore'
  | 'Session.Renew'
  | 'Internal.EventFire'
  | 'Internal.KeyringOperation'
  | 'Coordinate.ListDatacenters'
  | 'Coordinate.Update'
  | 'Operator.RaftGetConfiguration'
  | 'Operator.RaftRemovePeerByAddress'
  | 'Operator.RaftRemovePeerByID'
  | 'Operator.AutopilotGetConfiguration'
  | 'Operator.ServerHealth'
  | 'Operator.AutopilotState'
  | 'Operator.Top'
  | 'Operator.RaftEntryStep'
  | 'Operator.RaftSkipEntry'
  | 'Operator.TransferLeader'
  | 'Peering.GenerateToken'
  | 'Peering.Establish'

/**
 * The rule that selects a method's datacenter, overriding the one in the request. Source: the prologues of the methods
 * in Consul's agent/consul/acl_endpoint.go, config_endpoint.go and intention_endpoint.go.
 */
type RoutingRule =
  /** Written only in the primary datacenter and replicated to the others. */
  | 'primary'
  /** Token operations: forwarded to the primary if this datacenter stores no tokens. */
  | 'tokens'
  | 'token-list'
  /** Depends on whether the token is local. */
  | 'token-set'
  /** Allowed only where tokens are stored, because a login creates one. */
  | 'logins'

const ROUTING_RULES: { readonly [M in Method]?: RoutingRule } = {
  'ConfigEntry.Apply': 'primary',
  'ConfigEntry.Delete': 'primary',
  'Intention.Apply': 'primary',
  'FederationState.Apply': 'primary',
  'ACL.PolicySet': 'primary',
  'ACL.PolicyDelete': 'primary',
  'ACL.RoleSet': 'primary',
  'ACL.RoleDelete': 'primary',
  'ACL.TokenRead': 'tokens',
  'ACL.TokenBatchRead': 'tokens',
  'ACL.TokenClone': 'tokens',
  'ACL.TokenDelete': 'tokens',
  'ACL.TokenList': 'token-list',
  'ACL.TokenSet': 'token-set',
  'ACL.AuthMethodRead': 'logins',
  'ACL.AuthMethodSet': 'logins',
  'ACL.AuthMethodDelete': 'logins',
  'ACL.AuthMethodList': 'logins',
  'ACL.BindingRuleRead': 'logins',
  'ACL.BindingRuleSet': 'logins',
  'ACL.BindingRuleDelete': 'logins',
  'ACL.BindingRuleList': 'logins',
  'ACL.Login': 'logins',
  'ACL.Logout': 'logins',
  'ACL.OIDCAuthURL': 'logins',
  'ACL.OIDCCallback': 'logins',
}

/**
 * The datacenter that serves a request. Federation state requests use `TargetDatacenter`, since their `Datacenter`
 * names the datacenter that the state describes (model/mesh/federation-state.ts).
 */
export function datacenterOf({ TargetDatacenter, Datacenter }: ToDatacenter & { TargetDatacenter?: string }) {
  return TargetDatacenter ?? Datacenter
}

/** The target datacenter of a request, or undefined if it is the local one. */
export function remoteDatacenter(args: unknown, local: string): string | undefined {
  const wanted = datacenterOf(args as ToDatacenter)
  return wanted === '' || wanted === local ? undefined : wanted
}

export function hasRoutingRule(method: Method): boolean {
  return ROUTING_RULES[method] !== undefined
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
  const rule = ROUTING_RULES[method]
  if (rule === undefined || (!context.aclEnabled && method.startsWith('ACL.'))) return args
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
    case 'ACL.TokenDelete': {
      const { TokenID } = args as Args<'ACL.TokenDelete'>
      if (uuidError(TokenID) !== undefined || TokenID === ANONYMOUS_TOKEN_ID) return false
      return tokenByAccessor(txn, TokenID)?.Local !== true
    }
    default:
      return false
  }
}

/** Handlers that run only on the leader, which owns session and lease timers, coordinate batches, token creation and the CA. */
export const LEADER_HANDLERS: ReadonlySet<Method> = new Set<Method>([
  'ACL.BootstrapTokens',
  'ACL.Login',
  'ACL.Logout',
  'ACL.OIDCAuthURL',
  'ACL.OIDCCallback',
  'ACL.ReplicationStatus',
  'Agentless.Renew',
  'Agentless.Extend',
  'Agentless.Poll',
  'Agentless.Monitors',
  'Agentless.Status',
  'ConnectCA.Sign',
  'ConnectCA.SignIntermediate',
  'ConnectCA.ConfigurationSet',
  'AutoEncrypt.Sign',
  'AutoConfig.InitialConfiguration',
  'KVS.Restore',
  'Session.Renew',
  'Coordinate.Update',
  'Operator.RaftRemovePeerByAddress',
  'Operator.RaftRemovePeerByID',
  'Operator.ServerHealth',
  'Operator.AutopilotState',
  'Operator.TransferLeader',
  'Peering.GenerateToken',
  'Peering.Establish',
])

/** Handlers that run on the leader unless the request allows a stale read. */
export const LEADER_READS: ReadonlySet<Method> = new Set<Method>([
  'ACL.PolicyResolve',
  'ACL.RoleResolve',
  'Operator.RaftGetConfiguration',
  'Operator.AutopilotGetConfiguration',
])
