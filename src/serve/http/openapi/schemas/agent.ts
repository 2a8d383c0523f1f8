/** Schemas of the agent API: configuration, members, services, checks, host information and metrics. */
import { checkRun } from '../../../../model/check-run.ts'
import { omit } from '../../../../model/field-tables.ts'
import { type Infer, plainStruct } from '../../../../model/fields.ts'
import { apiHealthCheck } from '../../../../model/health.ts'
import { apiProxyConfig, apiUpstream } from '../../../../model/proxy.ts'
import { apiService, SERVICE_SETTINGS, weights } from '../../../../model/service.ts'
import { coordinate } from '../../../../wire/structs/coordinate.ts'
import { answerOf, bodyOf } from './fields.ts'
import {
  anything,
  body,
  bytes,
  choice,
  flag,
  list,
  listOrNull,
  map,
  mapOrNull,
  number,
  object,
  orNull,
  ref,
  row,
  type Schema,
  text,
  type View,
  whole,
} from './schema.ts'

const summary = {
  ...{ Name: text, Count: whole, Rate: number, Sum: number, Min: number, Max: number, Mean: number, Stddev: number },
  Labels: map(text),
}

const check = {
  ...{ Name: text, Notes: text, Status: text, ServiceID: text, Args: listOrNull(text) },
  ...propertiesOf(bodyOf(checkRun, { Header: mapOrNull(list(text)) })),
}

const service = {
  ...propertiesOf(
    bodyOf(plainStruct('ServiceDefinition', omit(SERVICE_SETTINGS, 'Service', 'Connect')), {
      Weights: bodyOf(weights),
      Proxy: ref('GivenProxy'),
      Locality: ref('Locality'),
    }),
  ),
  ...{ Token: text, Check: ref('CheckOfService'), Checks: listOrNull(ref('CheckOfService')) },
}

function propertiesOf(schema: Schema): Record<string, Schema> {
  return schema.properties as Record<string, Schema>
}

/** A local service. The agent API omits different fields than the catalog API. */
const AGENT_SERVICE: View<Infer<typeof apiService>> = {
  hidden: ['Namespace', 'Partition', 'ContentHash', 'Datacenter'],
  as: {
    Tags: list(text),
    Meta: map(text),
    TaggedAddresses: map(ref('ServiceAddress')),
    Weights: ref('Weights'),
    Proxy: ref('AgentProxy'),
    Connect: ref('ServiceConnect'),
  },
  more: { Datacenter: text },
}

export const AGENT_SCHEMAS = {
  AgentSelf: object(
    {
      Config: object({
        ...{ Datacenter: text, PrimaryDatacenter: text, NodeName: text, NodeID: text, Revision: text, Server: flag },
        ...{ Version: text, BuildDate: text },
      }),
      DebugConfig: map(anything),
      Coord: orNull(ref('Coordinate')),
      Member: ref('Member'),
      Stats: map(map(text)),
      Meta: mapOrNull(text),
    },
    ['Coord'],
  ),
  AgentHost: object({
    Memory: map(number),
    CPU: list(
      object({
        ...{ cpu: whole, vendorId: text, family: text, model: text, stepping: whole, physicalId: text, coreId: text },
        ...{ cores: whole, modelName: text, mhz: number, cacheSize: whole, flags: list(text), microcode: text },
      }),
    ),
    Host: object({
      ...{ hostname: text, uptime: whole, bootTime: whole, procs: whole, os: text, platform: text },
      ...{ platformFamily: text, platformVersion: text, kernelVersion: text, kernelArch: text },
      ...{ virtualizationSystem: text, virtualizationRole: text, hostid: text },
    }),
    Disk: object({
      ...{ path: text, fstype: text, total: whole, free: whole, used: whole, usedPercent: number },
      ...{ inodesTotal: whole, inodesUsed: whole, inodesFree: whole, inodesUsedPercent: number },
    }),
    CollectionTime: whole,
    Errors: listOrNull(anything),
  }),
  AgentVersion: object({ SHA: text, BuildDate: text, HumanVersion: text, FIPS: text }),
  Metrics: object({
    Timestamp: text,
    Gauges: list(object({ Name: text, Value: number, Labels: map(text) })),
    Points: list(object({ Name: text, Points: list(number) })),
    Counters: list(ref('MetricSummary')),
    Samples: list(ref('MetricSummary')),
  }),
  MetricSummary: object(summary),
  Member: object({
    ...{ Name: text, Addr: text, Port: whole, Tags: map(text), Status: whole, ProtocolMin: whole, ProtocolMax: whole },
    ...{ ProtocolCur: whole, DelegateMin: whole, DelegateMax: whole, DelegateCur: whole },
  }),
  Coordinate: row(coordinate),
  AgentUpstream: row(apiUpstream, { as: { MeshGateway: ref('MeshGateway') } }),
  AgentProxy: row(apiProxyConfig, {
    hidden: ['EnvoyExtensions'],
    as: { Upstreams: list(ref('AgentUpstream')), MeshGateway: ref('MeshGateway'), Expose: ref('Expose') },
  }),
  AgentService: row(apiService, AGENT_SERVICE),
  HashedAgentService: row(apiService, { ...AGENT_SERVICE, more: { ContentHash: text, Datacenter: text } }),
  AgentServices: map(ref('AgentService')),
  AgentChecks: map(ref('HealthCheck')),
  AgentHealth: object({
    AggregatedStatus: text,
    Service: orNull(ref('AgentService')),
    Checks: listOrNull(ref('AgentHealthCheck')),
  }),
  AgentHealthCheck: answerOf(
    plainStruct(apiHealthCheck.name, omit(apiHealthCheck.fields, 'Namespace', 'Partition', 'PeerName')),
  ),
  UserEvent: object({
    ...{ ID: text, Name: text, Payload: bytes, NodeFilter: text },
    ...{ ServiceFilter: text, TagFilter: text, Version: whole, LTime: whole },
  }),

  CheckDefinition: body({ ID: text, Token: text, ...check }, ['Name']),
  CheckOfService: body({ CheckID: text, ...check }),
  CheckUpdate: body({ Status: choice('passing', 'warning', 'critical'), Output: text }, ['Status']),
  ServiceDefinition: body(
    {
      Name: text,
      ...service,
      Connect: body({ Native: flag, SidecarService: orNull(ref('SidecarDefinition')) }),
    },
    ['Name'],
  ),
  SidecarDefinition: body({ Name: text, ...service }),
  AgentToken: body({ Token: text }, ['Token']),
}
