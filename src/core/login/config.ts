/**
 * Parses and validates the `Config` of each auth method type, without I/O. agent/acl/login checks that keys and
 * certificates parse and that servers respond. Source: Consul's internal/go-sso/oidcauth/config.go,
 * agent/consul/authmethod/kubeauth/k8s.go.
 */

import { quoteGo } from '../../base/go/quote.ts'
import type { AclAuthMethod } from '../../model/acl/acl.ts'
import { findDuplicate } from '../../model/catalog/meta-rules.ts'
import { type AwsIamConfig, awsIamConfigOf } from './aws-config.ts'
import { type ClientAssertion, clientAssertionOf } from './client-assertion.ts'
import { type Decoded, type Kind, readConfig } from './config-reader.ts'

/** The fields of both `jwt` and `oidc`. Each type rejects the fields that belong only to the other. */
const TOKEN_SHAPE = {
  JWTSupportedAlgs: 'strings',
  BoundAudiences: 'strings',
  /** Maps claims to the names that binding rules use. */
  ClaimMappings: 'map',
  ListClaimMappings: 'map',
  OIDCDiscoveryURL: 'string',
  OIDCDiscoveryCACert: 'string',
  OIDCClientID: 'string',
  OIDCClientSecret: 'string',
  OIDCClientAssertion: 'object',
  OIDCClientUsePKCE: 'optional-boolean',
  OIDCScopes: 'strings',
  OIDCACRValues: 'strings',
  AllowedRedirectURIs: 'strings',
  VerboseOIDCLogging: 'boolean',
  JWKSURL: 'string',
  JWKSCACert: 'string',
  JWTValidationPubKeys: 'strings',
  BoundIssuer: 'string',
  ExpirationLeeway: 'nanos',
  NotBeforeLeeway: 'nanos',
  ClockSkewLeeway: 'nanos',
} as const satisfies Record<string, Kind>

const KUBERNETES_SHAPE = { Host: 'string', CACert: 'string', ServiceAccountJWT: 'string' } as const satisfies Record<
  string,
  Kind
>

export type TokenConfig = { type: 'jwt' | 'oidc'; assertion?: ClientAssertion } & Decoded<typeof TOKEN_SHAPE>
export type KubernetesConfig = { type: 'kubernetes' } & Decoded<typeof KUBERNETES_SHAPE>
export type MethodConfig = TokenConfig | KubernetesConfig | AwsIamConfig

type TokenKey = keyof typeof TOKEN_SHAPE

const ONLY_JWT: readonly TokenKey[] = [
  ...(['JWKSURL', 'JWKSCACert', 'JWTValidationPubKeys', 'BoundIssuer'] as const),
  ...(['ExpirationLeeway', 'NotBeforeLeeway', 'ClockSkewLeeway'] as const),
]
const ONLY_OIDC: readonly TokenKey[] = [
  ...(['OIDCClientID', 'OIDCClientSecret', 'OIDCScopes', 'OIDCACRValues'] as const),
  ...(['AllowedRedirectURIs', 'VerboseOIDCLogging', 'OIDCClientAssertion'] as const),
]
const REQUIRED_FOR_OIDC: readonly TokenKey[] = [
  ...(['OIDCDiscoveryURL', 'OIDCClientID', 'OIDCClientSecret', 'AllowedRedirectURIs'] as const),
]

/** The supported signature algorithms, all asymmetric. */
const ALGORITHMS = new Set(['RS256', 'RS384', 'RS512', 'ES256', 'ES384', 'ES512', 'PS256', 'PS384', 'PS512'])

/** @returns the parsed configuration, or an error message */
export function configOf({ Type, Config }: Pick<AclAuthMethod, 'Type' | 'Config'>): MethodConfig | string {
  switch (Type) {
    case 'jwt':
    case 'oidc': {
      const read = readConfig(TOKEN_SHAPE, Config)
      if (typeof read === 'string') return read
      const problem = tokenConfigError(Type, read)
      if (problem !== undefined || read.OIDCClientAssertion === null) return problem ?? { type: Type, ...read }
      const assertion = clientAssertionOf(read.OIDCClientAssertion)
      return typeof assertion === 'string' ? assertion : { type: Type, assertion, ...read }
    }
    case 'kubernetes': {
      const read = readConfig(KUBERNETES_SHAPE, Config)
      if (typeof read === 'string') return read
      const missing = Object.entries(read).find(([, value]) => value === '')
      return missing === undefined ? { type: Type, ...read } : `Config.${missing[0]} is required`
    }
    case 'aws-iam':
      return awsIamConfigOf(Config)
    default:
      return `no auth method registered with type: ${Type}`
  }
}

function isSet(value: unknown): boolean {
  if (Array.isArray(value)) return value.length > 0
  return value !== '' && value !== 0 && value !== false && value !== null
}

function tokenConfigError(type: 'jwt' | 'oidc', config: Decoded<typeof TOKEN_SHAPE>): string | undefined {
  const hasAssertion = config.OIDCClientAssertion !== null
  const isMissing = (key: TokenKey) => !isSet(config[key]) && !(key === 'OIDCClientSecret' && hasAssertion)
  const missingKey = type === 'oidc' ? REQUIRED_FOR_OIDC.find(isMissing) : undefined
  if (missingKey !== undefined) return `'${missingKey}' must be set for type ${quoteGo(type)}`
  const foreign = (type === 'oidc' ? ONLY_JWT : ONLY_OIDC).find((key) => isSet(config[key]))
  if (foreign !== undefined) return `'${foreign}' must not be set for type ${quoteGo(type)}`
  if (hasAssertion && config.OIDCClientSecret !== '') {
    return "only one of 'OIDCClientSecret' and 'OIDCClientAssertion' can be set"
  }
  const { JWTValidationPubKeys: keys, JWKSURL, OIDCDiscoveryURL, JWTSupportedAlgs } = config
  if (type === 'jwt' && [keys, JWKSURL, OIDCDiscoveryURL].filter(isSet).length !== 1) {
    return `exactly one of 'JWTValidationPubKeys', 'JWKSURL', or 'OIDCDiscoveryURL' must be set for type "jwt"`
  }
  if (JWKSURL === '' && config.JWKSCACert !== '') return "'JWKSCACert' should not be set unless 'JWKSURL' is set"
  if (OIDCDiscoveryURL === '' && config.OIDCDiscoveryCACert !== '') {
    return "'OIDCDiscoveryCACert' should not be set unless 'OIDCDiscoveryURL' is set"
  }
  const unknown = JWTSupportedAlgs.find((name) => !ALGORITHMS.has(name))
  if (unknown !== undefined) return `Invalid supported algorithm: ${unknown}`
  return (
    mappingError('ClaimMappings', config.ClaimMappings) ?? mappingError('ListClaimMappings', config.ListClaimMappings)
  )
}

function mappingError(key: string, mappings: Record<string, string>): string | undefined {
  const names = Object.values(mappings)
  const duplicate = findDuplicate(names)
  return duplicate === undefined ? undefined : `${key} contains multiple mappings for key ${quoteGo(duplicate)}`
}
