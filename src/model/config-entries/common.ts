/** What configuration entries of several kinds are made of. */
import {
  always,
  boolean,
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
  untyped,
  wireOmitEmpty,
} from '../fields.ts'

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

export const meshGateway = struct('MeshGatewayConfig', { Mode: string })

export const expose = struct('ExposeConfig', {
  Checks: boolean,
  Paths: list(
    struct('ExposePath', {
      ListenerPort: integer,
      Path: string,
      LocalPathPort: integer,
      Protocol: string,
      ParsedFromCheck: always(boolean),
    }),
  ),
})

export const transparentProxy = struct('TransparentProxyConfig', {
  OutboundListenerPort: integer,
  DialedDirectly: boolean,
})

export const envoyExtension = struct('EnvoyExtension', {
  Name: always(string),
  Required: always(boolean),
  Arguments: always(map(untyped)),
  ConsulVersion: always(string),
  EnvoyVersion: always(string),
})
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
