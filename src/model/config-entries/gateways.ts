/**
 * Config entries for gateways and their routes: `ingress-gateway`, `terminating-gateway`, `api-gateway`,
 * `bound-api-gateway`, `http-route`, `tcp-route`, `inline-certificate`, `file-system-certificate`, `exported-services`.
 */

import {
  alias,
  always,
  boolean,
  byServiceName,
  type Infer,
  integer,
  list,
  map,
  nanos,
  pointer,
  since,
  skipWire,
  string,
  struct,
  time,
  uint32,
  wireOmitEmpty,
} from '../fields.ts'
import {
  HASH,
  headerModifiers,
  headOf,
  INDEXES,
  META,
  passiveHealthCheck,
  resourceReference,
  TAIL,
  TLS_VERSIONS,
  upstreamLimits,
} from './common.ts'

/** The source of a certificate loaded through Envoy's secret discovery service (SDS). */
const sds = struct('GatewayTLSSDSConfig', { ClusterName: string, CertResource: string })
export type Sds = Infer<typeof sds>
const SDS = { SDS: pointer(sds) }
const serviceTls = struct('GatewayServiceTLSConfig', SDS)
export const gatewayTls = struct('GatewayTLSConfig', {
  Enabled: always(boolean),
  ...wireOmitEmpty({ ...SDS, ...TLS_VERSIONS }),
})

export const ingressService = struct('IngressService', {
  Name: always(string),
  Hosts: always(list(string)),
  ...wireOmitEmpty({
    TLS: pointer(serviceTls),
    RequestHeaders: pointer(headerModifiers),
    ResponseHeaders: pointer(headerModifiers),
    MaxConnections: uint32,
    MaxPendingRequests: uint32,
    MaxConcurrentRequests: uint32,
    PassiveHealthCheck: pointer(passiveHealthCheck),
  }),
  ...META,
})
export type IngressService = Infer<typeof ingressService>

export const ingressListener = struct('IngressListener', {
  Port: always(integer),
  Protocol: always(string),
  ...wireOmitEmpty({ TLS: pointer(gatewayTls) }),
  Services: always(list(ingressService)),
})
export type IngressListener = Infer<typeof ingressListener>

export const ingressGateway = struct('IngressGatewayConfigEntry', {
  ...headOf('ingress-gateway'),
  TLS: gatewayTls,
  Listeners: always(list(ingressListener)),
  ...wireOmitEmpty({
    Defaults: pointer(
      struct('IngressServiceConfig', {
        MaxConnections: always(uint32),
        MaxPendingRequests: always(uint32),
        MaxConcurrentRequests: always(uint32),
        PassiveHealthCheck: pointer(passiveHealthCheck),
      }),
    ),
  }),
  ...TAIL,
})
export type IngressGateway = Infer<typeof ingressGateway>

export const terminatingGateway = struct('TerminatingGatewayConfigEntry', {
  ...headOf('terminating-gateway'),
  Services: always(
    list(
      struct('LinkedService', {
        Name: string,
        CAFile: string,
        CertFile: string,
        KeyFile: string,
        SNI: string,
        DisableAutoHostRewrite: since([1, 18], boolean),
      }),
    ),
  ),
  ...TAIL,
})
export type TerminatingGateway = Infer<typeof terminatingGateway>

/** The status of an entry, written by the leader. */
const STATUS = {
  Status: struct('Status', {
    Conditions: always(
      list(
        struct('Condition', {
          Type: always(string),
          Status: always(string),
          Reason: always(string),
          Message: always(string),
          Resource: always(pointer(resourceReference)),
          LastTransitionTime: always(pointer(time)),
        }),
      ),
    ),
  }),
}

export const apiGateway = struct('APIGatewayConfigEntry', {
  ...headOf('api-gateway'),
  TLS: since([2, 0], gatewayTls),
  Listeners: always(
    list(
      struct('APIGatewayListener', {
        Name: always(string),
        Hostname: always(string),
        Port: always(integer),
        Protocol: always(string),
        TLS: struct('APIGatewayTLSConfiguration', {
          Certificates: always(list(resourceReference)),
          SDS: since([2, 0], pointer(sds)),
          MaxVersion: always(string),
          MinVersion: always(string),
          CipherSuites: always(list(string)),
        }),
        MaxRequestHeadersKB: since([1, 22], pointer(uint32)),
      }),
    ),
  ),
  Defaults: since([2, 0], pointer(upstreamLimits)),
  ...STATUS,
  ...TAIL,
})
export type ApiGateway = Infer<typeof apiGateway>

/** The routes and certificates bound to an API gateway. Written only by the leader. */
export const boundApiGateway = struct('BoundAPIGatewayConfigEntry', {
  ...headOf('bound-api-gateway'),
  Listeners: always(
    list(
      struct('BoundAPIGatewayListener', {
        Name: always(string),
        Routes: always(list(resourceReference)),
        Certificates: always(list(resourceReference)),
      }),
    ),
  ),
  Services: always(byServiceName(list(resourceReference))),
  ...TAIL,
})
export type BoundApiGateway = Infer<typeof boundApiGateway>

const ROUTE_TAIL = { ...META, ...STATUS, ...HASH, ...INDEXES }

const headerFilters = always(
  list(
    struct('HTTPHeaderFilter', { Add: always(map(string)), Remove: always(list(string)), Set: always(map(string)) }),
  ),
)

const retryFilter = struct('RetryFilter', {
  NumRetries: always(uint32),
  RetryOn: always(list(string)),
  RetryOnStatusCodes: always(list(uint32)),
  RetryOnConnectFailure: always(boolean),
})

const timeoutFilter = struct('TimeoutFilter', { RequestTimeout: always(nanos), IdleTimeout: always(nanos) })

/** Of a rule, and of each of its services. */
const FILTERS = {
  Filters: struct('HTTPFilters', {
    Headers: headerFilters,
    URLRewrite: always(pointer(struct('URLRewrite', { Path: always(string) }))),
    RetryFilter: since([1, 17], pointer(retryFilter)),
    TimeoutFilter: since([1, 17], pointer(timeoutFilter)),
  }),
  ResponseFilters: since([1, 17], struct('HTTPResponseFilters', { Headers: headerFilters })),
}

const ROUTED_SERVICE = { TLS: since([2, 0], pointer(serviceTls)), Limits: since([2, 0], pointer(upstreamLimits)) }

const MATCH = { Match: always(string), Name: always(string), Value: always(string) }

export const httpRoute = struct('HTTPRouteConfigEntry', {
  ...headOf('http-route'),
  Parents: always(list(resourceReference)),
  Rules: always(
    list(
      struct('HTTPRouteRule', {
        ...FILTERS,
        Matches: always(
          list(
            struct('HTTPMatch', {
              Headers: always(list(struct('HTTPHeaderMatch', { ...MATCH, Invert: since([2, 1], boolean) }))),
              Method: always(string),
              Path: struct('HTTPPathMatch', { Match: always(string), Value: always(string) }),
              Query: always(list(struct('HTTPQueryMatch', MATCH))),
            }),
          ),
        ),
        Services: always(
          list(
            struct('HTTPService', {
              Name: always(string),
              Weight: { ...always(integer), ifOmitted: 1 },
              ...FILTERS,
              ...ROUTED_SERVICE,
            }),
          ),
        ),
      }),
    ),
  ),
  Hostnames: always(list(string)),
  ...ROUTE_TAIL,
})
export type HttpRoute = Infer<typeof httpRoute>

export const tcpRoute = struct('TCPRouteConfigEntry', {
  ...headOf('tcp-route'),
  Parents: always(list(resourceReference)),
  Services: always(list(struct('TCPService', { Name: always(string), ...ROUTED_SERVICE }))),
  ...ROUTE_TAIL,
})
export type TcpRoute = Infer<typeof tcpRoute>

export const inlineCertificate = struct('InlineCertificateConfigEntry', {
  ...headOf('inline-certificate'),
  Certificate: always(string),
  PrivateKey: always(string),
  ...TAIL,
})
export type InlineCertificate = Infer<typeof inlineCertificate>

/** `Certificate` and `PrivateKey` are paths on the gateway's host. */
export const fileSystemCertificate = struct('FileSystemCertificateConfigEntry', {
  ...headOf('file-system-certificate'),
  Certificate: always(string),
  PrivateKey: always(string),
  ...TAIL,
})
export type FileSystemCertificate = Infer<typeof fileSystemCertificate>

/** The services exported to peers. The wire format has no `Kind` field. */
export const exportedServices = struct('ExportedServicesConfigEntry', {
  Kind: skipWire(headOf('exported-services').Kind),
  Name: always(string),
  Services: list(
    struct('ExportedService', {
      Name: always(string),
      Namespace: string,
      Consumers: list(
        struct('ServiceConsumer', { Partition: string, Peer: alias('peer_name', string), SamenessGroup: string }),
      ),
    }),
  ),
  ...TAIL,
})
export type ExportedServices = Infer<typeof exportedServices>
