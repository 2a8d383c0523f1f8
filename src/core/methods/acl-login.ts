/**
 * The methods of auth methods, by whose word people and programs log in, and of binding rules, which say what they get for
 * it. Source: Consul's agent/consul/acl_endpoint.go.
 */
import { formatGoDuration } from '../../base/go-duration.ts'
import { quoteGo } from '../../base/go-quote.ts'
import { uuidFault } from '../../base/uuid.ts'
import type { AclAuthMethod, AclBindingRule } from '../../model/acl.ts'
import { ruleFault } from '../login/bindings.ts'
import { configOf } from '../login/config.ts'
import { blankIdentity } from '../login/identity.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { fold } from '../store/engine/tables.ts'
import { vetId } from './acl-ids.ts'
import { notFound, TOKEN_TTL_MIN } from './acl-token.ts'
import { demand, refused } from './refuse.ts'
import type { Env, MethodTable } from './table.ts'

const METHOD_NAME = /^[A-Za-z0-9_-]{1,128}$/
const METHOD_TYPES: readonly string[] = ['jwt', 'kubernetes', 'oidc']

export const aclLoginMethods = {
  'ACL.BindingRuleRead': {
    kind: 'read',
    run(txn, { BindingRuleID }, can) {
      demand(can, 'acl', 'read', '')
      vetId('binding rule', BindingRuleID)
      return { Index: txn.counter('acl-binding-rules'), BindingRule: rule(txn, BindingRuleID) ?? null }
    },
  },

  'ACL.BindingRuleSet': {
    kind: 'write',
    inTurn: true,
    refusal: 'Failed to apply binding rule upsert request: ',
    propose(txn, { BindingRule: asked }, can, env) {
      demand(can, 'acl', 'write', '')
      refuseUnlessTokens(env)
      return { command: { type: 'ACLBindingRuleSet', body: { BindingRules: [settledRule(txn, asked, env)] } } }
    },
    reply(_result, command, _index, _can, state) {
      const id = command.type === 'ACLBindingRuleSet' ? (command.body.BindingRules?.[0]?.ID ?? '') : ''
      const row = state.read((txn) => rule(txn, id))
      if (row === undefined) throw notFound('binding rule does not exist')
      return row
    },
  },

  'ACL.BindingRuleDelete': {
    kind: 'write',
    refusal: 'Failed to apply binding rule delete request: ',
    propose(txn, { BindingRuleID }, can, env) {
      demand(can, 'acl', 'write', '')
      refuseUnlessTokens(env)
      vetId('binding rule', BindingRuleID)
      if (rule(txn, BindingRuleID) === undefined) throw notFound('binding rule does not exist')
      return { command: { type: 'ACLBindingRuleDelete', body: { BindingRuleIDs: [BindingRuleID] } } }
    },
    reply: () => true,
  },

  'ACL.BindingRuleList': {
    kind: 'read',
    run(txn, { AuthMethod = '' }, can) {
      demand(can, 'acl', 'read', '')
      const all = [...txn.prefix('acl-binding-rules', '')]
      const BindingRules = all.filter((each) => AuthMethod === '' || fold(each.AuthMethod) === fold(AuthMethod))
      return { Index: txn.counter('acl-binding-rules'), BindingRules }
    },
  },

  'ACL.AuthMethodRead': {
    kind: 'read',
    run(txn, { AuthMethodName }, can) {
      demand(can, 'acl', 'read', '')
      return { Index: txn.counter('acl-auth-methods'), AuthMethod: method(txn, AuthMethodName) ?? null }
    },
  },

  'ACL.AuthMethodSet': {
    kind: 'write',
    inTurn: true,
    refusal: 'Failed to apply auth method upsert request: ',
    async before(state, { AuthMethod: asked }, can, env) {
      demand(can, 'acl', 'write', '')
      refuseUnlessTokens(env)
      const settled = state.read((txn) => settledMethod(txn, asked, env))
      const fault = await env.authMethodFault?.(settled)
      if (fault !== undefined) throw refused(`Invalid Auth Method: ${fault}`)
    },
    propose(txn, { AuthMethod: asked }, can, env) {
      demand(can, 'acl', 'write', '')
      refuseUnlessTokens(env)
      return { command: { type: 'ACLAuthMethodSet', body: { AuthMethods: [settledMethod(txn, asked, env)] } } }
    },
    reply(_result, command, _index, _can, state) {
      const name = command.type === 'ACLAuthMethodSet' ? (command.body.AuthMethods?.[0]?.Name ?? '') : ''
      const row = state.read((txn) => method(txn, name))
      if (row === undefined) throw notFound('auth method does not exist')
      return row
    },
  },

  'ACL.AuthMethodDelete': {
    kind: 'write',
    refusal: 'Failed to apply auth method delete request: ',
    propose(txn, { AuthMethodName }, can, env) {
      demand(can, 'acl', 'write', '')
      refuseUnlessTokens(env)
      if (method(txn, AuthMethodName) === undefined) throw notFound('auth method does not exist')
      return { command: { type: 'ACLAuthMethodDelete', body: { AuthMethodNames: [AuthMethodName] } } }
    },
    reply: () => true,
  },

  'ACL.AuthMethodList': {
    kind: 'read',
    run(txn, _args, can) {
      demand(can, 'acl', 'read', '')
      const AuthMethods = Array.from(txn.prefix('acl-auth-methods', ''), ({ Config: _config, ...rest }) => rest)
      return { Index: txn.counter('acl-auth-methods'), AuthMethods }
    },
  },

  'ACL.Login': { kind: 'act' },
  'ACL.Logout': { kind: 'act' },
  'ACL.OIDCAuthURL': { kind: 'act' },
  'ACL.OIDCCallback': { kind: 'act' },
} satisfies Partial<MethodTable>

const rule = (txn: ReadTxn, id: string): AclBindingRule | undefined => txn.get('acl-binding-rules', fold(id))
const method = (txn: ReadTxn, name: string): AclAuthMethod | undefined => txn.get('acl-auth-methods', fold(name))

/** Who logs in gets a token that is written where he does. */
export function refuseUnlessTokens({ tokens = 'all' }: Pick<Env, 'tokens'>): void {
  if (tokens === 'none') throw refused('Token replication is required for auth methods to function')
}

function settledRule(txn: ReadTxn, asked: AclBindingRule, env: Env): AclBindingRule {
  const { ID } = asked
  if (ID !== '' && uuidFault(ID) !== undefined) throw refused('Binding Rule ID invalid UUID')
  const before = ID === '' ? undefined : rule(txn, ID)
  if (ID !== '' && before === undefined) throw refused(`cannot find binding rule ${ID}`)
  const AuthMethod = asked.AuthMethod || (before?.AuthMethod ?? '')
  if (before !== undefined && before.AuthMethod !== AuthMethod) {
    throw refused('the AuthMethod field of an Binding Rule is immutable')
  }
  if (AuthMethod === '') throw refused('Invalid Binding Rule: no AuthMethod is set')
  const by = method(txn, AuthMethod)
  if (by === undefined) throw refused(`cannot find auth method with name ${quoteGo(AuthMethod)}`)
  const config = configOf(by)
  if (typeof config === 'string') {
    throw refused(`auth method validator for ${quoteGo(by.Name)} could not be initialized: ${config}`)
  }
  const fault = ruleFault(asked, blankIdentity(config))
  if (fault !== undefined) throw refused(fault)
  return { ...asked, ID: ID === '' ? env.uuid() : ID, AuthMethod }
}

function settledMethod(txn: ReadTxn, asked: AclAuthMethod, env: Env): AclAuthMethod {
  const { Name, MaxTokenTTL: ttl, TokenLocality } = asked
  if (Name === '') throw refused('Invalid Auth Method: no Name is set')
  if (!METHOD_NAME.test(Name)) {
    throw refused("Invalid Auth Method: invalid Name. Only alphanumeric characters, '-' and '_' are allowed")
  }
  const before = method(txn, Name)
  const Type = asked.Type || (before?.Type ?? '')
  if (before !== undefined && before.Type !== Type) throw refused('the Type field of an Auth Method is immutable')
  if (Type === 'aws-iam') {
    throw refused('Invalid Auth Method: methods of type "aws-iam" are not supported: they need Amazon\'s own services')
  }
  if (!METHOD_TYPES.includes(Type)) {
    throw refused(`Invalid Auth Method: Type should be one of: [${METHOD_TYPES.join(' ')}]`)
  }
  if (ttl !== 0 && ttl < TOKEN_TTL_MIN) {
    throw refused(`MaxTokenTTL ${formatGoDuration(ttl)} cannot be less than ${formatGoDuration(TOKEN_TTL_MIN)}`)
  }
  if (!['', 'local', 'global'].includes(TokenLocality)) {
    throw refused("Invalid Auth Method: TokenLocality should be one of 'local' or 'global'")
  }
  if (TokenLocality === 'global' && env.tokens === 'local') {
    throw refused("Invalid Auth Method: TokenLocality 'global' can only be used in the primary datacenter")
  }
  const config = configOf({ ...asked, Type })
  if (typeof config === 'string') throw refused(`Invalid Auth Method: ${config}`)
  return { ...asked, Type }
}
