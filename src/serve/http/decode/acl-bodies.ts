/** Bodies of `/v1/acl/…`: from JSON to tokens, policies, roles, binding rules and auth methods, whole. */

import type { AclAuthMethod, AclBindingRule, AclPolicy, AclRole, AclToken } from '../../../model/acl.ts'
import {
  aclAuthMethod,
  aclBindingRule,
  aclLink,
  aclNodeIdentity,
  aclPolicy,
  aclRole,
  aclServiceIdentity,
  aclToken,
} from '../../../model/acl.ts'
import type { AclAuthorization } from '../../../model/acl-methods.ts'
import { type GoTime, isZeroTime } from '../../../model/time.ts'
import { type Decode, list, struct, text, time } from '../../../wire/json/decode.ts'
import { decoderOf } from '../../../wire/json/decode-fields.ts'
import { HttpError } from '../framework/errors.ts'
import type { Exchange } from '../framework/exchange.ts'
import { readJson } from './json-body.ts'

/** Who sends back what was read has it; it is the servers' to set. */
const hash: Decode<null> = (value, at) => {
  text(value, at)
  return null
}

/** With what is not given as the blank has it. */
export function whole<T extends object>(blank: T, decode: Decode<Partial<T>>): Decode<T> {
  return (value, at) => {
    const given = decode(value, at)
    return given && { ...blank, ...given }
  }
}

/** Null elements of these lists are skipped. */
const links = (type: string) => list(decoderOf(aclLink, { type }), `[]${type}`)
const GRANTS = {
  Policies: links('structs.ACLTokenPolicyLink'),
  ServiceIdentities: list(decoderOf(aclServiceIdentity), '[]*structs.ACLServiceIdentity'),
  NodeIdentities: list(decoderOf(aclNodeIdentity), '[]*structs.ACLNodeIdentity'),
}

/** One that was never set is none. */
const expiration: Decode<GoTime | null> = (value, at) => {
  const given = time(value, at)
  return given === undefined || isZeroTime(given) ? null : given
}

const token: Decode<AclToken> = decoderOf(aclToken, {
  own: true,
  overrides: { ...GRANTS, Roles: links('structs.ACLTokenRoleLink'), ExpirationTime: expiration, Hash: hash },
})
const policy: Decode<AclPolicy> = decoderOf(aclPolicy, { own: true, overrides: { Hash: hash } })
const role: Decode<AclRole> = decoderOf(aclRole, { own: true, overrides: { ...GRANTS, Hash: hash } })
const bindingRule: Decode<AclBindingRule> = decoderOf(aclBindingRule)
const authMethod: Decode<AclAuthMethod> = decoderOf(aclAuthMethod, { own: true })

const questions = list(
  whole<AclAuthorization>(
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

/** @param complaint stands before what is wrong; @throws HttpError 400, 413 */
export function reader<T>(decode: Decode<T>, blank: T, complaint: string): (exchange: Exchange) => Promise<T> {
  return async (exchange) => {
    const refuse = (why: string) => {
      const whose = why.endsWith('unknown field "Namespace"') ? ' - Namespaces are a Consul Enterprise feature' : ''
      return new HttpError(400, `${complaint}: ${why}${whose}`)
    }
    const given = await readJson(exchange, decode, refuse)
    return given ?? blank
  }
}

const blank = <T>(decode: Decode<T>): T => decode(new Map(), { struct: null, path: '' }) as T

export const readToken = reader(token, blank(token), 'Token decoding failed')
export const readPolicy = reader(policy, blank(policy), 'Policy decoding failed')
export const readRole = reader(role, blank(role), 'Role decoding failed')
export const readBindingRule = reader(bindingRule, blank(bindingRule), 'BindingRule decoding failed')
export const readAuthMethod = reader(authMethod, blank(authMethod), 'AuthMethod decoding failed')
export const readQuestions = reader(questions, [], 'Failed to decode request body')
export const readBootstrap = reader(bootstrap, {}, 'Request decoding failed')
export const readAgentToken = reader(agentToken, {}, 'Request decode failed')
