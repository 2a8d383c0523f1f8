/** Endpoint declarations: the internal API of the web UI. */

import { type Endpoint, requires, viaRpc } from '../../framework/endpoint.ts'
import { BLOCKING_PARAMS, get, LIST_PARAMS, QUERY_HEADERS, READ_PARAMS } from '../common.ts'
import { uiHealthHistory } from './health-history.ts'
import { uiCatalogOverview, uiExportedServices, uiGatewayIntentions } from './mesh.ts'
import { uiMetricsProxy } from './metrics.ts'
import { uiServiceTopology } from './topology.ts'
import { uiGatewayServices, uiNode, uiNodes, uiServices } from './ui.ts'

export const UI_ENDPOINTS: readonly Endpoint[] = [
  get('/v1/internal/ui/nodes', uiNodes, {
    summary: 'List nodes with their services and checks',
    permission: viaRpc('Internal.NodeDump'),
    parameters: [...LIST_PARAMS, 'brief'],
    response: ['UiNode[]', 'UiBriefNode[]'],
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  get('/v1/internal/ui/node/{node}', uiNode, {
    summary: 'Read a node with its services and checks',
    permission: viaRpc('Internal.NodeInfo'),
    parameters: BLOCKING_PARAMS,
    response: 'UiNode',
    headers: QUERY_HEADERS,
    statuses: { 404: { description: 'The node was not found', headers: QUERY_HEADERS } },
    blocking: true,
  }),
  get('/v1/internal/ui/services', uiServices, {
    summary: 'List service summaries',
    permission: viaRpc('Internal.ServiceDump'),
    parameters: [...LIST_PARAMS, 'peer', 'instance-health', 'brief'],
    response: 'UiService[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  get('/v1/internal/ui/gateway-services-nodes/{gateway}', uiGatewayServices, {
    summary: 'List summaries of the services linked to a gateway',
    permission: viaRpc('Internal.GatewayServiceDump'),
    parameters: [...BLOCKING_PARAMS, 'instance-health'],
    response: 'UiService[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  get('/v1/internal/ui/catalog-overview', uiCatalogOverview, {
    summary: 'Count nodes, services and checks by health status',
    permission: viaRpc('Internal.CatalogOverview'),
    parameters: READ_PARAMS,
    response: 'CatalogOverview',
  }),
  get('/v1/internal/ui/health-history', uiHealthHistory, {
    summary: 'List failing checks with the time they began to fail, and the latest health changes',
    permission: viaRpc('Internal.HealthHistory'),
    parameters: [...BLOCKING_PARAMS, 'node', 'service', 'peer'],
    response: 'HealthHistory',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  get('/v1/internal/ui/exported-services', uiExportedServices, {
    summary: 'List the services exported to a peer',
    permission: viaRpc('Internal.ExportedServicesForPeer'),
    parameters: ['peer', ...READ_PARAMS],
    response: 'UiService[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  get('/v1/internal/ui/gateway-intentions/{gateway}', uiGatewayIntentions, {
    summary: 'List the intentions of the services linked to a gateway',
    permission: viaRpc('Internal.GatewayIntentions'),
    parameters: BLOCKING_PARAMS,
    response: 'Intention[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  get('/v1/internal/ui/service-topology/{service}', uiServiceTopology, {
    summary: 'List the upstreams and downstreams of a service',
    permission: viaRpc('Internal.ServiceTopology'),
    parameters: [...BLOCKING_PARAMS, 'kind', 'instance-health'],
    response: 'ServiceTopology',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  get('/v1/internal/ui/metrics-proxy/{path}', uiMetricsProxy, {
    summary: 'Proxy a request to the configured metrics backend',
    permission: requires('node:read', 'service:read'),
    response: 'Anything',
  }),
]
