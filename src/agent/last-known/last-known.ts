/**
 * Gives a client agent's discovery reads their last known answer while no server answers (docs/internals/live-queries.md).
 * It remembers the replies that pass through it, and the results of views, which serve their reads without it.
 */
import { type Limit, limitReporter } from '../../base/limits/limits.ts'
import { ANSWER_BYTES_MAX } from '../../base/limits/table.ts'
import type { Instrument } from '../../base/metrics/metrics.ts'
import { shuffle } from '../../base/random.ts'
import { fold } from '../../base/text/text.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { foldTags, hasTags } from '../../core/store/catalog/catalog-reads.ts'
import type { Host } from '../../host/host.ts'
import { Cancellation } from '../../model/cancellation.ts'
import type { DeregisterRequest } from '../../model/catalog/catalog.ts'
import type { PreparedQueryRequest } from '../../model/catalog/prepared-query.ts'
import { ConsulError, isAclError, isShuttingDown } from '../../model/errors.ts'
import { UNKNOWN_AGE } from '../../model/query.ts'
import type { Args, CancelSignal, Method } from '../../model/rpc.ts'
import type { Answered, AnswerOptions, Fetched, LastKnownAnswers } from '../../serve/last-known.ts'
import type { LastKnownConfig } from '../config/runtime.ts'
import { type Answer, Answers } from './answers.ts'
import { Grants, type GrantsDeps } from './grants.ts'
import type { Observer } from './observer.ts'
import { isVerdict, Outage, type OutageDeps, WAIT_MS } from './outage.ts'
import {
  instancesOf,
  isEmpty,
  isKnownMethod,
  isLocal,
  type Query,
  queryOf,
  type ReadArgs,
  type Result,
  replyOf,
  resultOf,
  tagsOf,
  without,
  withSurvivors,
} from './queries.ts'

/** A reply without a leader that is older than this no longer follows failures by itself. DNS counts it as stale. */
const LEADERLESS_MS: Millis = 5_000
const BYTES: Limit = {
  name: 'max_last_known_bytes',
  message: 'last known answers are too large: forgetting some; spread the lookups over more agents, or add memory',
}

export interface LastKnownDeps extends GrantsDeps, OutageDeps {
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random' | 'metrics'>
  datacenter: string
  observer: Pick<Observer, 'since'>
  /** The current result of a read's view, if it has one. */
  viewed(method: Method, args: ReadArgs): Result | undefined
}

interface Read {
  query: Query
  args: ReadArgs
  token: string
}

export class LastKnown implements LastKnownAnswers {
  readonly answers: Answers
  readonly grants: Grants
  readonly #deps: LastKnownDeps
  /** By datacenter. Only one that has had an answer gets an entry. */
  readonly #outages = new Map<string, Outage>()
  readonly #served: Instrument
  #config: LastKnownConfig

  constructor(deps: LastKnownDeps, config: LastKnownConfig) {
    const { host, log } = deps
    const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
    this.#deps = deps
    this.#config = config
    this.grants = new Grants(deps)
    this.answers = new Answers({
      host,
      maxAgeMs: () => this.#config.maxAgeMs,
      onRemoved: (grant, removal) => {
        if (removal === 'evicted') reportLimit(BYTES, { max: ANSWER_BYTES_MAX })
        this.grants.release(grant)
      },
    })
    this.#served = host.metrics.counter('client.last_known.served')
    host.metrics.gauge('client.last_known.entries', () => this.answers.size)
    host.metrics.gauge('client.last_known.bytes', () => this.answers.bytes)
  }

  get config(): LastKnownConfig {
    return this.#config
  }

  configure(config: LastKnownConfig): void {
    this.#config = config
    if (config.enabled) return
    this.answers.clear()
    for (const outage of this.#outages.values()) outage.stop()
  }

  stop(): void {
    this.configure({ ...this.#config, enabled: false })
    this.answers.stop()
  }

  covers(via: 'dns' | 'http', method: Method, args: unknown): boolean {
    const { enabled, http } = this.#config
    const { AllowStale, MinQueryIndex } = args as ReadArgs
    if (!enabled || !AllowStale || MinQueryIndex || !isKnownMethod(method)) return false
    return via === 'dns' || (http && method !== 'PreparedQuery.Execute')
  }

  peek<M extends Method>(method: M, args: Args<M>, options: AnswerOptions): Answered<M> | undefined {
    const { Datacenter } = args as ReadArgs
    if (options.waits || this.#outages.get(Datacenter || this.#deps.datacenter)?.isKnown !== true) return undefined
    const read = this.#readOf(method, args)
    return read && this.#fallBack(read, options)
  }

  read<M extends Method>(
    method: M,
    args: Args<M>,
    options: AnswerOptions,
    fetch: (signal: CancelSignal) => Promise<Fetched<M>>,
  ): Promise<Answered<M>> {
    const { host } = this.#deps
    const read = this.#readOf(method, args)
    if (read === undefined)
      return fetch(options.signal ?? new Cancellation()).then(({ reply }) => ({ reply, isStale: false }))
    const known = this.peek(method, args, options)
    if (known !== undefined) return Promise.resolve(known)
    const sentAt = host.now()
    const signal = new Cancellation()
    const unfollow = signal.follow(options.signal)
    return new Promise((resolve, reject) => {
      /** Set once the caller has got the last known answer. */
      let onEnded: (() => void) | undefined
      const onLate = () => {
        const answered = this.#fallBack<M>(read, options)
        if (answered === undefined) return
        unfollow()
        onEnded = this.#abandon(read, signal)
        resolve(answered)
      }
      const mayFallBack = !options.waits && this.answers.size > 0
      const cancel = mayFallBack ? host.wake(sentAt + WAIT_MS, onLate) : undefined
      const settle = (outcome: () => Answered<M> | undefined) => {
        cancel?.()
        unfollow()
        onEnded?.()
        try {
          resolve(outcome()!)
        } catch (error) {
          reject(error)
        }
      }
      this.#fetch(read, fetch(signal), signal).then(
        (fetched) => settle(() => this.#onFetched(read, options, fetched, sentAt)),
        (error: unknown) =>
          settle(() => {
            if (isVerdict(error)) this.#onVerdict(read, error.code)
            const isUnanswered = !isVerdict(error) && !signal.aborted && !isShuttingDown(error)
            const answered = isUnanswered && !options.waits && !onEnded ? this.#fallBack<M>(read, options) : undefined
            if (answered === undefined) throw error
            return answered
          }),
      )
    })
  }

  accept<M extends Method>(method: M, args: Args<M>, options: AnswerOptions, cached: Fetched<M>): Answered<M> {
    const read = this.#readOf(method, args)
    if (read === undefined) return { reply: cached.reply, isStale: false }
    return this.#onFetched(read, options, cached, this.#deps.host.now())
  }

  /** Takes the result of a view, which may have followed changes since its last read. */
  onViewResult(method: Method, args: ReadArgs, result: Result): void {
    const isWanted = this.#config.http || (args.Token ?? '') === this.#deps.dnsToken()
    const read = isWanted && this.covers('dns', method, args) ? this.#readOf(method, args) : undefined
    if (read !== undefined) this.#rememberViewed(read, result)
  }

  /** Forgets what a successful write through this agent has deleted. */
  onWritten(method: Method, args: unknown): void {
    const { Datacenter, Node, ServiceID, CheckID, PeerName, Op } = args as DeregisterRequest & PreparedQueryRequest
    const datacenter = Datacenter || this.#deps.datacenter
    const isDeregistration = method === 'Catalog.Deregister' && !PeerName && (Boolean(ServiceID) || !CheckID)
    if (!isDeregistration && !(method === 'PreparedQuery.Apply' && Op === 'delete')) return
    const name = isDeregistration ? fold(Node) : ''
    const isGone = (node: string, id?: string) => (!ServiceID || id === ServiceID) && fold(node) === name
    for (const answer of this.answers.all()) {
      const { grant, query, result, freshAt } = answer
      if (query.datacenter !== datacenter || answer.store === undefined) continue
      // A reply does not tell which query has given it.
      if (!isDeregistration && query.method === 'PreparedQuery.Execute') answer.drop()
      if (!isDeregistration || !isLocal(query, result)) continue
      const rest = without(query.method, result, isGone)
      if (rest === result) continue
      if (isEmpty(query, rest)) this.answers.remove(grant, query)
      else this.answers.put(grant, query, rest, freshAt)
    }
  }

  #readOf(method: Method, given: unknown): Read | undefined {
    const args = given as ReadArgs
    const query = isKnownMethod(method) ? queryOf(method, args, this.#deps.datacenter) : undefined
    return query && { query, args, token: args.Token ?? '' }
  }

  #held({ query, token }: Read, variant = query.variant): Answer | undefined {
    const grant = this.grants.find(token)
    return grant && this.answers.get(grant, query.subject, variant)
  }

  /**
   * Neither an error nor a virtual IP has an age. If they deny an answer, a probe tells whether they come from a server
   * that has restarted with an old state.
   */
  async #fetch<M extends Method>(read: Read, fetching: Promise<Fetched<M>>, signal: CancelSignal): Promise<Fetched<M>> {
    const denies = await fetching.then(
      ({ reply }) => reply === '' && isEmpty(read.query, resultOf(reply)),
      (error: unknown) => isVerdict(error) && !isAclError(error.code),
    )
    if (!denies || this.#held(read) === undefined) return fetching
    const { LastContact = 0 } = await this.#outageOf(read)
      .probe(read.token, signal)
      .catch(() => ({ LastContact: 0 }))
    if (LastContact >= UNKNOWN_AGE) throw new ConsulError('no-leader')
    return fetching
  }

  #onFetched<M extends Method>(read: Read, options: AnswerOptions, fetched: Fetched<M>, sentAt: Instant): Answered<M> {
    const { reply, ageMs: cachedMs } = fetched
    const result = resultOf(reply)
    const outage = this.#outages.get(read.query.datacenter)
    if (cachedMs === undefined) outage?.onReply()
    const ageMs = result.LastContact / NANOS_PER_MS + (cachedMs ?? 0)
    if (ageMs > LEADERLESS_MS) this.#pull(read)
    const isNewest = this.#remember(read, result, sentAt - ageMs, sentAt)
    const unchanged = { reply, isStale: false }
    const hasLeader = result.KnownLeader && !(cachedMs !== undefined && outage?.isKnown)
    if (ageMs <= LEADERLESS_MS || (isNewest && hasLeader) || (!isNewest && options.waits)) return unchanged
    const answer = this.#usable(this.#held(read), options)
    if (answer === undefined) return unchanged
    const survivors = this.#survivors(answer, answer.result, options)
    // A server without a leader has answered, and the agent knows no better.
    if (isNewest && cachedMs === undefined && survivors === result) return unchanged
    return this.#serve(answer, survivors)
  }

  /** @returns false if the answer is newer than this result */
  #remember(read: Read, result: Result, freshAt: Instant, sentAt: Instant): boolean {
    const { query, token } = read
    const held = this.#held(read)
    // A server that has restarted or lags behind. With a leader, a lower index may be that of a restore.
    const mayBeOlder = held && (result.Index < held.result.Index || result.LastContact >= UNKNOWN_AGE)
    if (mayBeOlder && freshAt < held.freshAt) return false
    if (!this.#config.enabled) return true
    const grant = this.grants.find(token)
    const isTooOld = this.#deps.host.now() - freshAt > this.#config.maxAgeMs
    if (isEmpty(query, result)) {
      if (grant !== undefined) this.answers.remove(grant, query)
    } else if (!isTooOld && (grant === undefined || sentAt >= grant.changedAt))
      this.answers.put(grant ?? this.grants.open(token), query, result, freshAt)
    return true
  }

  #rememberViewed(read: Read, result: Result): void {
    const now = this.#deps.host.now()
    const freshAt = now - result.LastContact / NANOS_PER_MS
    const held = this.#held(read)
    if (held === undefined || result.Index > held.result.Index || freshAt > held.freshAt)
      this.#remember(read, result, freshAt, now)
  }

  #pull(read: Read): void {
    const result = this.#deps.viewed(read.query.method, read.args)
    if (result !== undefined) this.#rememberViewed(read, result)
  }

  #onVerdict({ query, token }: Read, code: string): void {
    this.#outages.get(query.datacenter)?.onReply()
    const grant = this.grants.find(token)
    // A prepared query may have a token of its own, and a token may be local to this datacenter.
    const isRevoked = code === 'acl-not-found' && !query.isRemote && query.method !== 'PreparedQuery.Execute'
    if (grant !== undefined && isRevoked) this.grants.revoke(grant)
    else if (grant !== undefined) this.answers.remove(grant, query)
  }

  #fallBack<M extends Method>(read: Read, options: AnswerOptions): Answered<M> | undefined {
    this.#pull(read)
    const exact = this.#held(read)
    const whole = this.#wholeService(read)
    const answer = this.#usable(whole && whole.freshAt > (exact?.freshAt ?? -Infinity) ? whole : exact, options)
    if (answer === undefined) return undefined
    let { result } = answer
    if (answer !== exact) {
      const tags = foldTags(tagsOf(read.args)!)
      const Nodes = instancesOf(read.query.method, result)!.filter(({ Service }) => hasTags(Service, tags))
      if (Nodes.length === 0) return undefined
      result = { ...result, Nodes }
    }
    this.#outageOf(read).onUnanswered(read.token)
    return this.#serve(answer, this.#survivors(answer, result, options))
  }

  /** The answer about all instances, if the read selects some of them by tags alone. */
  #wholeService(read: Read): Answer | undefined {
    const { query, args } = read
    if (query.method !== 'Health.ServiceNodes' || !args.TagFilter || args.Connect || args.Ingress) return undefined
    const plain = this.#readOf(query.method, { ...args, TagFilter: false })
    if (plain?.query.variant !== '') return undefined
    this.#pull(plain)
    const whole = this.#held(plain)
    return whole?.isContradicted ? undefined : whole
  }

  #usable(answer: Answer | undefined, { maxAgeMs }: AnswerOptions): Answer | undefined {
    const isRecent = answer !== undefined && answer.ageMs <= Math.min(maxAgeMs, this.#config.maxAgeMs)
    return isRecent && this.grants.permits(answer.grant) ? answer : undefined
  }

  #survivors({ query, freshAt }: Answer, result: Result, rule: AnswerOptions): Result {
    return isLocal(query, result)
      ? withSurvivors(query.method, result, this.#deps.observer.since(freshAt), rule)
      : result
  }

  #serve<M extends Method>(answer: Answer, survivors: Result): Answered<M> {
    const result = { ...survivors, KnownLeader: false, LastContact: Math.ceil(answer.ageMs * NANOS_PER_MS) }
    if (answer.shuffles > 0) result.Nodes = shuffle(result.Nodes!.slice(), this.#deps.host.random)
    this.#served.add(1)
    return { reply: replyOf<M>(result), isStale: true }
  }

  /** One late read of each answer goes on, so that a query that is always slow is still refreshed. */
  #abandon(read: Read, signal: Cancellation): () => void {
    const answer = this.#held(read)
    if (answer === undefined || answer.isRefreshing) {
      signal.abort()
      return () => {}
    }
    answer.isRefreshing = true
    const onEnded = this.#outageOf(read).abandon(signal)
    return () => {
      answer.isRefreshing = false
      onEnded()
    }
  }

  #outageOf({ query: { datacenter } }: Read): Outage {
    const outage = this.#outages.get(datacenter) ?? new Outage(this.#deps, datacenter)
    this.#outages.set(datacenter, outage)
    return outage
  }
}
