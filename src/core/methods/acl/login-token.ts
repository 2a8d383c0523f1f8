/**
 * Builds the token for a successful login. Its permissions come only from the auth method's binding rules that match
 * the identity.
 */

import type { Slices } from '../../../base/slices.ts'
import { type AclAuthMethod, type AclBindingRule, type AclToken, withLoginIdentity } from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { tokenHash } from '../../../model/acl/hash.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { bindingsFor, matchingRules } from '../../login/bindings.ts'
import type { Identity } from '../../login/identity.ts'
import { loginIdentity } from '../../login/login-identity.ts'
import { tokenName } from '../../login/token-name.ts'
import { policyByName, roleByName } from '../../store/acl/acl-reads.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { requireFeature } from '../errors.ts'
import { tokenUse } from '../feature-uses.ts'
import type { Env } from '../table.ts'
import { completedToken } from './token.ts'

/** The caller of a login has no token yet. */
const NO_PERMISSIONS: Authorizer = { all: false, allowed: () => false }

/** Selects the binding rules for `loginCommand`. */
export function loginRules(txn: ReadTxn, method: AclAuthMethod, identity: Identity): Slices<AclBindingRule[]> {
  const all = [...txn.prefix('acl-binding-rules', '')]
  const rules = all.filter(({ AuthMethod }) => fold(AuthMethod) === fold(method.Name))
  return matchingRules(rules, identity)
}

/** @throws ConsulError permission-denied if the rules bind nothing */
export function loginCommand(
  txn: ReadTxn,
  method: AclAuthMethod,
  identity: Identity,
  rules: readonly AclBindingRule[],
  Description: string,
  env: Env,
): Command {
  const bindings = bindingsFor(
    rules,
    identity,
    env.datacenter,
    (kind, name) => (kind === 'role' ? roleByName : policyByName)(txn, name)?.ID,
  )
  if (Object.values(bindings).every(({ length }) => length === 0)) throw new ConsulError('permission-denied')
  const Name = tokenName(method, identity.names)
  const draft: AclToken = {
    ...EMPTY_TOKEN,
    ...(Name !== '' && { Name }),
    Description,
    ...bindings,
    Local: method.TokenLocality !== 'global',
    AuthMethod: method.Name,
    ExpirationTTL: method.MaxTokenTTL,
  }
  requireFeature(env, tokenUse(draft), NO_PERMISSIONS)
  const isRecorded = env.featureRefusal?.({ feature: 'login-identities' }) === undefined
  const token = withLoginIdentity(
    completedToken(txn, draft, env),
    isRecorded ? loginIdentity(method, identity) : undefined,
  )
  // A role or policy may be deleted before the command is applied. A token left without any permission is rejected.
  const options = { CAS: false, AllowMissingLinks: true, ProhibitUnprivileged: true, FromReplication: false }
  return { type: 'ACLTokenSet', body: { ...options, Tokens: [{ ...token, Hash: tokenHash(token) }] } }
}
