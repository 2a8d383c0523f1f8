/** Decodes the JSON bodies of `/v1/acl/…` into tokens, policies, roles, binding rules and auth methods. */

import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../../model/acl/acl.ts'
import {
  aclAuthMethod,
  aclBindingRule,
  aclLink,
  aclNodeIdentity,
  aclPolicy,
  aclRole,
  aclServiceIdentity,
  aclTemplateVariables,
  aclToken,
} from '../../../model/acl/acl.ts'
import type { AclAuthorization } from '../../../model/acl/methods.ts'
import { type BodyLimits, DOCUMENT_LIMITS, LONG_TEXT_LIMITS } from '../../../model/request-limits.ts'
import { type GoTime, isZeroTime } from '../../../model/time.ts'
import { type Decode, list, struct, text, time } from '../../../wire/json/decode.ts'
import { decoderOf } from '../../../wire/json/decode-fields.ts'
import type { Exchange } from '../framework/exchange.ts'
import { readNamespaced } from './json-body.ts'

/** Accepts and ignores `Hash`, which clients send back after a read but only servers set. */
const hash: Decode<null> = (value, at) => {
  text(value, at)
  return null
}

/** Fills omitted fields from `blank`. */
export function withDefaults<T extends object>(blank: T, decode: Decode<Partial<T>>): Decode<T> {
  return (value, at) => {
    const decoded = decode(value, at)
    return decoded && { ...blank, ...decoded }
  }
}

/** Decodes a list of policy or role links, skipping null elements. */
const links = (type: string) => list(decoderOf(aclLink, { type }), `[]${type}`)
const GRANTS = {
  Policies: links('structs.ACLTokenPolicyLink'),
  ServiceIdentities: list(decoderOf(aclServiceIdentity), '[]*structs.ACLServiceIdentity'),
  NodeIdentities: list(decoderOf(aclNodeIdentity), '[]*structs.ACLNodeIdentity'),
}

/** Go's zero time means no expiration. */
const expiration: Decode<GoTime | null> = (value, at) => {
  const decoded = time(value, at)
  return decoded === undefined || isZeroTime(decoded) ? null : decoded
}

const token: Decode<AclToken> = decoderOf(aclToken, {
  customUnmarshaler: true,
  overrides: { ...GRANTS, Roles: links('structs.ACLTokenRoleLink'), ExpirationTime: expiration, Hash: hash },
})
const policy: Decode<AclPolicy> = decoderOf(aclPolicy, { customUnmarshaler: true, overrides: { Hash: hash } })
const role: Decode<AclRole> = decoderOf(aclRole, { customUnmarshaler: true, overrides: { ...GRANTS, Hash: hash } })
const bindingRule: Decode<AclBindingRule> = decoderOf(aclBindingRule)
const authMethod: Decode<AclAuthMethod> = decoderOf(aclAuthMethod, { customUnmarshaler: true })

const authorizations = list(
  withDefaults<AclAuthorization>(
    { Resource: '', Segment: '', Access: '' },
    struct<AclAuthorization>(
      { Resource: text, Segment: text, Access: text },
      { type: 'structs.ACLAuthorizationRequest' },
    ),
  ),
  '[]structs.ACLAuthorizationRequest',
)

const agentToken = struct<{ Token: string }>({ Token: text }, { type: 'api.AgentToken' })
const bootstrap = struct<{ BootstrapSecret: string }>({ BootstrapSecret: text }, { type: 'api.BootstrapRequest' })

/**
 * Returns a function that reads and decodes a request body; it throws HttpError 400 or 413.
 * @param errorPrefix precedes the reason in error messages
 */
export function reader<T>(
  decode: Decode<T>,
  blank: T,
  errorPrefix: string,
  limits?: BodyLimits,
): (exchange: Exchange) => Promise<T> {
  return async (exchange) => (await readNamespaced(exchange, decode, errorPrefix, limits)) ?? blank
}

const blank = <T>(decode: Decode<T>): T => decode(new Map(), { struct: null, path: '' }) as T

export const readToken = reader(token, blank(token), 'Token decoding failed')
export const readPolicy = reader(policy, blank(policy), 'Policy decoding failed', LONG_TEXT_LIMITS)
export const readRole = reader(role, blank(role), 'Role decoding failed')
export const readBindingRule = reader(bindingRule, blank(bindingRule), 'BindingRule decoding failed')
export const readAuthMethod = reader(authMethod, blank(authMethod), 'AuthMethod decoding failed', DOCUMENT_LIMITS)
export const readTemplateVariables = reader(decoderOf(aclTemplateVariables), { Name: '' }, 'Failed to decode variables')
export const readAuthorizations = reader(authorizations, [], 'Failed to decode request body')
export const readBootstrap = reader(bootstrap, {}, 'Request decoding failed')
export const readAgentToken = reader(agentToken, {}, 'Request decode failed')
