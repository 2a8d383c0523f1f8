/**
 * Hashes of the user-settable fields of tokens, policies and roles. Replication compares these hashes, so they must
 * match Consul's.
 */

import { blake2b256 } from '../../base/bytes/blake2b.ts'
import { bytesFromText } from '../../base/text/text.ts'
import type { Covers } from '../field-tables.ts'
import type { AclPolicy, AclRole, AclToken } from './acl.ts'
import { GRANT_KINDS, type GrantHolder, type GrantKind, mapGrants, type PerKind } from './grant-kinds.ts'
import { variableOf } from './templates.ts'

const hashOf = (parts: readonly (string | undefined)[]): Uint8Array => blake2b256([bytesFromText(parts.join(''))])

const HASHED: PerKind<GrantKind, string> = {
  Policies: ({ ID }) => ID,
  Roles: ({ ID }) => ID,
  ServiceIdentities: (each) => [each.ServiceName, ...(each.Datacenters ?? [])].join(''),
  NodeIdentities: (each) => [each.NodeName, each.Datacenter].join(''),
  // Consul's input for these is not documented. It need not match: secondaries store the hash that the primary
  // computed.
  TemplatedPolicies: (each) => JSON.stringify([each.TemplateName, variableOf(each), each.Datacenters]),
}

const grantParts = (holder: GrantHolder) => mapGrants<string, GrantKind>(holder, GRANT_KINDS, HASHED)

export function tokenHash(token: AclToken): Uint8Array {
  const name = token.Name ? JSON.stringify(token.Name) : ''
  const own = [name, token.Description, token.Type, token.Rules, token.Local ? 'local' : 'global']
  // The expiry is not hashed, so only the successor makes a secondary datacenter fetch a rotated token again.
  return hashOf([...own, ...grantParts(token), token.SuccessorID])
}

export function policyHash({ Name, Description, Rules, Datacenters }: AclPolicy): Uint8Array {
  return hashOf([Name, Description, Rules, ...(Datacenters ?? [])])
}

export function roleHash(role: AclRole): Uint8Array {
  return hashOf([role.Name, role.Description, ...grantParts(role)])
}

// Compile-time check that no field is overlooked. A new field must be hashed above as Consul hashes it, or be excluded
// on purpose; either way, list it below.
type NotHashed = 'ID' | 'Hash' | 'CreateIndex' | 'ModifyIndex'
type TokenIdentity =
  'AccessorID' | 'SecretID' | 'AuthMethod' | 'LoginIdentity' | 'ExpirationTime' | 'ExpirationTTL' | 'CreateTime'
true satisfies Covers<
  AclToken,
  'Name' | 'Description' | 'Type' | 'Rules' | 'Local' | 'SuccessorID' | GrantKind | TokenIdentity | NotHashed
>
true satisfies Covers<AclPolicy, 'Name' | 'Description' | 'Rules' | 'Datacenters' | 'Syntax' | NotHashed>
true satisfies Covers<AclRole, 'Name' | 'Description' | GrantKind | NotHashed>
