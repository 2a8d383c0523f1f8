/**
 * Gives a client agent's discovery reads their last known answer while no server answers
 * (docs/internals/live-queries.md). It decides when to stop waiting and what to serve; recorder.ts decides what is
 * remembered.
 */

import type { Instrument } from '../../../base/metrics/metrics.ts'
import { shuffle } from '../../../base/random.ts'
import { type Instant, type Millis, NANOS_PER_MS } from '../../../base/text/units.ts'
import { SLOW_MS } from '../../../core/servers/outage.ts'
import { foldTags, hasTags } from '../../../core/store/catalog/catalog-reads.ts'
import type { Host } from '../../../host/host.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { ConsulError, isAclError, isShuttingDown } from '../../../model/errors.ts'
import { UNKNOWN_AGE } from '../../../model/query.ts'
import type { Args, CancelSignal, Method } from '../../../model/rpc.ts'
import type { Answered, AnswerOptions, Fetched, LastKnownAnswers } from '../../../serve/last-known.ts'
import type { OwnInstances } from '../../../serve/own-instances.ts'
import { KEPT_READS, mayHaveAnswer, type ReadArgs, type Result, tagsOf } from '../table/methods.ts'
import { withAge } from '../table/table.ts'
import type { Answer } from './answers.ts'
import type { Observer } from './observer.ts'
import { isVerdict, OutageProbe, type OutageProbeDeps } from './outage-probe.ts'
import { instancesOf, isAnswer, isLocal, replyOf, resultOf, withSurvivors } from './queries.ts'
import type { Read, Recorder } from './recorder.ts'
import { isUnknownToken } from './refusals.ts'
import { Targets } from './targets.ts'

/** A reply without a leader that is older than this no longer follows failures by itself. DNS counts it as stale. */
const LEADERLESS_MS: Millis = 5_000
/** The filtering of a result with this many rows takes long enough to be reused for a moment. */
const LARGE_ROWS_MIN = 256
const REUSE_MS: Millis = 250
/** In a known outage, a lookup without an answer fails after this long, so that a resolver goes on to its next name. */
const GIVE_UP_MS: Millis = 1_500

export interface LastKnownDeps extends OutageProbeDeps {
  host: Pick<Host, 'now' | 'wake' | 'random' | 'metrics'>
  datacenter: string
  recorder: Recorder
  observer: Pick<Observer, 'since'>
  own: OwnInstances
}

/** An answer, and the part of it that a read asks for. */
interface Found {
  answer: Answer
  result: Result
}

/** The survivors of a large result, and the rows from which they were chosen. */
interface Filtered {
  rows: unknown[]
  survivors: Result
  onlyPassing: boolean
  until: Instant
}

export class LastKnown implements LastKnownAnswers {
  readonly #deps: LastKnownDeps
  readonly #recorder: Recorder
  /** By datacenter. Only one that has had an answer gets an entry. */
  readonly #probes = new Map<string, OutageProbe>()
  readonly #filtered = new WeakMap<Result, Filtered>()
  readonly #targets = new Targets()
  readonly #served: Instrument

  constructor(deps: LastKnownDeps) {
    this.#deps = deps
    this.#recorder = deps.recorder
    this.#served = deps.host.metrics.counter('client.last_known.served')
    deps.contact.onOutageEffect((effect) => this.#probes.get(effect.datacenter)!.perform(effect))
  }

  /** Ends the probes. */
  stop(): void {
    for (const probe of this.#probes.values()) probe.stop()
  }

  covers(via: 'dns' | 'http', method: Method, args: unknown): boolean {
    const { enabled, http } = this.#recorder.config
    const { AllowStale, MinQueryIndex } = args as ReadArgs
    if (!enabled || !AllowStale || MinQueryIndex || !mayHaveAnswer(method)) return false
    return via === 'dns' || (http && method !== 'PreparedQuery.Execute')
  }

  peek<M extends Method>(method: M, args: Args<M>, options: AnswerOptions): Answered<M> | undefined {
    const datacenter = (args as ReadArgs).Datacenter || this.#deps.datacenter
    if (options.waits || this.#deps.contact.actionFor('with-answer', datacenter) !== 'give-answer') return undefined
    const read = this.#recorder.readOf(method, args)
    return read && this.#fallBack(read, options)
  }

  read<M extends Method>(
    method: M,
    args: Args<M>,
    options: AnswerOptions,
    fetch: (signal: CancelSignal) => Promise<Fetched<M>>,
  ): Promise<Answered<M>> {
    const { host, contact } = this.#deps
    const read = this.#recorder.readOf(method, args)
    if (read === undefined)
      return fetch(options.signal ?? new Cancellation()).then(({ reply }) => ({ reply, isStale: false }))
    const known = this.peek(method, args, options)
    if (known !== undefined) return Promise.resolve(known)
    const { datacenter } = read.query
    const sentAt = host.now()
    const signal = new Cancellation()
    const unfollow = signal.follow(options.signal)
    return new Promise((resolve, reject) => {
      /** Set once the caller has got the last known answer. */
      let onEnded: (() => void) | undefined
      const onSlow = () => {
        const hasAnswer = !options.waits && this.#find(read, options) !== undefined
        if (hasAnswer) cancel = this.#probeOf(read).watchSlowRead(read.token, sentAt, onSilent)
        else waitWithoutAnswer()
      }
      const waitWithoutAnswer = () => {
        if (options.isDns) cancel = host.wake(sentAt + GIVE_UP_MS, giveUp)
      }
      const onSilent = () => {
        const answered = this.#fallBack<M>(read, options)
        if (answered === undefined) return waitWithoutAnswer()
        unfollow()
        onEnded = this.#abandon(read, signal)
        resolve(answered)
      }
      const giveUp = () => {
        if (contact.actionFor('without-answer', datacenter) !== 'fail') return
        signal.abort()
        reject(new ConsulError('no-servers'))
      }
      let cancel = host.wake(sentAt + (contact.paceOf(datacenter)?.slowMs ?? SLOW_MS), onSlow)
      const settle = (outcome: () => Answered<M> | undefined) => {
        cancel()
        unfollow()
        onEnded?.()
        try {
          resolve(outcome()!)
        } catch (error) {
          reject(error)
        }
      }
      this.#fetch(read, fetch(signal), signal).then(
        (fetched) =>
          settle(() => {
            const isOwnReply = fetched.ageMs === undefined && !resultOf(fetched.reply).Failovers
            if (isOwnReply) contact.send({ kind: 'read-timed', datacenter, tookMs: host.now() - sentAt })
            return this.#onFetched(read, options, fetched, sentAt)
          }),
        (error: unknown) =>
          settle(() => {
            if (isUnknownToken(error) && this.#recorder.grants.isForeign(read.token)) {
              const answered = options.waits || onEnded ? undefined : this.#fallBack<M>(read, options, false)
              if (answered === undefined) throw error
              return answered
            }
            if (isVerdict(error)) {
              contact.send({ kind: 'read-answered', datacenter })
              this.#recorder.onVerdict(read, error.code)
            }
            const isUnanswered = !isVerdict(error) && !signal.aborted && !isShuttingDown(error)
            // The agent's own `limits.rpc_rate` says nothing about the servers.
            const isOwnLimit = error instanceof ConsulError && error.code === 'rate-limited'
            const answered =
              isUnanswered && !options.waits && !onEnded ? this.#fallBack<M>(read, options, !isOwnLimit) : undefined
            if (answered === undefined) throw error
            return answered
          }),
      )
    })
  }

  accept<M extends Method>(method: M, args: Args<M>, options: AnswerOptions, cached: Fetched<M>): Answered<M> {
    const read = this.#recorder.readOf(method, args)
    if (read === undefined) return { reply: cached.reply, isStale: false }
    return this.#onFetched(read, options, cached, this.#deps.host.now())
  }

  /**
   * Neither an error nor a virtual IP has an age. If they deny an answer, a probe tells whether they come from a server
   * that has restarted with an old state.
   */
  async #fetch<M extends Method>(read: Read, fetching: Promise<Fetched<M>>, signal: CancelSignal): Promise<Fetched<M>> {
    const denies = await fetching.then(
      ({ reply }) => reply === '' && !isAnswer(read.query, resultOf(reply)),
      async (error: unknown) => {
        if (isUnknownToken(error)) await this.#recorder.grants.judgeRefusal(read.token)
        if (this.#probes.get(read.query.datacenter)?.explains(error)) throw new ConsulError('datacenter-unreachable')
        return isVerdict(error) && !isAclError(error.code)
      },
    )
    if (!denies || this.#recorder.held(read) === undefined) return fetching
    const { LastContact = 0 } = await this.#probeOf(read)
      .probe(read.token, signal)
      .catch(() => ({ LastContact: 0 }))
    if (LastContact >= UNKNOWN_AGE) throw new ConsulError('no-leader')
    return fetching
  }

  #onFetched<M extends Method>(read: Read, options: AnswerOptions, fetched: Fetched<M>, sentAt: Instant): Answered<M> {
    const { reply, ageMs: cachedMs } = fetched
    const result = resultOf(reply)
    const { contact } = this.#deps
    const { datacenter } = read.query
    if (cachedMs === undefined) contact.send({ kind: 'read-answered', datacenter })
    if (contact.actionFor('result', datacenter) === 'drop') {
      const known = options.waits ? undefined : this.#fallBack<M>(read, options, false)
      if (known !== undefined) return known
    }
    if (cachedMs === undefined) this.#dropIfPassedOver(read, result)
    // The age of a refreshed result includes its time in the cache.
    const isRefreshed = KEPT_READS.get(read.query.method)?.cache === 'refreshed'
    const ageMs = result.LastContact / NANOS_PER_MS + (isRefreshed ? 0 : (cachedMs ?? 0))
    if (ageMs > LEADERLESS_MS) this.#recorder.pull(read)
    const isNewest = this.#recorder.remember(read, result, sentAt - ageMs, sentAt)
    const unchanged = { reply, isStale: false }
    // A cached result that is refreshed reports how long ago it was last current. Each hop polls the next for that.
    const polls = datacenter === this.#deps.datacenter ? 1 : 2
    const isOutOfTouch =
      contact.actionFor('cached-result', datacenter) === 'report-no-leader' ||
      result.LastContact > polls * LEADERLESS_MS * NANOS_PER_MS
    const hasLeader = result.KnownLeader && !(cachedMs !== undefined && isOutOfTouch)
    if (ageMs <= LEADERLESS_MS || (isNewest && hasLeader) || (!isNewest && options.waits)) return unchanged
    this.#recorder.applyDeletions()
    const answer = this.#usable(this.#recorder.held(read), options)
    if (answer === undefined) return unchanged
    const survivors = this.#survivors(read, answer, answer.result, options)
    // A server without a leader has answered, and the agent knows no better.
    if (isNewest && cachedMs === undefined && survivors === result) return unchanged
    return this.#serve(answer, survivors)
  }

  /** A failover reports the age of its target's state, which says nothing about an answer from another place. */
  #dropIfPassedOver(read: Read, { Failovers, Datacenter, PeerName = '' }: Result): void {
    const held = Failovers ? this.#recorder.held(read) : undefined
    if (held === undefined) return
    if (held.result.Datacenter !== Datacenter || (held.result.PeerName ?? '') !== PeerName)
      this.#recorder.answers.remove(held.grant, read.query)
  }

  #fallBack<M extends Method>(read: Read, options: AnswerOptions, suspectsServers = true): Answered<M> | undefined {
    const found = this.#find(read, options)
    if (found === undefined) return undefined
    const { answer, result } = found
    this.#targets.add(answer)
    if (suspectsServers) this.#probeOf(read).doubt('read-failed', read.token)
    return this.#serve(answer, this.#survivors(read, answer, result, options))
  }

  #find(read: Read, options: AnswerOptions): Found | undefined {
    this.#recorder.applyDeletions()
    this.#recorder.pull(read)
    const exact = this.#recorder.held(read)
    const whole = exact?.result.Datacenter === undefined ? this.#wholeService(read) : undefined
    const answer = this.#usable(whole && whole.freshAt > (exact?.freshAt ?? -Infinity) ? whole : exact, options)
    if (answer === undefined) return options.isDns ? this.#target(read, options) : undefined
    const { result } = answer
    if (answer === exact) return { answer, result }
    const tags = foldTags(tagsOf(read.args)!)
    const Nodes = instancesOf(read.query.method, result)!.filter(({ Service }) => hasTags(Service, tags))
    return Nodes.length === 0 ? undefined : { answer, result: { ...result, Nodes } }
  }

  /** The record of a node that an answer names, as the target of an SRV record does. */
  #target({ query, args, token }: Read, options: AnswerOptions): Found | undefined {
    if (query.method !== 'Catalog.NodeServices' || args.PeerName) return undefined
    const grant = this.#recorder.grants.find(token)
    const found = grant && this.#targets.find(this.#recorder.answers, grant, query.datacenter, args.Node!)
    const answer = this.#usable(found?.answer, options)
    if (found === undefined || answer === undefined) return undefined
    const { Index, KnownLeader, LastContact } = answer.result
    const NodeServices = { Node: found.node, Services: null }
    return { answer, result: { Index, KnownLeader, LastContact, NodeServices } }
  }

  /** The answer about all instances, if the read selects some of them by tags alone. */
  #wholeService(read: Read): Answer | undefined {
    const { query, args } = read
    if (query.method !== 'Health.ServiceNodes' || !args.TagFilter || args.Connect || args.Ingress) return undefined
    const plain = this.#recorder.readOf(query.method, { ...args, TagFilter: false })
    if (plain?.query.variant !== '') return undefined
    this.#recorder.pull(plain)
    // Only the servers know whether a lookup with these tags fails over.
    const whole = this.#recorder.held({ ...plain, args: { ...plain.args, Failover: 0 } })
    return whole?.isContradicted ? undefined : whole
  }

  #usable(answer: Answer | undefined, { maxAgeMs }: AnswerOptions): Answer | undefined {
    const isRecent = answer !== undefined && answer.ageMs <= Math.min(maxAgeMs, this.#recorder.config.maxAgeMs)
    return isRecent && this.#recorder.grants.permits(answer.grant) ? answer : undefined
  }

  #survivors({ query, args }: Read, { freshAt }: Answer, result: Result, rule: AnswerOptions): Result {
    if (!isLocal(query, result)) return result
    const { host, observer, own } = this.#deps
    const { onlyPassing } = rule
    // First, since the agent's own instances decide whether a usable one remains.
    const corrected = own.correct(query.method, args as never, result as never, 'last-known', onlyPassing) as Result
    const rows = corrected.Nodes ?? corrected.ServiceNodes ?? []
    const before = this.#filtered.get(result)
    if (before?.rows === rows && before.onlyPassing === onlyPassing && host.now() < before.until)
      return before.survivors
    const survivors = withSurvivors(query.method, corrected, observer.since(freshAt), rule)
    if (rows.length >= LARGE_ROWS_MIN)
      this.#filtered.set(result, { rows, survivors, onlyPassing, until: host.now() + REUSE_MS })
    return survivors
  }

  #serve<M extends Method>(answer: Answer, survivors: Result): Answered<M> {
    const result = withAge(survivors, answer.ageMs, false)
    if (answer.shuffles > 0 && result.Nodes) result.Nodes = shuffle(result.Nodes.slice(), this.#deps.host.random)
    this.#served.add(1)
    return { reply: replyOf<M>(result), isStale: true }
  }

  /** One late read of each answer goes on, so that a query that is always slow is still refreshed. */
  #abandon(read: Read, signal: Cancellation): () => void {
    const answer = this.#recorder.held(read)
    if (answer === undefined || answer.isRefreshing) {
      signal.abort()
      return () => {}
    }
    answer.isRefreshing = true
    const onEnded = this.#probeOf(read).abandon(signal)
    return () => {
      answer.isRefreshing = false
      onEnded()
    }
  }

  #probeOf({ query: { datacenter } }: Read): OutageProbe {
    const probe = this.#probes.get(datacenter) ?? new OutageProbe(this.#deps, datacenter)
    this.#probes.set(datacenter, probe)
    return probe
  }
}
