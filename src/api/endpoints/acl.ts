/** The ACL API: tokens, policies, roles, auth methods, binding rules, and the legacy endpoints. */

import type { Index } from '../../base/text/units.ts'
import type { AclDenials } from '../../model/acl/denials.ts'
import {
  bodyText,
  type Caller,
  decodeJson,
  escapePath,
  expectOk,
  type ReadOptions,
  type Reply,
  type RequestOptions,
} from '../transport/client.ts'
import { expectFeature, requireFeature } from '../transport/features.ts'
import type {
  AclAccess,
  AclAuthMethod,
  AclAuthMethodInput,
  AclAuthMethodListed,
  AclBindingRule,
  AclBindingRuleInput,
  AclExplained,
  AclPolicy,
  AclPolicyInput,
  AclPolicyListed,
  AclReplicationStatus,
  AclRole,
  AclRoleInput,
  AclTemplate,
  AclTemplateVariables,
  AclToken,
  AclTokenExpanded,
  AclTokenInput,
  AclTokenListed,
  AclTokenRotation,
  LegacyAcl,
} from './acl-types.ts'

export type * from './acl-types.ts'

/** Filters for listing tokens. At most one may be set. */
export interface AclFilter {
  /** ID of a linked policy. */
  policy?: string
  /** ID of a linked role. */
  role?: string
  authMethod?: string
  /** Name of a service identity, or the variable of a `builtin/service` templated policy. */
  service?: string
}

export interface AclWriteOptions extends RequestOptions {
  /**
   * Writes only if the object's `ModifyIndex` is this one; 0 only creates. A Proconsul extension. Policies, roles and
   * global tokens must be read and written in the primary datacenter. The call throws `ApiError` 409 on a mismatch.
   * Without support it throws `UnsupportedFeatureError` (the agent) or `ApiError` 501 (a server).
   */
  cas?: Index
}

/** CRUD operations on one kind of ACL object, by ID. */
export interface AclResource<Item, Input, Listed> {
  create(input: Input, options?: AclWriteOptions): Promise<Item>
  /** @throws ApiError 403 or 404 if it does not exist */
  read(id: string, options?: ReadOptions): Promise<Item>
  update(id: string, input: Input, options?: AclWriteOptions): Promise<Item>
  delete(id: string, options?: AclWriteOptions): Promise<void>
  list(options?: ReadOptions & AclFilter): Promise<Reply<Listed[]>>
}

export interface NamedAclResource<Item, Input, Listed> extends AclResource<Item, Input, Listed> {
  readByName(name: string, options?: ReadOptions): Promise<Item>
}

export interface Tokens extends AclResource<AclToken, AclTokenInput, AclTokenListed> {
  /** Reads a token with its full policies and roles. */
  readExpanded(accessor: string, options?: ReadOptions): Promise<AclTokenExpanded>
  /** Reads the request's own token. */
  self(options?: ReadOptions): Promise<AclToken>
  clone(accessor: string, input?: Pick<AclTokenInput, 'Description'>, options?: RequestOptions): Promise<AclToken>
  /**
   * Creates a token with the same grants, scope and lifetime, and ends this one after a grace period. A Proconsul
   * extension.
   * @param grace a duration such as `24h`
   * @throws UnsupportedFeatureError if the agent is too old
   */
  rotate(accessor: string, grace: string, options?: RequestOptions): Promise<AclTokenRotation>
}

/** The built-in templates of templated policies. */
export interface Templates {
  /** @returns the templates by name */
  list(options?: RequestOptions): Promise<Record<string, AclTemplate>>
  /** @throws ApiError 404 if it does not exist */
  read(name: string, options?: RequestOptions): Promise<AclTemplate>
  /** Returns the policy that the template generates with these variables. */
  preview(name: string, variables?: AclTemplateVariables, options?: RequestOptions): Promise<AclPolicy>
}

export interface LegacyAcls {
  /** @returns the token's ID, which is also its secret */
  create(input: Partial<LegacyAcl>, options?: RequestOptions): Promise<string>
  update(input: Partial<LegacyAcl> & { ID: string }, options?: RequestOptions): Promise<string>
  destroy(id: string, options?: RequestOptions): Promise<void>
  /** The value is null if the token does not exist. */
  info(id: string, options?: ReadOptions): Promise<Reply<LegacyAcl | null>>
  clone(id: string, options?: RequestOptions): Promise<string>
  list(options?: ReadOptions): Promise<Reply<LegacyAcl[]>>
}

export interface Acl {
  /**
   * Creates the cluster's initial management token. Works only once. @param options `secret`: the UUID to use as its
   * secret
   */
  bootstrap(options?: RequestOptions & { secret?: string }): Promise<AclToken>
  replication(options?: RequestOptions): Promise<AclReplicationStatus>
  /** Exchanges an auth method's bearer token for an ACL token. */
  login(
    input: { AuthMethod: string; BearerToken: string; Meta?: Record<string, string> },
    options?: RequestOptions,
  ): Promise<AclToken>
  /** The OIDC auth methods that allow a web UI's redirect URI. Needs no token. */
  oidcMethods(options?: RequestOptions): Promise<{ Name: string; DisplayName: string }[]>
  /** Starts an OIDC login. @returns the authorization URL for the browser */
  oidcAuthUrl(
    input: { AuthMethod: string; RedirectURI: string; ClientNonce?: string; Meta?: Record<string, string> },
    options?: RequestOptions,
  ): Promise<string>
  /** Completes an OIDC login with the state and code of the browser's callback. */
  oidcCallback(
    input: { AuthMethod: string; State: string; Code: string; ClientNonce?: string },
    options?: RequestOptions,
  ): Promise<AclToken>
  /** Deletes the request's token, which must have been created by a login. */
  logout(options?: RequestOptions): Promise<void>
  tokens: Tokens
  policies: NamedAclResource<AclPolicy, AclPolicyInput, AclPolicyListed>
  roles: NamedAclResource<AclRole, AclRoleInput, AclRole>
  templatedPolicies: Templates
  bindingRules: AclResource<AclBindingRule, AclBindingRuleInput, AclBindingRule>
  authMethods: AclResource<AclAuthMethod, AclAuthMethodInput, AclAuthMethodListed>
  /** Translates legacy rules to the current syntax. */
  translateRules(rules: string, options?: RequestOptions): Promise<string>
  /** Translates the rules of a legacy token. */
  translateTokenRules(accessor: string, options?: RequestOptions): Promise<string>
  /** Checks permissions of the request's token. The results are in request order. */
  authorize(checks: readonly AclAccess[], options?: ReadOptions): Promise<(AclAccess & { Allow: boolean })[]>
  /**
   * Explains whether a token has a permission, and why. A Proconsul extension.
   * @param options `accessor`: the token's accessor ID; by default, the request's token
   */
  explain(access: AclAccess, options?: ReadOptions & { accessor?: string }): Promise<AclExplained>
  /**
   * What ACLs have refused on the datacenter's servers in the last hour. A Proconsul extension.
   * @param options `accessor`: only the denials of this token
   */
  denials(options?: RequestOptions & { accessor?: string }): Promise<AclDenials>
  legacy: LegacyAcls
}

export function makeAcl(caller: Caller): Acl {
  const send = async (
    method: 'GET' | 'PUT' | 'POST' | 'DELETE',
    path: string,
    options?: ReadOptions,
    body?: unknown,
  ): Promise<ReturnType<typeof expectOk>> => {
    const text = body === undefined || typeof body === 'string' ? body : JSON.stringify(body)
    return expectOk(await caller.send(method, `/v1/acl/${path}`, options, {}, text))
  }
  const put = async <T>(path: string, options?: RequestOptions, body?: unknown): Promise<T> =>
    decodeJson<T>(await send('PUT', path, options, body))
  const get = async <T>(path: string, options?: ReadOptions): Promise<T> =>
    decodeJson<T>(await send('GET', path, options))
  const idOf = async (response: Promise<{ ID: string }>): Promise<string> => (await response).ID

  async function write(
    method: 'PUT' | 'DELETE',
    path: string,
    { cas, ...options }: AclWriteOptions = {},
    input?: unknown,
  ) {
    if (cas === undefined) return send(method, path, options, input)
    await requireFeature(caller, 'acl-cas', options)
    const body = input === undefined ? undefined : JSON.stringify(input)
    return expectFeature(
      caller,
      expectOk(await caller.send(method, `/v1/acl/${path}`, options, { cas }, body)),
      'acl-cas',
    )
  }

  /**
   * @param one the path segment for a single object, such as `token`
   * @param many the path segment for the list, such as `tokens`
   */
  function resource<Item, Input, Listed>(one: string, many: string): AclResource<Item, Input, Listed> {
    const path = (id: string) => `${one}/${escapePath(id)}`
    return {
      create: async (input, options) => decodeJson<Item>(await write('PUT', one, options, input)),
      read: (id, options) => get<Item>(path(id), options),
      update: async (id, input, options) => decodeJson<Item>(await write('PUT', path(id), options, input)),
      async delete(id, options) {
        await write('DELETE', path(id), options)
      },
      list({ policy, role, authMethod, service, ...options } = {}) {
        const filters = {
          policy: policy || undefined,
          role: role || undefined,
          authmethod: authMethod || undefined,
          servicename: service || undefined,
        }
        return caller.read<Listed[]>(`/v1/acl/${many}`, options, filters)
      },
    }
  }
  const byName =
    <Item>(one: string) =>
    (name: string, options?: ReadOptions): Promise<Item> =>
      get<Item>(`${one}/name/${escapePath(name)}`, options)

  return {
    bootstrap: ({ secret, ...options } = {}) =>
      put('bootstrap', options, secret ? { BootstrapSecret: secret } : undefined),
    replication: (options) => get('replication', options),
    login: async (input, options) => decodeJson<AclToken>(await send('POST', 'login', options, input)),
    async logout(options) {
      await send('POST', 'logout', options)
    },
    oidcMethods: async (options) =>
      decodeJson(expectOk(await caller.send('GET', '/v1/internal/ui/oidc-auth-methods', options))),
    async oidcAuthUrl(input, options) {
      return decodeJson<{ AuthURL: string }>(await send('POST', 'oidc/auth-url', options, input)).AuthURL
    },
    oidcCallback: async (input, options) => decodeJson<AclToken>(await send('POST', 'oidc/callback', options, input)),
    tokens: {
      ...resource<AclToken, AclTokenInput, AclTokenListed>('token', 'tokens'),
      readExpanded: async (accessor, options) =>
        (await caller.read<AclTokenExpanded>(`/v1/acl/token/${escapePath(accessor)}`, options, { expanded: true }))
          .value,
      self: (options) => get('token/self', options),
      clone: (accessor, input = {}, options = {}) => put(`token/${escapePath(accessor)}/clone`, options, input),
      async rotate(accessor, grace, options) {
        await requireFeature(caller, 'token-rotation', options)
        const path = `/v1/acl/token/rotate/${escapePath(accessor)}`
        return decodeJson(expectOk(await caller.send('PUT', path, options, { grace })))
      },
    },
    policies: {
      ...resource<AclPolicy, AclPolicyInput, AclPolicyListed>('policy', 'policies'),
      readByName: byName<AclPolicy>('policy'),
    },
    roles: { ...resource<AclRole, AclRoleInput, AclRole>('role', 'roles'), readByName: byName<AclRole>('role') },
    templatedPolicies: {
      list: (options) => get('templated-policies', options),
      read: byName<AclTemplate>('templated-policy'),
      preview: async (name, variables = {}, options = {}) =>
        decodeJson<AclPolicy>(await send('POST', `templated-policy/preview/${escapePath(name)}`, options, variables)),
    },
    bindingRules: resource<AclBindingRule, AclBindingRuleInput, AclBindingRule>('binding-rule', 'binding-rules'),
    authMethods: resource<AclAuthMethod, AclAuthMethodInput, AclAuthMethodListed>('auth-method', 'auth-methods'),
    translateRules: async (rules, options) => bodyText(await send('POST', 'rules/translate', options, rules)),
    translateTokenRules: async (accessor, options) =>
      bodyText(await send('GET', `rules/translate/${escapePath(accessor)}`, options)),
    async authorize(checks, options) {
      const body = JSON.stringify(checks)
      return decodeJson(expectOk(await caller.send('POST', '/v1/internal/acl/authorize', options, {}, body)))
    },
    async explain({ Resource, Access, Segment }, { accessor, ...options } = {}) {
      const access = {
        resource: Resource,
        access: Access,
        name: Segment || undefined,
        accessor: accessor || undefined,
      }
      return (await caller.read<AclExplained>('/v1/acl/explain', options, access)).value
    },
    async denials({ accessor, ...options } = {}) {
      return decodeJson(
        expectOk(await caller.send('GET', '/v1/acl/denials', options, { accessor: accessor || undefined })),
      )
    },
    legacy: {
      create: (input, options) => idOf(put('create', options, input)),
      update: (input, options) => idOf(put('update', options, input)),
      async destroy(id, options) {
        await send('PUT', `destroy/${escapePath(id)}`, options)
      },
      async info(id, options) {
        const { value, meta } = await caller.read<LegacyAcl[] | null>(`/v1/acl/info/${escapePath(id)}`, options)
        return { value: value?.[0] ?? null, meta }
      },
      clone: (id, options) => idOf(put(`clone/${escapePath(id)}`, options)),
      list: (options) => caller.read('/v1/acl/list', options),
    },
  }
}
