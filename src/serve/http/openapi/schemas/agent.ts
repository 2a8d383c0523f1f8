/** Schemas of the agent API: configuration, members, services, checks, host information and metrics. */
import { checkSettings } from '../../../../model/catalog/check-settings.ts'
import { PROBE_SETTINGS } from '../../../../model/catalog/conditional-tags.ts'
import { DNS_EXPLAINED_TYPES, DNS_PROBLEMS, DNS_REASONS } from '../../../../model/catalog/dns-explanation.ts'
import { apiHealthCheck } from '../../../../model/catalog/health.ts'
import { apiService, SERVICE_SETTINGS, weights } from '../../../../model/catalog/service.ts'
import { omit } from '../../../../model/field-tables.ts'
import { type Infer, plainStruct } from '../../../../model/fields.ts'
import { apiProxyConfig, apiUpstream } from '../../../../model/mesh/proxy.ts'
import { coordinate } from '../../../../wire/structs/coordinate.ts'
import { bodyOf, responseOf } from './fields.ts'
import {
  anything,
  body,
  boolean,
  bytes,
  choice,
  integer,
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
  string,
  type View,
} from './schema.ts'

const summary = {
  Name: string,
  Count: integer,
  Rate: number,
  Sum: number,
  Min: number,
  Max: number,
  Mean: number,
  Stddev: number,
  Labels: map(string),
}

const check = {
  Name: string,
  Notes: string,
  Status: string,
  ServiceID: string,
  Args: listOrNull(string),
  ...propertiesOf(bodyOf(checkSettings, { Header: mapOrNull(list(string)) })),
}

const service = {
  ...propertiesOf(
    bodyOf(plainStruct('ServiceDefinition', omit(SERVICE_SETTINGS, 'Service', 'Connect')), {
      Weights: bodyOf(weights),
      Proxy: ref('GivenProxy'),
      Locality: ref('Locality'),
    }),
  ),
  Token: string,
  Check: ref('CheckOfService'),
  Checks: listOrNull(ref('CheckOfService')),
  ConditionalTags: listOrNull(ref('ConditionalTag')),
}

function propertiesOf(schema: Schema): Record<string, Schema> {
  return schema.properties as Record<string, Schema>
}

/** A local service. The agent API omits different fields than the catalog API. */
const AGENT_SERVICE: View<Infer<typeof apiService>> = {
  hidden: ['Namespace', 'Partition', 'ContentHash', 'Datacenter'],
  as: {
    Tags: list(string),
    Meta: map(string),
    TaggedAddresses: map(ref('ServiceAddress')),
    Weights: ref('Weights'),
    Proxy: ref('AgentProxy'),
    Connect: ref('ServiceConnect'),
  },
  more: { Datacenter: string },
}

export const AGENT_SCHEMAS = {
  AgentSelf: object(
    {
      Config: object({
        Datacenter: string,
        PrimaryDatacenter: string,
        NodeName: string,
        NodeID: string,
        Revision: string,
        Server: boolean,
        Version: string,
        BuildDate: string,
      }),
      DebugConfig: map(anything),
      Coord: orNull(ref('Coordinate')),
      Member: ref('Member'),
      Stats: map(map(string)),
      Meta: mapOrNull(string),
    },
    ['Coord'],
  ),
  AgentHost: object({
    Memory: map(number),
    CPU: list(
      object({
        cpu: integer,
        vendorId: string,
        family: string,
        model: string,
        stepping: integer,
        physicalId: string,
        coreId: string,
        cores: integer,
        modelName: string,
        mhz: number,
        cacheSize: integer,
        flags: list(string),
        microcode: string,
      }),
    ),
    Host: object({
      hostname: string,
      uptime: integer,
      bootTime: integer,
      procs: integer,
      os: string,
      platform: string,
      platformFamily: string,
      platformVersion: string,
      kernelVersion: string,
      kernelArch: string,
      virtualizationSystem: string,
      virtualizationRole: string,
      hostId: string,
      hostid: string,
    }),
    Disk: object({
      path: string,
      fstype: string,
      total: integer,
      free: integer,
      used: integer,
      usedPercent: number,
      inodesTotal: integer,
      inodesUsed: integer,
      inodesFree: integer,
      inodesUsedPercent: number,
    }),
    CollectionTime: integer,
    Errors: listOrNull(anything),
  }),
  RestartStatus: object(
    {
      Restarts: integer,
      ProcessID: string,
      Version: string,
      WaitingFor: string,
      Problem: string,
      Warnings: list(string),
    },
    ['Warnings'],
  ),
  AgentVersion: object({ SHA: string, BuildDate: string, HumanVersion: string, FIPS: string }),
  Metrics: object({
    Timestamp: string,
    Gauges: list(object({ Name: string, Value: number, Labels: map(string) })),
    Points: list(object({ Name: string, Points: list(number) })),
    Counters: list(ref('MetricSummary')),
    Samples: list(ref('MetricSummary')),
  }),
  MetricSummary: object(summary),
  Diagnostics: object({
    Agent: ref('AgentReport'),
    Servers: list(
      object({ Node: string, Error: string, Report: ref('AgentReport'), ClockOffsetMs: number }, ['Report']),
    ),
  }),
  AgentReport: object(
    {
      Node: string,
      Time: number,
      Self: map(map(anything)),
      Tokens: map(ref('TokenState')),
      IsDefaultTokenPrivileged: boolean,
      DeniedServices: list(object({ ID: string, Service: string, IsConfigured: boolean, Token: ref('TokenState') })),
      SharedIDs: list(
        object({ ID: string, IsConfigured: boolean, Instances: list(object({ Service: string, Address: string })) }),
      ),
      Certificates: list(
        object({ File: string, NotBefore: string, NotAfter: string, LimitedBy: map(string) }, ['LimitedBy']),
      ),
      Disk: object({ Path: string, UsedPercent: number, AvailableBytes: number, Error: string }),
      SetAside: list(string),
      Memory: object({ UsedPercent: number, LimitBytes: number }),
      Files: object({ Open: integer, Max: number }),
      UnreachedAddress: object({ Address: string, Port: integer }),
      UnreachedWanAddress: object({ Address: string, Port: integer }),
      Configuration: object({
        Error: string,
        NeedsReload: list(string),
        NeedsRestart: list(string),
        Overridden: list(string),
        Warnings: list(string),
      }),
      InstanceSelection: list(
        object(
          {
            Service: string,
            Prefer: string,
            MinHealthy: integer,
            MinHealthyPercent: integer,
            Weighted: boolean,
            FailOpen: boolean,
            FailOpenExcept: list(string),
          },
          ['Prefer', 'MinHealthy', 'MinHealthyPercent', 'Weighted', 'FailOpen', 'FailOpenExcept'],
        ),
      ),
      Members: list(
        object({ Node: string, Pool: string, Address: string, Port: integer, Status: string, Responds: boolean }, [
          'Responds',
        ]),
      ),
      Links: list(ref('LinkReport')),
      Denials: list(ref('AclDenial')),
      Log: list(
        object(
          {
            Level: string,
            Logger: string,
            Message: string,
            Fields: map(string),
            Count: integer,
            AgeMs: number,
            Series: object({ Count: integer, SpanMs: number, LongestPauseMs: number }),
          },
          ['Series'],
        ),
      ),
    },
    [
      'SharedIDs',
      'Denials',
      'Disk',
      'SetAside',
      'Memory',
      'Files',
      'UnreachedAddress',
      'UnreachedWanAddress',
      'Configuration',
      'InstanceSelection',
      'Members',
    ],
  ),
  TokenState: object({
    Source: string,
    Status: string,
    AccessorID: string,
    ExpirationTime: string,
    Lacks: list(string),
  }),
  LinkReport: object({
    Node: string,
    Pool: string,
    Address: string,
    GossipPort: integer,
    GossipTcp: string,
    GossipUdp: string,
    RpcPort: integer,
    Rpc: string,
  }),
  DnsExplanation: object(
    {
      Name: string,
      Type: choice(...DNS_EXPLAINED_TYPES),
      Lookup: object({ Kind: string, Target: string, Tag: string, Port: string, Datacenter: string, Peer: string }),
      Agent: object(
        {
          Node: string,
          Datacenter: string,
          Domain: string,
          Addresses: list(string),
          Token: string,
          AccessorID: string,
        },
        ['Token', 'AccessorID'],
      ),
      Answer: object({ Code: string, Records: integer, UdpRecords: integer }),
      Problem: choice(...DNS_PROBLEMS),
      Error: string,
      Suggestion: string,
      Tags: list(string),
      FailedOverTo: string,
      Stale: object({ LastKnown: boolean, AgeMs: integer }),
      Groups: list(ref('DnsGroup')),
      MissingPermissions: list(string),
      CatalogError: string,
    },
    ['Answer', 'Problem', 'Error', 'Suggestion', 'Tags', 'FailedOverTo', 'Stale', 'CatalogError'],
  ),
  DnsGroup: object({
    Reason: choice(...DNS_REASONS),
    InAnswer: boolean,
    Count: integer,
    Instances: list(ref('DnsInstance')),
  }),
  DnsInstance: object({
    Node: string,
    ID: string,
    Address: string,
    Port: integer,
    Checks: list(object({ CheckID: string, Status: string, Output: string })),
  }),
  CertificateReport: object({
    certificates: list(ref('CertificateStatus')),
    summary: object({
      total: integer,
      by_severity: map(integer),
      by_type: map(integer),
      total_with_failures: integer,
      expiring_soon_with_failures: integer,
      failures_by_reason: map(integer),
    }),
    thresholds: object({ critical_days: integer, warning_days: integer }),
    cached: boolean,
    cache_expires_at: string,
  }),
  CertificateStatus: object(
    {
      id: string,
      name: string,
      type: string,
      subtype: string,
      subject: string,
      issuer: string,
      not_after: string,
      days_remaining: integer,
      seconds_remaining: integer,
      severity: string,
      severity_score: integer,
      color: string,
      auto_renewable: boolean,
      requires_manual_rotation: boolean,
      path: string,
      node_name: string,
      limited_by: object({ subject: string, file: string }),
      renewal_failure: object({
        failure_reason: string,
        failure_count: integer,
        last_attempt: string,
        consecutive_rate_limits: integer,
      }),
    },
    ['subject', 'issuer', 'path', 'node_name', 'limited_by', 'renewal_failure'],
  ),
  Member: object({
    Name: string,
    Addr: string,
    Port: integer,
    Tags: map(string),
    Status: integer,
    ProtocolMin: integer,
    ProtocolMax: integer,
    ProtocolCur: integer,
    DelegateMin: integer,
    DelegateMax: integer,
    DelegateCur: integer,
  }),
  Coordinate: row(coordinate),
  AgentUpstream: row(apiUpstream, { as: { MeshGateway: ref('MeshGateway') } }),
  AgentProxy: row(apiProxyConfig, {
    hidden: ['EnvoyExtensions'],
    as: { Upstreams: list(ref('AgentUpstream')), MeshGateway: ref('MeshGateway'), Expose: ref('Expose') },
  }),
  AgentService: row(apiService, AGENT_SERVICE),
  HashedAgentService: row(apiService, { ...AGENT_SERVICE, more: { ContentHash: string, Datacenter: string } }),
  AgentServices: map(ref('AgentService')),
  AgentChecks: map(ref('HealthCheck')),
  AgentHealth: object({
    AggregatedStatus: string,
    Service: orNull(ref('AgentService')),
    Checks: listOrNull(ref('AgentHealthCheck')),
  }),
  AgentHealthCheck: responseOf(
    plainStruct(apiHealthCheck.name, omit(apiHealthCheck.fields, 'Namespace', 'Partition', 'PeerName')),
  ),
  UserEvent: object({
    ID: string,
    Name: string,
    Payload: bytes,
    NodeFilter: string,
    ServiceFilter: string,
    TagFilter: string,
    Version: integer,
    LTime: integer,
  }),

  CheckDefinition: body({ ID: string, Token: string, ...check }, ['Name']),
  CheckOfService: body({ CheckID: string, ...check }),
  ConditionalTag: body(
    {
      Tag: string,
      Args: listOrNull(string),
      ...propertiesOf(bodyOf(plainStruct('Probe', PROBE_SETTINGS), { Header: mapOrNull(list(string)) })),
    },
    ['Tag'],
  ),
  ConditionalTagState: object({
    ServiceID: string,
    ServiceName: string,
    Tag: string,
    Present: boolean,
    Type: string,
    Output: string,
  }),
  CheckUpdate: body({ Status: choice('passing', 'warning', 'critical'), Output: string }, ['Status']),
  ServiceDefinition: body(
    {
      Name: string,
      ...service,
      Connect: body({ Native: boolean, SidecarService: orNull(ref('SidecarDefinition')) }),
    },
    ['Name'],
  ),
  SidecarDefinition: body({ Name: string, ...service }),
  AgentToken: body({ Token: string }, ['Token']),
}
