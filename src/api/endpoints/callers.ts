/** The record of use: who has used a service, keys or a token. A Proconsul extension. */
import type { CallerUses, UnseenTokens } from '../../model/cluster/use.ts'
import type { Caller, RequestOptions } from '../transport/client.ts'

export type { CallerUse, CallerUses, UnseenToken, UnseenTokens, UseGap } from '../../model/cluster/use.ts'

/** A key that is empty or ends with a slash stands for all keys with that prefix. */
export type CallersSubject = { service: string } | { key: string } | { accessor: string }

export interface Callers {
  /** Requires `write` on the service or keys, or the right to read the token. */
  list(subject: CallersSubject, options?: RequestOptions): Promise<CallerUses>
  /** @param duration such as "2160h" or "90d" */
  tokensNotSeen(duration: string, options?: RequestOptions): Promise<UnseenTokens>
}

export function makeCallers(caller: Caller): Callers {
  return {
    list: async (subject, options) => (await caller.read<CallerUses>('/v1/callers', options, subject)).value,
    tokensNotSeen: async (duration, options) =>
      (await caller.read<UnseenTokens>('/v1/acl/tokens/not-seen', options, { for: duration })).value,
  }
}
