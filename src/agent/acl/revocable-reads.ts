/**
 * Makes a client agent's blocking queries return when the permissions of their token change. Proconsul servers do this
 * themselves; Consul servers keep blocking and then respond with the token's old permissions.
 */
import type { QueryOptions } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import type { ResolvedToken, ResolveToken } from './resolved-token.ts'

export interface RevocableReadsDeps {
  caller: Pick<Caller, 'call'>
  resolveToken: ResolveToken
  /** Whether any server may be a Consul server, which does not interrupt such queries. */
  needed(): boolean
}

export function revocableReads({ caller, resolveToken, needed }: RevocableReadsDeps): Pick<Caller, 'call'> {
  async function read<M extends Method>(method: M, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    let resolved: ResolvedToken
    try {
      resolved = await resolveToken((args as QueryOptions).Token ?? '')
    } catch {
      // Let the server report the token error.
      return caller.call(method, args, context)
    }
    const { signal } = context
    const controller = new AbortController()
    const abort = () => controller.abort()
    signal?.addEventListener('abort', abort)
    if (signal?.aborted) abort()
    let revoked = false
    const unsubscribe = resolved.onRevoke(() => {
      revoked = true
      abort()
    })
    try {
      return await caller.call(method, args, { ...context, signal: controller.signal })
    } catch (error) {
      if (!revoked || signal?.aborted) throw error
    } finally {
      unsubscribe()
      signal?.removeEventListener('abort', abort)
    }
    return caller.call(method, { ...args, MinQueryIndex: 0 }, context)
  }

  return {
    call(method, args, context = {}) {
      return (args as QueryOptions).MinQueryIndex && needed()
        ? read(method, args, context)
        : caller.call(method, args, context)
    },
  }
}
