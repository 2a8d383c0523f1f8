/**
 * The permissions that each RPC method requires, and the effect of lacking them. Permissions are written as in error
 * messages: `key:read`. core/methods/authorized.test.ts checks the table against the methods, and
 * test/e2e/acl/endpoint-permissions.test.ts against a running agent. The OpenAPI description publishes it. Source:
 * Consul's agent/consul/*_endpoint.go and agent/structs/aclfilter/filter.go.
 */
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import type { Method } from '../../model/rpc.ts'
import type { Authorizer, Resource } from './authorizer.ts'

export type Permission = `${Resource}:${'read' | 'list' | 'write'}`

/** An empty object means that no permission is required. */
export interface RequiredPermissions {
  /** The request is denied without these. If there are several, only those relevant to the request are checked. */
  refused?: readonly Permission[]
  filtered?: readonly Permission[]
  /** Without these, token secrets are redacted in the response. */
  secrets?: readonly Permission[]
}

export const NO_PERMISSIONS: RequiredPermissions = {}
const requires = (...refused: Permission[]): RequiredPermissions => ({ refused })
const filters = (...filtered: Permission[]): RequiredPermissions => ({ filtered })

const INSTANCES = filters('node:read', 'service:read')
const ACL_WRITE = requires('acl:write')
const ACL_READ = requires('acl:read')
/** A `role` rule stands in for the `acl` rule, for that role and its tokens (core/methods/acl/token-reach.ts). */
const TOKEN_WRITE = requires('acl:write', 'role:write')
const DELEGATED_READ = requires('acl:read', 'role:read')
const OPERATOR_WRITE = requires('operator:write')
const OPERATOR_READ = requires('operator:read')
/** Redirecting traffic requires read access to the target service. */
const ENTRY_WRITE = requires('intention:write', 'mesh:write', 'service:read', 'service:write')
/** A proxy of any service (`service:write`) may read the JWT providers that it must trust. */
const ENTRY_READ: Permission[] = ['intention:read', 'mesh:read', 'service:read', 'service:write']

export const METHOD_PERMISSIONS: Record<Method, RequiredPermissions> = {
  'ACL.BootstrapTokens': NO_PERMISSIONS,
  // Reading a token by its secret requires no permission.
  'ACL.TokenRead': { ...DELEGATED_READ, secrets: ['acl:write'] },
  'ACL.TokenSet': TOKEN_WRITE,
  'ACL.TokenClone': ACL_WRITE,
  'ACL.TokenRotate': TOKEN_WRITE,
  'ACL.TokenDelete': TOKEN_WRITE,
  'ACL.TokenList': { ...DELEGATED_READ, secrets: ['acl:write'] },
  'ACL.TokenBatchRead': { filtered: ['acl:read'], secrets: ['acl:write'] },
  'ACL.PolicyRead': ACL_READ,
  'ACL.PolicySet': ACL_WRITE,
  'ACL.PolicyDelete': ACL_WRITE,
  'ACL.PolicyList': ACL_READ,
  'ACL.PolicyBatchRead': filters('acl:read'),
  'ACL.RoleRead': DELEGATED_READ,
  'ACL.RoleSet': ACL_WRITE,
  'ACL.RoleDelete': ACL_WRITE,
  'ACL.RoleList': DELEGATED_READ,
  'ACL.RoleBatchRead': filters('acl:read'),
  'ACL.BindingRuleRead': ACL_READ,
  'ACL.BindingRuleSet': ACL_WRITE,
  'ACL.BindingRuleDelete': ACL_WRITE,
  'ACL.BindingRuleList': ACL_READ,
  'ACL.AuthMethodRead': ACL_READ,
  'ACL.AuthMethodSet': ACL_WRITE,
  'ACL.AuthMethodDelete': ACL_WRITE,
  'ACL.AuthMethodList': ACL_READ,
  'ACL.CheckAndSet': TOKEN_WRITE,
  // These only return information about the request's own token.
  'ACL.PolicyResolve': NO_PERMISSIONS,
  'ACL.RoleResolve': NO_PERMISSIONS,
  'ACL.Authorize': NO_PERMISSIONS,
  'ACL.Login': NO_PERMISSIONS,
  'ACL.Logout': NO_PERMISSIONS,
  'ACL.OIDCAuthMethods': NO_PERMISSIONS,
  'ACL.OIDCAuthURL': NO_PERMISSIONS,
  'ACL.OIDCCallback': NO_PERMISSIONS,
  'ACL.ReplicationStatus': NO_PERMISSIONS,
  'ACL.WatchChanges': NO_PERMISSIONS,

  'Sites.Declarations': ACL_WRITE,

  'KVS.Apply': requires('key:write'),
  'KVS.Get': requires('key:read'),
  // With acl.enable_key_list_policy, also denied without key:list.
  'KVS.List': filters('key:read'),
  'KVS.ListKeys': filters('key:read'),
  'KVS.History': requires('key:read'),
  'KVS.Deleted': filters('key:read'),
  'KVS.GetAt': { ...requires('key:read'), ...filters('key:read') },
  'KVS.Changes': { ...requires('key:read'), ...filters('key:read') },
  'KVS.Restore': requires('key:write'),
  'KVS.Purge': requires('key:write'),
  'KVS.RetentionList': OPERATOR_READ,
  'KVS.RetentionApply': OPERATOR_WRITE,
  'KVReplication.Apply': requires('operator:write', 'key:read'),
  'KVReplication.List': filters('key:read', 'operator:read'),
  // It needs the secret of the declaration.
  'KVReplication.Pull': NO_PERMISSIONS,
  'KVS.Page': filters('key:read'),
  'KVS.Count': filters('key:read'),

  'Catalog.Register': requires('node:write', 'service:write'),
  'Catalog.Deregister': requires('node:write', 'service:write'),
  'Catalog.UpdateCheck': requires('node:write'),
  'Catalog.ListDatacenters': NO_PERMISSIONS,
  'Catalog.ListNodes': filters('node:read'),
  'Catalog.ListServices': filters('service:read'),
  'Catalog.ServiceNodes': INSTANCES,
  'Catalog.NodeServices': INSTANCES,
  'Catalog.NodeServiceList': INSTANCES,
  'Catalog.VirtualIPForService': requires('service:read'),
  'Catalog.GatewayServices': { ...requires('service:read'), ...filters('service:read') },

  'Agentless.Renew': requires('node:write', 'service:write'),
  'Agentless.Extend': requires('node:write', 'service:write'),
  // Each of its renewals has a token, and is served only if that has the permissions of `Agentless.Extend`.
  'Agentless.ExtendAll': NO_PERMISSIONS,
  'Agentless.Poll': requires('node:write', 'service:write'),
  'Agentless.Monitors': INSTANCES,
  'Agentless.Status': OPERATOR_READ,

  'Health.ChecksInState': INSTANCES,
  'Health.NodeChecks': INSTANCES,
  'Health.ServiceChecks': INSTANCES,
  // Connect and ingress queries are denied instead of filtered.
  'Health.ServiceNodes': INSTANCES,

  'Agentless.RegisterService': requires('service:write'),
  'Agentless.RegisterCheck': requires('service:write'),
  'Agentless.Deregister': requires('service:write'),
  'Agentless.Maintenance': requires('service:write'),
  'Agentless.Instances': { ...requires('service:read'), ...filters('service:read') },

  // Its reply names only the nodes and services that the token may read.
  'Drain.Start': { ...requires('node:write', 'service:write'), ...filters('node:read') },
  'Drain.Stop': requires('node:write', 'service:write'),
  'Drain.List': filters('node:read', 'service:read', 'operator:read', 'acl:read'),

  'Failover.Set': requires('service:write'),
  'Failover.Delete': requires('service:write'),
  'Failover.List': filters('service:read'),
  // Each service needs the secret of its declaration.
  'Failover.Updates': NO_PERMISSIONS,

  'History.List': filters('node:read', 'service:read', 'operator:read', 'acl:read'),
  'History.Notify': requires('operator:write'),
  'History.Status': OPERATOR_READ,

  'Session.Apply': requires('session:write'),
  'Session.Get': filters('session:read'),
  'Session.List': filters('session:read'),
  'Session.NodeSessions': filters('session:read'),
  'Session.Renew': requires('session:write'),

  'Status.Ping': NO_PERMISSIONS,
  'Status.Leader': NO_PERMISSIONS,
  'Status.Peers': NO_PERMISSIONS,
  'Status.RaftStats': NO_PERMISSIONS,

  'Internal.AssignManualServiceVIPs': requires('mesh:write'),
  'Internal.EventFire': requires('event:write'),
  'Internal.KeyringOperation': requires('keyring:read', 'keyring:write'),

  'ConfigEntry.Apply': ENTRY_WRITE,
  'ConfigEntry.Delete': ENTRY_WRITE,
  'ConfigEntry.Get': requires(...ENTRY_READ),
  'ConfigEntry.List': filters(...ENTRY_READ),
  'ConfigEntry.ListAll': filters(...ENTRY_READ),
  'ConfigEntry.ResolveServiceConfig': requires('service:read'),

  'Intention.Apply': requires('intention:write'),
  'Intention.Get': requires('intention:read'),
  'Intention.List': filters('intention:read'),
  'Intention.Match': requires('intention:read'),
  'Intention.Check': requires('service:read'),

  'ConnectCA.Roots': NO_PERMISSIONS,
  'ConnectCA.ConfigurationGet': OPERATOR_WRITE,
  'ConnectCA.ConfigurationSet': OPERATOR_WRITE,
  // Depends on the identity in the CSR.
  'ConnectCA.Sign': requires('service:write', 'node:write', 'mesh:write', 'acl:write'),
  'ConnectCA.SignIntermediate': OPERATOR_WRITE,
  'AutoEncrypt.Sign': requires('node:write'),
  // Authorized by a JWT that the servers' configuration trusts.
  'AutoConfig.InitialConfiguration': NO_PERMISSIONS,
  'DiscoveryChain.Get': requires('service:read'),

  'ConfigEntry.ResolveExports': requires('mesh:read'),
  'Internal.ListImports': requires('mesh:read'),
  'Peering.List': requires('peering:read'),
  'Peering.Read': requires('peering:read'),
  'Peering.TrustBundleRead': requires('service:write'),
  'Peering.TrustBundleListByService': requires('service:write'),
  'Peering.GenerateToken': requires('peering:write'),
  'Peering.Establish': requires('peering:write'),
  // Authorized by the secret of a peering token.
  'Peering.ExchangeSecret': NO_PERMISSIONS,
  'Peering.Write': requires('peering:write'),
  'Peering.Delete': requires('peering:write'),

  'FederationState.Apply': OPERATOR_WRITE,
  'FederationState.Get': OPERATOR_READ,
  'FederationState.List': OPERATOR_READ,
  'FederationState.ListMeshGateways': INSTANCES,

  'Coordinate.ListDatacenters': NO_PERMISSIONS,
  'Coordinate.Update': requires('node:write'),
  'Coordinate.ListNodes': filters('node:read'),
  'Coordinate.Node': requires('node:read'),

  'Operator.RaftGetConfiguration': OPERATOR_READ,
  'Operator.RaftRemovePeerByAddress': OPERATOR_WRITE,
  'Operator.RaftRemovePeerByID': OPERATOR_WRITE,
  'Operator.AutopilotGetConfiguration': OPERATOR_READ,
  'Operator.AutopilotSetConfiguration': OPERATOR_WRITE,
  'Operator.ServerHealth': OPERATOR_READ,
  'Operator.AutopilotState': OPERATOR_READ,
  // Only servers make these two, and prove that with a secret of their own.
  'Callers.Confirm': NO_PERMISSIONS,
  'Callers.Merge': NO_PERMISSIONS,
  'Callers.List': requires('acl:read', 'key:write', 'service:write'),
  'Callers.NotSeen': ACL_READ,
  'Callers.Report': requires('node:write'),
  'Operator.Denials': requires('agent:read'),
  'Operator.Federation': OPERATOR_READ,
  'Operator.Diagnose': requires('agent:read'),
  'Operator.DismissServer': OPERATOR_WRITE,
  'Operator.Top': OPERATOR_READ,
  'Operator.RaftEntryStep': OPERATOR_WRITE,
  'Operator.RaftSkipEntry': OPERATOR_WRITE,
  'Operator.Replicas': OPERATOR_READ,
  'Operator.CompareReplicas': OPERATOR_WRITE,
  'Operator.RebuildReplica': requires('acl:write', 'operator:write'),
  // No token is enough: only the leader can call it (agent/server/replicas/steps.ts).
  'Operator.ReplicaStep': NO_PERMISSIONS,
  // A join token or a node's credential authorizes these, instead of an ACL token.
  'Enrollment.Describe': NO_PERMISSIONS,
  'Enrollment.Join': NO_PERMISSIONS,
  'Enrollment.Refresh': NO_PERMISSIONS,
  // For a server, this and RemoveNode also require operator:write.
  'Operator.JoinTokenCreate': requires('acl:write'),
  'Operator.JoinTokenList': requires('acl:read'),
  'Operator.JoinTokenRevoke': requires('acl:write'),
  'Operator.EnrolledNodes': OPERATOR_READ,
  'Operator.RemoveNode': requires('acl:write'),
  'Operator.Rotate': requires('keyring:write', 'operator:write'),
  'Operator.RotationStatus': requires('keyring:write', 'operator:write'),
  'Operator.ConfirmNodes': requires('acl:write', 'operator:write'),
  'Operator.TransferLeader': OPERATOR_WRITE,
  'Operator.Backups': OPERATOR_READ,
  'Operator.FeatureGates': OPERATOR_READ,
  'Operator.SetFeatureGate': OPERATOR_WRITE,
  'Internal.EnabledGates': NO_PERMISSIONS,
  'Operator.Usage': OPERATOR_READ,

  // Denied operations are reported as errors in the response. The HTTP API only offers operations on keys, nodes,
  // services and checks.
  'Txn.Apply': {
    ...requires('intention:write', 'key:write', 'node:write', 'service:write', 'session:write'),
    ...filters('key:read', 'node:read', 'service:read'),
  },
  'Txn.Read': { ...requires('key:read'), ...filters('key:read', 'node:read', 'service:read') },

  'PreparedQuery.Apply': requires('query:write'),
  'PreparedQuery.Get': { ...requires('query:read'), secrets: ['acl:write'] },
  'PreparedQuery.List': { ...filters('query:read'), secrets: ['acl:write'] },
  'PreparedQuery.Explain': { ...requires('query:read'), secrets: ['acl:write'] },
  // If the query has its own token, that token's permissions apply.
  'PreparedQuery.Execute': INSTANCES,
  'PreparedQuery.ExecuteRemote': INSTANCES,

  'Internal.NodeInfo': INSTANCES,
  'Internal.NodeDump': INSTANCES,
  'Internal.ServiceDump': INSTANCES,
  'Internal.HealthHistory': INSTANCES,
  'Internal.CatalogOverview': OPERATOR_READ,
  'Internal.GatewayIntentions': { ...requires('service:read'), ...filters('intention:read') },
  'Internal.ServiceTopology': { ...requires('service:read'), ...INSTANCES },
  'Internal.GatewayServiceDump': { ...requires('service:read'), ...INSTANCES },

  'Catalog.ServiceList': filters('service:read'),
  'Internal.IntentionUpstreams': filters('service:read'),
  'Internal.IntentionUpstreamsDestination': filters('service:read'),
  'Internal.ServiceGateways': { ...requires('service:read'), ...INSTANCES },
  'Internal.PeeredUpstreams': requires('service:write'),
  'Internal.ExportedPeeredServices': filters('service:read'),
  'Internal.ExportedServicesForPeer': filters('service:read', 'mesh:write'),
}

/** The resources that the method may require permission to write. */
export function writtenResources(method: Method): Resource[] {
  const required = METHOD_PERMISSIONS[method].refused ?? []
  return required.flatMap((each) => (each.endsWith(':write') ? [each.split(':')[0] as Resource] : []))
}

/** Whether some write by this method could succeed with these permissions. */
export function maySucceed(method: Method, authorizer: Authorizer): boolean {
  return method === 'ACL.Logout' ? authorizer.accessor !== ANONYMOUS_TOKEN_ID : mayWrite(method, authorizer)
}

/** Whether the token may write any name of one of the method's resources. */
export function mayWrite(method: Method, authorizer: Authorizer): boolean {
  return writtenResources(method).some((resource) => authorizer.allowed(resource, 'write-any', ''))
}

export function mayRegister(authorizer: Authorizer): boolean {
  return authorizer.allowed('node', 'write-any', '') || authorizer.allowed('service', 'write-any', '')
}
