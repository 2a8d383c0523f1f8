/**
 * Configuration entries of gateways and of what leads to and through them: `ingress-gateway`, `terminating-gateway`,
 * `api-gateway`, `bound-api-gateway`, `http-route`, `tcp-route`, `inline-certificate`, `exported-services`.
 */

import {
  alias,
  always,
  byServiceName,
  flag,
  later,
  list,
  map,
  type Of,
  optional,
  struct,
  text,
  time,
  uint32,
  unwired,
  whole,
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
} from './common.ts'

/** Where a proxy gets a certificate from, by Envoy's secret discovery. */
const SDS = { SDS: optional(struct('GatewayTLSSDSConfig', { ClusterName: text, CertResource: text })) }
export const gatewayTls = struct('GatewayTLSConfig', { Enabled: always(flag), ...later({ ...SDS, ...TLS_VERSIONS }) })

export const ingressService = struct('IngressService', {
  Name: always(text),
  Hosts: always(list(text)),
  ...later({
    TLS: optional(struct('GatewayServiceTLSConfig', SDS)),
    RequestHeaders: optional(headerModifiers),
    ResponseHeaders: optional(headerModifiers),
    MaxConnections: uint32,
    MaxPendingRequests: uint32,
    MaxConcurrentRequests: uint32,
    PassiveHealthCheck: optional(passiveHealthCheck),
  }),
  ...META,
})
export type IngressService = Of<typeof ingressService>

export const ingressListener = struct('IngressListener', {
  Port: always(whole),
  Protocol: always(text),
  ...later({ TLS: optional(gatewayTls) }),
  Services: always(list(ingressService)),
})
export type IngressListener = Of<typeof ingressListener>

export const ingressGateway = struct('IngressGatewayConfigEntry', {
  ...headOf('ingress-gateway'),
  TLS: gatewayTls,
  Listeners: always(list(ingressListener)),
  ...later({
    Defaults: optional(
      struct('IngressServiceConfig', {
        MaxConnections: always(uint32),
        MaxPendingRequests: always(uint32),
        MaxConcurrentRequests: always(uint32),
        PassiveHealthCheck: optional(passiveHealthCheck),
      }),
    ),
  }),
  ...TAIL,
})
export type IngressGateway = Of<typeof ingressGateway>

export const terminatingGateway = struct('TerminatingGatewayConfigEntry', {
  ...headOf('terminating-gateway'),
  Services: always(
    list(struct('LinkedService', { Name: text, CAFile: text, CertFile: text, KeyFile: text, SNI: text })),
  ),
  ...TAIL,
})
export type TerminatingGateway = Of<typeof terminatingGateway>

/** What became of an entry, as Consul's own controllers write it. */
const STATUS = {
  Status: struct('Status', {
    Conditions: always(
      list(
        struct('Condition', {
          Type: always(text),
          Status: always(text),
          Reason: always(text),
          Message: always(text),
          Resource: always(optional(resourceReference)),
          LastTransitionTime: always(optional(time)),
        }),
      ),
    ),
  }),
}

export const apiGateway = struct('APIGatewayConfigEntry', {
  ...headOf('api-gateway'),
  Listeners: always(
    list(
      struct('APIGatewayListener', {
        Name: always(text),
        Hostname: always(text),
        Port: always(whole),
        Protocol: always(text),
        TLS: struct('APIGatewayTLSConfiguration', {
          Certificates: always(list(resourceReference)),
          MaxVersion: always(text),
          MinVersion: always(text),
          CipherSuites: always(list(text)),
        }),
      }),
    ),
  ),
  ...STATUS,
  ...TAIL,
})
export type ApiGateway = Of<typeof apiGateway>

/** Which routes and certificates are in force at an API gateway. Written by Consul's own controllers alone. */
export const boundApiGateway = struct('BoundAPIGatewayConfigEntry', {
  ...headOf('bound-api-gateway'),
  Listeners: always(
    list(
      struct('BoundAPIGatewayListener', {
        Name: always(text),
        Routes: always(list(resourceReference)),
        Certificates: always(list(resourceReference)),
      }),
    ),
  ),
  Services: always(byServiceName(list(resourceReference))),
  ...TAIL,
})
export type BoundApiGateway = Of<typeof boundApiGateway>

const ROUTE_TAIL = { ...META, ...STATUS, ...HASH, ...INDEXES }

const httpFilters = struct('HTTPFilters', {
  Headers: always(
    list(struct('HTTPHeaderFilter', { Add: always(map(text)), Remove: always(list(text)), Set: always(map(text)) })),
  ),
  URLRewrite: always(optional(struct('URLRewrite', { Path: always(text) }))),
})

const MATCH = { Match: always(text), Name: always(text), Value: always(text) }

export const httpRoute = struct('HTTPRouteConfigEntry', {
  ...headOf('http-route'),
  Parents: always(list(resourceReference)),
  Rules: always(
    list(
      struct('HTTPRouteRule', {
        Filters: httpFilters,
        Matches: always(
          list(
            struct('HTTPMatch', {
              Headers: always(list(struct('HTTPHeaderMatch', MATCH))),
              Method: always(text),
              Path: struct('HTTPPathMatch', { Match: always(text), Value: always(text) }),
              Query: always(list(struct('HTTPQueryMatch', MATCH))),
            }),
          ),
        ),
        Services: always(
          list(struct('HTTPService', { Name: always(text), Weight: always(whole), Filters: httpFilters })),
        ),
      }),
    ),
  ),
  Hostnames: always(list(text)),
  ...ROUTE_TAIL,
})
export type HttpRoute = Of<typeof httpRoute>

export const tcpRoute = struct('TCPRouteConfigEntry', {
  ...headOf('tcp-route'),
  Parents: always(list(resourceReference)),
  Services: always(list(struct('TCPService', { Name: always(text) }))),
  ...ROUTE_TAIL,
})
export type TcpRoute = Of<typeof tcpRoute>

export const inlineCertificate = struct('InlineCertificateConfigEntry', {
  ...headOf('inline-certificate'),
  Certificate: always(text),
  PrivateKey: always(text),
  ...TAIL,
})
export type InlineCertificate = Of<typeof inlineCertificate>

/** Which services the clusters that this one is peered with may see. The wire does not tell its kind. */
export const exportedServices = struct('ExportedServicesConfigEntry', {
  Kind: unwired(headOf('exported-services').Kind),
  Name: always(text),
  Services: list(
    struct('ExportedService', {
      Name: always(text),
      Namespace: text,
      Consumers: list(
        struct('ServiceConsumer', { Partition: text, Peer: alias('peer_name', text), SamenessGroup: text }),
      ),
    }),
  ),
  ...TAIL,
})
export type ExportedServices = Of<typeof exportedServices>
