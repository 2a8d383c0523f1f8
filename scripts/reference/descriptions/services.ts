/** Descriptions of services and checks, for configuration files and for the agent and catalog endpoints. */
import { type Descriptions, section } from '../field-tables.ts'
import {
  ACCESS_LOGS,
  ENTERPRISE,
  ENVOY_EXTENSIONS,
  EXPOSE,
  INDEXES,
  LOCALITY,
  MESH_GATEWAY,
  META,
  PROXY_MODE,
  READ_ONLY,
  TRANSPARENT_PROXY,
} from './common.ts'

const PROGRAM = 'Program check: the command and its arguments. Exit code 0 passes, 1 warns, and any other is critical.'

const CHECK_SETTINGS: Descriptions = {
  Interval: 'Time between probes, at least `1s`. Required, except for TTL and alias checks.',
  Timeout: 'Timeout of a probe: `10s` by default, and `30s` for programs and system services.',
  HTTP: 'HTTP check: the URL. Status 2xx passes, 429 warns, and anything else is critical.',
  Method: 'Method of the HTTP check; `GET` by default.',
  Header: 'Request headers of the HTTP check.',
  Body: 'Request body of the HTTP check.',
  DisableRedirects: 'The HTTP check does not follow redirects.',
  TCP: 'TCP check: the `host:port` that must accept a connection.',
  TCPUseTLS: 'The TCP check also completes a TLS handshake.',
  UDP: 'UDP check: the `host:port` to send a datagram to. A response or a timeout passes.',
  GRPC: 'gRPC check, by the standard health protocol: `host:port` or `unix:NAME`, optionally followed by `/service`, or `unix:/PATH`.',
  GRPCUseTLS: 'The gRPC check uses TLS.',
  H2PING: 'HTTP/2 check: the `host:port` that must respond to a ping.',
  H2PingUseTLS: 'The HTTP/2 check uses TLS; `true` by default.',
  TLSServerName:
    "Name that the target's certificate must have; its host by default. A gRPC check sends it as `:authority`.",
  TLSSkipVerify: "Does not verify the target's certificate.",
  Args: `${PROGRAM} The agent must enable script checks.`,
  ScriptArgs: PROGRAM,
  DockerContainerID: 'Runs the program in this Docker container.',
  Shell: 'Accepted for old definitions; has no effect.',
  OSService:
    'System service check: the systemd unit or Windows service that must be running. While it starts or stops, the check warns.',
  TTL: 'TTL check: the application reports its status, which becomes critical after this long without a report.',
  AliasService: 'Alias check: the ID of the service whose health it mirrors.',
  AliasNode: "Alias check: the node of that service, or the node to mirror. The agent's own by default.",
  SuccessBeforePassing: 'Consecutive successes before the check passes; 1 by default.',
  FailuresBeforeWarning: 'Consecutive failures before the check warns; `FailuresBeforeCritical` by default.',
  FailuresBeforeCritical:
    'Consecutive failures before the check is critical; 1 by default. The first result of a new check applies regardless of thresholds.',
  DeregisterCriticalServiceAfter:
    'Deregisters the service once the check has been critical for this long, at least `1m`.',
  OutputMaxSize:
    "Maximum bytes of output to store. The default and the upper limit are the agent's `check_output_max_size` (4096).",
}

export const CHECK_DEFINITION = section('Check', {
  Name: 'Name of the check. Optional inside a service.',
  ID: 'ID, unique on the node. The default is the name, and inside a service `service:SERVICE_ID`.',
  CheckID: 'Inside a service, the ID has this name.',
  ServiceID: 'ID of the service that the check belongs to. A check without a service affects the whole node.',
  Notes: 'Free text for operators.',
  Status: 'Initial status: `passing`, `warning` or `critical` (default).',
  Token: 'ACL token with which the agent syncs the check to the catalog.',
  ...CHECK_SETTINGS,
})

const UPSTREAM = section('Upstream', {
  DestinationName: 'Name of the service or prepared query.',
  DestinationType: '`service` (default) or `prepared_query`.',
  Datacenter: 'Datacenter of the destination; the local one by default.',
  DestinationPeer: 'Cluster peer from which the service is imported.',
  LocalBindPort: 'Local port that the application dials.',
  LocalBindAddress: 'Address of that port; `127.0.0.1` by default.',
  LocalBindSocketPath: 'Unix socket to listen on instead of a port.',
  LocalBindSocketMode: 'Octal file mode of that socket.',
  MeshGateway: MESH_GATEWAY,
  Config: 'Protocol, timeouts and limits [of the upstream](../envoy.md#upstream-settings).',
  DestinationNamespace: ENTERPRISE,
  DestinationPartition: ENTERPRISE,
  CentrallyConfigured: 'Set by the agent on upstreams that come from a configuration entry.',
})

const PROXY = section('Proxy', {
  DestinationServiceName: "The service whose identity the proxy has. A sidecar's default is its service.",
  DestinationServiceID: 'ID of the instance whose sidecar this is. A sidecar inherits it.',
  LocalServiceAddress: 'Address at which the proxy reaches the application; `127.0.0.1` by default.',
  LocalServicePort: "Port at which it reaches the application. A sidecar's default is its service's port.",
  LocalServiceSocketPath: 'Unix socket of the application, instead of address and port.',
  Upstreams: ['The services that the application calls through the proxy.', UPSTREAM],
  Config: 'Further [proxy settings](../envoy.md#proxy-settings).',
  Mode: PROXY_MODE,
  TransparentProxy: TRANSPARENT_PROXY,
  MeshGateway: MESH_GATEWAY,
  Expose: EXPOSE,
  AccessLogs: ACCESS_LOGS,
  EnvoyExtensions: ENVOY_EXTENSIONS,
})

const SERVICE_SETTINGS: Descriptions = {
  ID: 'ID of this instance, unique on the node; the name by default.',
  Address: "IP address or host name of the instance; the node's address by default.",
  Port: 'Port of the instance.',
  Ports: [
    '[Named ports](../configuration.md#named-ports), for an instance with several.',
    { Name: 'Name of the port.', Port: 'Its number.', Default: 'Marks the default port; exactly one must be.' },
  ],
  SocketPath: 'Unix socket of the instance, instead of address and port.',
  TaggedAddresses: [
    'Further addresses, such as `lan_ipv6`, `wan` or `virtual`.',
    { Address: 'IP address or host name.', Port: 'Port at that address.' },
  ],
  Tags: 'Labels by which lookups select instances.',
  Meta: META,
  Weights: [
    'Weights in SRV records and in the load balancing of Envoy.',
    {
      Passing: 'Weight while all checks pass; 1 by default.',
      Warning:
        'Weight while a check warns; 1 by default, but 0 in a request that sets only `Passing`, since clients of Consul may rely on that to drain an instance.',
    },
  ],
  EnableTagOverride: "Keeps tags that were changed in the catalog, instead of restoring the agent's.",
  Locality: LOCALITY,
  Kind: 'Empty for an application; `connect-proxy`, `mesh-gateway`, `ingress-gateway`, `terminating-gateway` or `api-gateway`.',
  Proxy: ['Settings of a proxy or gateway.', PROXY],
  Connect: [
    'How the service takes part in the mesh.',
    {
      Native: 'The application speaks mutual TLS itself, without a proxy.',
      SidecarService: [
        'Also registers a sidecar proxy, as `ID-sidecar-proxy`, with a free port and checks. May be empty. Only agents do so, not the catalog.',
        () => SERVICE_DEFINITION,
      ],
    },
  ],
}

const SERVICE_NAME = 'Name of the service, which all its instances share. For DNS, use only letters, digits and dashes.'

export const SERVICE_DEFINITION: Descriptions = section('Service', {
  Name: SERVICE_NAME,
  ...SERVICE_SETTINGS,
  Check: ['A health check of the instance.', CHECK_DEFINITION],
  Checks: ['Several health checks.', CHECK_DEFINITION],
  ConditionalTags: [
    'Tags that the instance has only while a probe passes. A Proconsul extension. If a request omits them, a registered instance keeps those that it has; an empty list removes them.',
    section('Conditional tag', {
      Tag: 'The tag. The other fields are those of a check with an interval; a warning counts as a failure.',
      ...CHECK_SETTINGS,
      Args: 'The command and its arguments. Exit code 0 passes.',
      ScriptArgs: 'The same as `Args`.',
      SuccessBeforePassing: 'Consecutive passes before the tag returns; 1 by default.',
      FailuresBeforeCritical: 'Consecutive failures before the tag goes; 1 by default.',
    }),
  ],
  Token: 'ACL token with which the agent syncs the service to the catalog.',
})

export const CATALOG_INDEXES: Descriptions = {
  ...INDEXES,
  ModifyIndex:
    'In a transaction: the index that the verbs `cas` and `delete-cas` compare. Otherwise set by the servers.',
}

const PEER_NAME = 'Set by the servers on what is imported from a peer.'

export const CATALOG_SERVICE = section('Catalog service', {
  Service: SERVICE_NAME,
  ...SERVICE_SETTINGS,
  PeerName: PEER_NAME,
  ...CATALOG_INDEXES,
})

export const CATALOG_CHECK = section('Catalog check', {
  Node: 'Name of the node.',
  CheckID: 'ID, unique on the node; the name by default.',
  Name: 'Name of the check.',
  Status: '`passing`, `warning` or `critical` (default).',
  Notes: 'Free text for operators.',
  Output: 'Output of the last probe.',
  ServiceID: 'ID of the service that the check belongs to; empty for a check of the node.',
  ServiceName: READ_ONLY,
  ServiceTags: READ_ONLY,
  Type: 'Type of the check, such as `http` or `ttl`.',
  Interval: 'Interval, as the agent that runs the check reports it.',
  Timeout: 'Timeout, as that agent reports it.',
  ExposedPort: "Port on which the service's proxy exposes the check.",
  Definition: [
    'How to probe. It is only stored, for external monitors: no agent runs a check that is registered in the catalog.',
    section('Check definition in the catalog', {
      ...CHECK_SETTINGS,
      IntervalDuration: 'Another name of `Interval`.',
      SessionName: 'With the type `session`: the check passes while a session of this name lives on its node.',
      TimeoutDuration: 'Another name of `Timeout`.',
      DeregisterCriticalServiceAfterDuration: 'Another name of `DeregisterCriticalServiceAfter`.',
    }),
  ],
  PeerName: PEER_NAME,
  ...CATALOG_INDEXES,
})

export const CATALOG_NODE: Descriptions = {
  Node: 'Name of the node.',
  ID: 'UUID of the node.',
  Address: 'IP address or host name of the node.',
  Datacenter: "Datacenter of the node; the agent's by default.",
  TaggedAddresses: 'Further addresses, such as `lan` and `wan`.',
  Meta: META,
  NodeMeta: META,
  Locality: LOCALITY,
  PeerName: PEER_NAME,
}
