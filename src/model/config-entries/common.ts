/** What configuration entries of several kinds are made of. */
import {
  always,
  type Field,
  flag,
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
  untyped,
  whole,
} from '../fields.ts'

/** The kind of an entry, and its name. */
export const headOf = <K extends string>(_kind: K) => ({
  Kind: always(text as Field<string> as Field<K>),
  Name: always(text),
})

export const META = { Meta: map(text) }
/** A number over the content, by which copies are compared; 0 where nobody reckoned it. */
export const HASH = later({ Hash: uint64 })
export const INDEXES = { CreateIndex: always(whole), ModifyIndex: always(whole) }
export const TAIL = { ...META, ...HASH, ...INDEXES }

export const meshGateway = struct('MeshGatewayConfig', { Mode: text })

export const expose = struct('ExposeConfig', {
  Checks: flag,
  Paths: list(
    struct('ExposePath', {
      ListenerPort: whole,
      Path: text,
      LocalPathPort: whole,
      Protocol: text,
      ParsedFromCheck: always(flag),
    }),
  ),
})

export const transparentProxy = struct('TransparentProxyConfig', { OutboundListenerPort: whole, DialedDirectly: flag })

export const envoyExtension = struct('EnvoyExtension', {
  Name: always(text),
  Required: always(flag),
  Arguments: always(map(untyped)),
  ConsulVersion: always(text),
  EnvoyVersion: always(text),
})
export type EnvoyExtension = Of<typeof envoyExtension>

/** When a proxy stops sending requests to an instance that fails them. */
export const passiveHealthCheck = struct('PassiveHealthCheck', {
  Interval: nanos,
  MaxFailures: uint32,
  EnforcingConsecutive5xx: optional(uint32),
  MaxEjectionPercent: optional(uint32),
  BaseEjectionTime: optional(nanos),
})
export type PassiveHealthCheck = Of<typeof passiveHealthCheck>

/** What is done to the headers of requests or answers. */
export const headerModifiers = struct('HTTPHeaderModifiers', { Add: map(text), Set: map(text), Remove: list(text) })
export type HeaderModifiers = Of<typeof headerModifiers>

export const failoverPolicy = struct('ServiceResolverFailoverPolicy', { Mode: text, Regions: list(text) })
export const prioritizeByLocality = struct('ServiceResolverPrioritizeByLocality', { Mode: text })

/** A place in another entry. */
export const resourceReference = struct('ResourceReference', {
  Kind: always(text),
  Name: always(text),
  SectionName: always(text),
})
export type ResourceReference = Of<typeof resourceReference>

export const TLS_VERSIONS = { TLSMinVersion: text, TLSMaxVersion: text, CipherSuites: list(text) }
