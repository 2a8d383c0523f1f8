/** The kinds of ACL rows that a secondary datacenter replicates: how each is listed, fetched and written. */

import type { Index } from '../../../base/text/units.ts'
import {
  hasLinkedRows,
  policyUpserts,
  roleUpserts,
  tokenRevocations,
  tokenUpserts,
} from '../../../core/leader/acl-upserts.ts'
import { CONSISTENT } from '../../../core/live/query.ts'
import { HIDDEN } from '../../../core/methods/acl/token.ts'
import type { ReadTxn } from '../../../core/store/engine/rows.ts'
import type { Host } from '../../../host/host.ts'
import type { AclPolicy, AclRole, AclToken } from '../../../model/acl/acl.ts'
import { type GrantHolder, grantKeys, IDENTITY_KINDS, type IdentityKind } from '../../../model/acl/grant-kinds.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { QueryMeta, QueryOptions } from '../../../model/query.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import type { GoTime } from '../../../model/time.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'

export interface Listed {
  id: string
  hash: Uint8Array | null
  /** The index of its last change, in the datacenter that has listed it. */
  modified: Index
  /** Tells a token from a later one with the same accessor: the hash does not cover the secret. */
  created?: GoTime
  /** Consul's hash joins names without separators, so the service and the node `web` in `dc1` have the same one. */
  identities?: string
}

export type Replicated = { ModifyIndex: Index }

/** How one type of row is listed in the primary, listed locally and written. */
export interface Kind<Row extends Replicated = Replicated> {
  /** Values of its replication gauges. */
  progress: { status: number; index: number }
  /** Singular and plural, for messages. */
  noun: string
  plural: 'policies' | 'roles' | 'tokens'
  index: 'ReplicatedIndex' | 'ReplicatedRoleIndex' | 'ReplicatedTokenIndex'
  list(options: QueryOptions, signal: CancelSignal): Promise<{ Index: number; rows: Listed[] }>
  listLocal(txn: ReadTxn): Iterable<Listed>
  fetch(ids: string[]): Promise<Row[]>
  /** Whether this datacenter has all that the row links to. */
  isComplete(txn: ReadTxn, row: Row): boolean
  idOf(row: Row): string
  /** Whether several of its rows can apply to one token, so that the order of their updates matters. */
  isShared: boolean
  /** Ends what these incomplete rows take away from their stored copies. */
  revoke(txn: ReadTxn, rows: Row[]): Command[]
  upsert(txn: ReadTxn, rows: Row[]): Command[]
  remove(ids: string[]): Command
}

export interface AclKindsDeps {
  config: Pick<RuntimeConfig, 'primaryDatacenter'>
  host: Pick<Host, 'metrics'>
  caller: Pick<Caller, 'call'>
  tokens: AgentTokens
}

interface AclKinds {
  policies: Kind<AclPolicy>
  roles: Kind<AclRole>
  globalTokens: Kind<AclToken>
}

/** @param enabled whether this datacenter replicates, and so has the gauges */
export function aclKinds({ config, host, caller, tokens }: AclKindsDeps, enabled: boolean): AclKinds {
  const Datacenter = config.primaryDatacenter
  const baseRequest = () => ({ Datacenter, Token: tokens.get('replication'), ...CONSISTENT })

  function progressGauges(name: string): Kind<never>['progress'] {
    const progress = { status: 0, index: 0 }
    if (enabled) {
      host.metrics.gauge(`leader.replication.${name}.status`, () => progress.status)
      host.metrics.gauge(`leader.replication.${name}.index`, () => progress.index)
    }
    return progress
  }

  const policies: Kind<AclPolicy> = {
    progress: progressGauges('acl-policies'),
    noun: 'policy',
    plural: 'policies',
    index: 'ReplicatedIndex',
    async list(options, signal) {
      const { Index, Policies } = await caller.call('ACL.PolicyList', { ...baseRequest(), ...options }, { signal })
      return { Index, rows: (Policies ?? []).map(listedPolicy) }
    },
    *listLocal(txn) {
      for (const policy of txn.prefix('acl-policies', '')) yield listedPolicy(policy)
    },
    fetch: async (PolicyIDs) =>
      (await caller.call('ACL.PolicyBatchRead', { ...baseRequest(), PolicyIDs })).Policies ?? [],
    isComplete: () => true,
    isShared: true,
    idOf: ({ ID }) => ID,
    revoke: () => [],
    upsert: policyUpserts,
    remove: (PolicyIDs) => ({ type: 'ACLPolicyDelete', body: { PolicyIDs } }),
  }

  const roles: Kind<AclRole> = {
    progress: progressGauges('acl-roles'),
    noun: 'role',
    plural: 'roles',
    index: 'ReplicatedRoleIndex',
    async list(options, signal) {
      const { Index, Roles } = whole(await caller.call('ACL.RoleList', { ...baseRequest(), ...options }, { signal }))
      return { Index, rows: (Roles ?? []).map(listedRole) }
    },
    *listLocal(txn) {
      for (const role of txn.prefix('acl-roles', '')) yield listedRole(role)
    },
    fetch: async (RoleIDs) => (await caller.call('ACL.RoleBatchRead', { ...baseRequest(), RoleIDs })).Roles ?? [],
    isComplete: hasLinkedRows,
    idOf: ({ ID }) => ID,
    isShared: true,
    // Deleting the copy, or storing the update without its new policy, would lift denials that both versions have.
    revoke: () => [],
    upsert: roleUpserts,
    remove: (RoleIDs) => ({ type: 'ACLRoleDelete', body: { RoleIDs } }),
  }

  const globalTokens: Kind<AclToken> = {
    progress: progressGauges('acl-tokens'),
    noun: 'token',
    plural: 'tokens',
    index: 'ReplicatedTokenIndex',
    async list(options, signal) {
      const wanted = { ...baseRequest(), ...options, IncludeLocal: false, IncludeGlobal: true }
      const { Index, Tokens } = whole(await caller.call('ACL.TokenList', wanted, { signal }))
      return { Index, rows: (Tokens ?? []).map(listedToken) }
    },
    *listLocal(txn) {
      for (const token of txn.prefix('acl-tokens', '')) {
        if (!token.Local && token.AccessorID !== '') yield listedToken(token)
      }
    },
    async fetch(AccessorIDs) {
      const { Tokens } = await caller.call('ACL.TokenBatchRead', { ...baseRequest(), AccessorIDs })
      if (Tokens?.some(({ SecretID }) => SecretID === HIDDEN)) {
        throw new Error('secrets are redacted - replication token in use does not grant acl:write')
      }
      return Tokens ?? []
    },
    isComplete: hasLinkedRows,
    idOf: ({ AccessorID }) => AccessorID,
    isShared: false,
    revoke: tokenRevocations,
    upsert: tokenUpserts,
    remove: (TokenIDs) => ({ type: 'ACLTokenDelete', body: { TokenIDs } }),
  }

  return { policies, roles, globalTokens }
}

/** A token with only `role` rules gets a part of the list, and the rest would be deleted here. */
function whole<List extends QueryMeta>(list: List): List {
  if (list.ResultsFilteredByACLs)
    throw new ConsulError('permission-denied', 'Permission denied: the replication token lacks acl:read')
  return list
}

function listedPolicy({ ID, Hash, ModifyIndex }: Pick<AclPolicy, 'ID' | 'Hash' | 'ModifyIndex'>): Listed {
  return { id: ID, hash: Hash, modified: ModifyIndex }
}

function listedRole(role: AclRole): Listed {
  return { id: role.ID, hash: role.Hash, modified: role.ModifyIndex, identities: identitiesOf(role) }
}

function listedToken(
  token: Pick<AclToken, 'AccessorID' | 'Hash' | 'CreateTime' | 'ModifyIndex' | IdentityKind>,
): Listed {
  const { AccessorID: id, Hash: hash, ModifyIndex: modified, CreateTime: created } = token
  return { id, hash, modified, created, identities: identitiesOf(token) }
}

function identitiesOf(holder: GrantHolder): string {
  return grantKeys(holder, IDENTITY_KINDS).join()
}
