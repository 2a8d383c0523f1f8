/**
 * Configuration entries: their kinds, rows and commands, and the methods that read and write them. What each kind says is
 * in proxy.ts, routing.ts, gateways.ts and intentions.ts; what it may say in rules.ts.
 */
import type { DCSpecificRequest, ExposeConfig, MeshGatewayConfig, Untyped } from '../catalog.ts'
import { type DeepPartial, type Field, type Infer, type WithOthers, withDefaults } from '../fields.ts'
import type { QueryMeta, QueryOptions, RaftIndex, ToDatacenter, WriteRequest } from '../query.ts'
import type { EnvoyExtension } from './common.ts'
import {
  apiGateway,
  boundApiGateway,
  exportedServices,
  httpRoute,
  ingressGateway,
  inlineCertificate,
  tcpRoute,
  terminatingGateway,
} from './gateways.ts'
import { jwtProvider, serviceIntentions } from './intentions.ts'
import { mesh, type ProxyDefaults, proxyDefaults, type ServiceDefaults, serviceDefaults } from './proxy.ts'
import { serviceResolver, serviceRouter, serviceSplitter } from './routing.ts'

export type {
  ApiGateway,
  BoundApiGateway,
  ExportedServices,
  HttpRoute,
  IngressGateway,
  IngressListener,
  IngressService,
  InlineCertificate,
  TcpRoute,
  TerminatingGateway,
} from './gateways.ts'
export type { JwtProvider, ServiceIntentions, SourceIntention } from './intentions.ts'
export type { Mesh, ProxyDefaults, ServiceDefaults } from './proxy.ts'
export type {
  HttpMatch,
  ResolverFailover,
  ResolverSubset,
  RouteDestination,
  ServiceResolver,
  ServiceRoute,
  ServiceRouter,
  ServiceSplit,
  ServiceSplitter,
} from './routing.ts'

/** What an entry of each kind is made of, in the order in which Consul names the kinds. */
export const ENTRY_FIELDS = {
  'service-defaults': serviceDefaults,
  'proxy-defaults': proxyDefaults,
  'service-router': serviceRouter,
  'service-splitter': serviceSplitter,
  'service-resolver': serviceResolver,
  'ingress-gateway': ingressGateway,
  'terminating-gateway': terminatingGateway,
  'service-intentions': serviceIntentions,
  mesh,
  'exported-services': exportedServices,
  'api-gateway': apiGateway,
  'bound-api-gateway': boundApiGateway,
  'http-route': httpRoute,
  'tcp-route': tcpRoute,
  'inline-certificate': inlineCertificate,
  'jwt-provider': jwtProvider,
} as const
export type ConfigKind = keyof typeof ENTRY_FIELDS
export const CONFIG_KINDS = Object.keys(ENTRY_FIELDS) as ConfigKind[]

/** Those that Consul 1.8 knows: a server of that version ends at any other. */
export const FIRST_KINDS: readonly string[] = CONFIG_KINDS.slice(0, 7)

export type EntryOf<K extends ConfigKind> = Infer<(typeof ENTRY_FIELDS)[K]>

/** Name of the one entry of kind `proxy-defaults`. */
export const PROXY_CONFIG_GLOBAL = 'global'
/** Name of the one entry of kind `mesh`. */
export const MESH_NAME = 'mesh'
export const WILDCARD = '*'

/** To the compiler, every kind that only later versions of Consul know is this one. */
type UnknownKind = 'unknown'

/** An entry that a server of a later version wrote: kept and given back as it is, with all that it says in `others`. */
export interface UnknownEntry extends RaftIndex, WithOthers {
  Kind: UnknownKind
  Name: string
  Meta: Record<string, string> | null
}

/** An entry of a kind that is known. */
export type KnownEntry = { [K in ConfigKind]: EntryOf<K> }[ConfigKind]
export type ConfigEntry = KnownEntry | UnknownEntry

export function isConfigKind(kind: string): kind is ConfigKind {
  return Object.hasOwn(ENTRY_FIELDS, kind)
}

/** Of Consul's other edition. Here there are none, which who asks for them is told as for other kinds. */
export const SAMENESS_GROUP = 'sameness-group'

export function isKnown(entry: ConfigEntry): entry is KnownEntry {
  return isConfigKind(entry.Kind)
}

/** The whole entry that a part of it stands for: what is not said says nothing. */
export function completeEntry<K extends ConfigKind>(part: { Kind: K } & DeepPartial<EntryOf<K>>): EntryOf<K> {
  return withDefaults(ENTRY_FIELDS[part.Kind] as Field<EntryOf<K>>, part)
}

export interface ConfigEntryRequest extends WriteRequest, ToDatacenter {
  Op: 'upsert' | 'upsert-cas' | 'upsert-with-status-cas' | 'delete' | 'delete-cas' | ''
  /** Where the operation compares, `ModifyIndex` says with what; for deletions only that, kind and name count. */
  Entry: ConfigEntry
}

export interface ConfigEntryQuery extends QueryOptions, ToDatacenter {
  Kind: string
  /** Not asked for a list. */
  Name?: string
}

export interface ConfigEntryListAllRequest extends DCSpecificRequest {
  /** Those of 1.8 where none are named, as callers of that version name none. */
  Kinds?: string[] | null
}

export interface ConfigEntryResponse extends QueryMeta {
  Entry: ConfigEntry | null
}

export interface IndexedConfigEntries extends QueryMeta {
  Kind: string
  Entries: ConfigEntry[]
}

export interface IndexedGenericConfigEntries extends QueryMeta {
  Entries: ConfigEntry[]
}

/** A service of this cluster, or of one that it is peered with. */
export interface PeeredServiceName {
  ServiceName: { Name: string }
  Peer: string
}

export interface ServiceConfigRequest extends QueryOptions, ToDatacenter {
  Name: string
  /** How the asking proxy is registered. */
  MeshGateway?: MeshGatewayConfig
  Mode?: string
  /** Upstreams are asked for in the words of 1.9 and later, of 1.8, or of earlier versions; the answer uses the same. */
  UpstreamServiceNames?: PeeredServiceName[] | null
  UpstreamIDs?: { ID: string }[] | null
  Upstreams?: string[] | null
}

export type UntypedMap = Record<string, Untyped>

export interface UpstreamServiceConfig {
  Upstream: PeeredServiceName
  Config: UntypedMap | null
}

export interface ServiceConfigResponse
  extends QueryMeta,
    Pick<ServiceDefaults, 'TransparentProxy' | 'MutualTLSMode' | 'Mode' | 'Meta'>,
    Pick<ProxyDefaults, 'AccessLogs'> {
  ProxyConfig: UntypedMap | null
  /** A list for askers since 1.9, by name for those before 1.8. */
  UpstreamConfigs: UpstreamServiceConfig[] | Record<string, UntypedMap> | null
  UpstreamIDConfigs: { Upstream: { ID: string }; Config: UntypedMap | null }[] | null
  MeshGateway: MeshGatewayConfig
  Expose: ExposeConfig
  Destination: { Addresses: string[] | null; Port: number }
  EnvoyExtensions: EnvoyExtension[] | null
}

export interface ConfigEntryMethods {
  'ConfigEntry.Apply': { args: ConfigEntryRequest; reply: boolean }
  /** Servers of 1.8 answer nothing; where they deleted, that reads false. */
  'ConfigEntry.Delete': { args: ConfigEntryRequest; reply: { Deleted: boolean } }
  'ConfigEntry.Get': { args: ConfigEntryQuery; reply: ConfigEntryResponse }
  'ConfigEntry.List': { args: ConfigEntryQuery; reply: IndexedConfigEntries }
  'ConfigEntry.ListAll': { args: ConfigEntryListAllRequest; reply: IndexedGenericConfigEntries }
  'ConfigEntry.ResolveServiceConfig': { args: ServiceConfigRequest; reply: ServiceConfigResponse }
}
