/** Asks the planned questions one at a time, and counts the outcomes. */
import type { Judge } from './judge.ts'
import { type Batch, type Question, type Subject, Unanswered } from './question.ts'

export const noCounts = () => ({ Same: 0, Documented: 0, Changed: 0, Unexplained: 0, Unchecked: 0 })
export type Counts = ReturnType<typeof noCounts>

const COLUMNS = { same: 'Same', documented: 'Documented', changed: 'Changed', unexplained: 'Unexplained' } as const
/** Each costs Consul several reads, and more of one kind show nothing new. */
const UNEXPLAINED_PER_BATCH_MAX = 20

export class Tally {
  readonly subjects = new Map<Subject, Counts>()
  /** The number of answers with each intended difference. */
  readonly documented = new Map<string, number>()
  /** The questions, by how their answers differ. */
  readonly unexplained = new Map<string, Question[]>()
  /** The number of questions, by the reason. */
  readonly unchecked = new Map<string, number>()
  /** Those of the reasons that leave the rehearsal incomplete. */
  readonly failures = new Set<string>()
  asked = 0

  async run({ subject, questions, omitted }: Batch, judge: Pick<Judge, 'decide'>): Promise<void> {
    const counts = this.subjects.get(subject) ?? noCounts()
    this.subjects.set(subject, counts)
    const before = counts.Unexplained
    const skip = (reason: string, count = 1) => {
      counts.Unchecked += count
      increase(this.unchecked, reason, count)
    }
    if (omitted?.count) skip(omitted.reason, omitted.count)
    for (const question of questions) {
      this.asked += 1
      try {
        if (typeof question === 'string') skip(question)
        else if (counts.Unexplained - before >= UNEXPLAINED_PER_BATCH_MAX) skip('many of the same kind are unexplained')
        else counts[await this.#ask(question, judge)] += 1
      } catch (error) {
        if (!(error instanceof Unanswered)) throw error
        if (error.isFailure) this.failures.add(error.message)
        skip(error.message)
      }
    }
  }

  async #ask(question: Question, judge: Pick<Judge, 'decide'>): Promise<keyof Counts> {
    const outcome = await judge.decide(question)
    if (outcome.verdict === 'documented') for (const { what } of outcome.differences) increase(this.documented, what, 1)
    if (outcome.verdict === 'unexplained') {
      const key = `${question.label}: ${outcome.how}`
      this.unexplained.set(key, [...(this.unexplained.get(key) ?? []), question])
    }
    return COLUMNS[outcome.verdict]
  }
}

function increase(counts: Map<string, number>, key: string, by: number): void {
  counts.set(key, (counts.get(key) ?? 0) + by)
}
