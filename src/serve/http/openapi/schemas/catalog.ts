/** Schemas of nodes, services, checks and instances in the catalog and UI APIs. */

import { healthCheck, healthCheckDefinition } from '../../../../model/catalog/health.ts'
import { EVENT_TYPES } from '../../../../model/catalog/history.ts'
import { locality, node } from '../../../../model/catalog/node.ts'
import { nodeService, serviceAddress, serviceNode, weights } from '../../../../model/catalog/service.ts'
import {
  connectProxyConfig,
  exposeConfig,
  exposePath,
  meshGatewayConfig,
  upstream,
} from '../../../../model/mesh/proxy.ts'
import { deregisterRequest, registerRequest } from '../../../../wire/structs/catalog.ts'
import { gatewayService } from '../../../../wire/structs/gateway.ts'
import { checkServiceNode } from '../../../../wire/structs/instances.ts'
import { healthSummary, nodeInfo } from '../../../../wire/structs/internal.ts'
import {
  anything,
  body,
  boolean,
  choice,
  goDuration,
  integer,
  list,
  listOrNull,
  map,
  mapOrNull,
  object,
  orNull,
  ref,
  requestBody,
  requestDuration,
  row,
  string,
  time,
} from './schema.ts'

const services = list(ref('NodeService'))
const checks = list(ref('HealthCheck'))
const DURATIONS = ['Interval', 'Timeout', 'DeregisterCriticalServiceAfter'] as const
const durations = (as: typeof goDuration) => Object.fromEntries(DURATIONS.map((name) => [name, as]))

const TIMED_CHECK = {
  Node: string,
  CheckID: string,
  Name: string,
  ServiceID: string,
  ServiceName: string,
  PeerName: string,
  Status: string,
  Output: string,
  Time: time,
  Exact: boolean,
}

const SUMMARY = {
  Kind: string,
  Name: string,
  Datacenter: string,
  Tags: listOrNull(string),
  Nodes: listOrNull(string),
  InstanceCount: integer,
  ProxyFor: list(string),
  ChecksPassing: integer,
  ChecksWarning: integer,
  ChecksCritical: integer,
  ExternalSources: listOrNull(string),
  GatewayConfig: object({ AssociatedServiceCount: integer, Addresses: list(string) }, [
    ...['AssociatedServiceCount', 'Addresses'],
  ]),
  TransparentProxy: boolean,
  ConnectNative: boolean,
  PeerName: string,
}
const INSTANCE_HEALTH = object({ Passing: integer, Warning: integer, Critical: integer, Maintenance: integer })
const SUMMARY_OPTIONAL = [
  'Kind',
  'ProxyFor',
  'PeerName',
  'InstanceHealth',
  'InstancesStarting',
  'InstancesFailingBySidecar',
]

export const CATALOG_SCHEMAS = {
  CatalogOverview: object({
    Nodes: listOrNull(ref('HealthSummary')),
    Services: listOrNull(ref('HealthSummary')),
    Checks: listOrNull(ref('HealthSummary')),
  }),
  HealthSummary: row(healthSummary, { optional: ['Name'] }),
  Node: row(node),
  Locality: row(locality),
  ServiceAddress: row(serviceAddress),
  Weights: row(weights),
  MeshGateway: row(meshGatewayConfig),
  Expose: row(exposeConfig, { as: { Paths: list(ref('ExposePath')) } }),
  ExposePath: row(exposePath),
  Upstream: row(upstream, {
    as: { MeshGateway: ref('MeshGateway') },
  }),
  ConnectProxyConfig: row(connectProxyConfig, {
    as: { Upstreams: list(ref('Upstream')), MeshGateway: ref('MeshGateway'), Expose: ref('Expose') },
  }),
  ServiceConnect: object({ Native: boolean, SidecarService: map(anything), PeerMeta: map(anything) }, [
    'Native',
    'SidecarService',
    'PeerMeta',
  ]),
  NodeService: row(nodeService, {
    as: {
      TaggedAddresses: map(ref('ServiceAddress')),
      Weights: orNull(ref('Weights')),
      Proxy: ref('ConnectProxyConfig'),
      Connect: ref('ServiceConnect'),
    },
  }),
  ServiceNode: row(serviceNode, {
    as: {
      ServiceLocality: orNull(ref('Locality')),
      ServiceTaggedAddresses: map(ref('ServiceAddress')),
      ServiceTags: list(string),
      ServiceMeta: map(string),
      ServiceWeights: ref('Weights'),
      ServiceProxy: ref('ConnectProxyConfig'),
      ServiceConnect: ref('ServiceConnect'),
    },
  }),
  HealthCheckDefinition: row(healthCheckDefinition, { as: durations(goDuration) }),
  HealthCheck: row(healthCheck, { as: { Definition: ref('HealthCheckDefinition') } }),
  CheckServiceNode: row(checkServiceNode, {
    as: { Node: ref('Node'), Service: ref('NodeService'), Checks: checks },
  }),
  NodeServices: orNull(object({ Node: ref('Node'), Services: map(ref('NodeService')) })),
  NodeServiceList: object({ Node: orNull(ref('Node')), Services: listOrNull(ref('NodeService')) }),
  ServiceTags: map(list(string)),
  GatewayService: row(gatewayService, {
    optional: ['Port', 'Protocol', 'Hosts', 'CAFile', 'CertFile', 'KeyFile', 'SNI', 'FromWildcard', 'ServiceKind'],
  }),
  Drain: object(
    {
      ID: string,
      Node: string,
      ServiceID: string,
      ServiceName: string,
      Reason: string,
      Author: string,
      AccessorID: string,
      Identity: string,
      StartedAt: time,
      EndsAt: orNull(time),
      Registered: boolean,
    },
    ['Identity'],
  ),
  DrainRequest: body(
    {
      Node: string,
      ServiceName: string,
      ServiceID: string,
      Tag: string,
      Reason: string,
      Author: string,
      Duration: requestDuration,
      Force: boolean,
      DryRun: boolean,
    },
    ['Reason'],
  ),
  StartedDrains: object({ Drains: list(ref('Drain')), LastHealthy: list(string) }),
  Failover: object({
    Service: string,
    Datacenters: list(string),
    Nearest: boolean,
    Tags: list(string),
    FailedOver: list(object({ Tag: string, Datacenter: string, OnlyPassing: boolean }, ['OnlyPassing'])),
    Reachable: list(string),
  }),
  FailoverRequest: body({ Service: string, Datacenters: list(string), Nearest: boolean, Tags: list(string) }, []),
  HistoryEvent: object(
    {
      ID: string,
      Time: time,
      Type: { enum: [...EVENT_TYPES] },
      Node: string,
      ServiceName: string,
      ServiceID: string,
      Address: string,
      PeerName: string,
      CheckID: string,
      CheckName: string,
      Status: string,
      Previous: string,
      Output: string,
      Cause: string,
      AccessorID: string,
      TokenDescription: string,
      Identity: string,
      CallerAddress: string,
      ReportedBy: string,
      Author: string,
      Reason: string,
      Services: list(string),
      WithNode: boolean,
      Repeats: integer,
      Since: orNull(time),
      Approximate: boolean,
      Tags: list(string),
      Target: string,
    },
    ['Tags', 'Identity', 'Target'],
  ),
  HistoryPage: object({
    Events: list(ref('HistoryEvent')),
    More: boolean,
    Before: string,
    After: string,
    Complete: boolean,
    Server: string,
  }),
  HistoryStatus: object({
    Server: string,
    Enabled: boolean,
    Bytes: integer,
    MaxBytes: integer,
    OldestTime: orNull(time),
    DiskError: string,
    Destinations: list(ref('DestinationStatus')),
  }),
  DestinationStatus: object({
    Name: string,
    Format: string,
    Failures: integer,
    LastError: string,
    FailingSince: orNull(time),
    LastDelivery: orNull(time),
    Skipped: integer,
    LastSkipped: string,
  }),
  Monitors: object({ Monitors: list(ref('Monitor')), Truncated: boolean }),
  Monitor: object({
    Node: string,
    CheckID: string,
    ServiceID: string,
    ServiceName: string,
    Status: string,
    Kind: choice('lease', 'probe'),
    Checker: string,
    LastAt: string,
    NextAt: string,
    DeregisterAt: string,
    Problem: string,
  }),
  HealthHistory: object({
    Failing: list(object(TIMED_CHECK)),
    FailingCount: integer,
    Changes: list(object({ ...TIMED_CHECK, Previous: string, WithTarget: boolean }, ['WithTarget'])),
    RecordedSince: time,
    Complete: boolean,
  }),
  UiNode: row(nodeInfo, { as: { Services: services, Checks: checks } }),
  UiBriefNode: object(
    {
      Node: string,
      PeerName: string,
      Address: string,
      Meta: orNull(map(string)),
      ServiceCount: integer,
      ServerPort: integer,
      Checks: list(
        object({ CheckID: string, Status: string, ServiceID: string, InstanceID: string }, ['ServiceID', 'InstanceID']),
      ),
      HasPassingCheck: boolean,
    },
    ['PeerName', 'ServerPort'],
  ),
  UiService: object(
    {
      ...SUMMARY,
      ConnectedWithProxy: boolean,
      ConnectedWithGateway: boolean,
      InstanceHealth: INSTANCE_HEALTH,
      InstancesStarting: integer,
      InstancesFailingBySidecar: integer,
    },
    [...SUMMARY_OPTIONAL, 'ConnectedWithProxy', 'ConnectedWithGateway'],
  ),
  ServiceTopology: object({
    Protocol: string,
    TransparentProxy: boolean,
    FilteredByACLs: boolean,
    Upstreams: list(ref('TopologyEnd')),
    Downstreams: list(ref('TopologyEnd')),
  }),
  TopologyEnd: object(
    {
      ...SUMMARY,
      InstanceHealth: INSTANCE_HEALTH,
      InstancesStarting: integer,
      InstancesFailingBySidecar: integer,
      Source: string,
      Intention: object({
        Allowed: boolean,
        HasPermissions: boolean,
        ExternalSource: string,
        HasExact: boolean,
        DefaultAllow: boolean,
      }),
    },
    SUMMARY_OPTIONAL,
  ),

  GivenProxy: requestBody(connectProxyConfig, {
    as: {
      Upstreams: listOrNull(requestBody(upstream)),
    },
  }),
  GivenService: requestBody(nodeService, {
    as: { Proxy: ref('GivenProxy'), Connect: body({ Native: boolean, SidecarService: mapOrNull(anything) }) },
  }),
  GivenCheck: requestBody(healthCheck, {
    as: {
      Definition: requestBody(healthCheckDefinition, { as: { ...durations(requestDuration), TTL: requestDuration } }),
    },
  }),
  CatalogRegistration: requestBody(registerRequest, {
    required: ['Node'],
    as: {
      Service: orNull(ref('GivenService')),
      Check: orNull(ref('GivenCheck')),
      Checks: listOrNull(ref('GivenCheck')),
    },
  }),
  CatalogDeregistration: requestBody(deregisterRequest, { required: ['Node'], more: { Address: string } }),
}
