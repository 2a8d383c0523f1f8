/** Endpoint declarations: catalog, network coordinates, health and prepared queries. */

import { OBJECT_BODY, REGISTRATION_BODY, SMALL_BODY } from '../../framework/body-limits.ts'
import { counted } from '../../framework/counted.ts'
import { type Endpoint, filteredBy, NO_PERMISSION, requires, viaRpc } from '../../framework/endpoint.ts'
import {
  BLOCKING_PARAMS,
  CACHED_HEADERS,
  CACHED_LIST_PARAMS,
  CONSISTENCY_HEADERS,
  get,
  LIST_PARAMS,
  NODE_LIST_PARAMS,
  post,
  put,
  QUERY_HEADERS,
  READ_PARAMS,
  workerGet,
} from '../common.ts'
import { monitors, renewLease } from './agentless.ts'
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
} from './catalog.ts'
import { coordinateDatacenters, coordinateNode, coordinateNodes, coordinateUpdate } from './coordinate.ts'
import { drains, stopDrain } from './drains.ts'
import { failover, failovers } from './failovers.ts'
import { checksInState, connectHealth, ingressHealth, nodeChecks, serviceChecks, serviceHealth } from './health.ts'
import { history, historyStatus, testNotification } from './history.ts'
import { queries, query } from './query.ts'

export const CATALOG_ENDPOINTS: readonly Endpoint[] = [
  put('/v1/catalog/register', counted('catalog_register', register), REGISTRATION_BODY, {
    summary: 'Register a node, service or check in the catalog',
    permission: viaRpc('Catalog.Register'),
    body: 'CatalogRegistration',
    response: 'Boolean',
  }),
  workerGet(
    '/v1/catalog/connect/{service}',
    counted('catalog_service_nodes', connectNodes, 'catalog_connect_service_nodes'),
    {
      summary: 'List the mesh-capable instances of a service',
      permission: viaRpc('Catalog.ServiceNodes'),
      parameters: [...CACHED_LIST_PARAMS, 'tag', 'merge-central-config', 'peer'],
      response: 'ServiceNode[]',
      headers: CACHED_HEADERS,
      blocking: true,
    },
  ),
  put('/v1/catalog/deregister', counted('catalog_deregister', deregister), OBJECT_BODY, {
    summary: 'Deregister a node, service or check from the catalog',
    permission: viaRpc('Catalog.Deregister'),
    body: 'CatalogDeregistration',
    response: 'Boolean',
  }),
  put('/v1/catalog/renew/{check}', renewLease, SMALL_BODY, {
    summary: 'Renew a lease: a catalog check with a TTL',
    permission: viaRpc('Agentless.Renew'),
    parameters: ['dc', 'node', 'status', 'note'],
    statuses: { 404: { description: 'The node has no such check; register it again', response: 'text' } },
  }),
  get('/v1/catalog/monitors', monitors, {
    summary: 'List who watches the leases and external checks of a service or node, and when',
    permission: viaRpc('Agentless.Monitors'),
    parameters: ['dc', 'service', 'node', 'service-id'],
    response: 'Monitors',
  }),
  {
    path: '/v1/drains',
    handler: drains,
    bodyLimit: SMALL_BODY,
    methods: {
      GET: {
        summary: 'List the drains',
        permission: viaRpc('Drain.List'),
        parameters: [...BLOCKING_PARAMS, 'node', 'service'],
        response: 'Drain[]',
        headers: CONSISTENCY_HEADERS,
        blocking: true,
      },
      POST: {
        summary: 'Drain instances or a node, which takes them out of service',
        permission: viaRpc('Drain.Start'),
        parameters: ['dc'],
        body: 'DrainRequest',
        response: 'StartedDrains',
        statuses: {
          404: { description: 'Nothing in the catalog matches', response: 'text' },
          409: { description: 'A service would lose its last healthy instance; set Force', response: 'text' },
        },
      },
    },
  },
  {
    path: '/v1/drains/{id}',
    handler: stopDrain,
    methods: {
      DELETE: {
        summary: 'Stop a drain',
        permission: viaRpc('Drain.Stop'),
        parameters: ['dc'],
        statuses: { 404: { description: 'There is no such drain', response: 'text' } },
      },
    },
  },
  get('/v1/failovers', failovers, {
    summary: 'List the services whose lookups fail over, and where each is answered from',
    permission: viaRpc('Failover.List'),
    parameters: [...BLOCKING_PARAMS, 'service'],
    response: 'Failover[]',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  {
    path: '/v1/failover/{service}',
    handler: failover,
    bodyLimit: SMALL_BODY,
    methods: {
      PUT: {
        summary: 'Declare the failover of a service, for all datacenters',
        permission: viaRpc('Failover.Set'),
        parameters: ['dc'],
        body: 'FailoverRequest',
      },
      DELETE: {
        summary: 'Remove the failover of a service',
        permission: viaRpc('Failover.Delete'),
        parameters: ['dc'],
        statuses: { 404: { description: 'The service has no failover', response: 'text' } },
      },
    },
  },
  get('/v1/history', history, {
    summary: 'List what has happened to services and nodes',
    permission: viaRpc('History.List'),
    parameters: [
      ...BLOCKING_PARAMS,
      ...(['service', 'service-id', 'node', 'peer', 'filter', 'since', 'until', 'after', 'before', 'limit'] as const),
    ],
    response: 'HistoryPage',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  get('/v1/operator/history', historyStatus, {
    summary: "Report the size of a server's history, and the state of its notifications",
    permission: viaRpc('History.Status'),
    parameters: ['dc', 'stale'],
    response: 'HistoryStatus',
  }),
  post('/v1/operator/notify-test/{name}', testNotification, SMALL_BODY, {
    summary: 'Have the leader send a sample notification to a destination',
    permission: viaRpc('History.Notify'),
    parameters: ['dc'],
    statuses: {
      404: { description: 'The leader has no such destination', response: 'text' },
      424: { description: 'The destination has not accepted the sample', response: 'text' },
    },
  }),
  workerGet('/v1/catalog/datacenters', counted('catalog_datacenters', datacenters), {
    summary: 'List datacenters, nearest first',
    permission: NO_PERMISSION,
    parameters: ['cached'],
    response: 'Text[]',
    headers: ['Cache', 'Age'],
  }),
  workerGet('/v1/catalog/nodes', counted('catalog_nodes', nodes), {
    summary: 'List nodes',
    permission: viaRpc('Catalog.ListNodes'),
    parameters: [...NODE_LIST_PARAMS, 'peer'],
    response: 'Node[]',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/catalog/services', counted('catalog_services', services), {
    summary: 'List service names and their tags',
    permission: viaRpc('Catalog.ListServices'),
    parameters: [...LIST_PARAMS, 'node-meta', 'cached'],
    response: 'ServiceTags',
    headers: CACHED_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/catalog/service/{service}', counted('catalog_service_nodes', serviceNodes), {
    summary: 'List the instances of a service',
    permission: viaRpc('Catalog.ServiceNodes'),
    parameters: [...CACHED_LIST_PARAMS, 'tag', 'merge-central-config', 'peer'],
    response: 'ServiceNode[]',
    headers: CACHED_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/catalog/node/{node}', counted('catalog_node_services', nodeServices), {
    summary: 'Read a node and its services, keyed by ID',
    permission: viaRpc('Catalog.NodeServices'),
    parameters: [...LIST_PARAMS, 'peer'],
    response: 'NodeServices',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/catalog/node-services/{node}', counted('catalog_node_service_list', nodeServiceList), {
    summary: 'Read a node and its services, as a list',
    permission: viaRpc('Catalog.NodeServiceList'),
    parameters: [...LIST_PARAMS, 'merge-central-config', 'peer'],
    response: 'NodeServiceList',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/catalog/gateway-services/{gateway}', counted('catalog_gateway_services', gatewayServices), {
    summary: 'List the services linked to a gateway',
    permission: viaRpc('Catalog.GatewayServices'),
    parameters: BLOCKING_PARAMS,
    response: 'GatewayService[]?',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
]

export const COORDINATE_ENDPOINTS: readonly Endpoint[] = [
  get('/v1/coordinate/datacenters', coordinateDatacenters, {
    summary: 'List the WAN coordinates of servers by datacenter',
    permission: NO_PERMISSION,
    response: 'DatacenterMap[]',
  }),
  workerGet('/v1/coordinate/nodes', coordinateNodes, {
    summary: 'List the LAN coordinates of all nodes',
    permission: viaRpc('Coordinate.ListNodes'),
    parameters: BLOCKING_PARAMS,
    response: 'NodeCoordinate[]',
    headers: QUERY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/coordinate/node/{node}', coordinateNode, {
    summary: 'Read the LAN coordinates of a node',
    permission: viaRpc('Coordinate.Node'),
    parameters: BLOCKING_PARAMS,
    response: 'NodeCoordinate[]',
    headers: QUERY_HEADERS,
    statuses: { 404: { description: 'The node was not found', headers: QUERY_HEADERS } },
    blocking: true,
  }),
  put('/v1/coordinate/update', coordinateUpdate, SMALL_BODY, {
    summary: 'Update the LAN coordinate of a node',
    permission: viaRpc('Coordinate.Update'),
    parameters: ['dc'],
    body: 'CoordinateUpdate',
  }),
]

export const HEALTH_ENDPOINTS: readonly Endpoint[] = [
  workerGet('/v1/health/node/{node}', nodeChecks, {
    summary: 'List the checks of a node',
    permission: viaRpc('Health.NodeChecks'),
    parameters: [...LIST_PARAMS, 'peer'],
    response: 'HealthCheck[]',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/health/checks/{service}', serviceChecks, {
    summary: 'List the checks of a service',
    permission: viaRpc('Health.ServiceChecks'),
    parameters: [...NODE_LIST_PARAMS, 'peer'],
    response: 'HealthCheck[]',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/health/state/{state}', checksInState, {
    summary: 'List the checks in a state: any, passing, warning or critical',
    permission: viaRpc('Health.ChecksInState'),
    parameters: [...NODE_LIST_PARAMS, 'peer'],
    response: 'HealthCheck[]',
    headers: CONSISTENCY_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/health/service/{service}', serviceHealth, {
    summary: 'List the instances of a service with their nodes and checks',
    permission: viaRpc('Health.ServiceNodes'),
    parameters: [...CACHED_LIST_PARAMS, 'tag', 'passing', 'peer', 'merge-central-config'],
    response: 'CheckServiceNode[]',
    headers: CACHED_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/health/connect/{service}', connectHealth, {
    summary: 'List the mesh-capable instances of a service with their nodes and checks',
    permission: { ...requires('service:read'), ...filteredBy('node:read', 'service:read') },
    parameters: [...CACHED_LIST_PARAMS, 'tag', 'passing', 'peer', 'merge-central-config'],
    response: 'CheckServiceNode[]',
    headers: CACHED_HEADERS,
    blocking: true,
  }),
  workerGet('/v1/health/ingress/{service}', ingressHealth, {
    summary: 'List the ingress gateways of a service with their nodes and checks',
    permission: { ...requires('service:read'), ...filteredBy('node:read', 'service:read') },
    parameters: [...CACHED_LIST_PARAMS, 'tag', 'passing', 'peer', 'merge-central-config'],
    response: 'CheckServiceNode[]',
    headers: CACHED_HEADERS,
    blocking: true,
  }),
]

export const QUERY_ENDPOINTS: readonly Endpoint[] = [
  {
    path: '/v1/query',
    handler: queries,
    bodyLimit: OBJECT_BODY,
    readWorkers: true,
    methods: {
      GET: {
        summary: 'List prepared queries',
        permission: viaRpc('PreparedQuery.List'),
        parameters: BLOCKING_PARAMS,
        response: 'PreparedQuery[]',
        headers: CONSISTENCY_HEADERS,
        blocking: true,
      },
      POST: {
        summary: 'Create a prepared query',
        permission: viaRpc('PreparedQuery.Apply'),
        parameters: ['dc'],
        body: 'PreparedQueryRequest',
        response: 'Id',
      },
    },
  },
  {
    path: '/v1/query/{id}',
    handler: query,
    bodyLimit: OBJECT_BODY,
    anyMethod: true,
    readWorkers: true,
    methods: {
      GET: {
        summary: 'Read a prepared query',
        permission: viaRpc('PreparedQuery.Get'),
        parameters: READ_PARAMS,
        response: 'PreparedQuery[]',
        headers: CONSISTENCY_HEADERS,
      },
      PUT: {
        summary: 'Update a prepared query',
        permission: viaRpc('PreparedQuery.Apply'),
        parameters: ['dc'],
        body: 'PreparedQueryRequest',
      },
      DELETE: {
        summary: 'Delete a prepared query',
        permission: viaRpc('PreparedQuery.Apply'),
        parameters: ['dc'],
      },
    },
    subpaths: {
      '/execute': {
        GET: {
          summary: 'Execute a prepared query by ID or name',
          permission: viaRpc('PreparedQuery.Execute'),
          parameters: [...READ_PARAMS, 'near', 'limit', 'connect', 'cached'],
          response: 'PreparedQueryResult',
          headers: CACHED_HEADERS,
        },
      },
      '/explain': {
        GET: {
          summary: 'Show the prepared query that an ID or name resolves to',
          permission: viaRpc('PreparedQuery.Explain'),
          parameters: [...READ_PARAMS, 'near', 'limit'],
          response: 'PreparedQueryExplained',
          headers: CONSISTENCY_HEADERS,
        },
      },
    },
  },
]
