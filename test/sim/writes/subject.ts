/** A subject is a few objects that no other subject touches, so that its history can be checked alone. */
import type { Method } from '../../../src/model/rpc.ts'
import type { Call, Operation } from './history.ts'

export interface Choices {
  pick<T>(items: readonly T[]): T
  /** A number that no other call gets. */
  serial(): number
  /**
   * One of the latest calls of the method that have succeeded, for a call whose arguments come from its reply.
   * @throws NotYet if there is none
   */
  earlier<M extends Method>(method: M, accepts?: (operation: Operation<M>) => unknown): Operation<M>
}

export class NotYet {}

export interface Subject {
  needsAcls?: true
  /** Most of its writes go to a client agent of its own. A busy one would send them past the followers. */
  hasQuietAgent?: true
  /** They run one by one, before any fault. */
  setUp?: ((choices: Choices) => Call)[]
  /** Together they show all of its state. */
  reads: Call[]
  /** Their values come from small sets, so that many change nothing. */
  writes: ((choices: Choices) => Call)[]
}
