/**
 * Which rights each endpoint asks a token for: those of the methods that it calls (core/acl/needs.ts), and those of the agent
 * itself. Held against a running agent by test/e2e/acl/endpoint-permissions.test.ts. Source: Consul's agent/*_endpoint.go and agent/acl.go.
 */
import { ANYBODY, METHOD_NEEDS, type Needs, type Right } from '../../../../core/acl/needs.ts'
import type { Method } from '../../../../model/rpc.ts'

/** Methods, for what they need together; or what the endpoint needs itself. */
type Row = readonly Method[] | Needs

const needs = (...refused: Right[]): Needs => ({ refused })
const sees = (...filtered: Right[]): Needs => ({ filtered })

const AGENT_READ = needs('agent:read')
const AGENT_WRITE = needs('agent:write')
/** A check counts with its service, or else with its node. */
const OWN_CHECK = needs('node:write', 'service:write')
const OWN_SERVICE = needs('service:write')
const LISTED = sees('node:read', 'service:read')
const PEERS_WRITE = needs('peering:write')
const PROFILE = { GET: needs('operator:read') }

/** By pattern, with what follows a name in it, and method. */
const ROWS: Readonly<Record<string, Readonly<Record<string, Row>>>> = {
  '/v1/acl/bootstrap': { PUT: ['ACL.BootstrapTokens'] },
  '/v1/acl/login': { POST: ['ACL.Login'] },
  '/v1/acl/logout': { POST: ['ACL.Logout'] },
  '/v1/acl/oidc/auth-url': { POST: ['ACL.OIDCAuthURL'] },
  '/v1/acl/oidc/callback': { POST: ['ACL.OIDCCallback'] },
  '/v1/acl/replication': { GET: ['ACL.ReplicationStatus'] },
  '/v1/acl/policies': { GET: ['ACL.PolicyList'] },
  '/v1/acl/policy': { PUT: ['ACL.PolicySet'] },
  '/v1/acl/policy/': { GET: ['ACL.PolicyRead'], PUT: ['ACL.PolicySet'], DELETE: ['ACL.PolicyDelete'] },
  '/v1/acl/policy/name/': { GET: ['ACL.PolicyRead'] },
  '/v1/acl/roles': { GET: ['ACL.RoleList'] },
  '/v1/acl/role': { PUT: ['ACL.RoleSet'] },
  '/v1/acl/role/': { GET: ['ACL.RoleRead'], PUT: ['ACL.RoleSet'], DELETE: ['ACL.RoleDelete'] },
  '/v1/acl/role/name/': { GET: ['ACL.RoleRead'] },
  '/v1/acl/binding-rules': { GET: ['ACL.BindingRuleList'] },
  '/v1/acl/binding-rule': { PUT: ['ACL.BindingRuleSet'] },
  '/v1/acl/binding-rule/': {
    GET: ['ACL.BindingRuleRead'],
    PUT: ['ACL.BindingRuleSet'],
    DELETE: ['ACL.BindingRuleDelete'],
  },
  '/v1/acl/auth-methods': { GET: ['ACL.AuthMethodList'] },
  '/v1/acl/auth-method': { PUT: ['ACL.AuthMethodSet'] },
  '/v1/acl/auth-method/': {
    GET: ['ACL.AuthMethodRead'],
    PUT: ['ACL.AuthMethodSet'],
    DELETE: ['ACL.AuthMethodDelete'],
  },
  '/v1/acl/tokens': { GET: ['ACL.TokenList'] },
  '/v1/acl/token': { PUT: ['ACL.TokenSet'] },
  // By its secret, which whoever asks has shown.
  '/v1/acl/token/self': { GET: ANYBODY },
  '/v1/acl/token/': { GET: ['ACL.TokenRead'], PUT: ['ACL.TokenSet'], DELETE: ['ACL.TokenDelete'] },

  '/v1/agent/token/': { PUT: AGENT_WRITE },
  '/v1/agent/self': { GET: AGENT_READ },
  '/v1/agent/host': { GET: needs('operator:read') },
  '/v1/agent/maintenance': { PUT: needs('node:write') },
  '/v1/agent/reload': { PUT: AGENT_WRITE },
  '/v1/agent/monitor': { GET: AGENT_READ },
  '/v1/agent/metrics': { GET: AGENT_READ },
  '/v1/agent/metrics/stream': { GET: AGENT_READ },
  '/v1/agent/services': { GET: sees('service:read') },
  '/v1/agent/service/': { GET: needs('service:read') },
  '/v1/agent/checks': { GET: LISTED },
  '/v1/agent/members': { GET: sees('node:read') },
  '/v1/agent/join/': { PUT: AGENT_WRITE },
  '/v1/agent/leave': { PUT: AGENT_WRITE },
  '/v1/agent/force-leave/': { PUT: needs('operator:write') },
  '/v1/agent/health/service/id/': { GET: needs('service:read') },
  '/v1/agent/health/service/name/': { GET: needs('service:read') },
  '/v1/agent/check/register': { PUT: OWN_CHECK },
  '/v1/agent/check/deregister/': { PUT: OWN_CHECK },
  '/v1/agent/check/pass/': { PUT: OWN_CHECK },
  '/v1/agent/check/warn/': { PUT: OWN_CHECK },
  '/v1/agent/check/fail/': { PUT: OWN_CHECK },
  '/v1/agent/check/update/': { PUT: OWN_CHECK },
  '/v1/agent/connect/ca/roots': { GET: ['ConnectCA.Roots'] },
  '/v1/agent/connect/ca/leaf/': { GET: needs('service:write') },
  '/v1/agent/connect/authorize': { POST: needs('service:write') },
  '/v1/agent/service/register': { PUT: OWN_SERVICE },
  '/v1/agent/service/deregister/': { PUT: OWN_SERVICE },
  '/v1/agent/service/maintenance/': { PUT: OWN_SERVICE },

  '/v1/catalog/register': { PUT: ['Catalog.Register'] },
  '/v1/catalog/deregister': { PUT: ['Catalog.Deregister'] },
  '/v1/catalog/nodes': { GET: ['Catalog.ListNodes'] },
  '/v1/catalog/services': { GET: ['Catalog.ListServices'] },
  '/v1/catalog/service/': { GET: ['Catalog.ServiceNodes'] },
  '/v1/catalog/connect/': { GET: ['Catalog.ServiceNodes'] },
  '/v1/catalog/node/': { GET: ['Catalog.NodeServices'] },
  '/v1/catalog/node-services/': { GET: ['Catalog.NodeServiceList'] },
  '/v1/catalog/gateway-services/': { GET: ['Catalog.GatewayServices'] },
  '/v1/health/node/': { GET: ['Health.NodeChecks'] },
  '/v1/health/checks/': { GET: ['Health.ServiceChecks'] },
  '/v1/health/state/': { GET: ['Health.ChecksInState'] },
  '/v1/health/service/': { GET: ['Health.ServiceNodes'] },
  '/v1/health/connect/': { GET: { ...needs('service:read'), ...LISTED } },
  '/v1/health/ingress/': { GET: { ...needs('service:read'), ...LISTED } },

  '/v1/config': { PUT: ['ConfigEntry.Apply'] },
  '/v1/config/': { GET: ['ConfigEntry.List'] },
  '/v1/config//{name}': { GET: ['ConfigEntry.Get'], DELETE: ['ConfigEntry.Delete'] },
  '/v1/discovery-chain/': { GET: ['DiscoveryChain.Get'], POST: ['DiscoveryChain.Get'] },
  '/v1/connect/ca/configuration': { GET: ['ConnectCA.ConfigurationGet'], PUT: needs('operator:write') },
  '/v1/connect/ca/roots': { GET: ['ConnectCA.Roots'] },
  '/v1/connect/intentions': { GET: ['Intention.List'], POST: ['Intention.Apply'] },
  '/v1/connect/intentions/': { GET: ['Intention.Get'], PUT: ['Intention.Apply'], DELETE: ['Intention.Apply'] },
  '/v1/connect/intentions/exact': { GET: ['Intention.Get'], PUT: ['Intention.Apply'], DELETE: ['Intention.Apply'] },
  '/v1/connect/intentions/match': { GET: ['Intention.Match'] },
  '/v1/connect/intentions/check': { GET: ['Intention.Check'] },

  '/v1/coordinate/nodes': { GET: ['Coordinate.ListNodes'] },
  '/v1/coordinate/node/': { GET: ['Coordinate.Node'] },
  '/v1/coordinate/update': { PUT: ['Coordinate.Update'] },
  '/v1/event/fire/': { PUT: ['Internal.EventFire'] },
  '/v1/event/list': { GET: sees('event:read') },

  '/v1/internal/federation-states': { GET: ['FederationState.List'] },
  '/v1/internal/federation-states/mesh-gateways': { GET: ['FederationState.ListMeshGateways'] },
  '/v1/internal/federation-state/': { GET: ['FederationState.Get'] },
  '/v1/internal/service-virtual-ip': { PUT: ['Internal.AssignManualServiceVIPs'] },
  '/v1/internal/ui/nodes': { GET: ['Internal.NodeDump'] },
  '/v1/internal/ui/node/': { GET: ['Internal.NodeInfo'] },
  '/v1/internal/ui/services': { GET: ['Internal.ServiceDump'] },
  '/v1/internal/ui/gateway-services-nodes/': { GET: ['Internal.GatewayServiceDump'] },
  '/v1/internal/ui/catalog-overview': { GET: ['Internal.CatalogOverview'] },
  '/v1/internal/ui/gateway-intentions/': { GET: ['Internal.GatewayIntentions'] },
  '/v1/internal/ui/service-topology/': { GET: ['Internal.ServiceTopology'] },
  '/v1/internal/ui/metrics-proxy/': { GET: needs('node:read', 'service:read') },

  '/v1/kv/': { GET: ['KVS.Get', 'KVS.List', 'KVS.ListKeys'], PUT: ['KVS.Apply'], DELETE: ['KVS.Apply'] },
  '/v1/txn': {
    PUT: {
      ...needs('key:read', 'key:write', 'node:write', 'service:write'),
      ...sees('key:read', 'node:read', 'service:read'),
    },
  },
  '/v1/query': { GET: ['PreparedQuery.List'], POST: ['PreparedQuery.Apply'] },
  '/v1/query/': { GET: ['PreparedQuery.Get'], PUT: ['PreparedQuery.Apply'], DELETE: ['PreparedQuery.Apply'] },
  '/v1/query//execute': { GET: ['PreparedQuery.Execute'] },
  '/v1/query//explain': { GET: ['PreparedQuery.Explain'] },
  '/v1/session/create': { PUT: ['Session.Apply'] },
  '/v1/session/destroy/': { PUT: ['Session.Apply'] },
  '/v1/session/renew/': { PUT: ['Session.Renew'] },
  '/v1/session/info/': { GET: ['Session.Get'] },
  '/v1/session/node/': { GET: ['Session.NodeSessions'] },
  '/v1/session/list': { GET: ['Session.List'] },
  // The state has the secrets of all tokens in it.
  '/v1/snapshot': { GET: needs('acl:write'), PUT: needs('acl:write') },

  '/v1/operator/raft/configuration': { GET: ['Operator.RaftGetConfiguration'] },
  '/v1/operator/raft/peer': { DELETE: ['Operator.RaftRemovePeerByID'] },
  '/v1/operator/raft/transfer-leader': { POST: ['Operator.TransferLeader'] },
  '/v1/operator/keyring': {
    GET: needs('keyring:read'),
    ...Object.fromEntries(['POST', 'PUT', 'DELETE'].map((method) => [method, needs('keyring:write')])),
  },
  '/v1/operator/autopilot/configuration': {
    GET: ['Operator.AutopilotGetConfiguration'],
    PUT: ['Operator.AutopilotSetConfiguration'],
  },
  '/v1/operator/autopilot/health': { GET: ['Operator.ServerHealth'] },
  '/v1/operator/autopilot/state': { GET: ['Operator.AutopilotState'] },
  '/v1/operator/usage': { GET: ['Operator.Usage'] },
  '/v1/peerings': { GET: needs('peering:read') },
  '/v1/peering/token': { POST: PEERS_WRITE },
  '/v1/peering/establish': { POST: PEERS_WRITE },
  '/v1/peering/': { GET: needs('peering:read'), DELETE: PEERS_WRITE },

  '/debug/pprof/': PROFILE,
  '/debug/pprof/cmdline': PROFILE,
  '/debug/pprof/profile': PROFILE,
  '/debug/pprof/symbol': { POST: needs('operator:read') },
  '/debug/pprof/trace': PROFILE,
}

/** What is not in the table needs nothing: it tells nothing that is protected, or is not built. */
export function needsOf(method: string, pattern: string): Needs {
  const row = ROWS[pattern]?.[method] ?? ANYBODY
  if (!isMethods(row)) return row
  const all = (kind: keyof Needs) => [...new Set(row.flatMap((each) => METHOD_NEEDS[each][kind] ?? []))]
  return Object.fromEntries(
    (['refused', 'filtered', 'secrets'] as const).flatMap((kind) =>
      all(kind).length === 0 ? [] : [[kind, all(kind)]],
    ),
  )
}

function isMethods(row: Row): row is readonly Method[] {
  return Array.isArray(row)
}

/** In a sentence or two; undefined where nothing is needed. */
export function needsText({ refused, filtered, secrets }: Needs): string | undefined {
  const named = (rights: readonly Right[]) => rights.map((right) => `\`${right}\``).join(', ')
  const parts = [
    ...(refused === undefined ? [] : [`Needs ${named(refused)}, as far as it concerns what is asked for.`]),
    ...(filtered === undefined
      ? []
      : [`Leaves out what ${named(filtered)} ${filtered.length > 1 ? 'do' : 'does'} not cover.`]),
    ...(secrets === undefined ? [] : [`Hides the secrets of tokens without ${named(secrets)}.`]),
  ]
  return parts.length === 0 ? undefined : parts.join(' ')
}
