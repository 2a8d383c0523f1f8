/**
 * Decides whether an ACL bootstrap, which needs no token, is still open. The record of a bootstrap is not replicated,
 * so the state of a secondary datacenter has none when it is restarted as the primary, or restored into one. Its data
 * was protected by the former primary's tokens, and must stay so.
 */
import type { Index } from '../../../base/text/units.ts'
import {
  type AclToken,
  ANONYMOUS_TOKEN_ID,
  AUTO_CONFIG_TOKEN_PREFIX,
  MANAGEMENT_POLICY_ID,
} from '../../../model/acl/acl.ts'
import { BUILTIN_POLICIES } from '../../../model/acl/policies.ts'
import { ACL_SECONDARY, SERVER_TOKEN } from '../../../model/cluster/system-metadata.ts'
import type { ReadTxn } from '../engine/rows.ts'
import { exactKey, fold } from '../engine/tables.ts'
import { BOOTSTRAP_INDEX_KEY, tokenByAccessor } from './acl.ts'

/**
 * A primary creates the anonymous token right after the built-in policies, and serves no write in between. This many
 * entries allow for elections that interrupt it.
 */
const INITIALIZATION_ENTRIES_MAX = 32

/** @returns the index that an operator must write to the reset file to allow a bootstrap; 0 if none is needed */
export function bootstrapResetIndex(txn: ReadTxn): Index {
  const bootstrapIndex = txn.tableIndex(BOOTSTRAP_INDEX_KEY)
  if (bootstrapIndex > 0 || !(hasManagedAcls(txn) || wasSecondary(txn))) return bootstrapIndex
  // Any number will do that stays the same, and on which all servers agree.
  return txn.get('acl-policies', fold(MANAGEMENT_POLICY_ID))?.CreateIndex ?? 1
}

/** Whether there is an ACL object that only the holder of a token can have created. */
function hasManagedAcls(txn: ReadTxn): boolean {
  for (const token of txn.prefix('acl-tokens', '')) if (!isAutomatic(token)) return true
  for (const { ID } of txn.prefix('acl-policies', '')) if (!BUILTIN_POLICIES.some((each) => each.ID === ID)) return true
  for (const table of ['acl-roles', 'acl-auth-methods'] as const) for (const _ of txn.prefix(table, '')) return true
  return false
}

/**
 * A new cluster has these before its bootstrap: the anonymous token, and those of agents that join by `auto_config`.
 */
function isAutomatic({ AccessorID, Local, Description }: AclToken): boolean {
  return AccessorID === ANONYMOUS_TOKEN_ID || (Local && Description.startsWith(AUTO_CONFIG_TOKEN_PREFIX))
}

/** Consul and earlier versions leave no mark, so the order in which the built-in rows were created must tell. */
function wasSecondary(txn: ReadTxn): boolean {
  const createdAt = (key: string) => txn.get('system-metadata', exactKey(key))?.CreateIndex
  if (createdAt(ACL_SECONDARY) !== undefined) return true
  const anonymous = tokenByAccessor(txn, ANONYMOUS_TOKEN_ID)?.CreateIndex ?? Number.POSITIVE_INFINITY
  const [first, second] = BUILTIN_POLICIES.map(({ ID }) => txn.get('acl-policies', fold(ID))?.CreateIndex)
  // A primary creates each policy with a command of its own, and the server token last.
  const hasReplicatedPolicies =
    first !== undefined && (first === second || anonymous - first > INITIALIZATION_ENTRIES_MAX)
  return hasReplicatedPolicies || (createdAt(SERVER_TOKEN) ?? anonymous) < anonymous
}
