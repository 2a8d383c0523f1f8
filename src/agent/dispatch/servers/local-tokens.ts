/**
 * Keeps the secrets of local tokens inside their datacenter. Every request that a server forwards to another one passes
 * through here, and is served there as anonymous, unless it has the DNS token of an enrolled node.
 * Source: Consul's agent/consul/rpc.go.
 */

import type { Millis } from '../../../base/text/units.ts'
import { sharedDnsSecretFor } from '../../../core/enrollment/shared-dns.ts'
import { notFound } from '../../../core/methods/acl/token.ts'
import { tokenBySecret } from '../../../core/store/acl/acl-reads.ts'
import type { Store } from '../../../core/store/store.ts'
import { isAuthenticated } from '../../../model/acl/acl.ts'
import { ConsulError, type ErrorCode } from '../../../model/errors.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import { WithheldTokenError } from '../../acl/withheld-token.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { Replica } from '../../raft/replica.ts'

/** After this time the request fails, so that its sender can try another server. */
const LEADER_TIMEOUT_MS: Millis = 1_000
/** The errors with which a leader denies having a token. */
const NO_SUCH_TOKEN: ReadonlySet<ErrorCode> = new Set(['acl-not-found', 'acl-disabled'])

export interface LocalTokensDeps {
  datacenter: string
  store: Pick<Store, 'read'>
  replica: Pick<Replica, 'role' | 'onRole' | 'status'>
  pool: Pick<Pool, 'call'>
  /** Whether this datacenter can have local tokens. */
  enabled(): boolean
  /** Whether the secret is one of this server's own tokens. */
  isOwn(secret: string): boolean
}

/** Both methods throw `WithheldTokenError` if a token may be local, and no leader can tell. */
export interface LocalTokens {
  /** The token to send to another datacenter: never a local one. */
  outgoingToken(secret: string): Promise<string>
  /**
   * The arguments to send to another datacenter.
   * @throws ConsulError acl-not-found for a read of a local token by its secret, as that datacenter would
   */
  outgoingArgs<M extends Method>(method: M, args: Args<M>): Promise<Args<M>>
}

export function makeLocalTokens({ datacenter, store, replica, pool, enabled, isOwn }: LocalTokensDeps): LocalTokens {
  /** The end of the log when this server last became the leader. Until it is applied, it may lack tokens too. */
  let inheritedIndex = 0
  replica.onRole(({ leading }) => {
    if (leading) inheritedIndex = replica.status().lastIndex
  })

  async function isLocal(secret = ''): Promise<boolean> {
    if (!isAuthenticated(secret)) return false
    const stored = store.read((txn) => tokenBySecret(txn, secret))
    if (stored !== undefined) return stored.Local
    if (!enabled()) return false
    const isLocalAtLeader = await askLeader(secret)
    if (isLocalAtLeader !== undefined) return isLocalAtLeader
    // A server needs its own tokens to reach the primary before its datacenter has a leader.
    if (isOwn(secret)) return false
    throw new WithheldTokenError()
  }

  /**
   * A follower may not have applied a login that the leader has already acknowledged.
   * @returns whether the token is local; undefined if no leader can tell
   */
  async function askLeader(secret: string): Promise<boolean | undefined> {
    const { leading, leader } = replica.role()
    if (leading) return replica.status().appliedIndex >= inheritedIndex ? false : undefined
    if (leader === null) return undefined
    const request = { Datacenter: datacenter, TokenID: secret, TokenIDType: 'secret' } as const
    try {
      const { Token } = await pool.call(leader.address, 'ACL.TokenRead', request, { timeoutMs: LEADER_TIMEOUT_MS })
      return Token?.Local === true
    } catch (error) {
      return error instanceof ConsulError && NO_SUCH_TOKEN.has(error.code) ? false : undefined
    }
  }

  const substitute = (secret = '') => store.read((txn) => sharedDnsSecretFor(txn, secret))

  return {
    outgoingToken: async (secret) => ((await isLocal(secret)) ? substitute(secret) : secret),

    async outgoingArgs(method, args) {
      const { Token } = args as QueryOptions
      // Some ACL methods return or delete the request's own token.
      const replacement = () => (method.startsWith('ACL.') ? '' : substitute(Token))
      let outgoing = (await isLocal(Token)) ? { ...args, Token: replacement() } : args
      if (method === 'PreparedQuery.ExecuteRemote') {
        const { Query } = args as Args<'PreparedQuery.ExecuteRemote'>
        if (await isLocal(Query.Token)) outgoing = { ...outgoing, Query: { ...Query, Token: '' } }
      } else if (method === 'ACL.TokenRead') {
        const { TokenID, TokenIDType } = args as Args<'ACL.TokenRead'>
        if (TokenIDType !== 'accessor' && (await isLocal(TokenID))) throw notFound('token does not exist')
      }
      return outgoing
    },
  }
}
