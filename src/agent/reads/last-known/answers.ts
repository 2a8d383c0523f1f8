/**
 * The last known answers in the table of results, by token and query. Only results that found something are kept, so
 * unknown names take no space. A flood of names that do exist, as under a query template, stays under the policy
 * `new-answer`, which an answer leaves when it is read again later.
 */

import { detached, sizeOf } from '../../../base/cache/heap-size.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { ENTRY_POLICIES } from '../../../core/live/entry-policies.ts'
import type { Removal } from '../../../core/live/results.ts'
import type { Host } from '../../../host/host.ts'
import type { Result } from '../table/methods.ts'
import type { GrantedEntry, ResultTable, Rules } from '../table/table.ts'
import type { Grant } from './grants.ts'
import { instancesOf, mayRead, type Query, versionOf } from './queries.ts'

/** Longer than the gap between the A and AAAA queries of one lookup. */
const REPEAT_MS: Millis = 1_000
/** A prepared query counts as unsorted until this many replies in a row have started with the same instance. */
const SAME_FIRST_MIN = 8

export interface AnswersDeps {
  host: Pick<Host, 'now'>
  results: ResultTable
  maxAgeMs(): Millis
  /** The token may have lost its last answer. */
  onRemoved(grant: Grant): void
}

export class Answer implements GrantedEntry {
  policy: 'answer' | 'new-answer' = 'new-answer'
  rules: Rules | undefined
  readonly key: string
  readonly grant: Grant
  readonly query: Query
  /** Shared with callers and views. Its own `LastContact` and `KnownLeader` are out of date. */
  result: Result
  /** The result has every write that was acknowledged before this time. */
  freshAt: Instant = Number.NEGATIVE_INFINITY
  /** `freshAt` as the file has it. */
  savedFreshAt: Instant = Number.NEGATIVE_INFINITY
  /** Since this result, a filter of it has found nothing. So it does not stand in for filtered queries. */
  isContradicted = false
  /** Whether a read that its caller no longer waits for is in flight. */
  isRefreshing = false
  /** Positive if a prepared query's order is random. */
  shuffles = 0
  version: number | string | undefined
  readonly createdAt: Instant
  measuredAt: Instant = Number.NEGATIVE_INFINITY
  isClosed = false
  readonly #answers: Answers

  constructor(answers: Answers, grant: Grant, query: Query, result: Result) {
    this.#answers = answers
    this.key = detached(keyOf(grant, query.subject, query.variant))
    this.grant = grant
    this.rules = grant.rules
    this.query = { ...query, datacenter: detached(query.datacenter) }
    this.result = result
    this.createdAt = answers.deps.host.now()
  }

  /** An upper bound. */
  get ageMs(): Millis {
    return this.#answers.deps.results.ageMs(this.freshAt)
  }

  sweep(): 'keep' | 'drop' {
    return this.ageMs > this.#answers.deps.maxAgeMs() ? 'drop' : 'keep'
  }

  isReadableBy(authorizer: Authorizer): boolean {
    return mayRead(authorizer, this.query, this.result)
  }

  drop(): void {
    this.#answers.deps.results.drop(this)
  }

  close(removal: Removal): void {
    this.isClosed = true
    this.#answers.onClosed(this, removal)
  }
}

const keyOf = ({ digest }: Grant, subject: string, variant = '') => digest + subject + variant

export class Answers {
  readonly deps: AnswersDeps
  /** Counts the changes of content. */
  revision = 0
  /** Counts those of them that are deletions. */
  deletions = 0
  /** Counts the answers that their tokens have lost. */
  revocations = 0
  /** The answers with a variant, by the key of the plain query. */
  readonly #variants = new Map<string, Set<Answer>>()

  constructor(deps: AnswersDeps) {
    this.deps = deps
  }

  get size(): number {
    return this.deps.results.size('answer') + this.deps.results.size('new-answer')
  }

  get bytes(): number {
    return this.deps.results.bytes('answer') + this.deps.results.bytes('new-answer')
  }

  get(grant: Grant, subject: string, variant = ''): Answer | undefined {
    const { results } = this.deps
    const key = keyOf(grant, subject, variant)
    return results.get<Answer>('answer', key) ?? results.get<Answer>('new-answer', key)
  }

  /** A copy, with the established answers first. */
  all(): Answer[] {
    return [...this.deps.results.all<Answer>('answer'), ...this.deps.results.all<Answer>('new-answer')]
  }

  /** Adds an answer or replaces its result. @returns undefined if it does not fit */
  put(grant: Grant, query: Query, result: Result, freshAt: Instant): Answer | undefined {
    const now = this.deps.host.now()
    const answer = this.get(grant, query.subject, query.variant) ?? this.#open(grant, query, result)
    const version = versionOf(query.method, result)
    const isSame = version === answer.version
    if (query.method === 'PreparedQuery.Execute' && result.Nodes !== answer.result.Nodes)
      answer.shuffles = hasNewOrder(answer.result, result) ? SAME_FIRST_MIN : Math.max(0, answer.shuffles - 1)
    if (!isSame) this.revision += 1
    answer.result = result
    answer.version = version
    // An older report of the same result does not make it older.
    if (isSame ? freshAt > answer.freshAt : freshAt !== answer.freshAt) {
      answer.freshAt = freshAt
      answer.isContradicted = false
    }
    return (isSame && now - answer.measuredAt < REPEAT_MS) || this.#store(answer, now) ? answer : undefined
  }

  /** Records that the query has found nothing. If it has no filter, no filter of it would. */
  remove(grant: Grant, { subject, variant }: Query): void {
    const plain = this.get(grant, subject)
    const { revision } = this
    if (variant === '') for (const each of [...(this.#variants.get(keyOf(grant, subject)) ?? [])]) each.drop()
    else if (plain?.isContradicted === false) {
      plain.isContradicted = true
      this.revision += 1
    }
    this.get(grant, subject, variant)?.drop()
    this.deletions += this.revision - revision
  }

  clear(): void {
    this.deps.results.clear('answer')
    this.deps.results.clear('new-answer')
  }

  onClosed(answer: Answer, removal: Removal): void {
    const plainKey = keyOf(answer.grant, answer.query.subject)
    const variants = this.#variants.get(plainKey)
    if (variants?.delete(answer) && variants.size === 0) this.#variants.delete(plainKey)
    answer.grant.answers.delete(answer)
    this.revision += 1
    if (removal === 'revoked') this.revocations += 1
    this.deps.onRemoved(answer.grant)
  }

  #open(grant: Grant, query: Query, result: Result): Answer {
    const answer = new Answer(this, grant, query, result)
    const plainKey = keyOf(grant, query.subject)
    if (query.variant !== '')
      this.#variants.set(plainKey, (this.#variants.get(plainKey) ?? new Set<Answer>()).add(answer))
    grant.answers.add(answer)
    return answer
  }

  /** @returns false if the answer does not fit, and is gone */
  #store(answer: Answer, now: Instant): boolean {
    const { results } = this.deps
    const bytes = 2 * answer.key.length + sizeOf(answer.result)
    const hasRoom = results.bytes('answer') + bytes < ENTRY_POLICIES.answer.bytesMax! / 2
    const isLarge = bytes > ENTRY_POLICIES['new-answer'].bytesMax! / 2
    if (answer.policy === 'new-answer' && (hasRoom || isLarge || now - answer.createdAt >= REPEAT_MS)) {
      results.take(answer)
      answer.policy = 'answer'
    }
    answer.measuredAt = now
    if (results.put(answer, bytes)) return true
    results.take(answer)
    answer.close('evicted')
    return false
  }
}

/** Whether the first instance has moved, and not just gone. Only the servers know whether a query sorts by distance. */
function hasNewOrder(before: Result, now: Result): boolean {
  const [first] = instancesOf('PreparedQuery.Execute', before)!
  const instances = instancesOf('PreparedQuery.Execute', now)!
  return (
    instances.findIndex(({ Node, Service }) => Node.Node === first?.Node.Node && Service.ID === first.Service.ID) > 0
  )
}
