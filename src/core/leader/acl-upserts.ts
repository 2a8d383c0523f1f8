/**
 * The commands that write ACL rows from the primary datacenter into a secondary. Replication skips the states in
 * between, so a row may conflict with an outdated copy of another one, as when two policies have swapped names.
 */

import type { AclPolicy, AclRole, AclToken } from '../../model/acl/acl.ts'
import { GRANT_KINDS, grantKeys } from '../../model/acl/grant-kinds.ts'
import { policyHash, roleHash } from '../../model/acl/hash.ts'
import type { Command } from '../../model/command.ts'
import { tokenByAccessor } from '../store/acl/acl.ts'
import { policyByName, roleByName, tokenWithCurrentLinks } from '../store/acl/acl-reads.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { fold } from '../store/engine/tables.ts'

export function hasLinkedRows(
  txn: ReadTxn,
  { Policies, Roles }: Partial<Pick<AclToken, 'Policies' | 'Roles'>>,
): boolean {
  return (
    (Policies ?? []).every(({ ID }) => txn.get('acl-policies', fold(ID)) !== undefined) &&
    (Roles ?? []).every(({ ID }) => txn.get('acl-roles', fold(ID)) !== undefined)
  )
}

function takesAway(copy: AclToken, update: AclToken): boolean {
  const kept = new Set(grantKeys(update, GRANT_KINDS))
  return copy.SecretID !== update.SecretID || grantKeys(copy, GRANT_KINDS).some((grant) => !kept.has(grant))
}

/** Deletes the copies from which these updates, which cannot be stored yet, take something away. */
export function tokenRevocations(txn: ReadTxn, updates: readonly AclToken[]): Command[] {
  const TokenIDs = updates.flatMap((update) => {
    const copy = tokenByAccessor(txn, update.AccessorID)
    return copy && !copy.Local && takesAway(tokenWithCurrentLinks(txn, copy), update) ? [update.AccessorID] : []
  })
  return TokenIDs.length === 0 ? [] : [{ type: 'ACLTokenDelete', body: { TokenIDs } }]
}

export function policyUpserts(txn: ReadTxn, policies: readonly AclPolicy[]): Command[] {
  const renamed = vacateNames(policies, (name) => policyByName(txn, name), policyHash)
  return [{ type: 'ACLPolicySet', body: { Policies: [...renamed, ...policies] } }]
}

export function roleUpserts(txn: ReadTxn, roles: readonly AclRole[]): Command[] {
  const renamed = vacateNames(roles, (name) => roleByName(txn, name), roleHash)
  return [{ type: 'ACLRoleSet', body: { Roles: [...renamed, ...roles], AllowMissingLinks: true } }]
}

/** A secret is immutable, so a token that was created again with the same accessor is deleted first. */
export function tokenUpserts(txn: ReadTxn, tokens: readonly AclToken[]): Command[] {
  const TokenIDs = tokens.flatMap(({ AccessorID, SecretID }) => {
    const copy = tokenByAccessor(txn, AccessorID)
    return copy === undefined || copy.Local || copy.SecretID === SecretID ? [] : [AccessorID]
  })
  const set: Command = {
    type: 'ACLTokenSet',
    body: {
      Tokens: [...tokens],
      CAS: false,
      AllowMissingLinks: true,
      ProhibitUnprivileged: false,
      FromReplication: true,
    },
  }
  return TokenIDs.length === 0 ? [set] : [{ type: 'ACLTokenDelete', body: { TokenIDs } }, set]
}

/**
 * Gives a temporary name to each copy that holds the name of another of the rows. Links go by ID, so its tokens keep
 * their permissions, and its new hash makes replication update it, if the same command does not.
 */
function vacateNames<Row extends AclPolicy | AclRole>(
  rows: readonly Row[],
  holderOf: (name: string) => Row | undefined,
  hashOf: (row: Row) => Uint8Array,
): Row[] {
  return rows.flatMap(({ ID, Name }) => {
    const holder = holderOf(Name)
    if (holder === undefined || holder.ID === ID) return []
    const renamed = { ...holder, Name: `renamed-${holder.ID}` }
    return [{ ...renamed, Hash: hashOf(renamed) }]
  })
}
