/**
 * The protobuf messages of `subscribe.StateChangeSubscription` (docs/internals/consul-versions.md), limited to the
 * fields that the state stores. Submessages that Consul sends empty are sent empty here too.
 */
import type {
  AccessLogsConfig,
  ConnectProxyConfig,
  EnvoyExtension,
  ExposeConfig,
  ExposePath,
  Locality,
  MeshGatewayConfig,
  Node,
  NodeService,
  ServiceAddress,
  ServiceConnect,
  TransparentProxyConfig,
  Upstream,
  Weights,
} from '../../model/catalog/catalog.ts'
import type { HealthCheck, HealthCheckDefinition } from '../../model/catalog/health.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import type { PeeringServiceMeta, ServicePort } from '../../model/catalog/service.ts'
import type {
  NamedSubject,
  ServiceHealthUpdate,
  SubscribeEvent,
  SubscribeRequest,
} from '../../model/catalog/subscribe.ts'
import type { RaftIndex } from '../../model/query.ts'
import {
  bool,
  duration,
  type Field,
  fullMessage,
  int,
  json,
  map,
  maybe,
  message,
  messages,
  optional,
  present,
  presentOrEmpty,
  someMessages,
  text,
  texts,
  uint,
} from '../protobuf/protobuf.ts'

export const SUBSCRIBE_PATH = '/subscribe.StateChangeSubscription/Subscribe'

const raftIndex = message<RaftIndex>({ CreateIndex: uint(1), ModifyIndex: uint(2) })

/** The `EnterpriseMeta` submessage, which is empty in Consul's community edition. */
const nothing = message<object>({})

const locality = fullMessage<Locality>({ Region: text(1), Zone: text(2) })

const node = fullMessage<Node, keyof RaftIndex>(
  {
    ID: text(1),
    Node: text(2),
    Address: text(3),
    Datacenter: text(4),
    TaggedAddresses: map(5, text(2)),
    Meta: map(6, text(2)),
    PeerName: text(9),
    Locality: maybe(10, locality),
  },
  [[7, raftIndex]],
)

const meshGateway = fullMessage<MeshGatewayConfig>({ Mode: text(1) })

const upstream = fullMessage<Upstream, 'IngressHosts'>({
  DestinationType: text(1),
  DestinationNamespace: text(2),
  DestinationName: text(3),
  Datacenter: text(4),
  LocalBindAddress: text(5),
  LocalBindPort: int(6),
  Config: json(7),
  MeshGateway: present(8, meshGateway),
  CentrallyConfigured: bool(9),
  LocalBindSocketPath: text(10),
  LocalBindSocketMode: text(11),
  DestinationPartition: text(12),
  DestinationPeer: text(13),
})

const exposePath = fullMessage<ExposePath>({
  ListenerPort: int(1),
  Path: text(2),
  LocalPathPort: int(3),
  Protocol: text(4),
  ParsedFromCheck: bool(5),
})

const accessLogs = fullMessage<AccessLogsConfig>({
  Enabled: bool(1),
  DisableListenerLogs: bool(2),
  Type: text(3),
  Path: text(4),
  JSONFormat: text(5),
  TextFormat: text(6),
})

const extension = fullMessage<EnvoyExtension>({
  Name: text(1),
  Required: bool(2),
  Arguments: json(3),
  ConsulVersion: text(4),
  EnvoyVersion: text(5),
})

const proxy = fullMessage<ConnectProxyConfig, 'MutualTLSMode'>({
  DestinationServiceName: text(1),
  DestinationServiceID: text(2),
  LocalServiceAddress: text(3),
  LocalServicePort: int(4),
  Config: json(5),
  Upstreams: messages(6, upstream),
  MeshGateway: present(7, meshGateway),
  Expose: present(8, fullMessage<ExposeConfig>({ Checks: bool(1), Paths: messages(2, exposePath) })),
  Mode: text(9),
  TransparentProxy: presentOrEmpty(
    10,
    fullMessage<TransparentProxyConfig>({ OutboundListenerPort: int(1), DialedDirectly: bool(2) }),
  ),
  LocalServiceSocketPath: text(11),
  EnvoyExtensions: someMessages(12, extension),
  AccessLogs: presentOrEmpty(13, accessLogs),
})

const peerMeta = fullMessage<PeeringServiceMeta>({ SNI: texts(1), SpiffeID: texts(2), Protocol: text(3) })

const serviceWith = (proxyField: Field<ConnectProxyConfig>) =>
  fullMessage<NodeService, 'LocallyRegisteredAsSidecar' | keyof RaftIndex>(
    {
      Kind: text(1),
      ID: text(2),
      Service: text(3),
      Tags: texts(4),
      Address: text(5),
      Meta: map(6, text(2)),
      Port: int(7),
      Weights: optional(8, fullMessage<Weights>({ Passing: int(1), Warning: int(2) })),
      EnableTagOverride: bool(9),
      Proxy: proxyField,
      Connect: present(
        12,
        fullMessage<ServiceConnect, 'SidecarService'>({ Native: bool(1), PeerMeta: maybe(4, peerMeta) }),
      ),
      TaggedAddresses: map(15, present(2, fullMessage<ServiceAddress>({ Address: text(1), Port: int(2) }))),
      SocketPath: text(17),
      PeerName: text(18),
      Locality: maybe(19, locality),
      Ports: someMessages(1000, fullMessage<ServicePort>({ Name: text(1), Port: int(2), Default: bool(3) })),
    },
    [
      [14, raftIndex],
      [16, nothing],
    ],
  )

/** The values of an HTTP header, wrapped in their own message. */
const values: Field<string[]> = (() => {
  const type = present(2, message<{ Value: string[] | null }>({ Value: texts(1) }))
  return {
    number: 2,
    write: (w, value) => type.write(w, { Value: value ?? null }),
    read: (r, wireType) => type.read(r, wireType, type.zero()).Value ?? [],
    zero: () => [],
  }
})()

const definition = fullMessage<HealthCheckDefinition>({
  HTTP: text(1),
  TLSSkipVerify: bool(2),
  Header: map(3, values),
  Method: text(4),
  TCP: text(5),
  Interval: duration(6),
  Timeout: duration(7),
  DeregisterCriticalServiceAfter: duration(8),
  OutputMaxSize: uint(9),
  ScriptArgs: texts(10),
  DockerContainerID: text(11),
  Shell: text(12),
  GRPC: text(13),
  GRPCUseTLS: bool(14),
  AliasNode: text(15),
  AliasService: text(16),
  TTL: duration(17),
  Body: text(18),
  TLSServerName: text(19),
  H2PING: text(20),
  H2PingUseTLS: bool(21),
  DisableRedirects: bool(22),
  UDP: text(23),
  OSService: text(24),
  TCPUseTLS: bool(25),
  // Consul's number is not documented.
  SessionName: text(1000),
})

const checkWith = (Definition: Field<HealthCheckDefinition>) =>
  fullMessage<HealthCheck, keyof RaftIndex>(
    {
      Node: text(1),
      CheckID: text(2),
      Name: text(3),
      Status: text(4),
      Notes: text(5),
      Output: text(6),
      ServiceID: text(7),
      ServiceName: text(8),
      ServiceTags: texts(9),
      Definition,
      Type: text(12),
      ExposedPort: int(14),
      Interval: text(15),
      Timeout: text(16),
      PeerName: text(17),
    },
    [
      [11, raftIndex],
      [13, nothing],
    ],
  )

const instanceWith = (proxyField: Field<ConnectProxyConfig>, definitionField: Field<HealthCheckDefinition>) =>
  message<CheckServiceNode>({
    Node: present(1, node),
    Service: present(2, serviceWith(proxyField)),
    Checks: messages(3, checkWith(definitionField)),
  })

const fullProxy = present(11, proxy)
const fullDefinition = present(10, definition)
const instance = instanceWith(fullProxy, fullDefinition)

/**
 * An instance for a peer has `Proxy` only if it is a proxy, and its check has no `Definition`. Consul's importer takes
 * empty ones for a change, and would rewrite every instance each time that it gets the service.
 */
export const peerInstance = instanceWith(
  { ...fullProxy, write: (w, value) => (value?.DestinationServiceName ? fullProxy.write(w, value) : undefined) },
  { ...fullDefinition, write() {} },
)

const update = message<ServiceHealthUpdate>({ Op: uint(1), CheckServiceNode: present(2, instance) })

export const subscribeRequest = message<SubscribeRequest>({
  Topic: uint(1),
  Key: text(2),
  Token: text(3),
  Index: uint(4),
  Datacenter: text(5),
  PeerName: text(8),
  WildcardSubject: bool(9),
  NamedSubject: optional(
    10,
    message<NamedSubject>({ Key: text(1), Namespace: text(2), Partition: text(3), PeerName: text(4) }),
  ),
  WatchID: uint(1000),
  Cluster: text(1001),
  ViewAgeMs: uint(1002),
})

/** An event inside a batch, which cannot itself be a batch. */
const single = { Index: uint(1), ServiceHealth: optional(10, update) }

export const subscribeEvent = message<SubscribeEvent>({
  ...single,
  EndOfSnapshot: bool(2),
  NewSnapshotToFollow: bool(3),
  EventBatch: optional(
    4,
    message<{ Events: SubscribeEvent[] | null }>({ Events: messages(1, message<SubscribeEvent>(single)) }),
  ),
  UptimeMs: uint(1000),
  HasFailover: bool(1001),
})
