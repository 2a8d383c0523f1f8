/** Methods that are not answered where they are asked: by the leader alone, in the primary datacenter, or not from the state. */
import { uuidFault } from '../../base/uuid.ts'
import type { Env } from '../../core/methods/table.ts'
import { tokenByAccessor } from '../../core/store/acl/acl.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { ANONYMOUS_TOKEN_ID } from '../../model/acl.ts'
import { ConsulError } from '../../model/errors.ts'
import type { ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Method, Reply } from '../../model/rpc.ts'

/** The methods that the server answers from itself rather than from the state. */
export type Acts = { [M in ActMethod]: (args: Args<M>, context?: CallContext) => Reply<M> | Promise<Reply<M>> }
export type ActMethod =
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
  | 'Operator.TransferLeader'

/**
 * What decides of a method which datacenter it belongs to, whatever datacenter it names. Source: the beginnings of the
 * methods in Consul's agent/consul/acl_endpoint.go, config_endpoint.go and intention_endpoint.go.
 */
type Belongs =
  /** Written in the primary one alone; the others take it over. */
  | 'primary'
  /** Of tokens: in the primary one for a server that keeps none. */
  | 'tokens'
  | 'token-list'
  /** By whether it is a local one. */
  | 'token-set'
  /** Only where tokens are kept: what they give is a token. */
  | 'logins'

const BELONGS: { readonly [M in Method]?: Belongs } = {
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

/** Whose servers answer. One request asks by `Datacenter` about another than it is for (model/federation-state.ts). */
export function datacenterOf({ TargetDatacenter, Datacenter }: ToDatacenter & { TargetDatacenter?: string }) {
  return TargetDatacenter ?? Datacenter
}

export interface Place {
  /** Access control is on. */
  secured: boolean
  datacenter: string
  primaryDatacenter: string
  /** Which tokens are written here (core/methods/table.ts). */
  tokens: Env['tokens']
}

/**
 * @returns the arguments, with the datacenter that they are for
 * @throws ConsulError refused for what this datacenter does not do
 */
export function placed<M extends Method>(method: M, args: Args<M>, place: Place): Args<M> {
  const belongs = BELONGS[method]
  if (belongs === undefined || (!place.secured && method.startsWith('ACL.'))) return args
  const { datacenter, primaryDatacenter: Datacenter, tokens } = place
  if (belongs === 'token-set') {
    const { ACLToken } = args as Args<'ACL.TokenSet'>
    if (!ACLToken.Local) return { ...args, Datacenter }
    if (tokens === 'none') throw new ConsulError('refused', 'Local tokens are disabled')
    return args
  }
  if (datacenter === Datacenter) return args
  if (belongs === 'primary') return { ...args, Datacenter }
  if (tokens !== 'none') return args
  if (belongs === 'logins') {
    throw new ConsulError('refused', 'Token replication is required for auth methods to function')
  }
  const isThere = (args as ToDatacenter).Datacenter === Datacenter
  // There are none but the primary's: its local ones are of no use here.
  const shown = belongs === 'token-list' && !isThere ? { IncludeLocal: false, IncludeGlobal: true } : {}
  return { ...args, ...shown, Datacenter }
}

/**
 * Whether what a secondary datacenter's leader is told to do with a token is the primary's to do: the token is not only
 * this datacenter's, or is not known here.
 */
export function isPrimarys(txn: ReadTxn, method: Method, args: unknown): boolean {
  switch (method) {
    case 'ACL.TokenClone': {
      const { ACLToken } = args as Args<'ACL.TokenClone'>
      return tokenByAccessor(txn, ACLToken.AccessorID)?.Local === false
    }
    case 'ACL.TokenDelete': {
      const { TokenID } = args as Args<'ACL.TokenDelete'>
      if (uuidFault(TokenID) !== undefined || TokenID === ANONYMOUS_TOKEN_ID) return false
      return tokenByAccessor(txn, TokenID)?.Local !== true
    }
    default:
      return false
  }
}

/** Of those, what only the leader can do: it keeps the sessions' timers, gathers coordinates, and gives tokens. */
export const LEADERS_ACTS: ReadonlySet<Method> = new Set<Method>([
  'ACL.BootstrapTokens',
  'ACL.Login',
  'ACL.Logout',
  'ACL.OIDCAuthURL',
  'ACL.OIDCCallback',
  'ACL.ReplicationStatus',
  'ConnectCA.Sign',
  'ConnectCA.SignIntermediate',
  'ConnectCA.ConfigurationSet',
  'AutoEncrypt.Sign',
  'AutoConfig.InitialConfiguration',
  'Session.Renew',
  'Coordinate.Update',
  'Operator.RaftRemovePeerByAddress',
  'Operator.RaftRemovePeerByID',
  'Operator.ServerHealth',
  'Operator.AutopilotState',
  'Operator.TransferLeader',
])

/** These are the leader's too, unless the asker takes what any server knows. */
export const LEADERS_READS: ReadonlySet<Method> = new Set<Method>([
  'ACL.PolicyResolve',
  'ACL.RoleResolve',
  'Operator.RaftGetConfiguration',
  'Operator.AutopilotGetConfiguration',
])
