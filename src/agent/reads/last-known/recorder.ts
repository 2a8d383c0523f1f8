/**
 * Keeps the last known answers up to date with what the agent learns: replies, refusals, the results of views, which
 * serve their reads without it, and deletions through this agent.
 */
import { type Limit, limitReporter } from '../../../base/limits/limits.ts'
import { ANSWER_BYTES_MAX } from '../../../base/limits/table.ts'
import type { Log } from '../../../base/logging/log.ts'
import { type Instant, NANOS_PER_MS } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'
import { ageOf } from '../../../host/wall-steps.ts'
import { UNKNOWN_AGE } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'
import type { LastKnownConfig } from '../../config/runtime.ts'
import { Deletions } from '../table/deletions.ts'
import type { ViewsListener } from '../views/views.ts'
import { type Answer, Answers } from './answers.ts'
import { Grants, type GrantsDeps } from './grants.ts'
import { isEmpty, isKnownMethod, type Query, queryOf, type ReadArgs, type Result } from './queries.ts'

/** Deletions of this size, about 4,000, share one pass over the answers. */
const DELETION_BYTES_MAX = 1 << 20
const BYTES: Limit = {
  name: 'max_last_known_bytes',
  message: 'last known answers are too large: forgetting some; spread the lookups over more agents, or add memory',
}

export interface RecorderDeps extends GrantsDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'scheduler' | 'random' | 'metrics' | 'wallSteps'>
  datacenter: string
  /** The current result of a read's view, if it has one. */
  viewed(method: Method, args: ReadArgs): Result | undefined
  log: Log
}

export interface Read {
  query: Query
  args: ReadArgs
  token: string
}

export class Recorder implements ViewsListener {
  readonly answers: Answers
  readonly grants: Grants
  config: LastKnownConfig
  readonly #deps: RecorderDeps
  readonly #deletions = new Deletions()

  constructor(deps: RecorderDeps, config: LastKnownConfig) {
    const { host, log } = deps
    const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
    this.#deps = deps
    this.config = config
    this.grants = new Grants(deps)
    this.answers = new Answers({
      host,
      maxAgeMs: () => this.config.maxAgeMs,
      onRemoved: (grant, removal) => {
        if (removal === 'evicted') reportLimit(BYTES, { max: ANSWER_BYTES_MAX })
        this.grants.release(grant)
      },
    })
    host.metrics.gauge('client.last_known.entries', () => this.answers.size)
    host.metrics.gauge('client.last_known.bytes', () => this.answers.bytes)
  }

  configure(config: LastKnownConfig): void {
    this.config = config
    if (!config.enabled) this.answers.clear()
  }

  stop(): void {
    this.configure({ ...this.config, enabled: false })
    this.answers.stop()
    this.grants.refusals.stop()
  }

  /** Takes the result of a view, which may have followed changes since its last read. */
  onViewResult(method: Method, args: ReadArgs, result: Result): void {
    const isWanted = this.config.http || (args.Token ?? '') === this.#deps.dnsToken()
    const read = isWanted && this.config.enabled ? this.readOf(method, args) : undefined
    if (read !== undefined) this.#rememberViewed(read, result)
  }

  onWritten(method: Method, args: unknown): void {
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
      const rest = answer.store === undefined ? result : this.#deletions.remainderOf(answer)
      if (rest === result) continue
      if (rest === undefined || isEmpty(query, rest)) answer.drop()
      else if (this.answers.put(grant, query, rest, freshAt)) answer.isContradicted = isContradicted
      this.answers.deletions += 1
    }
    this.#deletions.clear()
  }

  readOf(method: Method, given: unknown): Read | undefined {
    const args = given as ReadArgs
    const query = isKnownMethod(method) ? queryOf(method, args, this.#deps.datacenter) : undefined
    return query && { query, args, token: args.Token ?? '' }
  }

  held({ query, token }: Read): Answer | undefined {
    const grant = this.grants.find(token)
    return grant && this.answers.get(grant, query.subject, query.variant)
  }

  /** @returns false if the answer is newer than this result */
  remember(read: Read, result: Result, freshAt: Instant, sentAt: Instant): boolean {
    const { query, token } = read
    const held = this.held(read)
    // A server that has restarted or lags behind. With a leader, a lower index may be that of a restore.
    const mayBeOlder = held && (result.Index < held.result.Index || result.LastContact >= UNKNOWN_AGE)
    if (mayBeOlder && freshAt < held.freshAt) return false
    if (!this.config.enabled) return true
    const grant = this.grants.find(token)
    const isTooOld = ageOf(this.#deps.host, freshAt) > this.config.maxAgeMs
    if (isEmpty(query, result)) {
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
  onVerdict({ query, token }: Read, code: string): void {
    const grant = this.grants.find(token)
    // A prepared query may have a token of its own, and a token may be local to this datacenter.
    const isRevoked = code === 'acl-not-found' && !query.isRemote && query.method !== 'PreparedQuery.Execute'
    if (grant !== undefined && isRevoked) this.grants.revoke(grant)
    else if (grant !== undefined) this.answers.remove(grant, query)
  }
}
