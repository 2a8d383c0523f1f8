/** A generator for each method of the method table. */

import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../../src/model/acl/acl.ts'
import { NODE_PROBE_DEFAULTS } from '../../../src/model/catalog/agentless.ts'
import { NO_DRAIN_ORDER } from '../../../src/model/catalog/drain.ts'
import { NO_DEFINITION } from '../../../src/model/catalog/health.ts'
import { NO_PEERING } from '../../../src/model/peering/peering.ts'
import type { Args, Method } from '../../../src/model/rpc.ts'
import { ZERO_TIME } from '../../../src/model/time.ts'
import type { TxnOp } from '../../../src/model/txn.ts'
import {
  CHECK_IDS,
  COORDINATE,
  EVENTS,
  fixedUuid,
  type Inputs,
  NO_OP,
  nodeId,
  OTHER_ACCESSOR,
  SHARED,
} from '../../e2e/authorization/inputs.ts'
import { anEntry, aSession } from '../../support/cluster.ts'

const none = () => ({})
const byNode = (i: Inputs) => ({ Node: i.node() })
const nodeServices = (i: Inputs) => ({ Node: i.node(), Filter: i.filter('Meta.k') })
const lease = (i: Inputs) => ({ ...i.check(SHARED), Definition: { ...NO_DEFINITION, TTL: 3600e9 } })
const byGateway = (i: Inputs) => ({ ServiceName: i.gateway() })
const bySession = (i: Inputs) => ({ SessionID: i.recased(i.id('sessions')) })
const byQueryName = (i: Inputs) => ({ QueryIDOrName: i.queryName() })
const token = () => ({ ACLToken: { AccessorID: OTHER_ACCESSOR, Description: 'changed' } as AclToken })
const policies = (i: Inputs) => ({ PolicyIDs: [i.id('policies')] })
const roles = (i: Inputs) => ({ RoleIDs: [i.id('roles')] })
const login = { AuthMethod: 'other', Meta: null, ClientNonce: '' }
const csr = () => ({ CSR: 'none' })
const match = (i: Inputs, Name: string) => ({
  Match: { Type: i.pick(['source', 'destination'] as const), Entries: [{ Namespace: 'default', Name }] },
})

function intentionRequest(i: Inputs) {
  const Op = i.pick(['create', 'update', 'upsert', 'delete'] as const)
  const ID = Op === 'update' || (Op === 'delete' && i.chance(0.5)) ? i.id('intentions') : ''
  return { Op, Intention: { ...i.intention(), ID } }
}

/** Includes the operations that are available only over RPC. */
function operation(i: Inputs): TxnOp {
  if (i.chance(0.75)) return i.operation()
  if (i.chance(0.3)) return { ...NO_OP, Session: { Verb: 'delete', Session: aSession({ ID: i.id('sessions') }) } }
  const { Op, Intention } = intentionRequest(i)
  return { ...NO_OP, Intention: { Op, Intention: { ...Intention, ID: Intention.ID || fixedUuid(4) } } }
}

export const RPC_REQUESTS: { [M in Method]: (inputs: Inputs) => Args<M> } = {
  'ACL.BootstrapTokens': none,
  'ACL.TokenRead': (i) => ({ TokenID: OTHER_ACCESSOR, TokenIDType: 'accessor', Expanded: i.chance(0.5) }),
  'ACL.TokenSet': token,
  'ACL.TokenClone': token,
  'ACL.TokenRotate': () => ({ TokenID: OTHER_ACCESSOR, Grace: 0 }),
  'ACL.TokenDelete': () => ({ TokenID: OTHER_ACCESSOR }),
  'ACL.TokenList': () => ({ IncludeGlobal: true, IncludeLocal: true }),
  'ACL.TokenBatchRead': () => ({ AccessorIDs: [OTHER_ACCESSOR] }),
  'ACL.PolicyRead': (i) => ({ PolicyID: i.id('policies') }),
  'ACL.PolicySet': (i) => ({ Policy: { ID: i.id('policies'), Name: 'other', Rules: '' } as AclPolicy }),
  'ACL.PolicyDelete': (i) => ({ PolicyID: i.id('policies') }),
  'ACL.PolicyList': none,
  'ACL.PolicyBatchRead': policies,
  'ACL.PolicyResolve': policies,
  'ACL.RoleRead': (i) => ({ RoleID: i.id('roles') }),
  'ACL.RoleSet': (i) => ({ Role: { ID: i.id('roles'), Name: 'changed' } as AclRole }),
  'ACL.RoleDelete': (i) => ({ RoleID: i.id('roles') }),
  'ACL.RoleList': none,
  'ACL.RoleBatchRead': roles,
  'ACL.RoleResolve': roles,
  'ACL.BindingRuleRead': () => ({ BindingRuleID: fixedUuid(3) }),
  'ACL.BindingRuleSet': () => ({ BindingRule: { AuthMethod: 'other' } as AclBindingRule }),
  'ACL.BindingRuleDelete': () => ({ BindingRuleID: fixedUuid(3) }),
  'ACL.BindingRuleList': none,
  'ACL.AuthMethodRead': () => ({ AuthMethodName: 'other' }),
  'ACL.AuthMethodSet': () => ({ AuthMethod: { Name: 'other', Type: 'jwt' } as AclAuthMethod }),
  'ACL.AuthMethodDelete': () => ({ AuthMethodName: 'other' }),
  'ACL.AuthMethodList': none,
  'ACL.CheckAndSet': (i) =>
    i.chance(0.5)
      ? { Method: 'ACL.PolicySet', Index: 0, Policy: { ID: '', Name: 'created', Rules: '' } as AclPolicy }
      : { Method: 'ACL.TokenDelete', Index: 1, TokenID: OTHER_ACCESSOR },
  'ACL.OIDCAuthMethods': none,
  'ACL.Authorize': (i) => ({ Requests: [{ Resource: 'node', Segment: i.node(), Access: 'write' }] }),
  'ACL.Login': () => ({ Auth: { ...login, BearerToken: 'none' } }),
  'ACL.Logout': none,
  'ACL.OIDCAuthURL': () => ({ Auth: { ...login, RedirectURI: '' } }),
  'ACL.OIDCCallback': () => ({ Auth: { ...login, State: 'none', Code: 'none' } }),
  'ACL.ReplicationStatus': none,
  'ACL.WatchChanges': () => ({ After: -1 }),

  'KVS.Apply': (i) => {
    const Op = i.pick(['set', 'cas', 'delete', 'delete-tree', 'lock', 'unlock'] as const)
    return { Op, DirEnt: anEntry({ Key: Op === 'delete-tree' ? i.prefix() : i.key(), Session: i.id('sessions') }) }
  },
  'KVS.Get': (i) => ({ Key: i.key() }),
  'KVS.List': (i) => ({ Key: i.prefix() }),
  'KVS.Page': (i) => ({ Prefix: i.prefix(), After: '', Separator: '', Size: i.pick([1, 9]), KeysOnly: i.chance(0.5) }),
  'KVS.Count': (i) => ({ Prefix: i.prefix(), After: '', Separator: i.pick(['', '/']) }),
  'KVS.History': (i) => ({ Key: i.key(), Before: 0, Limit: 0 }),
  'KVS.Deleted': (i) => ({ Key: i.prefix(), Limit: 0 }),
  'KVS.GetAt': (i) => ({
    Key: i.pick([i.key(), i.prefix()]),
    At: 4e12,
    ByTime: true,
    Recurse: i.pick([true, false]),
    KeysOnly: i.pick([true, false]),
    Separator: '',
  }),
  'KVS.Changes': (i) => ({ Key: i.prefix(), After: 0, AfterKey: '', Now: false, Limit: 0 }),
  'KVS.Restore': (i) => ({
    Key: i.pick([i.key(), i.prefix()]),
    At: i.pick([10, 20, 40]),
    ByTime: false,
    Recurse: i.pick([true, false]),
    DryRun: i.pick([true, false]),
  }),
  'KVS.Purge': (i) => ({ Key: i.pick([i.key(), i.prefix()]), Recurse: i.pick([true, false]) }),
  'KVS.RetentionList': none,
  'KVS.RetentionApply': (i) => ({ Op: 'set', Rule: { Prefix: i.prefix(), Versions: 50, AgeMs: 0, Bytes: 0 } }),
  'KVReplication.Apply': (i) => ({ Op: i.pick(['set', 'delete'] as const), Prefix: i.prefix() }),
  'KVReplication.List': none,
  'KVReplication.Pull': (i) => ({
    Step: 'digests',
    Prefix: i.prefix(),
    Secret: '',
    For: 'dc2',
    Epoch: '',
    Index: 0,
    Span: 0,
  }),
  'KVS.ListKeys': (i) => ({ Prefix: i.prefix(), Seperator: i.pick(['', '/']) }),

  'Catalog.Register': (i) => i.registration(),
  'Catalog.Deregister': (i) => i.deregistration(),
  'Catalog.UpdateCheck': (i) => {
    const Node = i.node()
    const check = { CheckID: i.pick(CHECK_IDS), ServiceID: i.pick(['', i.serviceId()]) }
    return { Node, NodeID: nodeId(Node), ...check, Status: 'warning', Output: '' }
  },
  'Agentless.Renew': (i) => ({ Node: i.node(), CheckID: i.pick(CHECK_IDS), Status: 'warning', Output: '' }),
  'Agentless.Extend': (i) => ({ Node: i.node(), CheckID: i.pick(CHECK_IDS), Status: 'warning', Output: '' }),
  'Agentless.ExtendAll': (i) => ({
    Renewals: [{ Node: i.node(), CheckID: i.pick(CHECK_IDS), Status: 'passing', Output: '' }],
  }),
  'Agentless.Poll': (i) => ({
    Node: i.node(),
    Server: i.chance(0.5),
    Instance: '',
    Settings: {
      NodeMeta: {},
      PassingThreshold: 0,
      CriticalThreshold: 0,
      ESMService: i.service(),
      NodeProbes: NODE_PROBE_DEFAULTS,
    },
    PingProblem: '',
    Epoch: '',
    Sequence: 0,
    Capacity: 1,
    Slots: 1,
    Reports: [],
  }),
  'Agentless.Monitors': (i) => ({ Node: i.pick(['', i.node()]), ServiceName: i.service(), ServiceID: '' }),
  'Agentless.Status': none,
  'Catalog.ListDatacenters': none,
  'Catalog.ListNodes': (i) => i.selection('Meta.k'),
  'Catalog.ListServices': (i) => i.selection('ServiceMeta.k', 'NodeMeta.k'),
  'Catalog.ServiceNodes': (i) => ({
    ServiceName: i.service(),
    ...i.selection('ServiceMeta.k', 'NodeMeta.k'),
    ...i.tags(),
    ...i.pick([{}, { Connect: true }, { ServiceAddress: i.content() }]),
  }),
  'Catalog.NodeServices': nodeServices,
  'Catalog.NodeServiceList': nodeServices,
  'Catalog.VirtualIPForService': (i) => ({ ServiceName: i.service() }),
  'Catalog.GatewayServices': byGateway,

  'Health.ChecksInState': (i) => ({ State: i.pick(['any', i.status()]), ...i.selection('Output') }),
  'Health.NodeChecks': (i) => ({ Node: i.node(), Filter: i.filter('Output') }),
  'Health.ServiceChecks': (i) => ({ ServiceName: i.service(), ...i.selection('Output') }),
  'Health.ServiceNodes': (i) => ({
    ServiceName: i.service(),
    ...i.selection('Service.Meta.k', 'Node.Meta.k', 'Checks.Output'),
    ...i.tags(),
    ...i.pick([{}, { Connect: true }, { Ingress: true }]),
  }),

  'Agentless.RegisterService': (i) => ({
    Node: SHARED,
    Service: { ...i.instance(), Address: '127.0.0.7' },
    Checks: i.chance(0.7) ? [lease(i)] : [],
    ReplaceChecks: i.chance(0.5),
  }),
  'Agentless.RegisterCheck': (i) => ({ Node: SHARED, Check: lease(i) }),
  'Agentless.Deregister': (i) => ({ ServiceID: '', CheckID: '', ...i.deregistration(), Node: SHARED }),
  'Agentless.Maintenance': (i) => ({ Node: SHARED, ServiceID: i.serviceId(), Enable: i.chance(0.7), Reason: '' }),
  'Drain.Start': (i) => ({
    ...NO_DRAIN_ORDER,
    ...i.pick([{ Node: i.node() }, { ServiceName: i.service() }, { Node: i.node(), ServiceID: i.serviceId() }]),
    Reason: 'test',
    DryRun: true,
  }),
  'History.List': (i) => ({
    Node: i.pick(['', i.node()]),
    ServiceName: i.pick(['', i.service()]),
    ServiceID: '',
    Since: 0,
    Until: 0,
    After: '',
    Before: '',
    Limit: 0,
  }),
  'History.Notify': () => ({ Name: 'none' }),
  'History.Status': none,
  'Drain.Stop': () => ({ ID: 'none' }),
  'Sites.Declarations': () => ({}),
  'Failover.Set': (i) => ({ Service: i.service(), Datacenters: [], Nearest: true, Tags: [] }),
  'Failover.Delete': (i) => ({ Service: i.service() }),
  'Failover.List': (i) => ({ Service: i.pick(['', i.service()]) }),
  'Failover.Updates': (i) => ({ Services: [{ Service: i.service(), Secret: '', Version: '', Index: 0 }] }),
  'Drain.List': (i) => ({ Node: i.pick(['', i.node()]), ServiceName: i.pick(['', i.service()]) }),
  'Agentless.Instances': (i) => ({
    Node: SHARED,
    ServiceID: i.pick(['', i.serviceId()]),
    ServiceName: i.pick(['', i.service()]),
    WithChecks: true,
  }),

  'Session.Apply': (i) =>
    i.chance(0.7)
      ? { Op: 'create', Session: i.session() }
      : { Op: 'destroy', Session: { ...i.session(), ID: i.id('sessions') } },
  'Session.Get': bySession,
  'Session.List': none,
  'Session.NodeSessions': byNode,
  'Session.Renew': bySession,

  'Status.Ping': none,
  'Status.Leader': none,
  'Status.Peers': none,
  'Status.RaftStats': none,

  'ConfigEntry.Apply': (i) => ({ Op: 'upsert', Entry: i.entry() }),
  'ConfigEntry.Delete': (i) => ({ Op: 'delete', Entry: i.entry() }),
  'ConfigEntry.Get': (i) => ({ Kind: i.entryKind(), Name: i.service() }),
  'ConfigEntry.List': (i) => ({ Kind: i.entryKind(), Filter: i.filter('Meta.k') }),
  'ConfigEntry.ListAll': (i) => ({ Kinds: [i.entryKind(), 'terminating-gateway'] }),
  'ConfigEntry.ResolveServiceConfig': (i) => ({ Name: i.service() }),
  'DiscoveryChain.Get': (i) => ({ Name: i.service() }),

  'Intention.Apply': intentionRequest,
  'Intention.Get': (i) => (i.chance(0.5) ? { IntentionID: i.id('intentions') } : { Exact: i.intention() }),
  'Intention.List': (i) => ({ Filter: i.filter('Description'), Legacy: i.chance(0.3) }),
  'Intention.Match': (i) => match(i, i.service()),
  'Intention.Check': (i) => ({ Check: { ...i.intention(), SourceType: 'consul' } }),

  'ConnectCA.Roots': none,
  'ConnectCA.ConfigurationGet': none,
  'ConnectCA.ConfigurationSet': () => ({ Op: 'set-config', Config: null }) as Args<'ConnectCA.ConfigurationSet'>,
  'ConnectCA.Sign': csr,
  'ConnectCA.SignIntermediate': csr,
  'AutoEncrypt.Sign': csr,
  'AutoConfig.InitialConfiguration': (i) => byNode(i) as Args<'AutoConfig.InitialConfiguration'>,

  'ConfigEntry.ResolveExports': none,
  'Internal.ListImports': none,
  'Peering.List': none,
  'Peering.Read': () => ({ Name: 'other' }),
  'Peering.TrustBundleRead': () => ({ Name: 'other' }),
  'Peering.TrustBundleListByService': (i) => ({ ServiceName: i.service(), Kind: i.pick(['', 'mesh-gateway']) }),
  'Peering.GenerateToken': () => ({ PeerName: 'other', Partition: '', Meta: null, ServerExternalAddresses: null }),
  'Peering.Establish': () => ({ PeerName: 'other', PeeringToken: 'junk', Partition: '', Meta: null }),
  'Peering.ExchangeSecret': () => ({ PeerID: 'other', EstablishmentSecret: '' }),
  'Peering.Write': () => ({ Peering: { ...NO_PEERING, Name: 'other' }, SecretsRequest: null }),
  'Peering.Delete': () => ({ Name: 'other' }),

  'FederationState.Apply': () => {
    const indexes = { PrimaryModifyIndex: 0, CreateIndex: 0, ModifyIndex: 0 }
    return { Op: 'upsert', State: { Datacenter: 'dc2', MeshGateways: null, UpdatedAt: ZERO_TIME, ...indexes } }
  },
  'FederationState.Get': () => ({ Datacenter: 'dc1' }),
  'FederationState.List': none,
  'FederationState.ListMeshGateways': none,

  'Coordinate.ListDatacenters': none,
  'Coordinate.Update': (i) => ({ Node: i.node(), Coord: COORDINATE }),
  'Coordinate.ListNodes': none,
  'Coordinate.Node': byNode,

  'Operator.RaftGetConfiguration': none,
  'Operator.RaftRemovePeerByAddress': () => ({ Address: 'none', ID: '' }),
  'Operator.RaftRemovePeerByID': () => ({ Address: '', ID: 'none' }),
  'Operator.AutopilotGetConfiguration': none,
  'Operator.AutopilotSetConfiguration': () =>
    ({ Config: {}, CAS: false }) as Args<'Operator.AutopilotSetConfiguration'>,
  'Operator.ServerHealth': none,
  'Operator.AutopilotState': none,
  'Operator.DismissServer': () => ({ Name: 'none' }),
  'Operator.TransferLeader': () => ({ ID: 'none' }),
  'Operator.RaftSkipEntry': () => ({ Index: 1, LostServers: null }),
  'Operator.RaftEntryStep': () => ({ Step: 'inspect', Index: 1, Term: 0, Coordinator: '', Source: '' }),
  'Enrollment.Describe': none,
  'Enrollment.Join': () => ({
    Node: 'none',
    Role: 'client',
    Credential: '',
    Voucher: null,
    TokenID: '',
    TokenSecret: '',
  }),
  'Enrollment.Refresh': () => ({ Node: 'none', Role: 'client', Credential: '', Voucher: null }),
  'Operator.JoinTokenCreate': () => ({ Role: 'client', Node: '', TTLMillis: 1, UsesMax: 1 }),
  'Operator.JoinTokenList': none,
  'Operator.JoinTokenRevoke': () => ({ Name: 'none' }),
  'Operator.EnrolledNodes': none,
  'Operator.RemoveNode': () => ({ Name: 'none' }),
  'Operator.ConfirmNodes': () => ({ Codes: [], Exclusive: false }),
  'Operator.RotationStatus': () => ({ Trust: '' }),
  'Operator.Rotate': () => ({ Kind: 'gossip', After: 0, Force: false }),
  'Operator.Replicas': none,
  'Operator.Federation': none,
  'Operator.CompareReplicas': none,
  'Operator.RebuildReplica': () => ({ Server: 'none', From: '' }),
  'Operator.ReplicaStep': () => ({ Step: 'digest', Index: 1, Secret: '' }),
  'Operator.Backups': none,
  'Operator.FeatureGates': none,
  'Operator.SetFeatureGate': () => ({ Name: 'consul-ai', Enabled: false, CAS: 0 }),
  'Internal.EnabledGates': none,
  'Operator.Diagnose': () => ({ From: '', Brief: true }),
  'Callers.Confirm': () => ({ Secret: '' }),
  'Callers.List': (i) => ({
    Local: false,
    ...i.pick([
      { Of: 'service', Name: i.service() },
      { Of: 'key', Name: i.key() },
      { Of: 'accessor', Name: OTHER_ACCESSOR },
    ] as const),
  }),
  'Callers.Merge': () => ({ From: '', Secret: '', Epoch: '', Rows: [], Notes: [] }),
  'Callers.NotSeen': () => ({ Local: false, ForMs: 3_600_000, Accessors: [] }),
  'Callers.Report': (i) => ({ Node: i.node(), Uses: [], IsFirst: false, HasDropped: false }),
  'Operator.Denials': () => ({ Accessor: '', Local: false }),
  'Operator.Top': () => ({ GroupBy: ['method'], Sort: 'time', Limit: 1, Node: '', Local: false }),
  'Operator.Usage': none,

  'Txn.Apply': (i) => ({ Ops: i.some(3, () => operation(i)) }),
  'Txn.Read': (i) => ({ Ops: i.some(2, () => i.operation('get')) }),

  'PreparedQuery.Apply': (i) => {
    const Op = i.pick(['create', 'update', 'delete'] as const)
    return { Op, Query: { ...i.query(), ID: Op === 'create' ? '' : i.id('queries') } }
  },
  'PreparedQuery.Get': (i) => ({ QueryID: i.id('queries') }),
  'PreparedQuery.List': none,
  'PreparedQuery.Explain': byQueryName,
  'PreparedQuery.Execute': byQueryName,
  'PreparedQuery.ExecuteRemote': (i) => ({ Query: i.query() }),

  'Internal.AssignManualServiceVIPs': (i) => ({ Service: i.service(), ManualVIPs: ['127.0.0.7'] }),
  'Internal.EventFire': (i) => ({ Name: i.recased(i.pick(EVENTS)), Payload: null }),
  'Internal.KeyringOperation': () => ({ Operation: 'list' }) as Args<'Internal.KeyringOperation'>,
  'Internal.NodeInfo': byNode,
  'Internal.HealthHistory': (i) => i.pick([{}, { Node: i.node() }, { ServiceName: i.service() }]),
  'Internal.NodeDump': (i) => ({ Filter: i.filter('Meta.k', 'Services.Meta.k', 'Checks.Output') }),
  'Internal.ServiceDump': (i) => ({ Filter: i.filter('Service.Meta.k', 'Node.Meta.k') }),
  'Internal.CatalogOverview': none,
  'Internal.GatewayIntentions': (i) => match(i, i.gateway()),
  'Internal.ServiceTopology': (i) => ({ ServiceName: i.service(), ServiceKind: '' }),
  'Internal.GatewayServiceDump': byGateway,

  'Catalog.ServiceList': none,
  'Internal.IntentionUpstreams': (i) => ({ ServiceName: i.service() }),
  'Internal.IntentionUpstreamsDestination': (i) => ({ ServiceName: i.service() }),
  'Internal.ServiceGateways': (i) => ({ ServiceName: i.service(), ServiceKind: 'terminating-gateway' }),
  'Internal.PeeredUpstreams': none,
  'Internal.ExportedPeeredServices': none,
  'Internal.ExportedServicesForPeer': () => ({ PeerName: 'west' }),
}
