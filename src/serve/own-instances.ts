/** How the DNS and HTTP handlers keep a reply from contradicting the agent's own instances (agent/reads). */
import { NANOS_PER_MS, type Nanos } from '../base/text/units.ts'
import type { QueryMeta } from '../model/query.ts'
import type { Args, Method, Reply } from '../model/rpc.ts'

/** `call` stands for any reply of `Backend.call`, which says itself whether it is from a stream or lacks a leader. */
export type ReplySource = 'call' | 'cache' | 'last-known'

/** A result that is kept current is confirmed more often than this. */
const CURRENT_NANOS_MAX: Nanos = 5_000 * NANOS_PER_MS

/** Whether the source of a result knows a leader, and is in touch with it. */
export function isCurrent({ KnownLeader, LastContact }: Pick<QueryMeta, 'KnownLeader' | 'LastContact'>): boolean {
  return KnownLeader && LastContact <= CURRENT_NANOS_MAX
}

export interface OwnInstances {
  /**
   * @param onlyPassing whether the caller takes a warning for a failure
   * @returns `reply` itself if it agrees, or if it is from a server that is in touch with a leader
   */
  correct<M extends Method>(
    method: M,
    args: Args<M>,
    reply: Reply<M>,
    from: ReplySource,
    onlyPassing: boolean,
  ): Reply<M>
}
