/**
 * The `Config` of auth methods: what each type takes, and what is wrong with one as far as its own words tell. Whether keys
 * and certificates can be read, and servers answer, is for whoever can try (agent/login).
 * Source: Consul's internal/go-sso/oidcauth/config.go, agent/consul/authmethod/kubeauth/k8s.go.
 */

import { quoteGo } from '../../base/go-quote.ts'
import type { AclAuthMethod } from '../../model/acl.ts'
import { repeated } from '../../model/meta-rules.ts'
import { type Kind, type Read, readConfig } from './config-reader.ts'

/** Of `jwt` and `oidc`; each refuses what is the other's alone. */
const TOKEN_SHAPE = {
  JWTSupportedAlgs: 'texts',
  BoundAudiences: 'texts',
  /** From claims to the names that binding rules know them by. */
  ClaimMappings: 'map',
  ListClaimMappings: 'map',
  OIDCDiscoveryURL: 'text',
  OIDCDiscoveryCACert: 'text',
  OIDCClientID: 'text',
  OIDCClientSecret: 'text',
  OIDCScopes: 'texts',
  OIDCACRValues: 'texts',
  AllowedRedirectURIs: 'texts',
  VerboseOIDCLogging: 'flag',
  JWKSURL: 'text',
  JWKSCACert: 'text',
  JWTValidationPubKeys: 'texts',
  BoundIssuer: 'text',
  ExpirationLeeway: 'nanos',
  NotBeforeLeeway: 'nanos',
  ClockSkewLeeway: 'nanos',
} as const satisfies Record<string, Kind>

const KUBERNETES_SHAPE = { Host: 'text', CACert: 'text', ServiceAccountJWT: 'text' } as const satisfies Record<
  string,
  Kind
>

export type TokenConfig = { type: 'jwt' | 'oidc' } & Read<typeof TOKEN_SHAPE>
export type KubernetesConfig = { type: 'kubernetes' } & Read<typeof KUBERNETES_SHAPE>
export type MethodConfig = TokenConfig | KubernetesConfig

type TokenKey = keyof typeof TOKEN_SHAPE

const ONLY_JWT: readonly TokenKey[] = [
  ...(['JWKSURL', 'JWKSCACert', 'JWTValidationPubKeys', 'BoundIssuer'] as const),
  ...(['ExpirationLeeway', 'NotBeforeLeeway', 'ClockSkewLeeway'] as const),
]
const ONLY_OIDC: readonly TokenKey[] = [
  ...(['OIDCClientID', 'OIDCClientSecret', 'OIDCScopes', 'OIDCACRValues'] as const),
  ...(['AllowedRedirectURIs', 'VerboseOIDCLogging'] as const),
]
const NEEDED_BY_OIDC: readonly TokenKey[] = [
  ...(['OIDCDiscoveryURL', 'OIDCClientID', 'OIDCClientSecret', 'AllowedRedirectURIs'] as const),
]

/** Algorithms of signatures whose keys may be known to everybody. */
const ALGORITHMS = new Set(['RS256', 'RS384', 'RS512', 'ES256', 'ES384', 'ES512', 'PS256', 'PS384', 'PS512'])

/** @returns what is wrong with it */
export function configOf({ Type, Config }: Pick<AclAuthMethod, 'Type' | 'Config'>): MethodConfig | string {
  switch (Type) {
    case 'jwt':
    case 'oidc': {
      const read = readConfig(TOKEN_SHAPE, Config)
      return typeof read === 'string' ? read : (tokenFault(Type, read) ?? { type: Type, ...read })
    }
    case 'kubernetes': {
      const read = readConfig(KUBERNETES_SHAPE, Config)
      if (typeof read === 'string') return read
      const missing = Object.entries(read).find(([, value]) => value === '')
      return missing === undefined ? { type: Type, ...read } : `Config.${missing[0]} is required`
    }
    default:
      return `no auth method registered with type: ${Type}`
  }
}

function says(value: unknown): boolean {
  if (Array.isArray(value)) return value.length > 0
  return value !== '' && value !== 0 && value !== false
}

function tokenFault(type: 'jwt' | 'oidc', config: Read<typeof TOKEN_SHAPE>): string | undefined {
  const needed = type === 'oidc' ? NEEDED_BY_OIDC.find((key) => !says(config[key])) : undefined
  if (needed !== undefined) return `'${needed}' must be set for type ${quoteGo(type)}`
  const foreign = (type === 'oidc' ? ONLY_JWT : ONLY_OIDC).find((key) => says(config[key]))
  if (foreign !== undefined) return `'${foreign}' must not be set for type ${quoteGo(type)}`
  const { JWTValidationPubKeys: keys, JWKSURL, OIDCDiscoveryURL, JWTSupportedAlgs } = config
  if (type === 'jwt' && [keys, JWKSURL, OIDCDiscoveryURL].filter(says).length !== 1) {
    return `exactly one of 'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL' must be set for type "jwt"`
  }
  if (JWKSURL === '' && config.JWKSCACert !== '') return "'JWKSCACert' should not be set unless 'JWKSURL' is set"
  if (OIDCDiscoveryURL === '' && config.OIDCDiscoveryCACert !== '') {
    return "'OIDCDiscoveryCACert' should not be set unless 'OIDCDiscoveryURL' is set"
  }
  const unknown = JWTSupportedAlgs.find((name) => !ALGORITHMS.has(name))
  if (unknown !== undefined) return `Invalid supported algorithm: ${unknown}`
  return (
    mappingFault('ClaimMappings', config.ClaimMappings) ?? mappingFault('ListClaimMappings', config.ListClaimMappings)
  )
}

function mappingFault(key: string, mappings: Record<string, string>): string | undefined {
  const names = Object.values(mappings)
  const double = repeated(names)
  return double === undefined ? undefined : `${key} contains multiple mappings for key ${quoteGo(double)}`
}
