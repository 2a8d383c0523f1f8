/** Configuration entries that lead a service's requests: `service-router`, `service-splitter`, `service-resolver`. */

import {
  always,
  duration,
  flag,
  float32,
  later,
  list,
  map,
  nanos,
  type Of,
  optional,
  struct,
  text,
  uint32,
  uint64,
} from '../fields.ts'
import { failoverPolicy, headerModifiers, headOf, prioritizeByLocality, TAIL } from './common.ts'

const VALUE_MATCH = { Exact: text, Prefix: text, Suffix: text, Regex: text, Invert: flag }

export const httpMatch = struct('ServiceRouteHTTPMatch', {
  PathExact: text,
  PathPrefix: text,
  PathRegex: text,
  Header: list(struct('ServiceRouteHTTPMatchHeader', { Name: always(text), Present: flag, ...VALUE_MATCH })),
  QueryParam: list(
    struct('ServiceRouteHTTPMatchQueryParam', { Name: always(text), Present: flag, Exact: text, Regex: text }),
  ),
  Methods: list(text),
})
export type HttpMatch = Of<typeof httpMatch>

const HEADERS = later({ RequestHeaders: optional(headerModifiers), ResponseHeaders: optional(headerModifiers) })

export const routeDestination = struct('ServiceRouteDestination', {
  RequestTimeout: duration,
  ...later({ IdleTimeout: duration }),
  Service: text,
  ServiceSubset: text,
  Namespace: text,
  ...later({ Partition: text }),
  PrefixRewrite: text,
  NumRetries: uint32,
  RetryOnConnectFailure: flag,
  ...later({ RetryOn: list(text) }),
  RetryOnStatusCodes: list(uint32),
  ...HEADERS,
})
export type RouteDestination = Of<typeof routeDestination>

export const serviceRoute = struct('ServiceRoute', {
  Match: optional(struct('ServiceRouteMatch', { HTTP: optional(httpMatch) })),
  Destination: optional(routeDestination),
})
export type ServiceRoute = Of<typeof serviceRoute>

export const serviceRouter = struct('ServiceRouterConfigEntry', {
  ...headOf('service-router'),
  Routes: always(list(serviceRoute)),
  ...TAIL,
})
export type ServiceRouter = Of<typeof serviceRouter>

export const serviceSplit = struct('ServiceSplit', {
  /** Percent, with two digits behind the point. */
  Weight: always(float32),
  Service: text,
  ServiceSubset: text,
  Namespace: text,
  ...later({ Partition: text }),
  ...HEADERS,
})
export type ServiceSplit = Of<typeof serviceSplit>

export const serviceSplitter = struct('ServiceSplitterConfigEntry', {
  ...headOf('service-splitter'),
  Splits: always(list(serviceSplit)),
  ...TAIL,
})
export type ServiceSplitter = Of<typeof serviceSplitter>

export const resolverSubset = struct('ServiceResolverSubset', { Filter: text, OnlyPassing: flag })
export type ResolverSubset = Of<typeof resolverSubset>

const PLACE = { Service: text, ServiceSubset: text }

export const resolverFailover = struct('ServiceResolverFailover', {
  ...PLACE,
  Namespace: text,
  Datacenters: list(text),
  ...later({
    Targets: list(
      struct('ServiceResolverFailoverTarget', {
        ...PLACE,
        Partition: text,
        Namespace: text,
        Datacenter: text,
        Peer: text,
      }),
    ),
    Policy: optional(failoverPolicy),
    SamenessGroup: text,
  }),
})
export type ResolverFailover = Of<typeof resolverFailover>

export const loadBalancer = struct('LoadBalancer', {
  Policy: text,
  RingHashConfig: optional(struct('RingHashConfig', { MinimumRingSize: uint64, MaximumRingSize: uint64 })),
  LeastRequestConfig: optional(struct('LeastRequestConfig', { ChoiceCount: uint32 })),
  HashPolicies: list(
    struct('HashPolicy', {
      Field: text,
      FieldValue: text,
      CookieConfig: optional(struct('CookieConfig', { Session: flag, TTL: nanos, Path: text })),
      SourceIP: flag,
      Terminal: flag,
    }),
  ),
})
export type LoadBalancer = Of<typeof loadBalancer>

export const serviceResolver = struct('ServiceResolverConfigEntry', {
  ConnectTimeout: duration,
  ...later({ RequestTimeout: duration }),
  ...headOf('service-resolver'),
  DefaultSubset: text,
  Subsets: map(resolverSubset),
  Redirect: optional(
    struct('ServiceResolverRedirect', {
      ...PLACE,
      Namespace: text,
      ...later({ Partition: text }),
      Datacenter: text,
      ...later({ Peer: text, SamenessGroup: text }),
    }),
  ),
  /** By subset, or "*" for all that have none of their own. */
  Failover: map(resolverFailover),
  ...later({ PrioritizeByLocality: optional(prioritizeByLocality), LoadBalancer: optional(loadBalancer) }),
  ...TAIL,
})
export type ServiceResolver = Of<typeof serviceResolver>
