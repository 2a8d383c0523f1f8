/** The interface of the stages that a command passes on its way to the log. proposer.ts lists them. */
import type { Command } from '../../model/command.ts'
import type { ProposingCall, Replica } from './replica.ts'
import type { Outcome } from './waiters.ts'

export interface ProposedWrite {
  /** A stage may replace it, but not modify it: its caller may propose it again. */
  command: Command
  readonly accessor: string
  readonly call: ProposingCall | undefined
}

type Next = (write: ProposedWrite) => Promise<Outcome>

/** Rejects the write, or calls `next` before it returns, so that all stages see writes in the order of the log. */
export type Stage = (write: ProposedWrite, next: Next) => Promise<Outcome>

export function throughStages(
  stages: readonly Stage[],
  append: (command: Command) => Promise<Outcome>,
): Replica['propose'] {
  const first = stages.reduceRight<Next>(
    (next, stage) => (write) => stage(write, next),
    ({ command }) => append(command),
  )
  return (command, accessor = '', call) => first({ command, accessor, call })
}
