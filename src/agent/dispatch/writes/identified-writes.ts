/**
 * Gives each write that this agent accepts an identity, with which it may be sent again after an unknown outcome
 * (docs/internals/exactly-once.md). Only this agent does that. The servers on the way pass the identity on, and report
 * an unknown outcome instead of retrying it, so the sender knows of every copy that may exist.
 */

import { messageOf } from '../../../base/message-of.ts'
import { uuid } from '../../../base/random.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Failure } from '../../../core/retry/rule.ts'
import { type OpenWrite, WriteSender } from '../../../core/retry/sender.ts'
import type { Host } from '../../../host/host.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import type { ToDatacenter } from '../../../model/query.ts'
import type { CallContext, Method } from '../../../model/rpc.ts'
import { type IdRefusal, idRefusalOf, type WriteId } from '../../../model/write-id.ts'
import type { SupportedFeatures } from '../supported-features.ts'

/** Gives the agent's sender, after replacing it if it is the one that was fenced off. */
type SenderSource = (fencedOff?: WriteSender) => WriteSender

export class IdentifiedWrites {
  /** Gives what a new write must wait for before it is sent (earlier-senders.ts). The promise never rejects. */
  beforeWrite: (() => Promise<unknown> | undefined) | undefined
  readonly #host: Pick<Host, 'random'>
  readonly #features: Pick<SupportedFeatures, 'lacking'>
  #sender: WriteSender | undefined
  #senderId: string | undefined
  #onSender: ((id: string) => void) | undefined

  constructor(host: Pick<Host, 'random'>, features: Pick<SupportedFeatures, 'lacking'>) {
    this.#host = host
    this.#features = features
  }

  /** Whether the call is a write that has no identity yet, and whose servers are all known to understand one. */
  accepts(method: Method, args: unknown, context: CallContext): boolean {
    if (traitsOf(method).retry !== 'identified' || context.writeId !== undefined) return false
    return this.#features.lacking('exactly-once', (args as ToDatacenter).Datacenter) === undefined
  }

  begin(): IdentifiedWrite {
    return new IdentifiedWrite(this.#senderOtherThan)
  }

  /** Whether no write of this process can still be on its way. */
  get isSettled(): boolean {
    return this.#sender?.isSettled ?? true
  }

  /** Reports the ID of the present sender, if there is one, and of each later one. */
  watchSender(listener: (id: string) => void): void {
    this.#onSender = listener
    if (this.#senderId !== undefined) listener(this.#senderId)
  }

  readonly #senderOtherThan: SenderSource = (fencedOff) => {
    if (this.#sender === undefined || this.#sender === fencedOff) {
      this.#senderId = uuid(this.#host.random)
      this.#sender = new WriteSender(this.#senderId)
      this.#onSender?.(this.#senderId)
    }
    return this.#sender
  }
}

/** One write, across its attempts. */
export class IdentifiedWrite {
  /** The error of the first copy whose outcome is unknown. Until the leader has answered, no other may replace it. */
  doubt: unknown
  readonly #senderOtherThan: SenderSource
  #sender: WriteSender
  #open: OpenWrite
  /** That of the latest attempt. */
  #id: WriteId | undefined
  #isUnderstood = true

  constructor(senderOtherThan: SenderSource) {
    this.#senderOtherThan = senderOtherThan
    this.#sender = senderOtherThan()
    this.#open = this.#sender.begin()
  }

  /** @returns undefined once a server has turned out to lack the feature */
  nextId(): WriteId | undefined {
    this.#id = this.#isUnderstood ? this.#sender.idOf(this.#open) : undefined
    return this.#id
  }

  /** An attempt with an identity has failed. @returns the failure as the retry rule must see it */
  onFailure(failure: Failure, error: unknown, sentAt: Instant, now: Instant): Failure {
    switch (failure) {
      case 'unknown-outcome':
        this.doubt ??= error
        this.#sender.onUnknownOutcome(this.#open, this.#id!, sentAt)
        return failure
      case 'unknown-method':
        // Without its identity, a write may be sent only if no copy of it can have run.
        this.#isUnderstood = false
        return this.doubt === undefined ? 'outdated-id' : 'unrecognizable'
      case 'outdated-id':
        return this.#onRefused(idRefusalOf(messageOf(error))!, now) ? failure : 'unrecognizable'
      default:
        return failure
    }
  }

  /** The caller has left while a copy was on its way. */
  onCanceled(error: unknown): void {
    this.doubt ??= error
    this.#sender.onCanceled(this.#open)
  }

  end(): void {
    this.#sender.end(this.#open)
  }

  /** @returns whether the write can be sent again */
  #onRefused(refusal: IdRefusal, now: Instant): boolean {
    if (!this.#sender.wasFencedOff(this.#open, this.#id!, refusal))
      return this.#sender.onRefused(this.#open, refusal, now)
    // An agent with a copy of this data directory has taken this process for its predecessor (earlier-senders.ts).
    this.end()
    this.#sender = this.#senderOtherThan(this.#sender)
    this.#open = this.#sender.begin()
    // Under the new sender, the leader would not recognize an earlier copy.
    return this.doubt === undefined
  }
}
