/**
 * The traits of every RPC method: where it runs, whether it may be sent again, and how servers limit and order it. A
 * new method does not compile without its row. What a method does is defined in core/methods, and which permissions it
 * needs in core/acl/required-permissions.ts.
 */
import type { Args, Method } from './rpc.ts'

export interface Traits<M extends Method = Method> {
  /** The server that runs the call. Any other server forwards it. */
  readonly server: 'any' | 'leader' | 'leader-unless-stale'
  readonly datacenter: DatacenterRule
  /** When a client agent sends the call straight to the leader (agent/dispatch/servers/leader-route.ts). */
  readonly direct: 'never' | 'when-busy' | 'always'
  readonly retry: Retry
  /**
   * The rate of `limits.request_limits` against which the call counts. It follows Consul's
   * agent/rpc/middleware/rate_limit_mappings.go, which counts `ACL.TokenClone` and `ACL.BootstrapTokens` as reads.
   */
  readonly rate: 'read' | 'write' | 'exempt'
  readonly size: ArgumentSize
  /** Whether the call goes before the other calls of its tenant under overload. Any caller can claim that. */
  isUrgent(args: Args<M>): boolean
  /**
   * Whether the write takes something away: a permission, a lock or a registration. Such a write is urgent too, and
   * continues even under overload when its client disconnects, as a process that is exiting does.
   */
  revokes(args: Args<M>): boolean
  /** Agents watch a server with this call. It has no token, and the server answers it from its memory. */
  readonly isProbe: boolean
  /** The call writes without the write window, whose slots an identity provider that hangs would take. */
  readonly isLogin: boolean
  /**
   * Replication, token resolution or the configuration of proxies rests on this read. Consul's agents make it as a
   * stale read and adopt any result, so an old snapshot would revive revoked tokens and delete newer entries.
   */
  readonly isAuthoritative: boolean
  /** The result depends only on the state, the arguments and the token, and callers never modify it. */
  readonly isShareable: boolean
  /** The result says which instances are healthy, so it is wrong while the servers still describe a partition. */
  readonly readsHealth: boolean
  /** In a mixed cluster, any server that has the method acts for all, so an agent tries the next if one lacks it. */
  readonly actsForAll: boolean
  /**
   * The caller loses its locks if the call fails, so it is held through an election (agent/dispatch/servers/call.ts).
   */
  readonly keepsLock: boolean
  readonly changes: ChangeScope | undefined
}

/**
 * Selects a method's datacenter. Source: the prologues of the methods in Consul's agent/consul/acl_endpoint.go,
 * config_endpoint.go and intention_endpoint.go.
 */
export type DatacenterRule =
  /** The datacenter that the request names. */
  | 'requested'
  /** Written only in the primary datacenter and replicated to the others. */
  | 'primary'
  /** Token operations: forwarded to the primary if this datacenter stores no tokens. */
  | 'tokens'
  | 'token-list'
  /** Depends on whether the token is local. */
  | 'token-set'
  /** Allowed only where tokens are stored, because a login creates one. */
  | 'logins'

/**
 * Whether a call may be sent again when the outcome of the first copy is unknown. That copy may still wait in a paused
 * server, and run after the caller's next write. So it is not enough that two copies in a row have the effect of one: a
 * method is repeated only if a late copy changes no stored state, or if the leader recognizes and drops one.
 */
export type Retry =
  | 'never'
  /**
   * A write that is sent again with the same identity (docs/internals/exactly-once.md). Its command must be msgpack.
   */
  | 'identified'
  /** Sent again once the first copy has failed. */
  | 'repeatable'
  /** Also sent to a second server while the first is silent. */
  | 'hedged'

/**
 * What the arguments carry, which decides their limits (agent/network/rpc/argument-limits.ts and read-arguments.ts).
 */
export type ArgumentSize =
  /** The method needs no permission, or parses a CSR before it can tell which one. */
  | 'small'
  | 'ordinary'
  /** Values of keys, whose limit is configured. */
  | 'values'
  | 'transaction'
  /** Documents, which may be generated. */
  | 'document'
  | 'registration'
  | 'config-entry'
  | 'policy'
  /** A secondary datacenter of Consul servers names all that it has yet to replicate in one call. */
  | 'ids'

/**
 * Which results that a client agent holds a write may change: those of one key or key prefix, any data, or what tokens
 * may read. Catalog writes can change keys too: a failed check invalidates sessions, which releases their locks.
 */
export type ChangeScope = 'kv' | 'data' | 'acl'

const always = () => true
const never = () => false

const READ = {
  server: 'leader-unless-stale',
  datacenter: 'requested',
  direct: 'never',
  retry: 'hedged',
  rate: 'read',
  size: 'ordinary',
  isUrgent: never,
  revokes: never,
  isProbe: false,
  isLogin: false,
  isAuthoritative: false,
  isShareable: false,
  readsHealth: false,
  actsForAll: false,
  keepsLock: false,
  changes: undefined,
} as const
const SHAREABLE_READ = { ...READ, isShareable: true, direct: 'when-busy' } as const
const HEALTH_READ = { ...SHAREABLE_READ, readsHealth: true } as const
const DUMP = { ...READ, readsHealth: true } as const
const AUTHORITATIVE_READ = { ...READ, isAuthoritative: true } as const
const LEADER_READ = { ...READ, server: 'leader', retry: 'never' } as const
const LOCAL_READ = { ...READ, server: 'any', retry: 'never' } as const
const WRITE = { ...READ, server: 'leader', retry: 'identified', rate: 'write' } as const
/** Its effect is not one log entry with room for an identity. */
const SINGLE_ATTEMPT = { ...WRITE, retry: 'never' } as const
const ACL_WRITE = { ...WRITE, datacenter: 'primary', changes: 'acl' } as const
const ENTRY_WRITE = { ...WRITE, datacenter: 'primary', changes: 'data' } as const
const LOGIN = { ...WRITE, datacenter: 'logins', size: 'small', isLogin: true } as const
const RENEWAL = { ...WRITE, isUrgent: always } as const
/** Agents monitor the servers, and operators diagnose the cluster, whatever the load is. */
const DIAGNOSTIC = { rate: 'exempt', isUrgent: always } as const
const OPERATOR_READ = { ...READ, ...DIAGNOSTIC } as const
const OPERATOR_WRITE = { ...WRITE, ...DIAGNOSTIC } as const
const STATUS = { ...OPERATOR_READ, server: 'any', size: 'small', isProbe: true } as const

/** Any change of intentions may deny something. */
const hasIntentions = ({ Entry }: Args<'ConfigEntry.Apply' | 'ConfigEntry.Delete'>) =>
  Entry?.Kind === 'service-intentions'

type Table = { readonly [M in Method]: Traits<M> }

const READS = {
  'ACL.AuthMethodList': { ...READ, datacenter: 'logins' },
  'ACL.AuthMethodRead': { ...READ, datacenter: 'logins' },
  'ACL.BindingRuleList': { ...READ, datacenter: 'logins' },
  'ACL.BindingRuleRead': { ...READ, datacenter: 'logins' },
  'ACL.OIDCAuthMethods': { ...READ, size: 'small' },
  'ACL.PolicyBatchRead': { ...AUTHORITATIVE_READ, size: 'ids' },
  'ACL.PolicyList': AUTHORITATIVE_READ,
  'ACL.PolicyRead': READ,
  'ACL.RoleBatchRead': { ...AUTHORITATIVE_READ, size: 'ids' },
  'ACL.RoleList': AUTHORITATIVE_READ,
  'ACL.RoleRead': READ,
  'ACL.TokenBatchRead': { ...AUTHORITATIVE_READ, datacenter: 'tokens', size: 'ids' },
  'ACL.TokenList': { ...AUTHORITATIVE_READ, datacenter: 'token-list' },
  // Every authorization at a client agent depends on the lookup of a token, its policies and its roles.
  'ACL.TokenRead': {
    ...AUTHORITATIVE_READ,
    datacenter: 'tokens',
    isUrgent: ({ TokenIDType }) => TokenIDType !== 'accessor',
  },
  'Agentless.Instances': READ,
  'Catalog.GatewayServices': SHAREABLE_READ,
  'Catalog.ListNodes': SHAREABLE_READ,
  'Catalog.ListServices': SHAREABLE_READ,
  'Catalog.NodeServiceList': SHAREABLE_READ,
  'Catalog.NodeServices': { ...SHAREABLE_READ, isUrgent: always },
  'Catalog.ServiceList': READ,
  'Catalog.ServiceNodes': SHAREABLE_READ,
  'Catalog.VirtualIPForService': READ,
  'ConfigEntry.Get': READ,
  'ConfigEntry.List': READ,
  'ConfigEntry.ListAll': AUTHORITATIVE_READ,
  'ConfigEntry.ResolveExports': READ,
  'ConfigEntry.ResolveServiceConfig': AUTHORITATIVE_READ,
  'ConnectCA.ConfigurationGet': READ,
  'ConnectCA.Roots': { ...AUTHORITATIVE_READ, size: 'small' },
  'Coordinate.ListNodes': READ,
  'Coordinate.Node': READ,
  'DiscoveryChain.Get': READ,
  'Drain.List': READ,
  'Failover.List': READ,
  // It has no token, and is repeated at most ten times a second. If it were limited, a flood of reads would end failovers.
  'Failover.Updates': { ...READ, size: 'small', rate: 'exempt', isUrgent: always, actsForAll: true },
  'FederationState.Get': READ,
  'FederationState.List': AUTHORITATIVE_READ,
  'FederationState.ListMeshGateways': READ,
  'Health.ChecksInState': { ...HEALTH_READ, direct: 'always' },
  'Health.NodeChecks': HEALTH_READ,
  'Health.ServiceChecks': HEALTH_READ,
  // What DNS reads is urgent. A server cannot tell a client agent's DNS queries from its other ones.
  'Health.ServiceNodes': { ...HEALTH_READ, isUrgent: always },
  'Intention.Check': READ,
  'Intention.Get': READ,
  'Intention.List': AUTHORITATIVE_READ,
  'Intention.Match': AUTHORITATIVE_READ,
  'Internal.CatalogOverview': SHAREABLE_READ,
  'Internal.EnabledGates': { ...READ, size: 'small' },
  'Internal.ExportedPeeredServices': READ,
  'Internal.ExportedServicesForPeer': READ,
  'Internal.GatewayIntentions': READ,
  'Internal.GatewayServiceDump': DUMP,
  'Internal.HealthHistory': READ,
  'Internal.IntentionUpstreams': READ,
  'Internal.IntentionUpstreamsDestination': READ,
  'Internal.ListImports': READ,
  'Internal.NodeDump': { ...DUMP, direct: 'always' },
  'Internal.NodeInfo': SHAREABLE_READ,
  'Internal.PeeredUpstreams': READ,
  'Internal.ServiceDump': { ...DUMP, direct: 'always' },
  'Internal.ServiceGateways': READ,
  'Internal.ServiceTopology': READ,
  'KVS.Changes': READ,
  'KVS.Count': SHAREABLE_READ,
  'KVS.Deleted': READ,
  // Clients monitor a lock or a semaphore with consistent reads.
  'KVS.Get': { ...SHAREABLE_READ, isUrgent: ({ RequireConsistent }) => RequireConsistent === true },
  'KVS.GetAt': READ,
  'KVS.History': READ,
  'KVS.List': { ...SHAREABLE_READ, isUrgent: ({ RequireConsistent }) => RequireConsistent === true },
  'KVS.ListKeys': SHAREABLE_READ,
  'KVS.Page': SHAREABLE_READ,
  'KVS.RetentionList': READ,
  'Operator.Backups': OPERATOR_READ,
  'Operator.FeatureGates': OPERATOR_READ,
  'Operator.Usage': OPERATOR_READ,
  'Peering.List': READ,
  'Peering.Read': READ,
  'Peering.TrustBundleListByService': READ,
  'Peering.TrustBundleRead': READ,
  'PreparedQuery.Execute': { ...READ, readsHealth: true, isUrgent: always },
  'PreparedQuery.ExecuteRemote': READ,
  'PreparedQuery.Explain': READ,
  'PreparedQuery.Get': READ,
  'PreparedQuery.List': READ,
  'Session.Get': SHAREABLE_READ,
  'Session.List': SHAREABLE_READ,
  'Session.NodeSessions': SHAREABLE_READ,
  'Sites.Declarations': { ...AUTHORITATIVE_READ, actsForAll: true },
  'Txn.Read': { ...READ, size: 'values' },
} satisfies Partial<Table>

const WRITES = {
  'ACL.AuthMethodDelete': { ...WRITE, datacenter: 'logins', revokes: always, changes: 'acl' },
  'ACL.AuthMethodSet': { ...WRITE, datacenter: 'logins' },
  'ACL.BindingRuleDelete': { ...WRITE, datacenter: 'logins', revokes: always },
  'ACL.BindingRuleSet': { ...WRITE, datacenter: 'logins' },
  'ACL.CheckAndSet': { ...WRITE, size: 'policy', changes: 'acl' },
  'ACL.PolicyDelete': { ...ACL_WRITE, revokes: always },
  'ACL.PolicySet': { ...ACL_WRITE, size: 'policy' },
  'ACL.RoleDelete': { ...ACL_WRITE, revokes: always },
  'ACL.RoleSet': ACL_WRITE,
  'ACL.TokenClone': { ...WRITE, rate: 'read', datacenter: 'tokens' },
  'ACL.TokenDelete': { ...WRITE, datacenter: 'tokens', revokes: always, changes: 'acl' },
  'ACL.TokenRotate': { ...WRITE, size: 'small', datacenter: 'tokens', changes: 'acl' },
  'ACL.TokenSet': { ...WRITE, datacenter: 'token-set', changes: 'acl' },
  'Agentless.Deregister': { ...WRITE, revokes: always },
  'Agentless.Maintenance': { ...WRITE, revokes: always },
  'Agentless.RegisterCheck': { ...WRITE, size: 'registration' },
  'Agentless.RegisterService': { ...WRITE, size: 'registration' },
  'Catalog.Deregister': { ...WRITE, revokes: always, changes: 'data' },
  // Health changes are urgent.
  'Catalog.Register': {
    ...WRITE,
    size: 'registration',
    isUrgent: ({ Check, SkipNodeUpdate }) => Boolean(Check && SkipNodeUpdate),
    changes: 'data',
  },
  'Catalog.UpdateCheck': { ...WRITE, size: 'registration', isUrgent: always, changes: 'data' },
  'ConfigEntry.Apply': { ...ENTRY_WRITE, size: 'config-entry', revokes: hasIntentions },
  'ConfigEntry.Delete': { ...ENTRY_WRITE, size: 'document', revokes: hasIntentions },
  // Operators take instances out of service during incidents, when the servers may be overloaded too.
  'Drain.Start': { ...WRITE, isUrgent: always, changes: 'data' },
  'Drain.Stop': { ...WRITE, isUrgent: always, changes: 'data' },
  'Failover.Delete': { ...WRITE, datacenter: 'primary', changes: 'data' },
  'Failover.Set': { ...WRITE, datacenter: 'primary', changes: 'data' },
  'FederationState.Apply': { ...WRITE, datacenter: 'primary', size: 'registration' },
  'Intention.Apply': { ...WRITE, datacenter: 'primary', revokes: always },
  'Internal.AssignManualServiceVIPs': WRITE,
  'KVReplication.Apply': { ...WRITE, datacenter: 'primary' },
  'KVS.Apply': { ...WRITE, direct: 'when-busy', size: 'values', revokes: ({ Op }) => Op === 'unlock', changes: 'kv' },
  'KVS.Purge': WRITE,
  'KVS.RetentionApply': WRITE,
  'Operator.AutopilotSetConfiguration': OPERATOR_WRITE,
  'Operator.SetFeatureGate': OPERATOR_WRITE,
  'Peering.Delete': SINGLE_ATTEMPT,
  'Peering.ExchangeSecret': { ...SINGLE_ATTEMPT, size: 'small' },
  'Peering.Write': SINGLE_ATTEMPT,
  'PreparedQuery.Apply': WRITE,
  'Session.Apply': { ...WRITE, revokes: ({ Op }) => Op === 'destroy', changes: 'data' },
  'Txn.Apply': {
    ...WRITE,
    size: 'transaction',
    isUrgent: ({ Ops }) => Ops?.every(({ Check }) => Check) === true,
    changes: 'data',
  },
} satisfies Partial<Table>

/**
 * Those with `server: 'leader'` need what only it owns: session and lease timers, coordinate batches, token creation,
 * the CA.
 */
const HANDLERS = {
  'ACL.Authorize': { ...LOCAL_READ, size: 'small' },
  'ACL.BootstrapTokens': { ...LEADER_READ, retry: 'identified', size: 'small' },
  'ACL.Login': LOGIN,
  'ACL.Logout': { ...LOGIN, revokes: always, changes: 'acl' },
  'ACL.OIDCAuthURL': { ...LEADER_READ, datacenter: 'logins', size: 'small' },
  // The leader keeps the state of a login in its memory, and the provider accepts a code once.
  'ACL.OIDCCallback': { ...LOGIN, retry: 'never' },
  'ACL.PolicyResolve': { ...AUTHORITATIVE_READ, size: 'small', isUrgent: always },
  'ACL.ReplicationStatus': { ...LEADER_READ, size: 'small' },
  'ACL.RoleResolve': { ...AUTHORITATIVE_READ, size: 'small', isUrgent: always },
  'ACL.WatchChanges': { ...LOCAL_READ, size: 'small', isProbe: true },
  'Agentless.Extend': { ...RENEWAL, direct: 'when-busy', retry: 'hedged' },
  // Each of its renewals counts against the rate.
  'Agentless.ExtendAll': { ...LOCAL_READ, retry: 'repeatable', rate: 'exempt', size: 'small' },
  'Agentless.Monitors': { ...LEADER_READ, retry: 'repeatable' },
  // The leader accepts the result of a job once. If polls were limited, a flood of reads would stop the external
  // checks.
  'Agentless.Poll': { ...LEADER_READ, retry: 'repeatable', rate: 'exempt', isUrgent: always },
  'Agentless.Renew': { ...RENEWAL, direct: 'when-busy' },
  'Agentless.Status': { ...LEADER_READ, retry: 'repeatable' },
  'AutoConfig.InitialConfiguration': { ...LEADER_READ, size: 'small' },
  'AutoEncrypt.Sign': { ...SINGLE_ATTEMPT, size: 'small' },
  'Callers.Confirm': { ...LOCAL_READ, rate: 'exempt', size: 'small' },
  'Callers.List': { ...LOCAL_READ, retry: 'repeatable', actsForAll: true },
  'Callers.Merge': { ...LOCAL_READ, rate: 'exempt', size: 'small' },
  'Callers.NotSeen': { ...LOCAL_READ, retry: 'repeatable', actsForAll: true },
  // No request causes a report, so it must not use up their rate.
  'Callers.Report': { ...LOCAL_READ, rate: 'exempt' },
  'Catalog.ListDatacenters': { ...LOCAL_READ, retry: 'hedged', size: 'small' },
  'ConnectCA.ConfigurationSet': SINGLE_ATTEMPT,
  // A late copy only uses up a serial number, for a certificate that nobody receives.
  'ConnectCA.Sign': { ...WRITE, retry: 'repeatable', size: 'small' },
  'ConnectCA.SignIntermediate': { ...SINGLE_ATTEMPT, size: 'small' },
  'Coordinate.ListDatacenters': { ...LOCAL_READ, retry: 'repeatable', size: 'small' },
  'Coordinate.Update': SINGLE_ATTEMPT,
  'Enrollment.Describe': { ...LOCAL_READ, size: 'small' },
  // A follower names the leader instead of forwarding the call.
  'Enrollment.Join': { ...SINGLE_ATTEMPT, server: 'any', size: 'small' },
  'Enrollment.Refresh': { ...LOCAL_READ, size: 'small' },
  'History.List': { ...READ, retry: 'repeatable' },
  'History.Notify': { ...SINGLE_ATTEMPT, size: 'small' },
  'History.Status': { ...OPERATOR_READ, retry: 'repeatable' },
  'Internal.EventFire': { ...SINGLE_ATTEMPT, server: 'any' },
  'Internal.KeyringOperation': LOCAL_READ,
  'KVReplication.List': { ...OPERATOR_READ, server: 'leader', retry: 'repeatable' },
  // The secret of a declaration stands in for a token.
  'KVReplication.Pull': { ...LEADER_READ, retry: 'repeatable', size: 'small', actsForAll: true },
  'KVS.Restore': { ...WRITE, changes: 'data' },
  'Operator.AutopilotGetConfiguration': { ...OPERATOR_READ, retry: 'repeatable' },
  'Operator.AutopilotState': { ...OPERATOR_READ, server: 'leader', retry: 'repeatable' },
  'Operator.DismissServer': { ...SINGLE_ATTEMPT, ...DIAGNOSTIC },
  // A late copy only compares once more.
  'Operator.CompareReplicas': { ...OPERATOR_WRITE, retry: 'repeatable' },
  // This and RaftSkipEntry name one log entry, which is skipped once.
  'Operator.RaftEntryStep': { ...OPERATOR_READ, server: 'any', retry: 'repeatable' },
  'Operator.RaftGetConfiguration': { ...OPERATOR_READ, retry: 'repeatable' },
  'Operator.RaftRemovePeerByAddress': { ...SINGLE_ATTEMPT, ...DIAGNOSTIC },
  'Operator.RaftRemovePeerByID': { ...SINGLE_ATTEMPT, ...DIAGNOSTIC },
  'Operator.RaftSkipEntry': { ...OPERATOR_READ, server: 'any', retry: 'repeatable', actsForAll: true },
  // A late copy gives the server the same state once more.
  'Operator.RebuildReplica': { ...OPERATOR_WRITE, retry: 'repeatable' },
  'Operator.ReplicaStep': { ...LOCAL_READ, size: 'small' },
  'Operator.Replicas': { ...OPERATOR_READ, retry: 'repeatable' },
  'Operator.ServerHealth': { ...OPERATOR_READ, server: 'leader', retry: 'repeatable' },
  'Operator.Federation': { ...OPERATOR_READ, server: 'leader', retry: 'repeatable' },
  'Operator.Diagnose': { ...OPERATOR_READ, server: 'any', retry: 'never', size: 'small' },
  'Operator.Denials': { ...OPERATOR_READ, server: 'any', retry: 'repeatable', actsForAll: true },
  'Operator.Top': { ...OPERATOR_READ, server: 'any', retry: 'repeatable', actsForAll: true },
  'Operator.EnrolledNodes': { ...LEADER_READ, retry: 'repeatable', size: 'small' },
  'Operator.JoinTokenCreate': { ...SINGLE_ATTEMPT, size: 'small' },
  'Operator.JoinTokenList': { ...LEADER_READ, retry: 'repeatable', size: 'small' },
  'Operator.JoinTokenRevoke': { ...SINGLE_ATTEMPT, size: 'small', revokes: always },
  'Operator.RemoveNode': { ...SINGLE_ATTEMPT, size: 'small', revokes: always, changes: 'acl' },
  'Operator.Rotate': { ...SINGLE_ATTEMPT, size: 'small' },
  'Operator.RotationStatus': { ...SINGLE_ATTEMPT, size: 'small' },
  'Operator.ConfirmNodes': { ...SINGLE_ATTEMPT, size: 'small' },
  'Operator.TransferLeader': { ...SINGLE_ATTEMPT, ...DIAGNOSTIC },
  'Peering.Establish': SINGLE_ATTEMPT,
  'Peering.GenerateToken': SINGLE_ATTEMPT,
  // A late renewal only makes its session or lease last longer.
  'Session.Renew': { ...RENEWAL, retry: 'hedged', keepsLock: true },
  'Status.Leader': STATUS,
  'Status.Peers': STATUS,
  'Status.Ping': { ...STATUS, retry: 'repeatable' },
  'Status.RaftStats': { ...STATUS, retry: 'repeatable' },
} satisfies Partial<Table>

/** The methods that need more than the state, and so have a handler in the agent. */
export type HandlerMethod = keyof typeof HANDLERS

const TABLE: Table = { ...READS, ...WRITES, ...HANDLERS }
const BY_NAME = new Map<string, unknown>(Object.entries(TABLE))

/** A name from the network may be that of no method. It gets the traits of a read that is not repeated. */
export function traitsOf<M extends Method>(method: M): Traits<M> {
  return (BY_NAME.get(method) ?? LOCAL_READ) as Traits<M>
}

export function isWrite(method: Method): boolean {
  const { rate, retry } = traitsOf(method)
  return rate === 'write' || retry === 'identified'
}

/** Whether the method may be sent again without an identity, although the first copy may have run. */
export function isRepeatable(method: Method): boolean {
  const { retry } = traitsOf(method)
  return retry === 'repeatable' || retry === 'hedged'
}
