/** Tokens, policies and roles as they are shown: links with the names that they have now, without those that lead nowhere. */
import type { AclLink, AclPolicy, AclRole, AclToken } from '../../../model/acl.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { aclNamePrefix, exactKey, fold } from '../engine/tables.ts'

function linksNow(txn: ReadTxn, table: 'acl-policies' | 'acl-roles', links: AclLink[] | null): AclLink[] | null {
  if (links === null) return null
  const now = links.flatMap(({ ID }) => {
    const row = txn.get(table, fold(ID))
    return row === undefined ? [] : [{ ID, Name: row.Name }]
  })
  return now.length === links.length && now.every(({ Name }, i) => Name === links[i]!.Name) ? links : now
}

export function shownToken(txn: ReadTxn, token: AclToken): AclToken {
  const Policies = linksNow(txn, 'acl-policies', token.Policies)
  const Roles = linksNow(txn, 'acl-roles', token.Roles)
  return Policies === token.Policies && Roles === token.Roles ? token : { ...token, Policies, Roles }
}

export function shownRole(txn: ReadTxn, role: AclRole): AclRole {
  const Policies = linksNow(txn, 'acl-policies', role.Policies)
  return Policies === role.Policies ? role : { ...role, Policies }
}

export function tokenBySecret(txn: ReadTxn, secret: string): AclToken | undefined {
  return txn.get('acl-tokens', exactKey(secret))
}

export function policyNamed(txn: ReadTxn, name: string): AclPolicy | undefined {
  for (const policy of txn.by('acl-policies-by-name', aclNamePrefix(name))) return policy
  return undefined
}

export function roleNamed(txn: ReadTxn, name: string): AclRole | undefined {
  for (const role of txn.by('acl-roles-by-name', aclNamePrefix(name))) return role
  return undefined
}
