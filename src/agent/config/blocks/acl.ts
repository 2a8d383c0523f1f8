/** The `acl` block: ACL settings and the agent's own tokens. */

import type { Millis } from '../../../base/text/units.ts'
import { NANOS_PER_MS } from '../../../base/text/units.ts'
import type { DefaultPolicy } from '../../../core/acl/permissions.ts'
import type { Reader } from '../input/reader.ts'

/** Values of `acl.down_policy`, which applies when no server can resolve a token. */
export const DOWN_POLICIES = ['allow', 'deny', 'extend-cache', 'async-cache'] as const
export type DownPolicy = (typeof DOWN_POLICIES)[number]

/** The types of the agent's own tokens. */
export const TOKEN_KINDS = [
  'default',
  'agent',
  'agent_recovery',
  'replication',
  'config_file_service_registration',
  'dns',
] as const
export type TokenKind = (typeof TOKEN_KINDS)[number]

export interface AclConfig {
  enabled: boolean
  defaultPolicy: DefaultPolicy
  /** `default_intention_policy`, which replaces `defaultPolicy` for intentions, also without ACLs. */
  intentionPolicy?: DefaultPolicy
  downPolicy: DownPolicy
  /** How long resolved tokens, policies and roles are cached. */
  tokenTtl: Millis
  policyTtl: Millis
  roleTtl: Millis
  /** Listing keys requires the `list` permission. */
  keyListPolicy: boolean
  /** `service:write` alone may add Envoy overrides, as in Consul 1.16. */
  envoyOverridesUnrestricted?: boolean
  /** Servers in secondary datacenters replicate the primary's tokens. */
  tokenReplication: boolean
  /** If unset, a token that is set over HTTP persists until the configured one changes. */
  tokenPersistence?: boolean
  /** Secret ID of the initial management token; "" for none. */
  initialManagement: string
  /** Secret IDs; "" if not set. */
  tokens: Record<TokenKind, string>
}

export function buildAcl(read: Reader, problems: string[]): AclConfig {
  const ttl = (name: string) => read.duration(`acl.${name}`) / NANOS_PER_MS
  const enabled = read.isEnabled('acl.enabled')
  const readEnum = <T extends string>(key: string, what: string, known: readonly T[]): T => {
    const text = read.string(key) ?? ''
    const found = known.find((each) => each === text)
    if (found === undefined && enabled) {
      problems.push(`Unsupported ${what} ACL policy: ${text}; ${key} must be one of ${known.join(', ')}`)
    }
    return found ?? known[0]!
  }
  const intentionPolicy = read.string('default_intention_policy') ?? ''
  if (!['', 'allow', 'deny'].includes(intentionPolicy))
    problems.push(`default_intention_policy must be "allow" or "deny", not "${intentionPolicy}"`)
  const tokenPersistence = read.boolean('acl.enable_token_persistence')
  const secret = (kind: string) => read.string(`acl.tokens.${kind}`) ?? ''
  return {
    enabled,
    defaultPolicy: readEnum('acl.default_policy', 'default', ['allow', 'deny'] as const),
    ...((intentionPolicy === 'allow' || intentionPolicy === 'deny') && { intentionPolicy }),
    downPolicy: readEnum('acl.down_policy', 'down', DOWN_POLICIES),
    tokenTtl: ttl('token_ttl'),
    policyTtl: ttl('policy_ttl'),
    roleTtl: ttl('role_ttl'),
    keyListPolicy: read.isEnabled('acl.enable_key_list_policy'),
    ...(!read.isEnabled('proconsul.envoy_overrides_need_mesh_write') && { envoyOverridesUnrestricted: true }),
    tokenReplication: read.isEnabled('acl.enable_token_replication'),
    ...(tokenPersistence !== undefined && { tokenPersistence }),
    initialManagement: secret('initial_management'),
    tokens: Object.fromEntries(TOKEN_KINDS.map((kind) => [kind, secret(kind)])) as Record<TokenKind, string>,
  }
}
