/**
 * Keeps the last known answers up to date with what the agent learns: replies, refusals, the results of views, which
 * serve their reads without it, and deletions through this agent.
 */

import { type Instant, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { UNKNOWN_AGE } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'
import type { LastKnownConfig } from '../../config/runtime.ts'
import { Deletions } from '../table/deletions.ts'
import { mayHaveAnswer, type ReadArgs, type Result } from '../table/methods.ts'
import type { OwnWrites } from '../table/own-writes.ts'
import { isServedLocally } from '../views/queries.ts'
import type { Views } from '../views/views.ts'
import { type Answer, Answers } from './answers.ts'
import { Grants, type GrantsDeps } from './grants.ts'
import { failedOverQuery, isAnswer, isLocal, type Query, queryOf, without } from './queries.ts'

/** Deletions of this size, about 4,000, share one pass over the answers. */
const DELETION_BYTES_MAX = 1 << 20

export interface RecorderDeps extends GrantsDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'metrics'>
  datacenter: string
  /** The current result of a read's view, if it has one. */
  viewed(method: Method, args: ReadArgs): Result | undefined
}

export interface Read {
  query: Query
  args: ReadArgs
  token: string
}

export class Recorder {
  readonly answers: Answers
  readonly grants: Grants
  config: LastKnownConfig
  readonly #deps: RecorderDeps
  readonly #deletions = new Deletions()

  constructor(deps: RecorderDeps, config: LastKnownConfig) {
    const { host, results } = deps
    this.#deps = deps
    this.config = config
    this.grants = new Grants(deps)
    this.answers = new Answers({
      host,
      results,
      maxAgeMs: () => this.config.maxAgeMs,
      onRemoved: (grant) => this.grants.release(grant),
    })
    host.metrics.gauge('client.last_known.entries', () => this.answers.size)
    host.metrics.gauge('client.last_known.bytes', () => this.answers.bytes)
  }

  /** Has the views and the agent's own writes reported here. */
  follow(views: Pick<Views, 'onResult'>, writes: Pick<OwnWrites, 'onDeleted'>): void {
    views.onResult = (method, args, result) => this.#onViewResult(method, args, result)
    writes.onDeleted = (method, args) => this.onDeleted(method, args)
  }

  configure(config: LastKnownConfig): void {
    this.config = config
    if (!config.enabled) this.answers.clear()
  }

  stop(): void {
    this.configure({ ...this.config, enabled: false })
    this.grants.refusals.stop()
  }

  /** Takes the result of a view, which may have followed changes since its last read. */
  #onViewResult(method: Method, args: ReadArgs, result: Result): void {
    const isWanted = this.config.http || (args.Token ?? '') === this.#deps.dnsToken()
    const read = isWanted && this.config.enabled ? this.readOf(method, args) : undefined
    if (read !== undefined) this.#rememberViewed(read, result)
  }

  onDeleted(method: Method, args: unknown): void {
    const { host, datacenter } = this.#deps
    if (this.answers.size === 0) return
    this.#deletions.add(method, args, (args as ReadArgs).Datacenter || datacenter, host.now())
    if (this.#deletions.bytes >= DELETION_BYTES_MAX) this.applyDeletions()
  }

  /** Forgets what has been deleted through this agent. Call before answers are served or saved. */
  applyDeletions(): void {
    if (this.#deletions.bytes === 0) return
    for (const answer of this.answers.all()) {
      const { grant, query, result, freshAt, isContradicted } = answer
      const rest = answer.isClosed ? result : this.#remainderOf(answer)
      if (rest === result) continue
      if (rest === undefined || !isAnswer(query, rest)) answer.drop()
      else if (this.answers.put(grant, query, rest, freshAt)) answer.isContradicted = isContradicted
      this.answers.deletions += 1
    }
    this.#deletions.clear()
  }

  /** @returns what is left of an answer: its own result if all is, and undefined if its query is gone */
  #remainderOf({ query, result, freshAt }: Answer): Result | undefined {
    const { method, datacenter } = query
    if (method === 'PreparedQuery.Execute' && this.#deletions.hasQuery(datacenter, freshAt)) return undefined
    const isGone = (node: string, id?: string) => this.#deletions.hasInstance(datacenter, freshAt, node, id)
    return isLocal(query, result) ? without(method, result, isGone) : result
  }

  readOf(method: Method, given: unknown): Read | undefined {
    const args = given as ReadArgs
    const query = mayHaveAnswer(method) ? queryOf(method, args, this.#deps.datacenter) : undefined
    return query && { query, args, token: args.Token ?? '' }
  }

  held(read: Read): Answer | undefined {
    const grant = this.grants.find(read.token)
    const local = grant && this.answers.get(grant, read.query.subject, read.query.variant)
    const remote = this.#failedOver(read)
    if (local === undefined || remote === undefined) return local ?? remote
    // Another kind of read may have seen the recovery.
    return local.result.Index > remote.result.Index && isServedLocally(local.result, read.args) ? local : remote
  }

  /** The answer from another datacenter is kept apart, since all other reads of the service share the local one. */
  #failedOver({ query, args, token }: Read): Answer | undefined {
    const grant = args.Failover ? this.grants.find(token) : undefined
    return grant && this.answers.get(grant, failedOverQuery(query, args).subject, query.variant)
  }

  #dropFailedOver(read: Read): void {
    const answer = this.#failedOver(read)
    if (answer === undefined) return
    answer.drop()
    this.answers.deletions += 1
  }

  /** @returns false if the answer is newer than this result */
  remember(read: Read, result: Result, freshAt: Instant, sentAt: Instant): boolean {
    const { args, token } = read
    const hasFailedOver = Boolean(args.Failover) && result.Datacenter !== undefined
    const query = hasFailedOver ? failedOverQuery(read.query, args) : read.query
    const held = this.held(read)
    // A server that has restarted or lags behind. With a leader, a lower index may be that of a restore.
    const mayBeOlder = held && (result.Index < held.result.Index || result.LastContact >= UNKNOWN_AGE)
    if (mayBeOlder && freshAt < held.freshAt) return false
    if (!this.config.enabled) return true
    if (!hasFailedOver) this.#dropFailedOver(read)
    const grant = this.grants.find(token)
    const isTooOld = this.#deps.results.ageMs(freshAt) > this.config.maxAgeMs
    if (!isAnswer(query, result)) {
      if (grant !== undefined) this.answers.remove(grant, query)
    } else if (!isTooOld && (grant === undefined || sentAt >= grant.changedAt))
      this.answers.put(grant ?? this.grants.open(token), query, result, freshAt)
    return true
  }

  #rememberViewed(read: Read, result: Result): void {
    const now = this.#deps.host.now()
    const freshAt = now - result.LastContact / NANOS_PER_MS
    const held = this.held(read)
    if (held === undefined || result.Index > held.result.Index || freshAt > held.freshAt)
      this.remember(read, result, freshAt, now)
  }

  /** Brings the answer up to date with the read's view. */
  pull(read: Read): void {
    const result = this.#deps.viewed(read.query.method, read.args)
    if (result !== undefined) this.#rememberViewed(read, result)
  }

  /** A server has refused the read, or not found its subject. */
  onVerdict(read: Read, code: string): void {
    const { query, token } = read
    this.#dropFailedOver(read)
    const grant = this.grants.find(token)
    // A prepared query may have a token of its own, and a token may be local to this datacenter.
    const isRevoked = code === 'acl-not-found' && !query.isRemote && query.method !== 'PreparedQuery.Execute'
    if (grant !== undefined && isRevoked) this.grants.revoke(grant)
    else if (grant !== undefined) this.answers.remove(grant, query)
  }
}
