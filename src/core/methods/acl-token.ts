/**
 * The methods of tokens. What needs more than the state (the first token, logins, what a token stands for) is done by the
 * server. Source: Consul's agent/consul/acl_endpoint.go and auth/token_writer.go.
 */
import { formatGoDuration } from '../../base/go-duration.ts'
import { quoteGo } from '../../base/go-quote.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND, type Nanos, type WallMs } from '../../base/units.ts'
import { uuidFault } from '../../base/uuid.ts'
import { type AclToken, ANONYMOUS_TOKEN_ID } from '../../model/acl.ts'
import type { AclTokenListed, AclTokenListRequest, ExpandedToken } from '../../model/acl-methods.ts'
import type { Command } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import { type GoTime, msOf, timeOf } from '../../model/time.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { policiesOf } from '../acl/grants.ts'
import { quietly } from '../acl/noting.ts'
import { tokenByAccessor } from '../store/acl/acl.ts'
import { policyHash, tokenHash } from '../store/acl/acl-hash.ts'
import { shownRole, shownToken, tokenBySecret } from '../store/acl/acl-reads.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { SliceCounter } from '../store/engine/slices.ts'
import { fold } from '../store/engine/tables.ts'
import type { Store } from '../store/store.ts'
import { settledLinks, settledNodes, settledServices } from './acl-grants.ts'
import { vetId } from './acl-ids.ts'
import { demand, refused } from './refuse.ts'
import { type Env, type MethodTable, type Read, sliced } from './table.ts'

/** Ids that begin so are Consul's own. */
const RESERVED = '00000000-0000-0000-0000-0000000000'
export const TOKEN_TTL_MIN: Nanos = 60 * NANOS_PER_SECOND
/** Stands where a secret would, for whoever may read tokens but not write them. */
export const HIDDEN = '<hidden>'
/** These say by themselves what may be done, so no token is called so. */
export const ROOT_SECRETS: ReadonlySet<string> = new Set(['allow', 'deny', 'manage'])

export const aclTokenMethods = {
  'ACL.BootstrapTokens': { kind: 'act' },
  ...answeringTokens({ defaultPolicy: '', downPolicy: '', nodeName: '', datacenter: '', now: () => 0 }),

  'ACL.TokenSet': {
    kind: 'write',
    inTurn: true,
    refusal: 'Failed to apply token write request: ',
    propose(txn, { ACLToken, Create }, can, env) {
      demand(can, 'acl', 'write', '')
      const fresh = ACLToken.AccessorID === '' || Create === true
      if (fresh && ACLToken.AuthMethod !== '') throw refused('AuthMethod field is disallowed outside of login')
      const token = fresh ? newToken(txn, ACLToken, env) : changedToken(txn, ACLToken, env)
      return { command: tokenWrite(token) }
    },
    reply: (_result, command, _index, _can, state) => writtenToken(state, command),
  },

  'ACL.TokenClone': {
    kind: 'write',
    inTurn: true,
    refusal: 'Failed to apply token write request: ',
    propose(txn, { ACLToken: asked }, can, env) {
      demand(can, 'acl', 'write', '')
      vetId('token', asked.AccessorID)
      const token = tokenByAccessor(txn, asked.AccessorID)
      if (token === undefined) throw notFound('token does not exist')
      if (isExpired(token, env.now)) throw notFound('token is expired')
      if (token.AuthMethod !== '') throw refused('Cannot clone a token created from an auth method')
      const Description = asked.Description === '' ? token.Description : asked.Description
      const clone = { ...token, AccessorID: '', SecretID: '', Description, Hash: null, Type: '', Rules: '' }
      return { command: tokenWrite(newToken(txn, clone, env)) }
    },
    reply: (_result, command, _index, _can, state) => writtenToken(state, command),
  },

  'ACL.TokenDelete': {
    kind: 'write',
    refusal: 'Failed to apply token delete request: ',
    propose(txn, { TokenID, Token }, can) {
      demand(can, 'acl', 'write', '')
      if (uuidFault(TokenID) !== undefined) throw refused('Accessor ID is missing or an invalid UUID')
      if (TokenID === ANONYMOUS_TOKEN_ID) throw refused('Delete operation not permitted on the anonymous token')
      const token = tokenByAccessor(txn, TokenID)
      if (token === undefined) throw notFound('token does not exist')
      if (Token === token.SecretID) {
        throw refused("Deletion of the request's authorization token is not permitted")
      }
      return { command: { type: 'ACLTokenDelete', body: { TokenIDs: [token.AccessorID] } }, done: token.AccessorID }
    },
    reply: () => '',
  },

  'ACL.TokenBatchRead': {
    kind: 'read',
    run(txn, { AccessorIDs }, can) {
      const Index = txn.counter('acl-tokens')
      const found = (AccessorIDs ?? []).flatMap((id) => tokenByAccessor(txn, id) ?? [])
      if (!can.allowed('acl', 'read', '')) return { Index, Tokens: [], Redacted: false, Removed: found.length > 0 }
      const Tokens = found.map((token) => visibleToken(shownToken(txn, token), can))
      return { Index, Tokens, Redacted: Tokens.some(({ SecretID }) => SecretID === HIDDEN), Removed: false }
    },
  },
} satisfies Partial<MethodTable>

/** What a server adds to a token that is asked for with all that it may. */
export interface Answering {
  defaultPolicy: string
  downPolicy: string
  nodeName: string
  datacenter: string
  /** The wall clock: tokens that have expired are not shown. */
  now(): WallMs
}

/** The reads of tokens that need to know who answers. */
export function answeringTokens(server: Answering) {
  return { 'ACL.TokenRead': tokenRead(server), 'ACL.TokenList': tokenList(server) }
}

function tokenList({ now }: Answering): Read<'ACL.TokenList'> {
  return sliced(function* (txn, args, can) {
    demand(can, 'acl', 'read', '')
    const secrets = quietly(can).allowed('acl', 'write', '')
    const isAsked = filterOf(args)
    const date = now()
    const Index = txn.counter('acl-tokens')
    const Tokens: AclTokenListed[] = []
    const slice = new SliceCounter()
    for (const token of txn.prefix('acl-tokens', '')) {
      if (isAsked(token) && !isExpired(token, date)) Tokens.push(tokenListed(shownToken(txn, token), secrets))
      if (slice.full()) yield
    }
    return { Index, Tokens }
  })
}

/** Who has the secret may read the token by it. */
function tokenRead(server: Answering): Read<'ACL.TokenRead'> {
  return {
    kind: 'read',
    run(txn, { TokenID, TokenIDType, Expanded }, can) {
      const byAccessor = TokenIDType === 'accessor'
      if (byAccessor) {
        demand(can, 'acl', 'read', '')
        vetId('token', TokenID)
      }
      const found = byAccessor ? tokenByAccessor(txn, TokenID) : tokenBySecret(txn, TokenID)
      if (found === undefined) throw notFound('token does not exist')
      if (isExpired(found, server.now())) throw notFound('token has expired')
      const shown = shownToken(txn, found)
      const Token = byAccessor ? visibleToken(shown, can) : shown
      const Redacted = Token.SecretID === HIDDEN
      const more = Expanded === true ? expanded(txn, found, server) : NOT_EXPANDED
      return { Index: txn.counter('acl-tokens'), Token, Redacted, SourceDatacenter: server.datacenter, ...more }
    },
  }
}

const NOT_EXPANDED: ExpandedToken = {
  ...{ ExpandedPolicies: null, ExpandedRoles: null },
  ...{ NamespaceDefaultPolicyIDs: null, NamespaceDefaultRoleIDs: null },
  ...{ AgentACLDefaultPolicy: '', AgentACLDownPolicy: '', ResolvedByAgent: '' },
}

/** Policies for other datacenters are shown, too. */
function expanded(txn: ReadTxn, token: AclToken, server: Answering): ExpandedToken {
  const role = (id: string) => txn.get('acl-roles', fold(id))
  const roles = (token.Roles ?? []).flatMap(({ ID }) => role(ID) ?? []).map((each) => shownRole(txn, each))
  const policies = policiesOf(token, { policy: (id) => txn.get('acl-policies', fold(id)), role })
  // Those that stand for identities are stored nowhere, and have none yet.
  const hashed = policies.map((policy) => ({ ...policy, Hash: policy.Hash ?? policyHash(policy) }))
  return {
    ExpandedPolicies: hashed.length === 0 ? null : hashed,
    ExpandedRoles: roles.length === 0 ? null : roles,
    NamespaceDefaultPolicyIDs: null,
    NamespaceDefaultRoleIDs: null,
    AgentACLDefaultPolicy: server.defaultPolicy,
    AgentACLDownPolicy: server.downPolicy,
    ResolvedByAgent: server.nodeName,
  }
}

export function notFound(what: string): ConsulError {
  return new ConsulError('acl-not-found', `${what}: ACL not found`)
}

/** @param now of the wall clock */
export function isExpired({ ExpirationTime }: AclToken, now: number): boolean {
  return ExpirationTime !== null && msOf(ExpirationTime) <= now
}

export function visibleToken(token: AclToken, can: Authorizer): AclToken {
  return quietly(can).allowed('acl', 'write', '') ? token : { ...token, SecretID: HIDDEN }
}

function tokenWrite(token: AclToken): Command {
  const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
  return { type: 'ACLTokenSet', body: { ...options, Tokens: [token] } }
}

/** As the state has it once the command is done. */
export function writtenToken(state: Pick<Store, 'read'>, command: Command): AclToken {
  const secret = command.type === 'ACLTokenSet' ? (command.body.Tokens?.[0]?.SecretID ?? '') : ''
  const token = state.read((txn) => {
    const row = tokenBySecret(txn, secret)
    return row === undefined ? undefined : shownToken(txn, row)
  })
  if (token === undefined) throw refused('Failed to retrieve token after insertion')
  return token
}

/**
 * A token that is to be made, whole. Ids that are not given are made.
 * @throws ConsulError refused
 */
export function newToken(txn: ReadTxn, asked: AclToken, env: Env): AclToken {
  refuseForeign(asked, env)
  const AccessorID = freshId(txn, asked.AccessorID, 'AccessorID', env)
  const SecretID = freshId(txn, asked.SecretID, 'SecretID', env)
  const ExpirationTime = expiration(asked, env.now)
  return settled(txn, { ...asked, AccessorID, SecretID, CreateTime: timeOf(env.now), ExpirationTime, ExpirationTTL: 0 })
}

function changedToken(txn: ReadTxn, asked: AclToken, env: Env): AclToken {
  refuseForeign(asked, env)
  const { AccessorID } = asked
  if (uuidFault(AccessorID) !== undefined) throw refused('AccessorID is not a valid UUID')
  if (ROOT_SECRETS.has(asked.SecretID)) {
    throw new ConsulError('permission-denied', 'Permission denied: Cannot modify root ACL')
  }
  const before = tokenByAccessor(txn, AccessorID)
  if (before === undefined || isExpired(before, env.now)) throw refused(`Cannot find token ${quoteGo(AccessorID)}`)
  if (asked.SecretID !== '' && asked.SecretID !== before.SecretID) {
    throw refused("Changing a token's SecretID is not permitted")
  }
  if (asked.Local !== before.Local) throw refused(`Cannot toggle local mode of ${AccessorID}`)
  if (asked.AuthMethod !== '' && asked.AuthMethod !== before.AuthMethod) {
    throw refused(`Cannot change AuthMethod of ${AccessorID}`)
  }
  if (asked.ExpirationTTL !== 0 || !sameMoment(asked.ExpirationTime ?? before.ExpirationTime, before.ExpirationTime)) {
    throw refused(`Cannot change expiration time of ${AccessorID}`)
  }
  const { SecretID, AuthMethod, ExpirationTime, CreateTime } = before
  return settled(txn, { ...asked, SecretID, AuthMethod, ExpirationTime, CreateTime })
}

function settled(txn: ReadTxn, token: AclToken): AclToken {
  const whole = {
    ...token,
    Roles: settledLinks(txn, 'role', token.Roles, 'token'),
    Policies: settledLinks(txn, 'policy', token.Policies, 'token'),
    ServiceIdentities: settledServices(token.ServiceIdentities, 'token', token.Local),
    NodeIdentities: settledNodes(token.NodeIdentities, 'token'),
  }
  return { ...whole, Hash: tokenHash(whole) }
}

function refuseForeign({ Local }: AclToken, { tokens = 'all' }: Env): void {
  if (tokens === 'none') throw refused('Cannot upsert tokens within this datacenter')
  if (tokens === 'local' && !Local) throw refused('Cannot upsert global tokens within this datacenter')
}

function freshId(txn: ReadTxn, given: string, name: 'AccessorID' | 'SecretID', env: Env): string {
  const inUse = (id: string) => tokenByAccessor(txn, id) !== undefined || tokenBySecret(txn, id) !== undefined
  if (given === '') {
    let id = env.uuid()
    while (inUse(id)) id = env.uuid()
    return id
  }
  if (given.startsWith(RESERVED)) {
    throw refused(`Invalid Token: ${name} - UUIDs with the prefix ${quoteGo(RESERVED)} are reserved`)
  }
  if (uuidFault(given) !== undefined) throw refused(`Invalid Token: ${name} - not a valid UUID`)
  if (inUse(given)) throw refused(`Invalid Token: ${name} is already in use`)
  return given
}

function expiration({ ExpirationTTL: ttl, ExpirationTime: time }: AclToken, now: number): GoTime | null {
  if (ttl < 0) throw refused(`Token Expiration TTL '${formatGoDuration(ttl)}' should be > 0`)
  if (ttl > 0 && time !== null) throw refused('Token Expiration TTL and Expiration Time cannot both be set')
  if (ttl === 0 && time === null) return null
  const inNanos = time === null ? ttl : Math.round((msOf(time) - now) * NANOS_PER_MS)
  if (inNanos < 0) throw refused('ExpirationTime cannot be before CreateTime')
  if (inNanos < TOKEN_TTL_MIN) {
    const [least, given] = [formatGoDuration(TOKEN_TTL_MIN), formatGoDuration(inNanos)]
    throw refused(`ExpirationTime cannot be less than ${least} in the future (was ${given})`)
  }
  return time ?? timeOf(now + ttl / NANOS_PER_MS)
}

function sameMoment(one: GoTime | null, other: GoTime | null): boolean {
  return one?.seconds === other?.seconds && one?.nanos === other?.nanos
}

/** @throws ConsulError refused, when more than one thing is asked for, or what can be no id */
function filterOf(args: AclTokenListRequest): (token: AclToken) => boolean {
  const { Policy = '', Role = '', AuthMethod = '', ServiceName = '', IncludeLocal, IncludeGlobal } = args
  if ([Policy, Role, AuthMethod, ServiceName].filter((text) => text !== '').length > 1) {
    throw refused('can only filter by one of policy, role, serviceName, or methodName at a time')
  }
  for (const id of [Policy, Role]) if (id !== '') vetId('token', id)
  const has = (links: { ID: string }[] | null, id: string) => links?.some(({ ID }) => fold(ID) === fold(id)) === true
  const serves = ({ ServiceIdentities }: AclToken) =>
    ServiceIdentities?.some((each) => fold(each.ServiceName) === fold(ServiceName)) === true
  return (token) =>
    (IncludeLocal === IncludeGlobal || token.Local === IncludeLocal) &&
    (Policy === '' || has(token.Policies, Policy)) &&
    (Role === '' || has(token.Roles, Role)) &&
    (AuthMethod === '' || token.AuthMethod === AuthMethod) &&
    (ServiceName === '' || serves(token))
}

function tokenListed(token: AclToken, secrets: boolean): AclTokenListed {
  const { Type: _type, Rules: _rules, ExpirationTTL: _ttl, ...rest } = token
  return secrets ? rest : { ...rest, SecretID: HIDDEN }
}
