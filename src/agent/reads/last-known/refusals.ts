/**
 * Tells the deletion of a token from the `ACL not found` of servers that never had it, such as the empty cluster of a
 * recovery. Each token is tied to the data ID under which it was last accepted. A server is asked for its ID, because
 * gossip still shows the old one for a while after it has returned with an empty disk.
 */
import type { Log } from '../../../base/logging/log.ts'
import type { Millis } from '../../../base/text/units.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import { settledWithin } from '../../../host/sleep.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import { parseId } from '../../../model/cluster/identity.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Args, Caller, Method, Reply } from '../../../model/rpc.ts'
import { type Watch, type WatchHost, watchQuery } from '../../dispatch/live/watch.ts'

const CALL_MS_MAX: Millis = 2_000

export interface TiedToken {
  secret?: string
  /** "" if the servers that accepted it had none. Every refusal is then a revocation. */
  dataId: string
  /** Set while the servers have other data, which lacks the token. */
  isForeign?: boolean
  /** Set while a refusal is being judged. The token's answers are not served meanwhile. */
  judgement?: Promise<boolean> | undefined
}

export interface RefusalsDeps {
  host: WatchHost
  datacenter: string
  direct: Pick<Caller, 'call'>
  /** False without ACLs, and beside a server of Consul. */
  serversReportDataId(): boolean
  log: Log
}

interface Tokens<T> {
  all(): Iterable<T>
  revoke(token: T): void
  onRetied(): void
}

export const isUnknownToken = (error: unknown) => error instanceof ConsulError && error.code === 'acl-not-found'

export class Refusals<T extends TiedToken> {
  /** As the servers last reported it. */
  dataId = ''
  readonly #deps: RefusalsDeps
  readonly #tokens: Tokens<T>
  #review: Watch | undefined
  #isStopped = false
  #loggedId: string | undefined

  constructor(deps: RefusalsDeps, tokens: Tokens<T>) {
    this.#deps = deps
    this.#tokens = tokens
  }

  /** Call after `ACL not found`. @returns whether it came from other data; false if no server can confirm that */
  isForeign(token: T): boolean | Promise<boolean> {
    if (token.dataId === '' || !this.#deps.serversReportDataId()) return false
    if (token.isForeign) return true
    token.judgement ??= this.#fetchDataId()
      .then(
        (dataId) => this.#markIfForeign(token, dataId),
        () => false,
      )
      .finally(() => {
        token.judgement = undefined
      })
    return token.judgement
  }

  /** Call when a token seems to have been accepted, which a cache may have done too. */
  onAccepted(token: T): void {
    if (this.#review === undefined && (token.isForeign || token.dataId !== this.dataId)) this.review()
  }

  /** Call when the servers' data may have been replaced. It is retried until it succeeds. */
  review(): void {
    this.#review?.stop()
    this.#review = undefined
    if (this.#isStopped || !this.#deps.serversReportDataId()) return
    const review: Watch = watchQuery(this.#deps.host, POLICIES.token, {
      read: (_, signal) => this.#retie(signal).then(() => ({})),
      onReply: () => {
        review.stop()
        this.#review = undefined
      },
      onError() {},
    })
    this.#review = review
  }

  stop(): void {
    this.#isStopped = true
    this.#review?.stop()
  }

  /** Ties the tokens that the servers accept to their data, so that a later deletion there counts. */
  async #retie(signal: { readonly aborted: boolean }): Promise<void> {
    const dataId = await this.#fetchDataId()
    if (signal.aborted) return
    this.dataId = dataId
    for (const token of this.#tokens.all()) {
      if (token.secret === undefined || (token.dataId === dataId && !token.isForeign)) continue
      const isAccepted = await this.#accepts(token.secret)
      if (signal.aborted) return
      if (isAccepted) {
        Object.assign(token, { dataId, isForeign: false })
        this.#tokens.onRetied()
      } else if (!this.#markIfForeign(token, dataId)) this.#tokens.revoke(token)
    }
  }

  #markIfForeign(token: T, dataId: string): boolean {
    token.isForeign = token.dataId !== '' && token.dataId !== dataId
    if (token.isForeign && this.#loggedId !== dataId) {
      this.#loggedId = dataId
      const message =
        'the servers have other data, which lacks a token: giving its last known answers; restore a backup'
      this.#deps.log.warn(message, { data_id: dataId, expected: token.dataId })
    }
    return token.isForeign
  }

  async #fetchDataId(): Promise<string> {
    return parseId((await this.#call('ACL.WatchChanges', { Datacenter: this.#deps.datacenter, After: 0 })).DataID)
  }

  #accepts(Token: string): Promise<boolean> {
    const args = { Datacenter: this.#deps.datacenter, Node: 'token-probe', Token, AllowStale: true }
    return this.#call('Health.NodeChecks', args).then(
      () => true,
      (error: unknown) => (isUnknownToken(error) ? false : Promise.reject(error)),
    )
  }

  async #call<M extends Method>(method: M, args: Args<M>): Promise<Reply<M>> {
    const signal = new Cancellation()
    const reply = this.#deps.direct.call(method, args, { signal })
    if (await settledWithin(this.#deps.host, CALL_MS_MAX, reply)) return reply
    signal.abort()
    throw new ConsulError('no-servers')
  }
}
