/** Tokens, policies, roles, auth methods and binding rules. */
import { generateKeyPairSync } from 'node:crypto'
import { type AclRole, aclAuthMethod, aclBindingRule, aclPolicy, aclRole } from '../../../src/model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../src/model/acl/empty-token.ts'
import { withDefaults } from '../../../src/model/fields.ts'
import { anEntry } from '../../support/cluster.ts'
import { call } from './history.ts'
import type { Choices, Subject } from './subject.ts'

const AccessorID = '22222222-0000-4000-8000-000000000001'
const SecretID = '22222222-0000-4000-8000-000000000002'
const describedAs =
  (prefix: string) =>
  ({ Description }: { Description: string }) =>
    Description.startsWith(prefix)

const setToken = (Create: boolean) => (c: Choices) => {
  const fields = { AccessorID, SecretID, Description: `token ${c.serial()}`, Policies: [{ ID: '', Name: 'writer' }] }
  return call('ACL.TokenSet', { ACLToken: { ...EMPTY_TOKEN, ...fields }, Create })
}
const writer = withDefaults(aclPolicy, { Name: 'writer', Rules: 'key "guarded" { policy = "write" }' })

/** The key is written with the token, so that a refusal for its lack is checked too. */
const tokens: Subject = {
  needsAcls: true,
  setUp: [() => call('ACL.PolicySet', { Policy: writer }), setToken(true)],
  reads: [
    call('ACL.TokenList', { IncludeGlobal: true, IncludeLocal: true }, (reply) =>
      reply.Tokens?.filter(describedAs('token')),
    ),
    call('KVS.Get', { Key: 'guarded' }),
  ],
  writes: [
    setToken(true),
    setToken(false),
    () => call('ACL.TokenClone', { ACLToken: { ...EMPTY_TOKEN, AccessorID } }),
    // The grace period outlasts the run.
    () => call('ACL.TokenRotate', { TokenID: AccessorID, Grace: 86_400e9 }),
    () => call('ACL.TokenDelete', { TokenID: AccessorID }),
    (c) => {
      const DirEnt = anEntry({ Key: 'guarded', Value: Buffer.from(`${c.serial()}`) })
      return call('KVS.Apply', { Op: 'set', DirEnt, Token: SecretID })
    },
  ],
}

const NAMES = ['a', 'b']
const policy = (c: Choices) => withDefaults(aclPolicy, { Name: c.pick(NAMES), Description: `policy ${c.serial()}` })
const role = (c: Choices) => {
  const Policies = c.pick([null, [{ ID: '', Name: c.pick(NAMES) }]])
  return withDefaults(aclRole, { Name: c.pick(NAMES), Description: `role ${c.serial()}`, Policies })
}

/** A reply shows the links as they are when it is built, which may be after the next command. */
const withoutLinks = (reply: AclRole) => ({ ...reply, Policies: null })

const policiesAndRoles: Subject = {
  needsAcls: true,
  reads: [
    call('ACL.PolicyList', {}, (reply) => reply.Policies?.filter(describedAs('policy'))),
    call('ACL.RoleList', {}),
  ],
  writes: [
    (c) => call('ACL.PolicySet', { Policy: policy(c) }),
    (c) => {
      const [known, Policy] = [c.earlier('ACL.PolicySet'), policy(c)]
      return call('ACL.PolicySet', (replyOf) => ({ Policy: { ...Policy, ID: replyOf(known).ID } }))
    },
    (c) => {
      const [known, Policy] = [c.earlier('ACL.PolicySet'), policy(c)]
      return call('ACL.CheckAndSet', (replyOf) => {
        const { ID, ModifyIndex: Index } = replyOf(known)
        return { Method: 'ACL.PolicySet', Index, Policy: { ...Policy, ID } }
      })
    },
    (c) => {
      const known = c.earlier('ACL.PolicySet')
      return call('ACL.PolicyDelete', (replyOf) => ({ PolicyID: replyOf(known).ID }))
    },
    (c) => call('ACL.RoleSet', { Role: role(c) }, withoutLinks),
    (c) => {
      const [known, Role] = [c.earlier('ACL.RoleSet'), role(c)]
      return call('ACL.RoleSet', (replyOf) => ({ Role: { ...Role, ID: replyOf(known).ID } }), withoutLinks)
    },
    (c) => {
      const known = c.earlier('ACL.RoleSet')
      return call('ACL.RoleDelete', (replyOf) => ({ RoleID: replyOf(known).ID }))
    },
  ],
}

const PUBLIC_KEY = generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' })
const setMethod = (c: Choices) => {
  const fields = {
    Name: 'jwt',
    Type: 'jwt',
    Description: `${c.serial()}`,
    Config: { JWTValidationPubKeys: [PUBLIC_KEY] },
  }
  return call('ACL.AuthMethodSet', { AuthMethod: withDefaults(aclAuthMethod, fields) }, (reply) => reply.Description)
}
const rule = (c: Choices) =>
  withDefaults(aclBindingRule, { AuthMethod: 'jwt', BindType: 'service', BindName: `service-${c.serial()}` })
const setRule = (c: Choices) => call('ACL.BindingRuleSet', { BindingRule: rule(c) })

const authMethods: Subject = {
  needsAcls: true,
  setUp: [setMethod, setRule],
  reads: [call('ACL.AuthMethodList', {}), call('ACL.BindingRuleList', {})],
  writes: [
    setMethod,
    setMethod,
    () => call('ACL.AuthMethodDelete', { AuthMethodName: 'jwt' }),
    setRule,
    setRule,
    (c) => {
      const [known, changed] = [c.earlier('ACL.BindingRuleSet'), rule(c)]
      return call('ACL.BindingRuleSet', (replyOf) => ({ BindingRule: { ...changed, ID: replyOf(known).ID } }))
    },
    (c) => {
      const known = c.earlier('ACL.BindingRuleSet')
      return call('ACL.BindingRuleDelete', (replyOf) => ({ BindingRuleID: replyOf(known).ID }))
    },
  ],
}

export const ACL_SUBJECTS = { tokens, policiesAndRoles, authMethods }
