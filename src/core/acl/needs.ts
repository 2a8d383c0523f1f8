/**
 * Which rights each method asks a token for, and what becomes of whoever lacks them. Rights are named as in refusals:
 * `key:read`. Held against the methods by core/methods/authorized.test.ts, and against a running agent by
 * test/e2e/acl/endpoint-permissions.test.ts; the OpenAPI description tells them (serve/http/openapi/descriptions/needs.ts).
 * Source: Consul's agent/consul/*_endpoint.go and agent/structs/aclfilter/filter.go.
 */
import type { Method } from '../../model/rpc.ts'
import type { Resource } from './authorizer.ts'

export type Right = `${Resource}:${'read' | 'list' | 'write'}`

/** Nothing at all: anybody may ask, whatever token they show. */
export interface Needs {
  /** Without these the request is refused. Of several, those that concern what is asked for. */
  refused?: readonly Right[]
  /** What these do not cover is left out of the answer. */
  filtered?: readonly Right[]
  /** Without these the secrets of tokens are hidden in the answer. */
  secrets?: readonly Right[]
}

export const ANYBODY: Needs = {}
const needs = (...refused: Right[]): Needs => ({ refused })
const sees = (...filtered: Right[]): Needs => ({ filtered })

const INSTANCES = sees('node:read', 'service:read')
const MANAGES = needs('acl:write')
const READS_ACL = needs('acl:read')
const OPERATES = needs('operator:write')
const WATCHES = needs('operator:read')
/** Who leads requests elsewhere must be allowed to see where to. */
const WRITES_ENTRY = needs('intention:write', 'mesh:write', 'service:read', 'service:write')
/** Proxies of any service may see whose tokens they are to trust. */
const ENTRY: Right[] = ['intention:read', 'mesh:read', 'service:read', 'service:write']

export const METHOD_NEEDS: Record<Method, Needs> = {
  'ACL.BootstrapTokens': ANYBODY,
  // By its secret anybody may read a token.
  'ACL.TokenRead': { ...READS_ACL, secrets: ['acl:write'] },
  'ACL.TokenSet': MANAGES,
  'ACL.TokenClone': MANAGES,
  'ACL.TokenDelete': MANAGES,
  'ACL.TokenList': { ...READS_ACL, secrets: ['acl:write'] },
  'ACL.TokenBatchRead': { filtered: ['acl:read'], secrets: ['acl:write'] },
  'ACL.PolicyRead': READS_ACL,
  'ACL.PolicySet': MANAGES,
  'ACL.PolicyDelete': MANAGES,
  'ACL.PolicyList': READS_ACL,
  'ACL.PolicyBatchRead': sees('acl:read'),
  'ACL.RoleRead': READS_ACL,
  'ACL.RoleSet': MANAGES,
  'ACL.RoleDelete': MANAGES,
  'ACL.RoleList': READS_ACL,
  'ACL.RoleBatchRead': sees('acl:read'),
  'ACL.BindingRuleRead': READS_ACL,
  'ACL.BindingRuleSet': MANAGES,
  'ACL.BindingRuleDelete': MANAGES,
  'ACL.BindingRuleList': READS_ACL,
  'ACL.AuthMethodRead': READS_ACL,
  'ACL.AuthMethodSet': MANAGES,
  'ACL.AuthMethodDelete': MANAGES,
  'ACL.AuthMethodList': READS_ACL,
  // These tell a token of itself.
  'ACL.PolicyResolve': ANYBODY,
  'ACL.RoleResolve': ANYBODY,
  'ACL.Authorize': ANYBODY,
  'ACL.Login': ANYBODY,
  'ACL.Logout': ANYBODY,
  'ACL.OIDCAuthURL': ANYBODY,
  'ACL.OIDCCallback': ANYBODY,
  'ACL.ReplicationStatus': ANYBODY,
  'ACL.WatchChanges': ANYBODY,

  'KVS.Apply': needs('key:write'),
  'KVS.Get': needs('key:read'),
  // With acl.enable_key_list_policy also refused without key:list.
  'KVS.List': sees('key:read'),
  'KVS.ListKeys': sees('key:read'),

  'Catalog.Register': needs('node:write', 'service:write'),
  'Catalog.Deregister': needs('node:write', 'service:write'),
  'Catalog.ListDatacenters': ANYBODY,
  'Catalog.ListNodes': sees('node:read'),
  'Catalog.ListServices': sees('service:read'),
  'Catalog.ServiceNodes': INSTANCES,
  'Catalog.NodeServices': INSTANCES,
  'Catalog.NodeServiceList': INSTANCES,
  'Catalog.VirtualIPForService': needs('service:read'),
  'Catalog.GatewayServices': { ...needs('service:read'), ...sees('service:read') },

  'Health.ChecksInState': INSTANCES,
  'Health.NodeChecks': INSTANCES,
  'Health.ServiceChecks': INSTANCES,
  // Refused where the mesh or an ingress gateway is asked about.
  'Health.ServiceNodes': INSTANCES,

  'Session.Apply': needs('session:write'),
  'Session.Get': sees('session:read'),
  'Session.List': sees('session:read'),
  'Session.NodeSessions': sees('session:read'),
  'Session.Renew': needs('session:write'),

  'Status.Ping': ANYBODY,
  'Status.Leader': ANYBODY,
  'Status.Peers': ANYBODY,
  'Status.RaftStats': ANYBODY,

  'Internal.AssignManualServiceVIPs': needs('mesh:write'),
  'Internal.EventFire': needs('event:write'),
  'Internal.KeyringOperation': needs('keyring:read', 'keyring:write'),

  'ConfigEntry.Apply': WRITES_ENTRY,
  'ConfigEntry.Delete': WRITES_ENTRY,
  'ConfigEntry.Get': needs(...ENTRY),
  'ConfigEntry.List': sees(...ENTRY),
  'ConfigEntry.ListAll': sees(...ENTRY),
  'ConfigEntry.ResolveServiceConfig': needs('service:read'),

  'Intention.Apply': needs('intention:write'),
  'Intention.Get': needs('intention:read'),
  'Intention.List': sees('intention:read'),
  'Intention.Match': needs('intention:read'),
  'Intention.Check': needs('service:read'),

  'ConnectCA.Roots': ANYBODY,
  'ConnectCA.ConfigurationGet': OPERATES,
  'ConnectCA.ConfigurationSet': OPERATES,
  // By whom the certificate is for.
  'ConnectCA.Sign': needs('service:write', 'node:write', 'mesh:write', 'acl:write'),
  'ConnectCA.SignIntermediate': OPERATES,
  'AutoEncrypt.Sign': needs('node:write'),
  // By a token that the servers' configuration vouches for.
  'AutoConfig.InitialConfiguration': ANYBODY,
  'DiscoveryChain.Get': needs('service:read'),

  'Peering.List': needs('peering:read'),
  'Peering.Read': needs('peering:read'),
  'Peering.Delete': needs('peering:write'),

  'FederationState.Apply': OPERATES,
  'FederationState.Get': WATCHES,
  'FederationState.List': WATCHES,
  'FederationState.ListMeshGateways': INSTANCES,

  'Coordinate.ListDatacenters': ANYBODY,
  'Coordinate.Update': needs('node:write'),
  'Coordinate.ListNodes': sees('node:read'),
  'Coordinate.Node': needs('node:read'),

  'Operator.RaftGetConfiguration': WATCHES,
  'Operator.RaftRemovePeerByAddress': OPERATES,
  'Operator.RaftRemovePeerByID': OPERATES,
  'Operator.AutopilotGetConfiguration': WATCHES,
  'Operator.AutopilotSetConfiguration': OPERATES,
  'Operator.ServerHealth': WATCHES,
  'Operator.AutopilotState': WATCHES,
  'Operator.TransferLeader': OPERATES,
  'Operator.Usage': WATCHES,

  // Operations that lack a right are refused within the answer.
  // Over HTTP there are operations on keys, nodes, services and checks alone.
  'Txn.Apply': {
    ...needs('intention:write', 'key:write', 'node:write', 'service:write', 'session:write'),
    ...sees('key:read', 'node:read', 'service:read'),
  },
  'Txn.Read': { ...needs('key:read'), ...sees('key:read', 'node:read', 'service:read') },

  'PreparedQuery.Apply': needs('query:write'),
  'PreparedQuery.Get': { ...needs('query:read'), secrets: ['acl:write'] },
  'PreparedQuery.List': { ...sees('query:read'), secrets: ['acl:write'] },
  'PreparedQuery.Explain': { ...needs('query:read'), secrets: ['acl:write'] },
  // Where a query has a token of its own, that one's rights count.
  'PreparedQuery.Execute': INSTANCES,
  'PreparedQuery.ExecuteRemote': INSTANCES,

  'Internal.NodeInfo': INSTANCES,
  'Internal.NodeDump': INSTANCES,
  'Internal.ServiceDump': INSTANCES,
  'Internal.CatalogOverview': WATCHES,
  'Internal.GatewayIntentions': { ...needs('service:read'), ...sees('intention:read') },
  'Internal.ServiceTopology': { ...needs('service:read'), ...INSTANCES },
  'Internal.GatewayServiceDump': { ...needs('service:read'), ...INSTANCES },
}
