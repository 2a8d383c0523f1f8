/** Configuration entries that say who may call whom: `service-intentions` and `jwt-provider`. */

import { always, bytes, flag, list, map, nanos, type Of, optional, struct, text, time, whole } from '../fields.ts'
import { headOf, TAIL } from './common.ts'

/** What the token of a request must say. */
export const jwtRequirement = struct('IntentionJWTRequirement', {
  Providers: list(
    struct('IntentionJWTProvider', {
      Name: text,
      VerifyClaims: list(struct('IntentionJWTClaimVerification', { Path: list(text), Value: text })),
    }),
  ),
})
export type JwtRequirement = Of<typeof jwtRequirement>

export const intentionPermission = struct('IntentionPermission', {
  Action: always(text),
  HTTP: optional(
    struct('IntentionHTTPPermission', {
      PathExact: text,
      PathPrefix: text,
      PathRegex: text,
      Header: list(
        struct('IntentionHTTPHeaderPermission', {
          Name: always(text),
          Present: flag,
          Exact: text,
          Prefix: text,
          Suffix: text,
          Regex: text,
          Invert: flag,
        }),
      ),
      Methods: list(text),
    }),
  ),
  JWT: optional(jwtRequirement),
})
export type IntentionPermission = Of<typeof intentionPermission>

/** The intention for calls from one service. What is called legacy is there for intentions that have an ID. */
export const sourceIntention = struct('SourceIntention', {
  Name: always(text),
  Action: text,
  Permissions: list(intentionPermission),
  Precedence: always(whole),
  LegacyID: text,
  Type: always(text),
  Description: text,
  LegacyMeta: map(text),
  LegacyCreateTime: optional(time),
  LegacyUpdateTime: optional(time),
  Peer: text,
  SamenessGroup: text,
})
export type SourceIntention = Of<typeof sourceIntention>

/** Named as the service that is called; the source that decides first stands first. */
export const serviceIntentions = struct('ServiceIntentionsConfigEntry', {
  ...headOf('service-intentions'),
  Sources: always(list(sourceIntention)),
  JWT: optional(jwtRequirement),
  ...TAIL,
})
export type ServiceIntentions = Of<typeof serviceIntentions>

export const jwtProvider = struct('JWTProviderConfigEntry', {
  ...headOf('jwt-provider'),
  JSONWebKeySet: optional(
    struct('JSONWebKeySet', {
      Local: optional(struct('LocalJWKS', { JWKS: text, Filename: text })),
      Remote: optional(
        struct('RemoteJWKS', {
          URI: text,
          RequestTimeoutMs: whole,
          CacheDuration: nanos,
          FetchAsynchronously: flag,
          RetryPolicy: optional(
            struct('JWKSRetryPolicy', {
              NumRetries: whole,
              RetryPolicyBackOff: optional(struct('RetryPolicyBackOff', { BaseInterval: nanos, MaxInterval: nanos })),
            }),
          ),
          JWKSCluster: optional(
            struct('JWKSCluster', {
              DiscoveryType: text,
              TLSCertificates: optional(
                struct('JWKSTLSCertificate', {
                  CaCertificateProviderInstance: optional(
                    struct('JWKSTLSCertProviderInstance', { InstanceName: text, CertificateName: text }),
                  ),
                  TrustedCA: optional(
                    struct('JWKSTLSCertTrustedCA', {
                      Filename: text,
                      EnvironmentVariable: text,
                      InlineString: text,
                      InlineBytes: bytes,
                    }),
                  ),
                }),
              ),
              ConnectTimeout: nanos,
            }),
          ),
        }),
      ),
    }),
  ),
  Issuer: text,
  Audiences: list(text),
  Locations: list(
    struct('JWTLocation', {
      Header: optional(struct('JWTLocationHeader', { Name: text, ValuePrefix: text, Forward: flag })),
      QueryParam: optional(struct('JWTLocationQueryParam', { Name: text })),
      Cookie: optional(struct('JWTLocationCookie', { Name: text })),
    }),
  ),
  Forwarding: optional(struct('JWTForwardingConfig', { HeaderName: text, PadForwardPayloadHeader: always(flag) })),
  ClockSkewSeconds: whole,
  CacheConfig: optional(struct('JWTCacheConfig', { Size: whole })),
  ...TAIL,
})
export type JwtProvider = Of<typeof jwtProvider>
