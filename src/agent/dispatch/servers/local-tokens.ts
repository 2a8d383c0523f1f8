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
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import type { Replica } from '../../raft/replica.ts'

/** Other datacenters must stay reachable while the local leader is not. */
const LEADER_TIMEOUT_MS: Millis = 1_000

export interface LocalTokensDeps {
  datacenter: string
  store: Pick<Store, 'read'>
  replica: Pick<Replica, 'role'>
  pool: Pick<Pool, 'call'>
  /** Whether local tokens can be created in this datacenter. */
  enabled(): boolean
}

export interface LocalTokens {
  /** The token to send to another datacenter: never a local one. */
  outgoingToken(secret: string): Promise<string>
  /**
   * The arguments to send to another datacenter.
   * @throws ConsulError acl-not-found for a read of a local token by its secret, as that datacenter would
   */
  outgoingArgs<M extends Method>(method: M, args: Args<M>): Promise<Args<M>>
}

export function makeLocalTokens({ datacenter, store, replica, pool, enabled }: LocalTokensDeps): LocalTokens {
  async function isLocal(secret: string | undefined): Promise<boolean> {
    if (!secret) return false
    const stored = store.read((txn) => tokenBySecret(txn, secret))
    if (stored !== undefined) return stored.Local
    const { leading, leader } = replica.role()
    if (leading || leader === null || !enabled()) return false
    // A follower may not have applied a login that the leader has already acknowledged.
    const request = { Datacenter: datacenter, TokenID: secret, TokenIDType: 'secret' } as const
    return pool.call(leader.address, 'ACL.TokenRead', request, { timeoutMs: LEADER_TIMEOUT_MS }).then(
      ({ Token }) => Token?.Local === true,
      () => false,
    )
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
