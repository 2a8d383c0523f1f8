/** Bodies of `/v1/acl/…`: from JSON to tokens, policies, roles, binding rules and auth methods, whole. */
import type {
  AclAuthMethod,
  AclBindingRule,
  AclLink,
  AclNodeIdentity,
  AclPolicy,
  AclRole,
  AclServiceIdentity,
  AclToken,
} from '../../../model/acl.ts'
import type { AclAuthorization } from '../../../model/acl-methods.ts'
import { type GoTime, isZeroTime, ZERO_TIME } from '../../../model/time.ts'
import {
  bool,
  type Decode,
  duration,
  list,
  struct,
  text,
  texts,
  time,
  uint64,
  untypedMap,
} from '../../../wire/json/decode.ts'
import { HttpError } from '../framework/errors.ts'
import type { Exchange } from '../framework/exchange.ts'
import { readJson } from './json-body.ts'

const INDEXES = { CreateIndex: uint64, ModifyIndex: uint64 }
const NO_INDEXES = { CreateIndex: 0, ModifyIndex: 0 }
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

function links(type: string) {
  const link = whole<AclLink>({ ID: '', Name: '' }, struct<AclLink>({ ID: text, Name: text }, { type }))
  return list(link, `[]${type}`)
}
const GRANTS = {
  Policies: links('structs.ACLTokenPolicyLink'),
  ServiceIdentities: list(
    whole<AclServiceIdentity>(
      { ServiceName: '', Datacenters: null },
      struct<AclServiceIdentity>({ ServiceName: text, Datacenters: texts }, { type: 'structs.ACLServiceIdentity' }),
    ),
    '[]*structs.ACLServiceIdentity',
  ),
  NodeIdentities: list(
    whole<AclNodeIdentity>(
      { NodeName: '', Datacenter: '' },
      struct<AclNodeIdentity>({ NodeName: text, Datacenter: text }, { type: 'structs.ACLNodeIdentity' }),
    ),
    '[]*structs.ACLNodeIdentity',
  ),
}
const NO_GRANTS = { Policies: null, ServiceIdentities: null, NodeIdentities: null }

/** One that was never set is none. */
const expiration: Decode<GoTime | null> = (value, at) => {
  const given = time(value, at)
  return given === undefined || isZeroTime(given) ? null : given
}

const NO_TOKEN: AclToken = {
  ...{ AccessorID: '', SecretID: '', Description: '', ...NO_GRANTS, Roles: null, Type: '', Rules: '', Local: false },
  ...{ AuthMethod: '', ExpirationTime: null, ExpirationTTL: 0, CreateTime: ZERO_TIME, Hash: null, ...NO_INDEXES },
}
type GivenToken = Omit<AclToken, 'Type' | 'Rules'>
const token = whole<AclToken>(
  NO_TOKEN,
  struct<GivenToken>(
    {
      ...{
        AccessorID: text,
        SecretID: text,
        Description: text,
        ...GRANTS,
        Roles: links('structs.ACLTokenRoleLink'),
        Local: bool,
        AuthMethod: text,
      },
      ...{ ExpirationTime: expiration, ExpirationTTL: duration, CreateTime: time, Hash: hash, ...INDEXES },
    },
    { type: 'structs.ACLToken', own: true },
  ),
)

const policy = whole<AclPolicy>(
  { ID: '', Name: '', Description: '', Rules: '', Syntax: 0, Datacenters: null, Hash: null, ...NO_INDEXES },
  struct<Omit<AclPolicy, 'Syntax'>>(
    { ID: text, Name: text, Description: text, Rules: text, Datacenters: texts, Hash: hash, ...INDEXES },
    { type: 'structs.ACLPolicy', own: true },
  ),
)

const role = whole<AclRole>(
  { ID: '', Name: '', Description: '', ...NO_GRANTS, Hash: null, ...NO_INDEXES },
  struct<AclRole>(
    { ID: text, Name: text, Description: text, ...GRANTS, Hash: hash, ...INDEXES },
    { type: 'structs.ACLRole', own: true },
  ),
)

const bindingRule = whole<AclBindingRule>(
  { ID: '', Description: '', AuthMethod: '', Selector: '', BindType: '', BindName: '', ...NO_INDEXES },
  struct<AclBindingRule>(
    { ID: text, Description: text, AuthMethod: text, Selector: text, BindType: text, BindName: text, ...INDEXES },
    { type: 'structs.ACLBindingRule' },
  ),
)

const authMethod = whole<AclAuthMethod>(
  {
    ...{ Name: '', Type: '', DisplayName: '', Description: '', MaxTokenTTL: 0, TokenLocality: '', Config: null },
    ...NO_INDEXES,
  },
  struct<AclAuthMethod>(
    {
      ...{ Name: text, Type: text, DisplayName: text, Description: text, MaxTokenTTL: duration, TokenLocality: text },
      ...{ Config: untypedMap, ...INDEXES },
    },
    { type: 'structs.ACLAuthMethod', own: true },
  ),
)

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
