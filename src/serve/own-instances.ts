/** How the DNS and HTTP handlers keep a reply from contradicting the agent's own instances (agent/reads). */
import type { Args, Method, Reply } from '../model/rpc.ts'

/** `call` stands for any reply of `Backend.call`, which says itself whether it is from a stream or lacks a leader. */
export type ReplySource = 'call' | 'cache' | 'last-known'

export interface OwnInstances {
  /**
   * @param onlyPassing whether the caller takes a warning for a failure
   * @returns `reply` itself if it agrees, or if it is from a server with a leader
   */
  correct<M extends Method>(
    method: M,
    args: Args<M>,
    reply: Reply<M>,
    from: ReplySource,
    onlyPassing: boolean,
  ): Reply<M>
}
