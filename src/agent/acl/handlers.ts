/**
 * ACL RPC handlers that need more than the state store: bootstrap, resolution of a token's policies and roles,
 * authorization and replication status. Source: Consul's agent/consul/acl_endpoint.go.
 */

import type { Log } from '../../base/logging/log.ts'
import { uuid } from '../../base/random.ts'
import { textOfFile } from '../../base/text/file-text.ts'
import { uuidError } from '../../base/uuid.ts'
import { type Authorizer, parseAccess } from '../../core/acl/authorizer.ts'
import type { Grants } from '../../core/acl/grants.ts'
import { isTemplateLink, linkedTemplatePolicies } from '../../core/acl/template-links.ts'
import { tokenByAccessor } from '../../core/store/acl/acl.ts'
import { tokenBySecret, tokenWithCurrentLinks } from '../../core/store/acl/acl-reads.ts'
import { bootstrapResetIndex } from '../../core/store/acl/bootstrap-reset.ts'
import { fold } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Disk, Host } from '../../host/host.ts'
import { type AclPolicy, type AclToken, MANAGEMENT_POLICY_ID } from '../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../model/acl/empty-token.ts'
import { tokenHash } from '../../model/acl/hash.ts'
import type { AclMethods, AclReplicationStatus } from '../../model/acl/methods.ts'
import { ConsulError, ERRORS, errorFromText, refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import { timeOf } from '../../model/time.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Replica } from '../raft/replica.ts'
import type { ChangeFeed } from './change-feed.ts'
import type { AclRows, ResolveToken } from './resolved-token.ts'

/** File in the data directory with the reset index that allows another ACL bootstrap. */
const RESET_FILE = 'acl-bootstrap-reset'

type HandlerMethod =
  | 'ACL.BootstrapTokens'
  | 'ACL.PolicyResolve'
  | 'ACL.RoleResolve'
  | 'ACL.Authorize'
  | 'ACL.ReplicationStatus'
  | 'ACL.WatchChanges'

export type AclHandlers = {
  [M in HandlerMethod]: (args: AclMethods[M]['args'], context?: CallContext) => Promise<AclMethods[M]['reply']>
}

export interface AclHandlersDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter'>
  host: Pick<Host, 'date' | 'random'>
  disk: Pick<Disk, 'readFile' | 'removeFile'>
  store: Store
  replica: Pick<Replica, 'propose'>
  resolveToken: ResolveToken
  feed: Pick<ChangeFeed, 'watch'>
  /** Status of ACL replication from the primary datacenter. Only called on the leader. */
  replication(): AclReplicationStatus
  log: Log
}

const NO_META = { Index: 0, LastContact: 0, KnownLeader: true }

export function aclHandlers({
  config,
  host,
  disk,
  store,
  replica,
  resolveToken,
  feed,
  replication,
  log,
}: AclHandlersDeps): AclHandlers {
  /** @returns the index that an operator wrote to the reset file, or 0 if there is none */
  async function resetIndex(): Promise<number> {
    const bytes = await disk.readFile(RESET_FILE)
    if (bytes === undefined) return 0
    const [digits] = /^\s*\d+/.exec(textOfFile(bytes, (reason) => refused(`${RESET_FILE}: ${reason}`))) ?? []
    if (digits === undefined) log.error('failed to parse bootstrap reset index path', { path: RESET_FILE })
    return Number(digits ?? 0)
  }

  /**
   * Checks that a repeated bootstrap is allowed. The reset file is removed even if the bootstrap then fails, so that it
   * cannot allow another one after a snapshot restore.
   */
  async function checkBootstrapAllowed(bootstrapIndex: number): Promise<number> {
    if (bootstrapIndex === 0) return 0
    const specified = await resetIndex()
    if (specified === 0) {
      throw new ConsulError('acl-bootstrapped', `${ERRORS['acl-bootstrapped'].text} (reset index: ${bootstrapIndex})`)
    }
    if (specified !== bootstrapIndex)
      throw refused(`Invalid bootstrap reset index (specified ${specified}, reset index: ${bootstrapIndex})`)
    await disk.removeFile(RESET_FILE)
    return specified
  }

  function newId(): string {
    return uuid(host.random)
  }

  return {
    async 'ACL.BootstrapTokens'({ BootstrapSecret: secret = '' }, context) {
      if (config.datacenter !== config.primaryDatacenter) throw new ConsulError('acl-disabled')
      const ResetIndex = await checkBootstrapAllowed(store.read(bootstrapResetIndex))
      const problem = secret === '' ? undefined : uuidError(secret)
      if (problem !== undefined) throw refused(problem)
      if (store.read((txn) => tokenBySecret(txn, secret) ?? tokenByAccessor(txn, secret)) !== undefined) {
        throw refused('Provided token cannot be used because a token with that secret already exists.')
      }
      const blank: AclToken = {
        ...EMPTY_TOKEN,
        AccessorID: newId(),
        SecretID: secret === '' ? newId() : secret,
        Description: 'Bootstrap Token (Global Management)',
        Policies: [{ ID: MANAGEMENT_POLICY_ID, Name: '' }],
        CreateTime: timeOf(host.date()),
      }
      const Token = { ...blank, Hash: tokenHash(blank) }
      const { result } = await replica.propose(
        { type: 'ACLBootstrap', body: { Token, ResetIndex } },
        undefined,
        context,
      )
      if (result.kind === 'failed') throw errorFromText(result.message)
      log.info('ACL bootstrap completed')
      return store.read((txn) => tokenWithCurrentLinks(txn, tokenBySecret(txn, Token.SecretID) ?? Token))
    },

    /**
     * Denies policies that are not linked to the token; a client agent with an outdated copy of the token may request
     * those.
     */
    async 'ACL.PolicyResolve'({ Token = '', PolicyIDs }) {
      const { token, unreplicated } = await resolveToken(Token)
      const { role, policy } = directoryOf(store, unreplicated)
      const roles = (token?.Roles ?? []).flatMap(({ ID }) => role(ID) ?? [])
      const holders = token === undefined ? [] : [token, ...roles]
      const linked = holders.flatMap(({ Policies }) => Policies ?? [])
      const requested = PolicyIDs ?? []
      const stored = linkedRows(
        policy,
        linked,
        requested.filter((id) => !isTemplateLink(id)),
      )
      return { ...NO_META, Policies: [...stored, ...templatePolicies(holders, requested.filter(isTemplateLink))] }
    },

    async 'ACL.RoleResolve'({ Token = '', RoleIDs }) {
      const { token, unreplicated } = await resolveToken(Token)
      return { ...NO_META, Roles: linkedRows(directoryOf(store, unreplicated).role, token?.Roles ?? [], RoleIDs) }
    },

    'ACL.ReplicationStatus': async () => replication(),

    'ACL.WatchChanges': ({ After }, context) => feed.watch(After, context?.signal),

    async 'ACL.Authorize'({ Token = '', Requests }) {
      const { authorizer } = await resolveToken(Token)
      return decideAccess(authorizer, Requests)
    },
  }
}

/** An agent takes a row that is missing from a reply for deleted, and caches the token without its grants and denials. */
function directoryOf(store: Store, unreplicated: AclRows | undefined): AclRows {
  return {
    policy: (id) => store.read((txn) => txn.get('acl-policies', fold(id))) ?? unreplicated?.policy(id),
    role: (id) => store.read((txn) => txn.get('acl-roles', fold(id))) ?? unreplicated?.role(id),
  }
}

function linkedRows<Row>(
  find: (id: string) => Row | undefined,
  linked: { ID: string }[],
  requested: string[] | null,
): Row[] {
  const ids = new Set(linked.map(({ ID }) => fold(ID)))
  return (requested ?? []).flatMap((id) => {
    if (!ids.has(fold(id))) throw new ConsulError('permission-denied')
    return find(id) ?? []
  })
}

/** Resolves the links that stand for templated policies (older-agents.ts). */
function templatePolicies(holders: readonly Grants[], requested: readonly string[]): AclPolicy[] {
  if (requested.length === 0) return []
  const policies = new Map(holders.flatMap(linkedTemplatePolicies).map((policy) => [policy.ID, policy]))
  return requested.map((id) => {
    const policy = policies.get(id)
    if (policy === undefined) throw new ConsulError('permission-denied')
    return policy
  })
}

type Authorization = AclMethods['ACL.Authorize']

export function decideAccess(
  authorizer: Authorizer,
  requests: Authorization['args']['Requests'],
): Authorization['reply'] {
  return (requests ?? []).map((request) => {
    const { Resource, Access, Segment } = request
    const named = parseAccess(Resource, Access)
    if (typeof named === 'string') throw refused(named)
    return { ...request, Allow: authorizer.allowed(named.resource, named.access, Segment) }
  })
}
