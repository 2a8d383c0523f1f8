/**
 * The `/v1/acl/…` endpoints (agent/acl_endpoint.go). The resource types share generic read, list and delete handlers.
 */
import { quoteGo } from '../../../../base/go/quote.ts'
import { parseAccess } from '../../../../core/acl/authorizer.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { AclCasMethod } from '../../../../model/acl/cas.ts'
import { ConsulError } from '../../../../model/errors.ts'
import { type QueryMeta, UNKNOWN_AGE } from '../../../../model/query.ts'
import type { Args, Reply } from '../../../../model/rpc.ts'
import {
  aclAuthMethodJson,
  aclAuthMethodListedJson,
  aclBindingRuleJson,
  aclBootstrapJson,
  aclExpandedTokenJson,
  aclPermissionJson,
  aclPolicyJson,
  aclPolicyListedJson,
  aclReplicationJson,
  aclRoleJson,
  aclTokenJson,
  aclTokenListedJson,
} from '../../../../wire/json/acl.ts'
import { type Depth, indentJson } from '../../../../wire/json/json.ts'
import {
  readAgentToken,
  readAuthMethod,
  readAuthorizations,
  readBindingRule,
  readBootstrap,
  readPolicy,
  readRole,
  readToken,
} from '../../decode/acl-bodies.ts'
import { badRequest, HttpError } from '../../framework/errors.ts'
import {
  done,
  type Exchange,
  type Handler,
  jsonCompact,
  jsonWithMeta,
  notFoundWithMeta,
  refuseNamespace,
} from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { datacenter, readOptions, token } from '../../framework/options.ts'
import { authorizer, permitAgent } from '../../framework/permit.ts'
import { callRpc, type IndexedMethod } from '../../framework/read.ts'
import { writeAcl } from './cas.ts'
import { explainAccess } from './explain.ts'

/** Maximum number of permissions in one authorize request. */
const AUTHORIZATIONS_MAX = 64

/** Rejects the request before reading or validating it if ACLs are disabled. */
export function requireAcls(endpoint: Handler): Handler {
  return (exchange) => {
    if (!exchange.context.acl.enabled) throw new ConsulError('acl-disabled')
    refuseNamespace(exchange)
    return endpoint(exchange)
  }
}

const writeOptions = (exchange: Exchange) => ({ Datacenter: datacenter(exchange), Token: token(exchange) })

function withMeta(exchange: Exchange, meta: QueryMeta, body: string): HttpResponse {
  return jsonWithMeta(exchange, meta, exchange.depth < 0 ? body : indentJson(body))
}

/** @param rowOf extracts the object from the reply; null if it does not exist */
function readHandler<M extends IndexedMethod, Row>(
  noun: string,
  method: M,
  argsOf: (exchange: Exchange) => Partial<Args<M>>,
  rowOf: (reply: Reply<M>) => Row | null,
  write: (row: Row) => string,
): Handler {
  return (exchange) => {
    const args = { ...readOptions(exchange), ...argsOf(exchange) } as Args<M>
    exchange.metaOnFailure = true
    return callRpc(exchange, method, args, (_, reply) => {
      const row = rowOf(reply)
      if (row === null) return notFoundWithMeta(reply as QueryMeta, `Requested ${noun} does not exist: ACL not found`)
      return withMeta(exchange, reply as QueryMeta, write(row))
    })
  }
}

function listHandler<M extends IndexedMethod, Row>(
  method: M,
  rowsOf: (reply: Reply<M>) => Row[] | null,
  write: (row: Row) => string,
  argsOf: (exchange: Exchange) => Partial<Args<M>> = () => ({}),
): Handler {
  return requireAcls((exchange) => {
    const args = { ...readOptions(exchange), ...argsOf(exchange) } as Args<M>
    exchange.metaOnFailure = true
    const encode = (row: Row, depth: Depth) => (depth < 0 ? write(row) : indentJson(write(row), depth))
    return callRpc(exchange, method, args, (_, reply) =>
      listWithMeta(exchange, reply as QueryMeta, rowsOf(reply) ?? [], encode),
    )
  })
}

function deleteHandler<M extends AclCasMethod>(
  noun: string,
  method: M,
  argsOf: (id: string) => Partial<Args<M>>,
): Handler {
  return async (exchange) => {
    try {
      const args = { ...writeOptions(exchange), ...argsOf(exchange.rest) } as Args<M>
      return await writeAcl(exchange, method, args, () => 'true')
    } catch (error) {
      if (!(error instanceof ConsulError && error.code === 'acl-not-found')) throw error
      throw new HttpError(404, `Cannot find ${noun} to delete`)
    }
  }
}

/** Dispatches GET, PUT and DELETE on one object by its ID. */
function itemHandler(missing: string, { GET, PUT, DELETE }: Record<'GET' | 'PUT' | 'DELETE', Handler>): Handler {
  return requireAcls((exchange) => {
    if (exchange.method === 'PUT') return PUT(exchange)
    if (exchange.rest === '') throw badRequest(`Missing ${missing}`)
    return exchange.method === 'DELETE' ? DELETE(exchange) : GET(exchange)
  })
}

const named = (missing: string, endpoint: Handler): Handler =>
  requireAcls((exchange) => {
    if (exchange.rest === '') throw badRequest(`Missing ${missing}`)
    return endpoint(exchange)
  })

/** Checks that an ID in the body matches the path. @returns the ID */
function matchingId(inBody: string, inPath: string, subject: string): string {
  if (inBody !== '' && inBody !== inPath) throw badRequest(`${subject} in URL and payload do not match`)
  return inPath
}

export const bootstrap = requireAcls(async (exchange) => {
  const { BootstrapSecret = '' } = exchange.request.body.byteLength === 0 ? {} : await readBootstrap(exchange)
  const { datacenter: Datacenter } = exchange.backend.self
  try {
    const created = await exchange.call('ACL.BootstrapTokens', { Datacenter, BootstrapSecret })
    return jsonCompact(exchange, aclBootstrapJson({ ID: created.SecretID, ...created }))
  } catch (error) {
    if (!(error instanceof ConsulError && error.code === 'acl-bootstrapped')) throw error
    throw new HttpError(403, `Permission denied: ${error.message}`)
  }
})

export const replication = requireAcls((exchange) =>
  callRpc(exchange, 'ACL.ReplicationStatus', readOptions(exchange), (_, reply) =>
    jsonCompact(exchange, aclReplicationJson(reply)),
  ),
)

const readTokenById: Handler = (exchange) => {
  const Expanded = exchange.params.has('expanded')
  return readHandler(
    'token',
    'ACL.TokenRead',
    ({ rest }) => ({ TokenID: rest, TokenIDType: 'accessor' as const, Expanded }),
    (reply) => (reply.Token === null ? null : { ...reply, ...reply.Token }),
    Expanded ? aclExpandedTokenJson : aclTokenJson,
  )(exchange)
}

const CLONE = '/clone'

async function writeToken(exchange: Exchange, create: boolean): Promise<HttpResponse> {
  const { rest } = exchange
  const ACLToken = await readToken(exchange)
  const args = writeOptions(exchange)
  if (!create && rest.endsWith(CLONE)) {
    if (exchange.params.has('cas')) throw badRequest('cas is not valid for a clone')
    const AccessorID = rest.slice(0, -CLONE.length)
    const clone = await exchange.call('ACL.TokenClone', { ...args, ACLToken: { ...ACLToken, AccessorID } })
    return jsonCompact(exchange, aclTokenJson(clone))
  }
  const AccessorID = create ? ACLToken.AccessorID : matchingId(ACLToken.AccessorID, rest, 'Token Accessor ID')
  const written = { ...args, Create: create, ACLToken: { ...ACLToken, AccessorID } }
  return writeAcl(exchange, 'ACL.TokenSet', written, aclTokenJson)
}

export const createToken = requireAcls((exchange) => writeToken(exchange, true))
export const tokenById = itemHandler('token AccessorID', {
  GET: readTokenById,
  PUT: (exchange) => writeToken(exchange, false),
  DELETE: deleteHandler('token', 'ACL.TokenDelete', (TokenID) => ({ TokenID })),
})
const readOwnToken = readHandler(
  'token',
  'ACL.TokenRead',
  // Knowing a token's secret is sufficient to read it, so the RPC carries no ACL token of its own.
  // Nothing is authorized by the result, so a stale read may be of any age: operators log in with it during outages.
  (exchange) => ({
    TokenID: token(exchange),
    TokenIDType: 'secret' as const,
    Token: '',
    MaxStaleDuration: UNKNOWN_AGE,
  }),
  ({ Token }) => Token,
  aclTokenJson,
)
export const ownToken = requireAcls(async (exchange) => {
  try {
    return await readOwnToken(exchange)
  } catch (error) {
    if (!(error instanceof ConsulError && error.code === 'acl-not-found' && readOptions(exchange).AllowStale))
      throw error
    // The token may be new. Resolving it makes a follower catch up.
    try {
      await exchange.backend.authorize(token(exchange))
    } catch {
      throw error
    }
    return readOwnToken(exchange)
  }
})
export const tokens = listHandler(
  'ACL.TokenList',
  ({ Tokens }) => Tokens,
  aclTokenListedJson,
  ({ params }) => ({
    IncludeLocal: true,
    IncludeGlobal: true,
    Policy: params.get('policy'),
    Role: params.get('role'),
    AuthMethod: params.get('authmethod'),
    ServiceName: params.get('servicename'),
  }),
)

async function writePolicy(exchange: Exchange, create: boolean): Promise<HttpResponse> {
  const Policy = await readPolicy(exchange)
  if (create && Policy.ID !== '') throw badRequest('Cannot specify the ID when creating a new policy')
  const ID = create ? '' : matchingId(Policy.ID, exchange.rest, 'Policy ID')
  const args = { ...writeOptions(exchange), Policy: { ...Policy, ID } }
  return writeAcl(exchange, 'ACL.PolicySet', args, aclPolicyJson)
}

export const createPolicy = requireAcls((exchange) => writePolicy(exchange, true))
export const policyById = itemHandler('policy ID', {
  GET: readHandler(
    'policy',
    'ACL.PolicyRead',
    ({ rest }) => ({ PolicyID: rest }),
    ({ Policy }) => Policy,
    aclPolicyJson,
  ),
  PUT: (exchange) => writePolicy(exchange, false),
  DELETE: deleteHandler('policy', 'ACL.PolicyDelete', (PolicyID) => ({ PolicyID })),
})
export const policyByName = named(
  'policy Name',
  readHandler(
    'policy',
    'ACL.PolicyRead',
    ({ rest }) => ({ PolicyName: rest }),
    ({ Policy }) => Policy,
    aclPolicyJson,
  ),
)
export const policies = listHandler('ACL.PolicyList', ({ Policies }) => Policies, aclPolicyListedJson)

async function writeRole(exchange: Exchange): Promise<HttpResponse> {
  const Role = await readRole(exchange)
  const ID = matchingId(Role.ID, exchange.rest, 'Role ID')
  const args = { ...writeOptions(exchange), Role: { ...Role, ID } }
  return writeAcl(exchange, 'ACL.RoleSet', args, aclRoleJson)
}

export const createRole = requireAcls(writeRole)
export const roleById = itemHandler('role ID', {
  GET: readHandler(
    'role',
    'ACL.RoleRead',
    ({ rest }) => ({ RoleID: rest }),
    ({ Role }) => Role,
    aclRoleJson,
  ),
  PUT: writeRole,
  DELETE: deleteHandler('role', 'ACL.RoleDelete', (RoleID) => ({ RoleID })),
})
export const roleByName = named(
  'role Name',
  readHandler(
    'role',
    'ACL.RoleRead',
    ({ rest }) => ({ RoleName: rest }),
    ({ Role }) => Role,
    aclRoleJson,
  ),
)
export const roles = listHandler(
  'ACL.RoleList',
  ({ Roles }) => Roles,
  aclRoleJson,
  ({ params }) => ({
    Policy: params.get('policy'),
  }),
)

async function writeBindingRule(exchange: Exchange): Promise<HttpResponse> {
  const BindingRule = await readBindingRule(exchange)
  const ID = matchingId(BindingRule.ID, exchange.rest, 'BindingRule ID')
  const args = { ...writeOptions(exchange), BindingRule: { ...BindingRule, ID } }
  return writeAcl(exchange, 'ACL.BindingRuleSet', args, aclBindingRuleJson)
}

export const createBindingRule = requireAcls(writeBindingRule)
export const bindingRuleById = itemHandler('binding rule ID', {
  GET: readHandler(
    'binding rule',
    'ACL.BindingRuleRead',
    ({ rest }) => ({ BindingRuleID: rest }),
    ({ BindingRule }) => BindingRule,
    aclBindingRuleJson,
  ),
  PUT: writeBindingRule,
  DELETE: deleteHandler('binding rule', 'ACL.BindingRuleDelete', (BindingRuleID) => ({ BindingRuleID })),
})
export const bindingRules = listHandler(
  'ACL.BindingRuleList',
  ({ BindingRules }) => BindingRules,
  aclBindingRuleJson,
  ({ params }) => ({ AuthMethod: params.get('authmethod') }),
)

async function writeAuthMethod(exchange: Exchange): Promise<HttpResponse> {
  const AuthMethod = await readAuthMethod(exchange)
  const { rest } = exchange
  const Name = rest === '' ? AuthMethod.Name : matchingId(AuthMethod.Name, rest, 'AuthMethod Name')
  const args = { ...writeOptions(exchange), AuthMethod: { ...AuthMethod, Name } }
  return writeAcl(exchange, 'ACL.AuthMethodSet', args, aclAuthMethodJson)
}

export const createAuthMethod = requireAcls(writeAuthMethod)
export const authMethodByName = itemHandler('auth method name', {
  GET: readHandler(
    'auth method',
    'ACL.AuthMethodRead',
    ({ rest }) => ({ AuthMethodName: rest }),
    ({ AuthMethod }) => AuthMethod,
    aclAuthMethodJson,
  ),
  PUT: writeAuthMethod,
  DELETE: deleteHandler('auth method', 'ACL.AuthMethodDelete', (AuthMethodName) => ({ AuthMethodName })),
})
/** Defaults `MaxTokenTTL` and `TokenLocality`, which Consul 1.8 servers omit. */
export const authMethods = listHandler(
  'ACL.AuthMethodList',
  ({ AuthMethods }) => AuthMethods?.map((each) => ({ MaxTokenTTL: 0, TokenLocality: '', ...each })) ?? null,
  aclAuthMethodListedJson,
)

/**
 * Checks the permissions on this agent. A request for another datacenter is forwarded, because the token may be local
 * to that datacenter.
 */
export const authorize = requireAcls(async (exchange) => {
  const Requests = await readAuthorizations(exchange)
  if (Requests !== null && Requests.length > AUTHORIZATIONS_MAX) {
    throw badRequest(`Refusing to process more than ${AUTHORIZATIONS_MAX} authorizations at once`)
  }
  const args = { ...writeOptions(exchange), AllowStale: true }
  const respond = (rows: Reply<'ACL.Authorize'>) => jsonCompact(exchange, `[${rows.map(aclPermissionJson).join(',')}]`)
  if (Requests === null || Requests.length === 0) return respond([])
  if (args.Datacenter !== exchange.backend.self.datacenter) {
    return respond(await exchange.call('ACL.Authorize', { ...args, Requests }))
  }
  const can = await authorizer(exchange)
  return respond(
    Requests.map((request) => {
      const access = parseAccess(request.Resource, request.Access)
      if (typeof access === 'string') throw badRequest(access)
      return { ...request, Allow: can.allowed(access.resource, access.access, request.Segment) }
    }),
  )
})

export const explainHandler = requireAcls(explainAccess)

/** The endpoints of the legacy (pre-1.4) ACL system. */
export const legacy = requireAcls(() => {
  throw new HttpError(
    404,
    'The legacy ACL system (before Consul 1.4) is not supported: use /v1/acl/tokens and /v1/acl/policies',
  )
})

/** The agent's token types by all their current and former names. */
const AGENT_TOKENS: ReadonlyMap<string, string> = new Map([
  ...['default', 'agent', 'agent_recovery', 'replication', 'config_file_service_registration', 'dns'].map(
    (name): [string, string] => [name, name],
  ),
  ['acl_token', 'default'],
  ['acl_agent_token', 'agent'],
  ['acl_agent_master_token', 'agent_recovery'],
  ['agent_master', 'agent_recovery'],
  ['acl_replication_token', 'replication'],
])

export const setAgentToken = requireAcls(async (exchange) => {
  await permitAgent(exchange, 'write')
  const { Token = '' } = await readAgentToken(exchange)
  const kind = AGENT_TOKENS.get(exchange.rest)
  if (kind === undefined) throw new HttpError(404, `Token ${quoteGo(exchange.rest)} is unknown`)
  await exchange.backend.tokens?.set(kind, Token)
  exchange.backend.log.info("Updated agent's ACL token", { token: exchange.rest })
  return done()
})
