/** What configuration entries of several kinds are made of. */

import {
  always,
  type Field,
  type Infer,
  integer,
  list,
  map,
  nanos,
  pointer,
  string,
  struct,
  uint32,
  uint64,
  wireOmitEmpty,
} from '../fields.ts'
import * as proxy from '../proxy.ts'

/** The kind of an entry, and its name. */
export const headOf = <K extends string>(_kind: K) => ({
  Kind: always(string as Field<string> as Field<K>),
  Name: always(string),
})

export const META = { Meta: map(string) }
/** A number over the content, by which copies are compared; 0 where nobody reckoned it. */
export const HASH = wireOmitEmpty({ Hash: uint64 })
export const INDEXES = { CreateIndex: always(integer), ModifyIndex: always(integer) }
export const TAIL = { ...META, ...HASH, ...INDEXES }

// The tables of service registrations, with `others` in their types.
export const meshGateway = struct(proxy.meshGatewayConfig.name, proxy.meshGatewayConfig.fields)
export const expose = struct(proxy.exposeConfig.name, {
  ...proxy.exposeConfig.fields,
  Paths: list(struct(proxy.exposePath.name, proxy.exposePath.fields)),
})
export const transparentProxy = struct(proxy.transparentProxyConfig.name, proxy.transparentProxyConfig.fields)
export const envoyExtension = struct(proxy.envoyExtension.name, proxy.envoyExtension.fields)
export type EnvoyExtension = Infer<typeof envoyExtension>

/** When a proxy stops sending requests to an instance that fails them. */
export const passiveHealthCheck = struct('PassiveHealthCheck', {
  Interval: nanos,
  MaxFailures: uint32,
  EnforcingConsecutive5xx: pointer(uint32),
  MaxEjectionPercent: pointer(uint32),
  BaseEjectionTime: pointer(nanos),
})
export type PassiveHealthCheck = Infer<typeof passiveHealthCheck>

/** What is done to the headers of requests or answers. */
export const headerModifiers = struct('HTTPHeaderModifiers', {
  Add: map(string),
  Set: map(string),
  Remove: list(string),
})
export type HeaderModifiers = Infer<typeof headerModifiers>

export const failoverPolicy = struct('ServiceResolverFailoverPolicy', { Mode: string, Regions: list(string) })
export const prioritizeByLocality = struct('ServiceResolverPrioritizeByLocality', { Mode: string })

/** A place in another entry. */
export const resourceReference = struct('ResourceReference', {
  Kind: always(string),
  Name: always(string),
  SectionName: always(string),
})
export type ResourceReference = Infer<typeof resourceReference>

export const TLS_VERSIONS = { TLSMinVersion: string, TLSMaxVersion: string, CipherSuites: list(string) }
