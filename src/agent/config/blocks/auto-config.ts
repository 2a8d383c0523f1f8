/**
 * The `auto_encrypt` and `auto_config` blocks: how a client agent obtains its certificate and configuration from the
 * servers, and which clients a server authorizes. Source: agent/config/builder.go (autoConfigVal, validateAutoConfig).
 */
import { quoteGo } from '../../../base/go/quote.ts'
import { filterValidationError } from '../../../core/filter/filter.ts'
import { HilError, interpolate } from '../../../core/hil/hil.ts'
import { configOf } from '../../../core/login/config.ts'
import { blankIdentity } from '../../../core/login/identity.ts'
import type { AclAuthMethod } from '../../../model/acl/acl.ts'
import type { Reader } from '../input/reader.ts'
import { type Settings, settingAt } from '../input/settings.ts'
import { parseIp } from '../network/addresses.ts'
import { isDiscovery } from './auto-join.ts'

/** A subject alternative name that a client agent requests in its certificate. */
export interface SubjectAltName {
  type: 'dns' | 'ip'
  value: string
}

/** Settings of a client agent that gets its certificate from the servers. */
export interface AutoConfigClient {
  /** The mechanism in use. `auto_config` provides configuration as well as a certificate. */
  by: 'auto_encrypt' | 'auto_config'
  names: SubjectAltName[]
  /** Server addresses with optional ports, or cloud auto-join entries. */
  servers: string[]
  introToken: string
  introTokenFile: string
}

/** How a server authorizes auto-config requests. */
export interface Authorization {
  /** The auth method that validates intro tokens. */
  method: Pick<AclAuthMethod, 'Name' | 'Type' | 'Config'>
  /** Assertions that the token's claims must all satisfy. `${node}` is replaced with the requested node name. */
  assertions: string[]
}

export interface AutoConfigSettings {
  /** Whether this server signs certificates for auto-encrypt clients. */
  signs: boolean
  /** Undefined if this server does not serve auto-config. */
  authorization: Authorization | undefined
  /** Undefined unless this agent gets its certificate from the servers. */
  client: AutoConfigClient | undefined
}

const LOCAL: readonly SubjectAltName[] = [
  { type: 'dns', value: 'localhost' },
  { type: 'ip', value: '127.0.0.1' },
  { type: 'ip', value: '::1' },
]

export function buildAutoConfig(read: Reader, settings: Settings): AutoConfigSettings {
  return {
    signs: read.isEnabled('auto_encrypt.allow_tls'),
    authorization: read.boolean('auto_config.authorization.enabled') ? authorization(read, settings) : undefined,
    client: read.boolean('auto_config.enabled')
      ? {
          by: 'auto_config',
          names: names(read, 'auto_config.dns_sans', 'auto_config.ip_sans'),
          servers: read.list('auto_config.server_addresses'),
          introToken: read.string('auto_config.intro_token') ?? '',
          introTokenFile: read.string('auto_config.intro_token_file') ?? '',
        }
      : read.boolean('auto_encrypt.tls')
        ? {
            by: 'auto_encrypt',
            names: names(read, 'auto_encrypt.dns_san', 'auto_encrypt.ip_san'),
            servers: [...read.list('start_join'), ...read.list('retry_join')].map(withoutPort),
            introToken: '',
            introTokenFile: '',
          }
        : undefined,
  }
}

/** Invalid IP addresses are skipped here, and reported as warnings by rules.ts. */
function names(read: Reader, dns: string, ip: string): SubjectAltName[] {
  return [
    ...LOCAL,
    ...read.list(dns).map((value) => ({ type: 'dns', value }) as const),
    ...read.list(ip).flatMap((value) => (parseIp(value) === undefined ? [] : [{ type: 'ip', value } as const])),
  ]
}

/** Strips the port of a join address, which is the gossip port and not the RPC port. */
export function withoutPort(address: string): string {
  if (isDiscovery(address)) return address
  return address.replace(/^\[(.*)\](:\d+)?$/, '$1').replace(/^([^:]*):\d+$/, '$1')
}

function authorization(read: Reader, settings: Settings): Authorization {
  const at = (key: string) => `auto_config.authorization.static.${key}`
  const text = (key: string) => read.string(at(key)) ?? ''
  const given = (key: string) => settingAt(settings, at(key)) ?? null
  return {
    method: {
      Name: 'Auto Config Authorizer',
      Type: 'jwt',
      Config: {
        JWTSupportedAlgs: given('jwt_supported_algs'),
        BoundAudiences: given('bound_audiences'),
        ClaimMappings: given('claim_mappings'),
        ListClaimMappings: given('list_claim_mappings'),
        OIDCDiscoveryURL: text('oidc_discovery_url'),
        OIDCDiscoveryCACert: text('oidc_discovery_ca_cert'),
        JWKSURL: text('jwks_url'),
        JWKSCACert: text('jwks_ca_cert'),
        JWTValidationPubKeys: given('jwt_validation_pub_keys'),
        BoundIssuer: text('bound_issuer'),
        ExpirationLeeway: read.duration(at('expiration_leeway')),
        NotBeforeLeeway: read.duration(at('not_before_leeway')),
        ClockSkewLeeway: read.duration(at('clock_skew_leeway')),
      },
    },
    assertions: read.list(at('claim_assertions')),
  }
}

/** Validates the auth method and assertions as far as is possible without a token. */
export function authorizationError({ method, assertions }: Authorization): string | undefined {
  const config = configOf(method)
  if (typeof config === 'string') return `auto_config.authorization.static has invalid configuration: ${config}`
  const { selectable } = blankIdentity(config)
  for (const assertion of assertions) {
    const error = assertionError(assertion, (filled) => filterValidationError(filled, selectable))
    if (error === undefined) continue
    return `auto_config.authorization.static.claim_assertion ${quoteGo(assertion)} is invalid: ${error}`
  }
  return undefined
}

function assertionError(assertion: string, validate: (filled: string) => string | undefined): string | undefined {
  try {
    return validate(interpolate(assertion, { node: 'fake', segment: 'fake', partition: 'fake' }))
  } catch (error) {
    if (error instanceof HilError) return error.message
    throw error
  }
}
