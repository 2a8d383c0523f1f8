/**
 * `ACL.CheckAndSet`, a Proconsul extension: one of the ACL writes, made only if the object's `ModifyIndex` is the given
 * one. The leader checks the condition and proposes the write's ordinary command, so the log does not change. No other
 * write can come between: a command waits for those that are pending on its object (write-scope.ts).
 *
 * It is a method of its own, not a field of the others, because an older server would drop a field and write anyway.
 */
import type { Index } from '../../../base/text/units.ts'
import { ACL_CAS_RESULTS, type AclCasMethod, type AclCasRequest } from '../../../model/acl/cas.ts'
import { ConsulError, ERRORS } from '../../../model/errors.ts'
import type { Args } from '../../../model/rpc.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { fold } from '../../store/engine/tables.ts'
import { refused, requirePermission } from '../errors.ts'
import type { MethodTable, Write } from '../table.ts'
import { aclLoginMethods } from './login.ts'
import { aclPolicyMethods, aclRoleMethods } from './policy.ts'
import { aclTokenMethods } from './token.ts'
import { reachableToken, requireTokenAccess } from './token-reach.ts'

const WRITES = { ...aclTokenMethods, ...aclPolicyMethods, ...aclRoleMethods, ...aclLoginMethods }

interface Target {
  noun: string
  row: { ModifyIndex: Index } | undefined
  /** Written in the primary datacenter. Its copies in the others have their own indexes. */
  isReplicated: boolean
}

export const aclCasMethods = {
  'ACL.CheckAndSet': {
    kind: 'write',
    errorPrefix: 'Failed to apply conditional ACL write: ',
    async before(state, args, authorizer, env) {
      requireAccess(args, authorizer)
      await writeOf(args).before?.(state, args as Args<AclCasMethod>, authorizer, env)
    },
    propose(txn, args, authorizer, env, checked) {
      requireAccess(args, authorizer)
      const write = writeOf(args)
      const { noun, row, isReplicated } = targetOf(txn, args, authorizer)
      if (isReplicated && (env.tokens ?? 'all') !== 'all') {
        throw refused(
          `cas needs the primary datacenter: this ${noun} is written there, and its ModifyIndex differs between datacenters. Read and write it with ?dc=PRIMARY`,
        )
      }
      if ((row?.ModifyIndex ?? 0) !== args.Index) {
        const found = row === undefined ? 'does not exist' : `has ModifyIndex ${row.ModifyIndex}`
        throw new ConsulError('acl-conflict', `${ERRORS['acl-conflict'].text}: the ${noun} ${found}`)
      }
      const proposal = write.propose(txn, args as Args<AclCasMethod>, authorizer, env, checked)
      if (!('command' in proposal)) return { response: {} }
      const { done: _, ...withoutReply } = proposal
      return withoutReply
    },
    reply(result, command, index, authorizer, state, args) {
      const field = ACL_CAS_RESULTS[args.Method]
      if (field === undefined) return {}
      return { [field]: writeOf(args).reply(result, command, index, authorizer, state, args as Args<AclCasMethod>) }
    },
  },
} satisfies Partial<MethodTable>

/** The write itself checks the rest. */
function requireAccess({ Method }: AclCasRequest, authorizer: Authorizer): void {
  if (Method === 'ACL.TokenSet' || Method === 'ACL.TokenDelete') requireTokenAccess(authorizer, 'write')
  else requirePermission(authorizer, 'acl', 'write', '')
}

/** @throws ConsulError refused unless the request names a write, and carries the object that it needs */
function writeOf(args: AclCasRequest): Write<AclCasMethod> {
  if (!Object.hasOwn(ACL_CAS_RESULTS, args.Method)) throw refused('Invalid conditional ACL write: unknown method')
  const field = ACL_CAS_RESULTS[args.Method]
  if (field !== undefined && !args[field]) throw refused(`Invalid conditional ACL write: no ${field} is set`)
  return WRITES[args.Method] as Write<AclCasMethod>
}

function targetOf(txn: ReadTxn, args: AclCasRequest, authorizer: Authorizer): Target {
  const token = (id: string, isLocal = false): Target => {
    const row = reachableToken(txn, authorizer, 'write', id)
    return { noun: 'token', row, isReplicated: !(row?.Local ?? isLocal) }
  }
  const policy = (id: string) => ({ noun: 'policy', row: txn.get('acl-policies', fold(id)), isReplicated: true })
  const role = (id: string) => ({ noun: 'role', row: txn.get('acl-roles', fold(id)), isReplicated: true })
  const rule = (id: string) => ({
    noun: 'binding rule',
    row: txn.get('acl-binding-rules', fold(id)),
    isReplicated: false,
  })
  const method = (name: string) => ({
    noun: 'auth method',
    row: txn.get('acl-auth-methods', fold(name)),
    isReplicated: false,
  })
  switch (args.Method) {
    case 'ACL.TokenSet':
      return token(args.ACLToken!.AccessorID, args.ACLToken!.Local)
    case 'ACL.TokenDelete':
      return token(args.TokenID ?? '')
    case 'ACL.PolicySet':
      return policy(args.Policy!.ID)
    case 'ACL.PolicyDelete':
      return policy(args.PolicyID ?? '')
    case 'ACL.RoleSet':
      return role(args.Role!.ID)
    case 'ACL.RoleDelete':
      return role(args.RoleID ?? '')
    case 'ACL.BindingRuleSet':
      return rule(args.BindingRule!.ID)
    case 'ACL.BindingRuleDelete':
      return rule(args.BindingRuleID ?? '')
    case 'ACL.AuthMethodSet':
      return method(args.AuthMethod!.Name)
    case 'ACL.AuthMethodDelete':
      return method(args.AuthMethodName ?? '')
  }
}
