/**
 * Asks both sides a question, and decides what a difference means.
 *
 * An answer has "changed" only if every one of its mismatches has evidence of its own: its row in Consul has an index
 * after the snapshot's, or a row from which it is derived has changed or was deleted. So a write to one row never
 * excuses a difference in another.
 */

import type { Throttle } from '../../cli/throttle.ts'
import {
  DIFFERENCE_LIST,
  type IntendedDifference,
  type Pair,
  type ReadContext,
  withoutDifference,
} from '../../model/intended-differences.ts'
import { fieldOf, findMismatches, listOf, type Mismatch, textOf, writeIndex } from './mismatches.ts'
import { type Answer, type Question, type Read, type Side, type Source, Unanswered } from './question.ts'
import { httpQuestion, urlOf } from './reads.ts'

export type Outcome =
  | { verdict: 'same' | 'changed' }
  | { verdict: 'documented'; differences: IntendedDifference[] }
  /** `how` has no name or value. */
  | { verdict: 'unexplained'; how: string }

export interface JudgeDeps {
  ours: Side
  theirs: Side
  /** The snapshot's. */
  index: number
  context: Omit<ReadContext, 'url'>
  /** Paces the requests of `theirs`. */
  throttle: Pick<Throttle, 'isLimited' | 'pause' | 'pauses'>
}

interface Comparison {
  question: Question
  answers: Pair<Answer>
  mismatches: Mismatch[]
  differences: IntendedDifference[]
}

/** The reads that one attempt has made for evidence, by URL. */
type Evidence = Map<string, Promise<Comparison>>

/** A row can come and go between an answer and the read of its sources, so an unexplained question is repeated. */
const ATTEMPTS = 3
/** Of instances with the same address and port, DNS shows a random one. So Consul's answer must be one of ours. */
const DNS_REDRAWS = 20
const EVIDENCE_READS_MAX = 200
const HOW = {
  value: 'differs',
  order: 'is in another order',
  'only-ours': 'is only in Proconsul',
  'only-theirs': 'is only in Consul',
}

export const readerOf =
  (side: Side): Read =>
  async (url) =>
    (await side({ label: '', url })).value

export class Judge {
  readonly #deps: JudgeDeps
  readonly #read: Read

  constructor(deps: JudgeDeps) {
    this.#deps = deps
    this.#read = readerOf(deps.ours)
  }

  /** @throws Unanswered */
  async decide(question: Question): Promise<Outcome> {
    if (question.query !== undefined) await this.#requireLocal(question.query)
    for (let attempt = 1; attempt < ATTEMPTS; attempt++) {
      const outcome = await this.#attempt(question)
      if (outcome.verdict !== 'unexplained') return outcome
    }
    return this.#lastAttempt(question)
  }

  /**
   * At a limit, Consul can give a wrong answer instead of an error: it omits the target of an alias, or denies a token
   * that it cannot resolve. So a difference counts only if it shows again after a pause, without any refusal.
   */
  async #lastAttempt(question: Question): Promise<Outcome> {
    const { throttle } = this.#deps
    if (throttle.isLimited) throttle.pause()
    const { pauses } = throttle
    const outcome = await this.#attempt(question)
    if (outcome.verdict === 'unexplained' && throttle.pauses > pauses)
      throw new Unanswered('Consul was failing or at a limit while its answer differed', true)
    return outcome
  }

  async #requireLocal(query: string): Promise<void> {
    const service = fieldOf(await this.#read(urlOf('query/*/explain', query)), 'Query', 'Service')
    const failsOver = ['Datacenters', 'Targets'].some((name) => listOf(fieldOf(service, 'Failover', name)).length > 0)
    if (failsOver || fieldOf(service, 'Failover', 'NearestN') || textOf(service, 'Peer'))
      throw new Unanswered('the prepared query reaches other datacenters or peers')
  }

  async #attempt(question: Question): Promise<Outcome> {
    let comparison = await this.#compare(question)
    const redraws = question.type === undefined ? 0 : DNS_REDRAWS
    for (let draw = 0; draw < redraws && comparison.mismatches.length > 0; draw++) {
      const other = await this.#compare(question, comparison.answers[1])
      if (other.mismatches.length < comparison.mismatches.length) comparison = other
    }
    const { mismatches, differences, answers } = comparison
    const [ours, theirs] = answers
    const statuses = `the status is ${ours.status} in Proconsul and ${theirs.status} in Consul`
    const isOtherStatus = question.type === undefined && ours.status !== theirs.status
    if (isOtherStatus && (mismatches.length === 0 || ![200, 403, 404].includes(ours.status)))
      return { verdict: 'unexplained', how: statuses }
    const evidence: Evidence = new Map()
    for (const mismatch of mismatches) {
      if (await this.#isChange(mismatch, comparison, evidence)) continue
      const how = `${mismatch.path.replace(/^\./, '') || 'the answer'} ${HOW[mismatch.kind]}`
      return { verdict: 'unexplained', how: isOtherStatus ? statuses : how }
    }
    if (mismatches.length > 0) return { verdict: 'changed' }
    return differences.length > 0 ? { verdict: 'documented', differences } : { verdict: 'same' }
  }

  /** @param known Consul's answer, if it need not be asked again */
  async #compare(question: Question, known?: Answer): Promise<Comparison> {
    const { index, context } = this.#deps
    const answers = await Promise.all([this.#deps.ours(question), known ?? this.#deps.theirs(question)])
    const [ours, theirs] = answers
    const isDns = question.type !== undefined
    if (theirs.status !== ours.status && ![200, 403, 404].includes(theirs.status))
      throw new Unanswered(`Consul responded with ${isDns ? 'SERVFAIL or REFUSED' : `status ${theirs.status}`}`, true)
    const find = (pair: Pair<unknown>) =>
      findMismatches(isDns ? [bySection(pair[0]), bySection(pair[1])] : pair, question, index)
    let pair: Pair<unknown> = [ours.value, theirs.value]
    let mismatches = find(pair)
    const differences: IntendedDifference[] = []
    for (const difference of DIFFERENCE_LIST) {
      if (mismatches.length === 0) break
      const next = isDns
        ? (difference.dns?.(pair as Pair<string[]>) ?? pair)
        : withoutDifference(difference, pair, { ...question, ...context })
      const rest = next === pair ? mismatches : find(next)
      if (rest.length >= mismatches.length) continue
      differences.push(difference)
      pair = next
      mismatches = rest
    }
    return { question, answers, mismatches, differences }
  }

  async #isChange(mismatch: Mismatch, { question, answers }: Comparison, evidence: Evidence): Promise<boolean> {
    const { index } = this.#deps
    if (writeIndex(mismatch.rows[1]) > index) return true
    if (mismatch.isInRow && !question.joined?.test(mismatch.path)) return false
    if (question.sources === undefined) return mismatch.kind === 'only-ours' && answers[1].index > index
    for (const source of await question.sources(mismatch, this.#read))
      if (await this.#hasChanged(source, evidence)) return true
    return false
  }

  async #hasChanged({ url, concerns, byIndex }: Source, evidence: Evidence): Promise<boolean> {
    if (!evidence.has(url)) {
      const question = httpQuestion(url)
      if (typeof question === 'string') return false
      if (evidence.size >= EVIDENCE_READS_MAX) throw new Unanswered('too much has changed since the snapshot')
      evidence.set(url, this.#compare(question))
    }
    const comparison = await evidence.get(url)!
    if (byIndex) return comparison.answers[1].index > this.#deps.index
    for (const mismatch of comparison.mismatches) {
      const matters = concerns === undefined || mismatch.elements.some((row) => row && concerns(row))
      if (matters && (await this.#isChange(mismatch, comparison, evidence))) return true
    }
    return false
  }
}

/** Groups the lines of a DNS response, so that a mismatch names its section. */
function bySection(lines: unknown): unknown {
  const [Header, ...records] = lines as string[]
  const section = (name: string) => records.filter((line) => line.startsWith(name))
  return { Header, Answers: section('answers'), Authority: section('authority'), Additional: section('additional') }
}
