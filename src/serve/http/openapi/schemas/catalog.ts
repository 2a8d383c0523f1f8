/** Schemas of nodes, services, checks and instances in the catalog and UI APIs. */

import { healthCheck, healthCheckDefinition } from '../../../../model/health.ts'
import { locality, node } from '../../../../model/node.ts'
import { connectProxyConfig, exposeConfig, exposePath, meshGatewayConfig, upstream } from '../../../../model/proxy.ts'
import { nodeService, serviceAddress, serviceNode, weights } from '../../../../model/service.ts'
import { deregisterRequest, registerRequest } from '../../../../wire/structs/catalog.ts'
import { gatewayService } from '../../../../wire/structs/gateway.ts'
import { checkServiceNode } from '../../../../wire/structs/instances.ts'
import { healthSummary, nodeInfo } from '../../../../wire/structs/internal.ts'
import {
  anything,
  body,
  flag,
  given,
  givenDuration,
  goDuration,
  list,
  listOrNull,
  map,
  mapOrNull,
  object,
  orNull,
  ref,
  row,
  text,
  whole,
} from './schema.ts'

const services = list(ref('NodeService'))
const checks = list(ref('HealthCheck'))
const DURATIONS = ['Interval', 'Timeout', 'DeregisterCriticalServiceAfter'] as const
const durations = (as: typeof goDuration) => Object.fromEntries(DURATIONS.map((name) => [name, as]))

const SUMMARY = {
  ...{ Kind: text, Name: text, Datacenter: text, Tags: listOrNull(text), Nodes: listOrNull(text) },
  InstanceCount: whole,
  ...{ ProxyFor: list(text), ChecksPassing: whole, ChecksWarning: whole, ChecksCritical: whole },
  ExternalSources: listOrNull(text),
  GatewayConfig: object({ AssociatedServiceCount: whole, Addresses: list(text) }, [
    ...['AssociatedServiceCount', 'Addresses'],
  ]),
  ...{ TransparentProxy: flag, ConnectNative: flag, PeerName: text },
}
const SUMMARY_OPTIONAL = ['Kind', 'ProxyFor', 'PeerName']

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
  ServiceConnect: object({ Native: flag, SidecarService: map(anything) }, ['Native', 'SidecarService']),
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
      ServiceTags: list(text),
      ServiceMeta: map(text),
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
  ServiceTags: map(list(text)),
  GatewayService: row(gatewayService, {
    optional: ['Port', 'Protocol', 'Hosts', 'CAFile', 'CertFile', 'KeyFile', 'SNI', 'FromWildcard', 'ServiceKind'],
  }),
  UiNode: row(nodeInfo, { as: { Services: services, Checks: checks } }),
  UiService: object({ ...SUMMARY, ConnectedWithProxy: flag, ConnectedWithGateway: flag }, [
    ...SUMMARY_OPTIONAL,
    ...['ConnectedWithProxy', 'ConnectedWithGateway'],
  ]),
  ServiceTopology: object({
    ...{ Protocol: text, TransparentProxy: flag, FilteredByACLs: flag },
    ...{ Upstreams: list(ref('TopologyEnd')), Downstreams: list(ref('TopologyEnd')) },
  }),
  TopologyEnd: object(
    {
      ...{ ...SUMMARY, Source: text },
      Intention: object({
        ...{ Allowed: flag, HasPermissions: flag, ExternalSource: text, HasExact: flag, DefaultAllow: flag },
      }),
    },
    SUMMARY_OPTIONAL,
  ),

  GivenProxy: given(connectProxyConfig, {
    as: {
      Upstreams: listOrNull(given(upstream)),
    },
  }),
  GivenService: given(nodeService, {
    as: { Proxy: ref('GivenProxy'), Connect: body({ Native: flag, SidecarService: mapOrNull(anything) }) },
  }),
  GivenCheck: given(healthCheck, {
    as: {
      Definition: given(healthCheckDefinition, { as: { ...durations(givenDuration), TTL: givenDuration } }),
    },
  }),
  CatalogRegistration: given(registerRequest, {
    required: ['Node'],
    as: {
      Service: orNull(ref('GivenService')),
      Check: orNull(ref('GivenCheck')),
      Checks: listOrNull(ref('GivenCheck')),
    },
  }),
  CatalogDeregistration: given(deregisterRequest, { required: ['Node'], more: { Address: text } }),
}
