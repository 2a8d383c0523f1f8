/**
 * Bounds the memory of a listener's requests that are still arriving, or of its responses that are not yet read. Over
 * the budget, transfers are shed: those of the client that holds the most, and of those the most stalled first. So one
 * client cannot lock others out, and a client that keeps reading outlasts those that do not.
 */
import type { Millis } from './units.ts'

export interface TransferLimits {
  requestBytes: number
  responseBytes: number
}

const LIMITS_MAX: TransferLimits = { requestBytes: 128 << 20, responseBytes: 256 << 20 }

/** The budgets of each listener of this thread. The agent sets them from its memory limit. */
export const TRANSFER_LIMITS: TransferLimits = { ...LIMITS_MAX }

export function transferLimitsOf(memoryLimitBytes: number): TransferLimits {
  return {
    requestBytes: Math.min(LIMITS_MAX.requestBytes, Math.floor(memoryLimitBytes / 4)),
    responseBytes: Math.min(LIMITS_MAX.responseBytes, Math.floor(memoryLimitBytes / 8)),
  }
}

/** A request up to this size is not counted. The limits on connections and streams bound these. */
export const UNCOUNTED_BYTES_MAX = 4 << 10

/** Time is counted in ticks, so that a pause of this process does not make its clients look stalled. */
const TICK_MS: Millis = 100
/** To count as progress, a transfer must move this much, and this fraction of what it holds. */
const PROGRESS_BYTES_MIN = 16 << 10
const PROGRESS_SHARE_MIN = 1 / 64
/** The most that one message counts, so that a message larger than the budget can pass. */
const MESSAGE_SHARE_MAX = 3 / 4
/** Shedding goes on until this part of the budget is used, so that it does not run for every read. */
const SHED_TO_SHARE = 7 / 8
/** The grace period shrinks as the budget is exceeded, down to this fraction. */
const GRACE_SHARE_MIN = 1 / 4

export interface Transfer {
  /** The peer's IP address. */
  readonly client: string
  /** The bytes received or sent so far. */
  movedBytes(): number
  /** Aborts the transfer, and releases its bytes. @returns false if it cannot be aborted now */
  shed(): boolean
}

export interface TransferBudgetOptions {
  bytesMax(): number
  /** How long a transfer may stall before it can be shed. With 0, the budget is enforced as soon as it is exceeded. */
  graceMs: Millis
  /** Starts a timer. @returns the function that cancels it */
  after(ms: Millis, run: () => void): () => void
  onShed(client: string): void
}

interface Held {
  bytes: number
  /** The ticks of its start and of its last progress, and `movedBytes` then. */
  readonly since: number
  progressAt: number
  movedBytes: number
}

export class TransferBudget {
  readonly #options: TransferBudgetOptions
  /** Oldest first. */
  readonly #held = new Map<Transfer, Held>()
  #bytes = 0
  #ticks = 0
  #cancelTick: (() => void) | undefined
  /** What remained after the last shedding of this tick. It is not tried again until the total has grown. */
  #unsheddableBytes = 0

  constructor(options: TransferBudgetOptions) {
    this.#options = options
  }

  get bytes(): number {
    return this.#bytes
  }

  get isExceeded(): boolean {
    return this.#bytes > this.#options.bytesMax()
  }

  /** What a single request or response of this size counts. */
  counted(bytes: number): number {
    return Math.min(bytes, Math.floor(this.#options.bytesMax() * MESSAGE_SHARE_MAX))
  }

  /** Sets what a transfer holds; 0 releases it. This can shed any transfer, also the given one. */
  hold(transfer: Transfer, bytes: number): void {
    const held = this.#held.get(transfer)
    const growth = bytes - (held?.bytes ?? 0)
    if (growth === 0) return
    this.#bytes += growth
    if (bytes === 0) this.#held.delete(transfer)
    else if (held !== undefined) held.bytes = bytes
    else
      this.#held.set(transfer, {
        bytes,
        since: this.#ticks,
        progressAt: this.#ticks,
        movedBytes: transfer.movedBytes(),
      })
    this.#updateTimer()
    if (growth > 0 && this.#options.graceMs === 0 && this.#bytes * SHED_TO_SHARE > this.#unsheddableBytes) this.#shed()
  }

  #updateTimer(): void {
    if (this.#held.size > 0) this.#cancelTick ??= this.#options.after(TICK_MS, () => this.#tick())
    else {
      this.#cancelTick?.()
      this.#cancelTick = undefined
    }
  }

  #tick(): void {
    this.#cancelTick = undefined
    this.#ticks += 1
    for (const [transfer, held] of this.#held) {
      const movedBytes = transfer.movedBytes()
      if (movedBytes - held.movedBytes < Math.max(PROGRESS_BYTES_MIN, held.bytes * PROGRESS_SHARE_MIN)) continue
      held.movedBytes = movedBytes
      held.progressAt = this.#ticks
    }
    this.#unsheddableBytes = 0
    this.#shed()
    this.#updateTimer()
  }

  #shed(): void {
    if (!this.isExceeded) return
    const bytesMax = this.#options.bytesMax()
    const graceTicks = (this.#options.graceMs / TICK_MS) * Math.max(GRACE_SHARE_MIN, bytesMax / this.#bytes)
    // A transfer that has kept moving for long may pause for longer.
    const overdue = ({ since, progressAt }: Held) => this.#ticks - progressAt - graceTicks - 2 * (progressAt - since)
    const clients = this.#byClient()
    const target = bytesMax * SHED_TO_SHARE
    const fairBytes = fairShare(clients, target)
    for (const client of clients) {
      if (client.bytes <= fairBytes) break
      for (const [transfer, held] of client.transfers.sort(([, a], [, b]) => overdue(b) - overdue(a))) {
        if (client.bytes <= fairBytes || this.#bytes <= target || (graceTicks > 0 && overdue(held) < 0)) break
        const before = this.#bytes
        if (this.#held.has(transfer) && transfer.shed()) this.#options.onShed(transfer.client)
        client.bytes -= before - this.#bytes
      }
    }
    this.#unsheddableBytes = this.isExceeded ? this.#bytes : 0
  }

  /** Largest first. */
  #byClient(): Client[] {
    const clients = new Map<string, Client>()
    for (const entry of this.#held) {
      const client = clients.get(entry[0].client) ?? { bytes: 0, transfers: [] }
      clients.set(entry[0].client, client)
      client.bytes += entry[1].bytes
      client.transfers.push(entry)
    }
    return [...clients.values()].sort((a, b) => b.bytes - a.bytes)
  }
}

interface Client {
  bytes: number
  transfers: [Transfer, Held][]
}

/** The max-min fair share: what each client may keep, if those that hold less leave the rest to the others. */
function fairShare(largestFirst: readonly Client[], bytesMax: number): number {
  let rest = bytesMax
  for (let count = largestFirst.length; count > 1; count--) {
    const { bytes } = largestFirst[count - 1]!
    if (bytes > rest / count) return rest / count
    rest -= bytes
  }
  return rest
}
