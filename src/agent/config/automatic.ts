/**
 * The blocks `auto_encrypt` and `auto_config`: how a client agent comes to a certificate, and all else that it needs, from
 * the servers; and to whom a server gives that. Source: agent/config/builder.go (autoConfigVal, validateAutoConfig).
 */
import { quoteGo } from '../../base/go-quote.ts'
import { filterFault } from '../../core/filter/filter.ts'
import { configOf } from '../../core/login/config.ts'
import { blankIdentity } from '../../core/login/identity.ts'
import { fillIn, TemplateFault } from '../../core/login/template.ts'
import type { AclAuthMethod } from '../../model/acl.ts'
import { parseIp } from './addresses.ts'
import { type Settings, settingAt } from './decode.ts'
import type { Reader } from './reader.ts'

/** By which a client agent asks to be known, beside its node's name. */
export interface AskedName {
  type: 'dns' | 'ip'
  value: string
}

/** Of a client agent that has its certificate from the servers. */
export interface AutomaticClient {
  /** `auto_config` brings the rest of the configuration too. */
  by: 'auto_encrypt' | 'auto_config'
  names: AskedName[]
  /** Whom to ask: with a port or without. */
  servers: string[]
  introToken: string
  introTokenFile: string
}

/** Who is given a configuration. */
export interface Authorization {
  /** Vouches for the tokens that agents show. */
  method: Pick<AclAuthMethod, 'Name' | 'Type' | 'Config'>
  /** Each must hold of the token's claims; `${node}` in them stands for the name that the agent wants. */
  assertions: string[]
}

export interface AutomaticConfig {
  /** This server signs certificates for client agents that have none. */
  signs: boolean
  /** Undefined: it configures none. */
  authorization: Authorization | undefined
  /** Undefined: this agent has its certificate from its files, if it has one. */
  client: AutomaticClient | undefined
}

const LOCAL: readonly AskedName[] = [
  { type: 'dns', value: 'localhost' },
  { type: 'ip', value: '127.0.0.1' },
  { type: 'ip', value: '::1' },
]

export function buildAutomatic(read: Reader, settings: Settings): AutomaticConfig {
  return {
    signs: read.isEnabled('auto_encrypt.allow_tls'),
    authorization: read.flag('auto_config.authorization.enabled') ? authorization(read, settings) : undefined,
    client: read.flag('auto_config.enabled')
      ? {
          by: 'auto_config',
          names: names(read, 'auto_config.dns_sans', 'auto_config.ip_sans'),
          servers: read.list('auto_config.server_addresses'),
          introToken: read.text('auto_config.intro_token') ?? '',
          introTokenFile: read.text('auto_config.intro_token_file') ?? '',
        }
      : read.flag('auto_encrypt.tls')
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

/** What is no address is told among the warnings (rules.ts). */
function names(read: Reader, dns: string, ip: string): AskedName[] {
  return [
    ...LOCAL,
    ...read.list(dns).map((value) => ({ type: 'dns', value }) as const),
    ...read.list(ip).flatMap((value) => (parseIp(value) === undefined ? [] : [{ type: 'ip', value } as const])),
  ]
}

/** It is that of gossip. */
function withoutPort(address: string): string {
  return address.replace(/^\[(.*)\](:\d+)?$/, '$1').replace(/^([^:]*):\d+$/, '$1')
}

function authorization(read: Reader, settings: Settings): Authorization {
  const at = (key: string) => `auto_config.authorization.static.${key}`
  const text = (key: string) => read.text(at(key)) ?? ''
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

/** As far as it can be told before anybody comes. */
export function authorizationFault({ method, assertions }: Authorization): string | undefined {
  const config = configOf(method)
  if (typeof config === 'string') return `auto_config.authorization.static has invalid configuration: ${config}`
  const { selectable } = blankIdentity(config)
  for (const assertion of assertions) {
    const fault = assertionFault(assertion, (filled) => filterFault(filled, selectable))
    if (fault === undefined) continue
    return `auto_config.authorization.static.claim_assertion ${quoteGo(assertion)} is invalid: ${fault}`
  }
  return undefined
}

function assertionFault(assertion: string, faultOf: (filled: string) => string | undefined): string | undefined {
  try {
    return faultOf(fillIn(assertion, { node: 'fake', segment: 'fake', partition: 'fake' }))
  } catch (error) {
    if (error instanceof TemplateFault) return error.message
    throw error
  }
}
