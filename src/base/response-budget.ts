/**
 * Bounds the memory of a listener's responses that are not yet read. A response's size is unknown before it exists, so
 * the budget can be exceeded. Responses that have stalled are then shed: the further it is exceeded, the sooner.
 */
import {
  type Held,
  SHED_TO_SHARE,
  TICK_MS,
  type Transfer,
  TransferBudget,
  type TransferBudgetOptions,
} from './transfer-budget.ts'
import type { Millis } from './units.ts'

/** The most that one response counts, so that a response larger than the budget can pass. */
const MESSAGE_SHARE_MAX = 3 / 4
/** The grace period shrinks to this fraction as the total rises to `SHORTEST_GRACE_LOAD` times the budget. */
const GRACE_SHARE_MIN = 1 / 20
const SHORTEST_GRACE_LOAD = 4

export interface ResponseBudgetOptions extends TransferBudgetOptions {
  /** How long a response may stall while the budget is barely exceeded. */
  graceMs: Millis
}

export class ResponseBudget extends TransferBudget {
  readonly #options: ResponseBudgetOptions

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
    this.setBytes(transfer, bytes)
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
