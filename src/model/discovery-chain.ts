/** Compiled discovery chains: how a service's name leads to instances, by routers, splitters and resolvers. */
import type { Nanos } from '../base/units.ts'
import type { MeshGatewayConfig } from './catalog.ts'
import {
  envoyExtension,
  failoverPolicy,
  meshGateway,
  prioritizeByLocality,
  transparentProxy,
} from './config-entries/common.ts'
import { loadBalancer, resolverSubset, serviceRoute, serviceSplit } from './config-entries/routing.ts'
import {
  always,
  duration,
  type Field,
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
} from './fields.ts'
import type { QueryMeta, QueryOptions, ToDatacenter } from './query.ts'

const discoveryRoute = struct('DiscoveryRoute', { Definition: optional(serviceRoute), NextNode: text })
export type DiscoveryRoute = Of<typeof discoveryRoute>

const discoverySplit = struct('DiscoverySplit', {
  ...later({ Definition: optional(serviceSplit) }),
  /** Percent, of all requests: another one than the definition's where a splitter stands behind a splitter. */
  Weight: float32,
  NextNode: text,
})
export type DiscoverySplit = Of<typeof discoverySplit>

export const discoveryNode = struct('DiscoveryGraphNode', {
  Type: always(text as Field<string> as Field<'router' | 'splitter' | 'resolver'>),
  Name: always(text),
  Routes: list(discoveryRoute),
  Splits: list(discoverySplit),
  Resolver: optional(
    struct('DiscoveryResolver', {
      ConnectTimeout: duration,
      Default: flag,
      ...later({ RequestTimeout: nanos }),
      Target: text,
      Failover: optional(
        struct('DiscoveryFailover', {
          Targets: list(text),
          ...later({ Policy: optional(failoverPolicy), Regions: list(text) }),
        }),
      ),
    }),
  ),
  ...later({ LoadBalancer: optional(loadBalancer) }),
})
export type DiscoveryNode = Of<typeof discoveryNode>

export const discoveryTarget = struct('DiscoveryTarget', {
  ...later({ ConnectTimeout: duration }),
  ID: text,
  Service: text,
  ServiceSubset: text,
  Namespace: text,
  ...later({ Partition: text }),
  Datacenter: text,
  ...later({
    /** Another cluster, which is asked in place of a datacenter. */
    Peer: text,
    Locality: optional(struct('Locality', { Region: text, Zone: text })),
  }),
  MeshGateway: meshGateway,
  Subset: resolverSubset,
  ...later({ TransparentProxy: transparentProxy }),
  External: flag,
  SNI: text,
  Name: text,
  ...later({ PrioritizeByLocality: optional(prioritizeByLocality) }),
})
export type DiscoveryTarget = Of<typeof discoveryTarget>

export const discoveryChain = struct('CompiledDiscoveryChain', {
  ServiceName: always(text),
  Namespace: always(text),
  ...later({ Partition: always(text) }),
  Datacenter: always(text),
  /** Tells chains apart that were compiled with overrides; "" without any that mattered. */
  CustomizationHash: text,
  ...later({
    /** No router, splitter or resolver had a say. */
    Default: flag,
  }),
  Protocol: text,
  ...later({ ServiceMeta: map(text), EnvoyExtensions: list(envoyExtension) }),
  /** Key in `Nodes`: type and name, with a colon between. */
  StartNode: text,
  Nodes: map(discoveryNode),
  /** By id. */
  Targets: map(discoveryTarget),
  ...later({ AutoVirtualIPs: always(list(text)), ManualVirtualIPs: always(list(text)) }),
})
export type CompiledDiscoveryChain = Of<typeof discoveryChain>

export interface DiscoveryChainRequest extends QueryOptions, ToDatacenter {
  Name: string
  EvaluateInDatacenter?: string
  EvaluateInNamespace?: string
  OverrideMeshGateway?: MeshGatewayConfig
  OverrideProtocol?: string
  OverrideConnectTimeout?: Nanos
}

export interface DiscoveryChainResponse extends QueryMeta {
  Chain: CompiledDiscoveryChain | null
}

export interface DiscoveryChainMethods {
  'DiscoveryChain.Get': { args: DiscoveryChainRequest; reply: DiscoveryChainResponse }
}
