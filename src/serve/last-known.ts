/**
 * How the DNS and HTTP handlers get the last known answer of a read while no server answers (agent/reads/last-known).
 */
import type { Millis } from '../base/text/units.ts'
import type { Args, CancelSignal, Method, Reply } from '../model/rpc.ts'

export interface AnswerOptions {
  /** A resolver gives up within seconds, and needs only a node's own record. */
  isDns?: boolean
  /** The caller's bound for an answer's age; infinite for none. */
  maxAgeMs: Millis
  /** Whether the caller takes a warning for a failure. */
  onlyPassing: boolean
  /** The last known answer was of no use, so wait for the servers. */
  waits?: boolean
  /** Aborted when the caller disconnects. */
  signal?: CancelSignal | undefined
}

export interface Fetched<M extends Method> {
  reply: Reply<M>
  /** Set if the reply is from the agent cache. */
  ageMs?: Millis
}

export interface Answered<M extends Method> {
  reply: Reply<M>
  /** Whether it is the last known answer. It then reports its age, and no leader. */
  isStale: boolean
}

/** The other methods are only for the reads that `covers` accepts. */
export interface LastKnownAnswers {
  covers(via: 'dns' | 'http', method: Method, args: unknown): boolean
  /** The answer, if there is one and the servers are known to be down. */
  peek<M extends Method>(method: M, args: Args<M>, options: AnswerOptions): Answered<M> | undefined
  /**
   * Runs `fetch`, and remembers its reply. Gives the last known answer if it is late, or fails for lack of a server.
   */
  read<M extends Method>(
    method: M,
    args: Args<M>,
    options: AnswerOptions,
    fetch: (signal: CancelSignal) => Promise<Fetched<M>>,
  ): Promise<Answered<M>>
  /** The same for a reply that the agent cache has given synchronously. */
  accept<M extends Method>(method: M, args: Args<M>, options: AnswerOptions, cached: Fetched<M>): Answered<M>
}
