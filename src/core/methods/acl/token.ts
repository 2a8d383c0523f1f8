/**
 * RPC methods for ACL tokens. Those that need more than the state (bootstrap, login, token resolution) are handlers in
 * the agent. Source: Consul's agent/consul/acl_endpoint.go and auth/token_writer.go.
 */

import { formatGoDuration } from '../../../base/go/duration.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { SliceCounter, type Slices } from '../../../base/slices.ts'
import { NANOS_PER_MS, type WallMs } from '../../../base/text/units.ts'
import { uuidError } from '../../../base/uuid.ts'
import {
  type AclPolicy,
  type AclToken,
  ANONYMOUS_TOKEN_ID,
  loginIdentityOf,
  ROOT_SECRETS,
  TOKEN_TTL_MIN,
  withLoginIdentity,
} from '../../../model/acl/acl.ts'
import { policyHash, tokenHash } from '../../../model/acl/hash.ts'
import type { AclTokenListed, AclTokenListRequest, ExpandedToken } from '../../../model/acl/methods.ts'
import { variableOf } from '../../../model/acl/templates.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import { type GoTime, msOf, timeOf } from '../../../model/time.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { untracked } from '../../acl/denial-tracker.ts'
import { collectPolicies } from '../../acl/grants.ts'
import { withNormalizedTemplates } from '../../acl/templated.ts'
import { tokenByAccessor } from '../../store/acl/acl.ts'
import {
  isFirstTokenCopy,
  LinkReader,
  linksIndex,
  roleWithCurrentLinks,
  tokenBySecret,
  tokenWithCurrentLinks,
} from '../../store/acl/acl-reads.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { authMethodTokensPrefix, fold, linkedTokensPrefix } from '../../store/engine/tables.ts'
import type { Store } from '../../store/store.ts'
import { refused, requireFeature, requirePermission } from '../errors.ts'
import { tokenUse } from '../feature-uses.ts'
import { type Env, type MethodTable, type Proposal, type Read, sliced } from '../table.ts'
import { normalizeLinks, normalizeNodeIdentities, normalizeServiceIdentities } from './grants.ts'
import { vetId } from './ids.ts'
import { delegatedToken, hasAclAccess, reachableToken, requireTokenAccess, tokenFilter } from './token-reach.ts'

/** Prefix of the IDs reserved for Consul's built-in tokens. */
const RESERVED = '00000000-0000-0000-0000-0000000000'
/** The work of hashing a synthetic policy. */
const HASH_UNITS = 32
/** Replaces the secret for callers that have `acl:read` but not `acl:write`. */
export const HIDDEN = '<hidden>'

export const aclTokenMethods = {
  'ACL.BootstrapTokens': { kind: 'handler', replay: ({ command }, state) => writtenToken(state, command) },
  ...tokenReadMethods({ defaultPolicy: '', downPolicy: '', nodeName: '', datacenter: '', now: () => 0 }),

  'ACL.TokenSet': {
    kind: 'write',
    errorPrefix: 'Failed to apply token write request: ',
    propose(txn, { ACLToken, Create }, authorizer, env) {
      requireTokenAccess(authorizer, 'write')
      if (!hasAclAccess(authorizer, 'write'))
        return tokenWrite(completedToken(txn, delegatedToken(txn, authorizer, ACLToken, env.now), env))
      const isNew = ACLToken.AccessorID === '' || Create === true
      if (isNew && ACLToken.AuthMethod !== '') throw refused('AuthMethod field is disallowed outside of login')
      const token = isNew ? completedToken(txn, ACLToken, env) : changedToken(txn, ACLToken, env)
      return tokenWrite(token)
    },
    reply: (_result, command, _index, _authorizer, state) => writtenToken(state, command),
  },

  'ACL.TokenClone': {
    kind: 'write',
    errorPrefix: 'Failed to apply token write request: ',
    propose(txn, { ACLToken: requested }, authorizer, env) {
      requirePermission(authorizer, 'acl', 'write', '')
      vetId('token', requested.AccessorID)
      const token = tokenByAccessor(txn, requested.AccessorID)
      if (token === undefined) throw notFound('token does not exist')
      if (isExpired(token, env.now)) throw notFound('token is expired')
      if (token.AuthMethod !== '') throw refused('Cannot clone a token created from an auth method')
      // The clone would end with the grace period.
      if (token.SuccessorID) throw refused(`Cannot clone a rotated token: clone its successor ${token.SuccessorID}`)
      requireFeature(env, tokenUse(token), authorizer)
      const Description = requested.Description === '' ? token.Description : requested.Description
      const clone = { ...token, AccessorID: '', SecretID: '', Description, Hash: null, Type: '', Rules: '' }
      return { ...tokenWrite(completedToken(txn, clone, env)), sourceToken: token }
    },
    reply: (_result, command, _index, _authorizer, state) => writtenToken(state, command),
  },

  'ACL.TokenDelete': {
    kind: 'write',
    errorPrefix: 'Failed to apply token delete request: ',
    propose(txn, { TokenID, Token }, authorizer) {
      requireTokenAccess(authorizer, 'write')
      if (uuidError(TokenID) !== undefined) throw refused('Accessor ID is missing or an invalid UUID')
      if (TokenID === ANONYMOUS_TOKEN_ID) throw refused('Delete operation not permitted on the anonymous token')
      const token = reachableToken(txn, authorizer, 'write', TokenID)
      if (token === undefined) throw notFound('token does not exist')
      if (Token === token.SecretID) {
        throw refused("Deletion of the request's authorization token is not permitted")
      }
      const command: Command = { type: 'ACLTokenDelete', body: { TokenIDs: [token.AccessorID] } }
      return { command, done: token.AccessorID, ...(!hasAclAccess(authorizer, 'write') && { sourceToken: token }) }
    },
    reply: () => '',
  },

  'ACL.TokenBatchRead': sliced<'ACL.TokenBatchRead'>(function* (txn, { AccessorIDs }, authorizer) {
    const mayRead = authorizer.allowed('acl', 'read', '')
    const slice = new SliceCounter()
    const Tokens: AclToken[] = []
    let Index = txn.tableIndex('acl-tokens')
    let Removed = false
    for (const id of AccessorIDs ?? []) {
      if (slice.full()) yield
      const token = tokenByAccessor(txn, id)
      if (token === undefined) continue
      Index = Math.max(Index, linksIndex(txn, [token]))
      if (mayRead) Tokens.push(visibleToken(tokenWithCurrentLinks(txn, token), authorizer))
      else Removed = true
    }
    return { Index, Tokens, Redacted: Tokens.some(({ SecretID }) => SecretID === HIDDEN), Removed }
  }),
} satisfies Partial<MethodTable>

/** Server settings that are included in an expanded token response. */
export interface TokenReadContext {
  defaultPolicy: string
  downPolicy: string
  nodeName: string
  datacenter: string
  /** Wall clock, used to hide expired tokens. */
  now(): WallMs
  /** The token behind a request's permissions, which the primary may have supplied. */
  tokenOf?(authorizer: Authorizer): AclToken | undefined
}

/** The token read methods that depend on server settings. */
export function tokenReadMethods(server: TokenReadContext) {
  return { 'ACL.TokenRead': tokenRead(server), 'ACL.TokenList': tokenList(server) }
}

function tokenList({ now }: TokenReadContext): Read<'ACL.TokenList'> {
  return sliced(function* (txn, args, authorizer) {
    requireTokenAccess(authorizer, 'read')
    const showSecrets = hasAclAccess(authorizer, 'write')
    const seesAll = hasAclAccess(authorizer, 'read')
    const mayRead = seesAll ? () => true : tokenFilter(txn, authorizer)
    const matches = filterOf(args)
    const date = now()
    let Index = Math.max(txn.tableIndex('acl-tokens'), seesAll ? 0 : reachIndex(txn))
    const Tokens: AclTokenListed[] = []
    const slice = new SliceCounter()
    const links = new LinkReader(txn)
    for (const token of seesAll ? candidates(txn, args) : txn.prefix('acl-tokens', '')) {
      // Reach comes first, since the report of hidden rows must not depend on the filter.
      if (mayRead(token) && matches(token) && !isExpired(token, date)) {
        Tokens.push(tokenListEntry(links.token(token), showSecrets))
        Index = Math.max(Index, links.index(token))
      }
      if (slice.full()) yield
    }
    return { Index, Tokens }
  })
}

/** The tokens that may pass the filter, in the order of their table. */
function candidates(txn: ReadTxn, { Policy, Role, AuthMethod }: AclTokenListRequest): Iterable<AclToken> {
  const link = Policy || Role
  if (link) return txn.by('acl-tokens-by-link', linkedTokensPrefix(link))
  if (AuthMethod) return txn.by('acl-tokens-by-auth-method', authMethodTokensPrefix(AuthMethod))
  return txn.prefix('acl-tokens', '')
}

/** Renaming or deleting a role or a policy can change which tokens a delegate reaches. */
const reachIndex = (txn: ReadTxn) => Math.max(txn.tableIndex('acl-roles'), txn.tableIndex('acl-policies'))

/** Reading a token by its secret requires no permission. */
function tokenRead(server: TokenReadContext): Read<'ACL.TokenRead'> {
  return sliced(function* (txn, { TokenID, TokenIDType, Expanded }, authorizer) {
    const byAccessor = TokenIDType === 'accessor'
    if (byAccessor) {
      requireTokenAccess(authorizer, 'read')
      vetId('token', TokenID)
    }
    const stored = byAccessor ? reachableToken(txn, authorizer, 'read', TokenID) : tokenBySecret(txn, TokenID)
    const found = stored ?? (byAccessor || Expanded === true ? undefined : uncopied(txn, authorizer, TokenID, server))
    if (found === undefined) throw notFound('token does not exist')
    if (isExpired(found, server.now())) throw notFound('token has expired')
    // The links of an uncopied token are current in the primary, although this datacenter may lack their rows.
    const shown = stored === undefined ? found : tokenWithCurrentLinks(txn, stored)
    const Token = byAccessor ? visibleToken(shown, authorizer) : shown
    const Redacted = Token.SecretID === HIDDEN
    const expansion = Expanded === true ? yield* expanded(txn, found, server) : NOT_EXPANDED
    const expandedAt = Expanded === true ? Math.max(txn.tableIndex('acl-policies'), txn.tableIndex('acl-roles')) : 0
    const Index = Math.max(txn.tableIndex('acl-tokens'), linksIndex(txn, [found]), expandedAt)
    return { Index, Token, Redacted, SourceDatacenter: server.datacenter, ...expansion }
  })
}

/** Lets a client agent resolve a token that the first copy has not reached yet. */
function uncopied(txn: ReadTxn, authorizer: Authorizer, secret: string, server: TokenReadContext) {
  const own = isFirstTokenCopy(txn) ? server.tokenOf?.(untracked(authorizer)) : undefined
  return own?.SecretID === secret && !own.Local ? own : undefined
}

const NOT_EXPANDED: ExpandedToken = {
  ExpandedPolicies: null,
  ExpandedRoles: null,
  NamespaceDefaultPolicyIDs: null,
  NamespaceDefaultRoleIDs: null,
  AgentACLDefaultPolicy: '',
  AgentACLDownPolicy: '',
  ResolvedByAgent: '',
}

/**
 * Returns a token's policies and roles for an expanded read, including policies that are scoped to other datacenters.
 */
function* expanded(txn: ReadTxn, token: AclToken, server: TokenReadContext): Slices<ExpandedToken> {
  const role = (id: string) => txn.get('acl-roles', fold(id))
  const roles = (token.Roles ?? []).flatMap(({ ID }) => role(ID) ?? []).map((each) => roleWithCurrentLinks(txn, each))
  const policy = (id: string) => txn.get('acl-policies', fold(id))
  const slice = new SliceCounter()
  const policies = yield* collectPolicies(token, { policy, role }, undefined, slice)
  const hashed: AclPolicy[] = []
  for (const each of policies.sort((a, b) => (a.ID < b.ID ? -1 : 1))) {
    // The synthetic policies of identities are not stored, so they have no hash yet.
    hashed.push({ ...each, Hash: each.Hash ?? policyHash(each) })
    if (slice.full(each.Hash ? 1 : HASH_UNITS)) yield
  }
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

/** @param now wall clock time */
export function isExpired({ ExpirationTime }: AclToken, now: number): boolean {
  return ExpirationTime !== null && msOf(ExpirationTime) <= now
}

export function visibleToken(token: AclToken, authorizer: Authorizer): AclToken {
  return hasAclAccess(authorizer, 'write') ? token : { ...token, SecretID: HIDDEN }
}

export function tokenWrite(...tokens: AclToken[]): Proposal {
  const options = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
  const Tokens = tokens.map((token) => ({ ...token, Hash: tokenHash(token) }))
  return { command: { type: 'ACLTokenSet', body: { ...options, Tokens } } }
}

/** Reads back the token that an applied command has written. */
export function writtenToken(state: Pick<Store, 'read'>, command: Command): AclToken {
  const { type, body } = command
  const written = type === 'ACLBootstrap' ? body.Token : type === 'ACLTokenSet' ? body.Tokens?.[0] : undefined
  const secret = written?.SecretID ?? ''
  const token = state.read((txn) => {
    const row = tokenBySecret(txn, secret)
    return row === undefined ? undefined : tokenWithCurrentLinks(txn, row)
  })
  if (token === undefined) throw refused('Failed to retrieve token after insertion')
  return token
}

/**
 * Validates and completes a new token, generating the IDs that are not set.
 * @throws ConsulError refused
 */
export function newToken(txn: ReadTxn, requested: AclToken, env: Env): AclToken {
  const token = completedToken(txn, requested, env)
  return { ...token, Hash: tokenHash(token) }
}

/** `newToken` without the hash. */
export function completedToken(txn: ReadTxn, requested: AclToken, env: Env): AclToken {
  requireWritableHere(requested, env)
  const AccessorID = unusedId(txn, requested.AccessorID, 'AccessorID', env)
  const SecretID = unusedId(txn, requested.SecretID, 'SecretID', env)
  const { now } = env
  const ExpirationTime = expiration(requested, now)
  return normalizeToken(txn, {
    ...withServerFields(requested),
    AccessorID,
    SecretID,
    CreateTime: timeOf(now),
    ExpirationTime,
    ExpirationTTL: 0,
  })
}

function changedToken(txn: ReadTxn, requested: AclToken, env: Env): AclToken {
  requireWritableHere(requested, env)
  const { AccessorID } = requested
  if (uuidError(AccessorID) !== undefined) throw refused('AccessorID is not a valid UUID')
  if (ROOT_SECRETS.has(requested.SecretID)) {
    throw new ConsulError('permission-denied', 'Permission denied: Cannot modify root ACL')
  }
  const before = tokenByAccessor(txn, AccessorID)
  if (before === undefined || isExpired(before, env.now)) throw refused(`Cannot find token ${quoteGo(AccessorID)}`)
  if (requested.SecretID !== '' && requested.SecretID !== before.SecretID) {
    throw refused("Changing a token's SecretID is not permitted")
  }
  if (requested.Local !== before.Local) throw refused(`Cannot toggle local mode of ${AccessorID}`)
  if (requested.AuthMethod !== '' && requested.AuthMethod !== before.AuthMethod) {
    throw refused(`Cannot change AuthMethod of ${AccessorID}`)
  }
  if (
    requested.ExpirationTTL !== 0 ||
    !sameTime(requested.ExpirationTime ?? before.ExpirationTime, before.ExpirationTime)
  ) {
    throw refused(`Cannot change expiration time of ${AccessorID}`)
  }
  const { SecretID, AuthMethod, ExpirationTime, CreateTime } = before
  const changed = { ...requested, SecretID, AuthMethod, ExpirationTime, CreateTime }
  return normalizeToken(txn, withServerFields(changed, before))
}

/** Only a rotation sets the successor, and only a login the identity, whatever a request says. */
function withServerFields({ SuccessorID: _, ...requested }: AclToken, stored?: AclToken): AclToken {
  const token = withLoginIdentity(requested, loginIdentityOf(stored))
  return stored?.SuccessorID ? { ...token, SuccessorID: stored.SuccessorID } : token
}

function normalizeToken(txn: ReadTxn, token: AclToken): AclToken {
  return {
    ...withNormalizedTemplates(token),
    Roles: normalizeLinks(txn, 'role', token.Roles, 'token'),
    Policies: normalizeLinks(txn, 'policy', token.Policies, 'token'),
    ServiceIdentities: normalizeServiceIdentities(token.ServiceIdentities, 'token', token.Local),
    NodeIdentities: normalizeNodeIdentities(token.NodeIdentities, 'token'),
  }
}

function requireWritableHere({ Local }: AclToken, { tokens = 'all' }: Env): void {
  if (tokens === 'none') throw refused('Cannot upsert tokens within this datacenter')
  if (tokens === 'local' && !Local) throw refused('Cannot upsert global tokens within this datacenter')
}

function unusedId(txn: ReadTxn, given: string, name: 'AccessorID' | 'SecretID', env: Env): string {
  const inUse = (id: string) => tokenByAccessor(txn, id) !== undefined || tokenBySecret(txn, id) !== undefined
  if (given === '') {
    let id = env.uuid()
    while (inUse(id)) id = env.uuid()
    return id
  }
  if (given.startsWith(RESERVED)) {
    throw refused(`Invalid Token: ${name} - UUIDs with the prefix ${quoteGo(RESERVED)} are reserved`)
  }
  if (uuidError(given) !== undefined) throw refused(`Invalid Token: ${name} - not a valid UUID`)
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

function sameTime(one: GoTime | null, other: GoTime | null): boolean {
  return one?.seconds === other?.seconds && one?.nanos === other?.nanos
}

/** @throws ConsulError refused if more than one filter is set, or an ID is malformed */
function filterOf(args: AclTokenListRequest): (token: AclToken) => boolean {
  const { Policy = '', Role = '', AuthMethod = '', ServiceName = '', IncludeLocal, IncludeGlobal } = args
  if ([Policy, Role, AuthMethod, ServiceName].filter((text) => text !== '').length > 1) {
    throw refused('can only filter by one of policy, role, serviceName, or methodName at a time')
  }
  for (const id of [Policy, Role]) if (id !== '') vetId('token', id)
  const has = (links: { ID: string }[] | null, id: string) => links?.some(({ ID }) => fold(ID) === fold(id)) === true
  const serves = ({ ServiceIdentities, TemplatedPolicies }: AclToken) =>
    ServiceIdentities?.some((each) => fold(each.ServiceName) === fold(ServiceName)) === true ||
    TemplatedPolicies?.some(
      (each) => each.TemplateName === 'builtin/service' && fold(variableOf(each)) === fold(ServiceName),
    ) === true
  return (token) =>
    (IncludeLocal === IncludeGlobal || token.Local === IncludeLocal) &&
    (Policy === '' || has(token.Policies, Policy)) &&
    (Role === '' || has(token.Roles, Role)) &&
    (AuthMethod === '' || token.AuthMethod === AuthMethod) &&
    (ServiceName === '' || serves(token))
}

function tokenListEntry(token: AclToken, showSecrets: boolean): AclTokenListed {
  const { Type: _type, Rules: _rules, ExpirationTTL: _ttl, LoginIdentity: _identity, ...rest } = token
  return showSecrets ? rest : { ...rest, SecretID: HIDDEN }
}
