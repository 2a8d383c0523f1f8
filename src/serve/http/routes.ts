/** Every route of Consul with its methods (agent/http_register.go), and a few of its own. */
import * as acl from './endpoints/acl/acl.ts'
import * as logins from './endpoints/acl/login.ts'
import {
  checkDeregister,
  checkFail,
  checkPass,
  checkRegister,
  checks,
  checkUpdate,
  checkWarn,
  forceLeave,
  hostInfo,
  join,
  leave,
  localServices,
  members,
  self,
  serviceDeregister,
  serviceRegister,
  version,
} from './endpoints/agent/agent.ts'
import { fireEvent, listEvents } from './endpoints/agent/event.ts'
import { followMany } from './endpoints/agent/follow-many.ts'
import { serviceHealthById, serviceHealthByName } from './endpoints/agent/health.ts'
import { nodeMaintenance, reload, serviceMaintenance } from './endpoints/agent/maintenance.ts'
import { metrics, metricsStream } from './endpoints/agent/metrics.ts'
import { monitor } from './endpoints/agent/monitor.ts'
import { openApiEndpoint } from './endpoints/agent/openapi.ts'
import { profiler } from './endpoints/agent/profiler.ts'
import { localService } from './endpoints/agent/service.ts'
import {
  connectNodes,
  datacenters,
  deregister,
  gatewayServices,
  nodeServiceList,
  nodeServices,
  nodes,
  register,
  serviceNodes,
  services,
} from './endpoints/catalog/catalog.ts'
import {
  coordinateDatacenters,
  coordinateNode,
  coordinateNodes,
  coordinateUpdate,
} from './endpoints/catalog/coordinate.ts'
import {
  checksInState,
  connectHealth,
  ingressHealth,
  nodeChecks,
  serviceChecks,
  serviceHealth,
} from './endpoints/catalog/health.ts'
import { queries, query } from './endpoints/catalog/query.ts'
import { kv } from './endpoints/kv/kv.ts'
import {
  createSession,
  destroySession,
  listSessions,
  nodeSessions,
  renewSession,
  sessionInfo,
} from './endpoints/kv/session.ts'
import { txn } from './endpoints/kv/txn.ts'
import { applyConfig, config, discoveryChain } from './endpoints/mesh/config.ts'
import { agentRoots, configuration, roots } from './endpoints/mesh/connect-ca.ts'
import { federationMeshGateways, federationState, federationStates } from './endpoints/mesh/federation-state.ts'
import {
  checkIntention,
  exactIntention,
  intentionEndpoint,
  intentionsEndpoint,
  matchIntentions,
} from './endpoints/mesh/intention.ts'
import { authorize, leaf } from './endpoints/mesh/mesh-agent.ts'
import { establish, generateToken, peering, peerings } from './endpoints/mesh/peering.ts'
import { assignVirtualIps } from './endpoints/mesh/virtual-ip.ts'
import { autopilotConfiguration, autopilotState, serverHealth } from './endpoints/operator/autopilot.ts'
import { keyring } from './endpoints/operator/keyring.ts'
import { raftConfiguration, raftPeer, transferLeader, usage } from './endpoints/operator/operator.ts'
import { snapshot } from './endpoints/operator/snapshot.ts'
import { leader, peers } from './endpoints/operator/status.ts'
import { uiCatalogOverview, uiExportedServices, uiGatewayIntentions } from './endpoints/ui/mesh.ts'
import { uiMetricsProxy } from './endpoints/ui/metrics.ts'
import { uiServiceTopology } from './endpoints/ui/topology.ts'
import { uiGatewayServices, uiNode, uiNodes, uiServices } from './endpoints/ui/ui.ts'
import { counted } from './framework/counted.ts'
import type { Endpoint } from './framework/exchange.ts'
import type { Route } from './framework/router.ts'

const GET = ['GET']
const PUT = ['PUT']
const POST = ['POST']

function route(pattern: string, methods: readonly string[], endpoint: Endpoint): Route {
  return { pattern, methods, endpoint }
}

export const ROUTES: readonly Route[] = [
  route('/v1/acl/bootstrap', PUT, acl.bootstrap),
  route('/v1/acl/create', PUT, acl.legacy),
  route('/v1/acl/update', PUT, acl.legacy),
  route('/v1/acl/destroy/', PUT, acl.legacy),
  route('/v1/acl/info/', GET, acl.legacy),
  route('/v1/acl/clone/', PUT, acl.legacy),
  route('/v1/acl/list', GET, acl.legacy),
  route('/v1/acl/login', POST, logins.login),
  route('/v1/acl/logout', POST, logins.logout),
  route('/v1/acl/oidc/auth-url', POST, logins.beginOidc),
  route('/v1/acl/oidc/callback', POST, logins.finishOidc),
  route('/v1/acl/replication', GET, acl.replication),
  route('/v1/acl/explain', GET, acl.explained),
  route('/v1/acl/policies', GET, acl.policies),
  route('/v1/acl/policy', PUT, acl.createPolicy),
  route('/v1/acl/policy/', ['GET', 'PUT', 'DELETE'], acl.policyById),
  route('/v1/acl/policy/name/', GET, acl.policyByName),
  route('/v1/acl/roles', GET, acl.roles),
  route('/v1/acl/role', PUT, acl.createRole),
  route('/v1/acl/role/name/', GET, acl.roleByName),
  route('/v1/acl/role/', ['GET', 'PUT', 'DELETE'], acl.roleById),
  route('/v1/acl/binding-rules', GET, acl.bindingRules),
  route('/v1/acl/binding-rule', PUT, acl.createBindingRule),
  route('/v1/acl/binding-rule/', ['GET', 'PUT', 'DELETE'], acl.bindingRuleById),
  route('/v1/acl/auth-methods', GET, acl.authMethods),
  route('/v1/acl/auth-method', PUT, acl.createAuthMethod),
  route('/v1/acl/auth-method/', ['GET', 'PUT', 'DELETE'], acl.authMethodByName),
  route('/v1/acl/rules/translate', POST, acl.legacy),
  route('/v1/acl/rules/translate/', GET, acl.legacy),
  route('/v1/acl/tokens', GET, acl.tokens),
  route('/v1/acl/token', PUT, acl.createToken),
  route('/v1/acl/token/self', GET, acl.ownToken),
  route('/v1/acl/token/', ['GET', 'PUT', 'DELETE'], acl.tokenById),
  route('/v1/agent/token/', PUT, acl.setAgentToken),
  route('/v1/agent/self', GET, self),
  route('/v1/agent/host', GET, hostInfo),
  route('/v1/agent/maintenance', PUT, nodeMaintenance),
  route('/v1/agent/reload', PUT, reload),
  route('/v1/agent/monitor', GET, monitor),
  route('/v1/agent/metrics', GET, metrics),
  route('/v1/agent/metrics/stream', GET, metricsStream),
  route('/v1/agent/version', GET, version),
  route('/v1/agent/services', GET, localServices),
  route('/v1/agent/service/', GET, localService),
  route('/v1/agent/checks', GET, checks),
  route('/v1/agent/members', GET, members),
  route('/v1/agent/join/', PUT, join),
  route('/v1/agent/leave', PUT, leave),
  route('/v1/agent/force-leave/', PUT, forceLeave),
  route('/v1/agent/health/service/id/', GET, serviceHealthById),
  route('/v1/agent/health/service/name/', GET, serviceHealthByName),
  route('/v1/agent/check/register', PUT, checkRegister),
  route('/v1/agent/check/deregister/', PUT, checkDeregister),
  route('/v1/agent/check/pass/', PUT, checkPass),
  route('/v1/agent/check/warn/', PUT, checkWarn),
  route('/v1/agent/check/fail/', PUT, checkFail),
  route('/v1/agent/check/update/', PUT, checkUpdate),
  route('/v1/agent/connect/authorize', POST, authorize),
  route('/v1/agent/connect/ca/roots', GET, agentRoots),
  route('/v1/agent/connect/ca/leaf/', GET, leaf),
  route('/v1/agent/service/register', PUT, serviceRegister),
  route('/v1/agent/service/deregister/', PUT, serviceDeregister),
  route('/v1/agent/service/maintenance/', PUT, serviceMaintenance),
  route('/v1/catalog/register', PUT, counted('catalog_register', register)),
  route('/v1/catalog/connect/', GET, counted('catalog_service_nodes', connectNodes, 'catalog_connect_service_nodes')),
  route('/v1/catalog/deregister', PUT, counted('catalog_deregister', deregister)),
  route('/v1/catalog/datacenters', GET, counted('catalog_datacenters', datacenters)),
  route('/v1/catalog/nodes', GET, counted('catalog_nodes', nodes)),
  route('/v1/catalog/services', GET, counted('catalog_services', services)),
  route('/v1/catalog/service/', GET, counted('catalog_service_nodes', serviceNodes)),
  route('/v1/catalog/node/', GET, counted('catalog_node_services', nodeServices)),
  route('/v1/catalog/node-services/', GET, counted('catalog_node_service_list', nodeServiceList)),
  route('/v1/catalog/gateway-services/', GET, counted('catalog_gateway_services', gatewayServices)),
  route('/v1/config/', ['GET', 'DELETE'], config),
  route('/v1/config', PUT, applyConfig),
  route('/v1/connect/ca/configuration', ['GET', 'PUT'], configuration),
  route('/v1/connect/ca/roots', GET, roots),
  route('/v1/connect/intentions', ['GET', 'POST'], intentionsEndpoint),
  route('/v1/connect/intentions/exact', ['GET', 'PUT', 'DELETE'], exactIntention),
  route('/v1/connect/intentions/match', GET, matchIntentions),
  route('/v1/connect/intentions/check', GET, checkIntention),
  route('/v1/connect/intentions/', ['GET', 'PUT', 'DELETE'], intentionEndpoint),
  route('/v1/coordinate/datacenters', GET, coordinateDatacenters),
  route('/v1/coordinate/nodes', GET, coordinateNodes),
  route('/v1/coordinate/node/', GET, coordinateNode),
  route('/v1/coordinate/update', PUT, coordinateUpdate),
  route('/v1/internal/federation-states', GET, federationStates),
  route('/v1/internal/federation-states/mesh-gateways', GET, federationMeshGateways),
  route('/v1/internal/federation-state/', GET, federationState),
  route('/v1/discovery-chain/', ['GET', 'POST'], discoveryChain),
  route('/v1/event/fire/', PUT, fireEvent),
  route('/v1/event/list', GET, listEvents),
  route('/v1/follow', GET, followMany),
  route('/v1/health/node/', GET, nodeChecks),
  route('/v1/health/checks/', GET, serviceChecks),
  route('/v1/health/state/', GET, checksInState),
  route('/v1/health/service/', GET, serviceHealth),
  route('/v1/health/connect/', GET, connectHealth),
  route('/v1/health/ingress/', GET, ingressHealth),
  route('/v1/internal/ui/nodes', GET, uiNodes),
  route('/v1/internal/ui/node/', GET, uiNode),
  route('/v1/internal/ui/services', GET, uiServices),
  route('/v1/internal/ui/gateway-services-nodes/', GET, uiGatewayServices),
  route('/v1/internal/ui/catalog-overview', GET, uiCatalogOverview),
  route('/v1/internal/ui/exported-services', GET, uiExportedServices),
  route('/v1/internal/ui/gateway-intentions/', GET, uiGatewayIntentions),
  route('/v1/internal/ui/service-topology/', GET, uiServiceTopology),
  route('/v1/internal/ui/metrics-proxy/', GET, uiMetricsProxy),
  route('/v1/internal/service-virtual-ip', PUT, assignVirtualIps),
  route('/v1/internal/acl/authorize', POST, acl.authorize),
  route('/v1/kv/', ['GET', 'PUT', 'DELETE'], kv),
  route('/v1/operator/raft/configuration', GET, raftConfiguration),
  route('/v1/operator/raft/peer', ['DELETE'], raftPeer),
  route('/v1/operator/raft/transfer-leader', POST, transferLeader),
  route('/v1/operator/keyring', ['GET', 'POST', 'PUT', 'DELETE'], keyring),
  route('/v1/operator/autopilot/configuration', ['GET', 'PUT'], autopilotConfiguration),
  route('/v1/operator/autopilot/health', GET, serverHealth),
  route('/v1/operator/autopilot/state', GET, autopilotState),
  route('/v1/operator/usage', GET, usage),
  route('/v1/peerings', GET, peerings),
  route('/v1/peering/token', POST, generateToken),
  route('/v1/peering/establish', POST, establish),
  route('/v1/peering/', ['GET', 'DELETE'], peering),
  route('/v1/query', ['GET', 'POST'], queries),
  route('/v1/query/', [], query),
  route('/v1/session/create', PUT, createSession),
  route('/v1/session/destroy/', PUT, destroySession),
  route('/v1/session/renew/', PUT, renewSession),
  route('/v1/session/info/', GET, sessionInfo),
  route('/v1/session/node/', GET, nodeSessions),
  route('/v1/session/list', GET, listSessions),
  route('/v1/status/leader', GET, leader),
  route('/v1/status/peers', GET, peers),
  route('/v1/snapshot', ['GET', 'PUT'], snapshot),
  ...['', 'cmdline', 'profile', 'symbol', 'trace'].map((name) => route(`/debug/pprof/${name}`, [], profiler)),
  route(
    '/v1/openapi.json',
    GET,
    openApiEndpoint(() => ROUTES),
  ),
  route('/v1/txn', PUT, txn),
]
