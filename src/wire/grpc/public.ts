/** The methods and messages of Consul's public gRPC API. Field numbers are those of its proto-public module. */
import type { CaRoot } from '../../model/mesh/connect-ca.ts'
import {
  bool,
  bytes,
  json,
  type Message,
  map,
  message,
  messages,
  present,
  SPAN,
  type Span,
  text,
  texts,
  uint,
  uint64,
} from '../protobuf/protobuf.ts'

function method<Request, Response>(name: string, request: Message<Request>, response: Message<Response>) {
  return { path: `/hashicorp.consul.${name}`, request, response }
}

const EMPTY = message<Record<never, never>>({})

export const LOGIN = method(
  'acl.ACLService/Login',
  message<{ AuthMethod: string; BearerToken: string; Meta: Record<string, string> | null; Datacenter: string }>({
    AuthMethod: text(1),
    BearerToken: text(2),
    Meta: map(3, text(2)),
    Datacenter: text(6),
  }),
  message<{ Token: { AccessorID: string; SecretID: string } }>({
    Token: present(1, message({ AccessorID: text(1), SecretID: text(2) })),
  }),
)

export const LOGOUT = method(
  'acl.ACLService/Logout',
  message<{ Token: string; Datacenter: string }>({ Token: text(1), Datacenter: text(2) }),
  EMPTY,
)

type PublicRoot = Pick<
  CaRoot,
  'ID' | 'Name' | 'SerialNumber' | 'SigningKeyID' | 'RootCert' | 'IntermediateCerts' | 'Active'
> & { RotatedOutAt: Span }

export const WATCH_ROOTS = method(
  'connectca.ConnectCAService/WatchRoots',
  EMPTY,
  message<{ ActiveRootID: string; TrustDomain: string; Roots: PublicRoot[] }>({
    ActiveRootID: text(1),
    TrustDomain: text(2),
    Roots: messages(
      3,
      message<PublicRoot>({
        ID: text(1),
        Name: text(2),
        SerialNumber: uint64(3),
        SigningKeyID: text(4),
        RootCert: text(5),
        IntermediateCerts: texts(6),
        Active: bool(7),
        RotatedOutAt: present(8, SPAN),
      }),
    ),
  }),
)

export const SIGN = method(
  'connectca.ConnectCAService/Sign',
  message<{ CSR: string }>({ CSR: text(1) }),
  message<{ CertPEM: string }>({ CertPEM: text(2) }),
)

export const DATAPLANE_FEATURE = { watchServers: 1, edgeCertificates: 2, envoyBootstrap: 3, fips: 4 } as const

export const GET_FEATURES = method(
  'dataplane.DataplaneService/GetSupportedDataplaneFeatures',
  EMPTY,
  message<{ Features: { Name: number; Supported: boolean }[] }>({
    Features: messages(1, message({ Name: uint(1), Supported: bool(2) })),
  }),
)

/** The numbers of the enum `ServiceKind`, by the catalog's names. */
export const SERVICE_KINDS: Readonly<Record<string, number>> = {
  '': 1,
  'connect-proxy': 2,
  'mesh-gateway': 3,
  'terminating-gateway': 4,
  'ingress-gateway': 5,
  'api-gateway': 6,
}

export interface BootstrapRequest {
  NodeID: string
  NodeName: string
  ServiceID: string
}

export interface BootstrapParams {
  ServiceKind: number
  Service: string
  Namespace: string
  Partition: string
  Datacenter: string
  Config: Record<string, unknown> | null
  NodeID: string
  NodeName: string
  /** Envoy's `AccessLog` messages as JSON. */
  AccessLogs: string[] | null
}

export const GET_BOOTSTRAP_PARAMS = method(
  'dataplane.DataplaneService/GetEnvoyBootstrapParams',
  message<BootstrapRequest>({ NodeID: text(1), NodeName: text(2), ServiceID: text(3) }),
  message<BootstrapParams>({
    ServiceKind: uint(1),
    Service: text(2),
    Namespace: text(3),
    Partition: text(4),
    Datacenter: text(5),
    Config: json(6),
    NodeID: text(7),
    NodeName: text(8),
    AccessLogs: texts(9),
  }),
)

export const DNS_PROTOCOL = { tcp: 1, udp: 2 } as const

export const DNS_QUERY = method(
  'dns.DNSService/Query',
  message<{ Message: Uint8Array; Protocol: number }>({ Message: bytes(1), Protocol: uint(2) }),
  message<{ Message: Uint8Array }>({ Message: bytes(1) }),
)

export const WATCH_SERVERS = method(
  'serverdiscovery.ServerDiscoveryService/WatchServers',
  message<{ WAN: boolean }>({ WAN: bool(1) }),
  message<{ Servers: { ID: string; Address: string; Version: string }[] }>({
    Servers: messages(1, message({ ID: text(1), Address: text(2), Version: text(3) })),
  }),
)
