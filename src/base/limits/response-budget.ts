/**
 * Bounds the memory of a listener's responses that are not yet read. A response's size is unknown before it exists, so
 * the budget can be exceeded. Responses that have stalled are then shed: the further it is exceeded, the sooner.
 * When it is far exceeded, the clients that hold the most must also wait before they get further responses.
 */

import type { Millis } from '../text/units.ts'
import {
  type Held,
  SHED_TO_SHARE,
  TICK_MS,
  type Transfer,
  TransferBudget,
  type TransferBudgetOptions,
} from './transfer-budget.ts'

/** The most that one response counts, so that a response larger than the budget can pass. */
const MESSAGE_SHARE_MAX = 3 / 4
/** The grace period shrinks to this fraction as the total rises to `SHORTEST_GRACE_LOAD` times the budget. */
const GRACE_SHARE_MIN = 1 / 20
const SHORTEST_GRACE_LOAD = 4

export interface ResponseBudgetOptions extends TransferBudgetOptions {
  /** How long a response may stall while the budget is barely exceeded. */
  graceMs: Millis
  onWait(client: string): void
}

interface Waiting {
  readonly client: string
  start(): void
}

export class ResponseBudget extends TransferBudget {
  readonly #options: ResponseBudgetOptions
  readonly #clientBytes = new Map<string, number>()
  /** In order of arrival. */
  readonly #waiting = new Set<Waiting>()
  #isStartScheduled = false

  constructor(options: ResponseBudgetOptions) {
    super(options)
    this.#options = options
  }

  get isExceeded(): boolean {
    return this.bytes > this.#options.limits.responseBytes
  }

  /** What a single response of this size counts. */
  counted(bytes: number): number {
    return Math.min(bytes, Math.floor(this.#options.limits.responseBytes * MESSAGE_SHARE_MAX))
  }

  /** Sets what a transfer holds; 0 releases it. */
  hold(transfer: Transfer, bytes: number): void {
    const growth = this.setBytes(transfer, bytes)
    if (growth === 0) return
    const { client } = transfer
    const clientBytes = (this.#clientBytes.get(client) ?? 0) + growth
    if (clientBytes > 0) this.#clientBytes.set(client, clientBytes)
    else this.#clientBytes.delete(client)
    this.#scheduleStart()
  }

  /**
   * Whether a new read of this client must wait: the budget is far exceeded, and the client holds at least the mean.
   */
  mustWait(client: string): boolean {
    if (this.bytes <= this.#options.limits.responseBytes * SHORTEST_GRACE_LOAD) return false
    return (this.#clientBytes.get(client) ?? 0) * this.#clientBytes.size >= this.bytes
  }

  /** Calls `start` once the client need not wait any longer. @returns the function that cancels this */
  wait(client: string, start: () => void): () => void {
    const waiting = { client, start }
    this.#waiting.add(waiting)
    this.#options.onWait(client)
    return () => void this.#waiting.delete(waiting)
  }

  /** One read starts at a time, so that its response is counted before the next. */
  #scheduleStart(): void {
    if (this.#waiting.size === 0 || this.#isStartScheduled) return
    this.#isStartScheduled = true
    this.#options.after(0, () => {
      this.#isStartScheduled = false
      for (const next of this.#waiting) {
        if (this.mustWait(next.client)) continue
        this.#waiting.delete(next)
        this.#scheduleStart()
        return next.start()
      }
    })
  }

  protected onTick(): void {
    if (!this.isExceeded) return
    const { limits, graceMs } = this.#options
    const load = limits.isMemoryFull ? SHORTEST_GRACE_LOAD : this.bytes / limits.responseBytes
    const graceShare = Math.max(GRACE_SHARE_MIN, (SHORTEST_GRACE_LOAD - load) / (SHORTEST_GRACE_LOAD - 1))
    const graceTicks = (graceMs / TICK_MS) * graceShare
    // A transfer that has kept moving for long may pause for longer.
    const overdue = ({ since, progressAt }: Held) => this.ticks - progressAt - graceTicks - 2 * (progressAt - since)
    this.shedDownTo(limits.responseBytes * SHED_TO_SHARE, this.held.values(), overdue)
  }
}
