/**
 * Login and logout RPC handlers, which run on the leader: they create an ACL token for an identity that an auth method
 * has validated, and delete it again. Source: Consul's agent/consul/acl_endpoint.go (Login, Logout), auth/login.go.
 */

import { quoteGo } from '../../../base/go/quote.ts'
import { LOGIN_CHARS_MAX } from '../../../base/limits/table.ts'
import type { Log } from '../../../base/logging/log.ts'
import type { Identity } from '../../../core/login/identity.ts'
import { requireLocalTokens } from '../../../core/methods/acl/login.ts'
import { loginCommand, loginRules } from '../../../core/methods/acl/login-token.ts'
import { writtenToken } from '../../../core/methods/acl/token.ts'
import { refused } from '../../../core/methods/errors.ts'
import type { Env } from '../../../core/methods/table.ts'
import { tokenBySecret } from '../../../core/store/acl/acl-reads.ts'
import { fold } from '../../../core/store/engine/tables.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import type { AclAuthMethod, AclBindingRule, AclToken } from '../../../model/acl/acl.ts'
import type { AclMethods } from '../../../model/acl/methods.ts'
import { ConsulError, kindFromText } from '../../../model/errors.ts'
import type { CallContext, Caller } from '../../../model/rpc.ts'
import { jsonTextMap } from '../../../wire/json/json.ts'
import type { Replica } from '../../raft/replica.ts'
import type { CodeFlow } from './oidc.ts'
import { pendingLogins } from './pending.ts'
import type { Validators } from './validators.ts'

const ATTEMPTS = 3
const CHANGED = 'the auth method or its binding rules changed during the login: log in again'

type LoginMethod = 'ACL.Login' | 'ACL.Logout' | 'ACL.OIDCAuthURL' | 'ACL.OIDCCallback'

export type LoginHandlers = {
  [M in LoginMethod]: (args: AclMethods[M]['args'], context?: CallContext) => Promise<AclMethods[M]['reply']>
}

export interface LoginHandlersDeps {
  primaryDatacenter: string
  host: Pick<Host, 'now' | 'scheduler' | 'date' | 'random'>
  store: Store
  replica: Pick<Replica, 'propose'>
  validators: Validators
  env: Env
  /** Forwards a call to another datacenter. */
  call: Caller['call']
  log: Log
}

export function loginHandlers({
  primaryDatacenter,
  host,
  store,
  replica,
  validators,
  env,
  call,
  log,
}: LoginHandlersDeps): LoginHandlers {
  const pending = pendingLogins(host)

  function methodNamed(name: string): AclAuthMethod {
    const method = store.read((txn) => txn.get('acl-auth-methods', fold(name)))
    if (method !== undefined) return method
    throw new ConsulError('acl-not-found', `ACL not found: auth method ${quoteGo(name)} not found`)
  }

  /** @returns undefined if the method or a matching rule has changed since it was read */
  async function tokenFor(
    method: AclAuthMethod,
    identity: Identity,
    description: string,
    context?: CallContext,
  ): Promise<AclToken | undefined> {
    const rules = await host.scheduler.run(store.read((txn) => loginRules(txn, method, identity)))
    const command = store.read((txn) => loginCommand(txn, method, identity, rules, description, env))
    const isStored = (rule: AclBindingRule) => store.read((txn) => txn.get('acl-binding-rules', fold(rule.ID))) === rule
    if (methodNamed(method.Name) !== method || !rules.every(isStored)) return undefined
    const { result } = await replica.propose(command, undefined, context)
    if (result.kind !== 'failed') return writtenToken(store, command)
    if (kindFromText(result.message) === 'unprivileged-token') throw new ConsulError('permission-denied')
    throw refused(`Failed to apply token write request: ${result.message}`, 'server-failure')
  }

  async function flowOf(method: AclAuthMethod): Promise<CodeFlow> {
    const { flow } = await validators.get(method)
    if (flow !== undefined) return flow
    throw refused(`auth method ${quoteGo(method.Name)} is of type ${quoteGo(method.Type)}, not "oidc"`)
  }

  return {
    async 'ACL.Login'({ Auth, Token }, context) {
      requireLocalTokens(env)
      if (Auth === null) throw refused('Invalid Login request: Missing auth parameters')
      if (Token) throw refused('do not provide a token when logging in')
      limitSize(Auth.BearerToken, Auth.Meta)
      for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
        const method = methodNamed(Auth.AuthMethod)
        const identity = await (await validators.get(method)).identify(Auth.BearerToken)
        const token = await tokenFor(method, identity, describe('token created via login', Auth.Meta), context)
        if (token !== undefined) return token
      }
      throw refused(CHANGED)
    },

    async 'ACL.Logout'(args, context) {
      requireLocalTokens(env)
      const { Token = '' } = args
      if (Token === '') throw new ConsulError('acl-not-found', 'no valid token ID provided: ACL not found')
      const token = store.read((txn) => tokenBySecret(txn, Token))
      if (token === undefined) throw new ConsulError('acl-not-found')
      if (token.AuthMethod === '') {
        throw new ConsulError('permission-denied', "Permission denied: token wasn't created via login")
      }
      if (!token.Local && env.tokens === 'local') {
        return call('ACL.Logout', { ...args, Datacenter: primaryDatacenter }, { writeId: context?.writeId })
      }
      const body = { TokenIDs: [token.AccessorID] }
      const { result } = await replica.propose({ type: 'ACLTokenDelete', body }, undefined, context)
      if (result.kind === 'failed')
        throw refused(`Failed to apply token delete request: ${result.message}`, 'server-failure')
      return true
    },

    async 'ACL.OIDCAuthURL'({ Auth }) {
      requireLocalTokens(env)
      const { AuthMethod, RedirectURI, ClientNonce, Meta } = Auth
      const flow = await flowOf(methodNamed(AuthMethod))
      return pending.begin({ AuthMethod, redirect: RedirectURI, ClientNonce, Meta }, flow)
    },

    async 'ACL.OIDCCallback'({ Auth }) {
      requireLocalTokens(env)
      const { AuthMethod, State, Code, ClientNonce, Meta } = Auth
      const method = methodNamed(AuthMethod)
      const flow = await flowOf(method)
      const failed = (reason: string) => refused(`Provider login failed: ${reason}`)
      if (Code === '') throw failed('OAuth code parameter not provided')
      const login = pending.take(State)
      if (login === undefined || login.AuthMethod !== AuthMethod) throw failed('Expired or missing OAuth state.')
      if (login.ClientNonce !== ClientNonce)
        throw failed('the client nonce does not match the one that started the login')
      const identity = await flow.finish(login, Code, host.date() / 1000)
      log.debug('OIDC login completed', { method: method.Name })
      const token = await tokenFor(method, identity, describe('token created via OIDC login', Meta ?? login.Meta))
      if (token === undefined) throw refused(CHANGED)
      return token
    },
  }
}

function limitSize(bearer: string, meta: Record<string, string> | null): void {
  let chars = bearer.length
  for (const key in meta) chars += key.length + meta[key]!.length
  if (chars <= LOGIN_CHARS_MAX) return
  throw refused(`Login request too large: its bearer token and metadata have more than ${LOGIN_CHARS_MAX} characters`)
}

function describe(prefix: string, meta: Record<string, string> | null): string {
  return meta === null || Object.keys(meta).length === 0 ? prefix : `${prefix}: ${jsonTextMap(meta)}`
}
