/**
 * What the budgets for requests (request-budget.ts) and responses (response-budget.ts) share: the bytes and the
 * progress of each transfer, and the order of shedding. It begins with the client that holds the most, and spares
 * clients within an equal share, so that one client cannot lock others out.
 */
import type { Millis } from '../text/units.ts'

export interface TransferLimits {
  requestBytes: number
  responseBytes: number
  /** The leader would refuse writes, so stalled responses get the shortest grace period. */
  isMemoryFull?: boolean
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
export const TICK_MS: Millis = 100
/** Shedding goes on until this part of the budget is used, so that it does not run for every read. */
export const SHED_TO_SHARE = 7 / 8
/** To count as progress, a transfer must move this much, and this fraction of what it holds. */
const PROGRESS_BYTES_MIN = 16 << 10
const PROGRESS_SHARE_MIN = 1 / 64

export interface Transfer {
  /** The peer's IP address. */
  readonly client: string
  /** The bytes received or sent so far. */
  movedBytes(): number
  /** Aborts the transfer, and releases its bytes. @returns false if it cannot be aborted now */
  shed(): boolean
}

export interface TransferBudgetOptions {
  /** Read at each use, since a reload can change them. */
  limits: TransferLimits
  /** Starts a timer. @returns the function that cancels it */
  after(ms: Millis, run: () => void): () => void
  onShed(client: string): void
}

export interface Held {
  readonly transfer: Transfer
  bytes: number
  /** The ticks of its start and of its last progress, and `movedBytes` then. */
  readonly since: number
  progressAt: number
  movedBytes: number
}

export abstract class TransferBudget {
  /** Oldest first. */
  protected readonly held = new Map<Transfer, Held>()
  protected ticks = 0
  readonly #options: TransferBudgetOptions
  #bytes = 0
  #cancelTick: (() => void) | undefined

  constructor(options: TransferBudgetOptions) {
    this.#options = options
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Called periodically while anything is held. */
  protected abstract onTick(): void

  /** @returns by how much the transfer has grown */
  protected setBytes(transfer: Transfer, bytes: number): number {
    const held = this.held.get(transfer)
    const growth = bytes - (held?.bytes ?? 0)
    if (growth === 0) return 0
    this.#bytes += growth
    const { ticks } = this
    if (bytes === 0) this.held.delete(transfer)
    else if (held !== undefined) held.bytes = bytes
    else
      this.held.set(transfer, { transfer, bytes, since: ticks, progressAt: ticks, movedBytes: transfer.movedBytes() })
    this.#updateTimer()
    return growth
  }

  /**
   * Sheds some of `candidates`, until they hold at most `targetBytes`.
   * @param rank a client's transfers are shed in descending order of it; those with a negative one are kept
   */
  protected shedDownTo(targetBytes: number, candidates: Iterable<Held>, rank: (held: Held) => number): void {
    const clients = byClient(candidates)
    const fairBytes = fairShare(clients, targetBytes)
    let bytes = totalBytes(clients)
    for (const client of clients) {
      if (client.bytes <= fairBytes) break
      for (const held of client.transfers.sort((a, b) => rank(b) - rank(a))) {
        if (client.bytes <= fairBytes || bytes <= targetBytes || rank(held) < 0) break
        if (!this.shed(held)) continue
        client.bytes -= held.bytes
        bytes -= held.bytes
      }
    }
  }

  /** @returns whether the transfer is gone */
  protected shed(held: Held): boolean {
    const { transfer } = held
    if (this.held.get(transfer) !== held) return true
    if (!transfer.shed()) return false
    this.#options.onShed(transfer.client)
    return true
  }

  #updateTimer(): void {
    if (this.held.size > 0) this.#cancelTick ??= this.#options.after(TICK_MS, () => this.#tick())
    else {
      this.#cancelTick?.()
      this.#cancelTick = undefined
    }
  }

  #tick(): void {
    this.#cancelTick = undefined
    this.ticks += 1
    for (const held of this.held.values()) {
      const movedBytes = held.transfer.movedBytes()
      if (movedBytes - held.movedBytes < Math.max(PROGRESS_BYTES_MIN, held.bytes * PROGRESS_SHARE_MIN)) continue
      held.movedBytes = movedBytes
      held.progressAt = this.ticks
    }
    this.onTick()
    this.#updateTimer()
  }
}

interface Client {
  bytes: number
  /** In the order in which they were given. */
  transfers: Held[]
}

/** Largest first. */
export function byClient(transfers: Iterable<Held>): Client[] {
  const clients = new Map<string, Client>()
  for (const held of transfers) {
    const client = clients.get(held.transfer.client) ?? { bytes: 0, transfers: [] }
    clients.set(held.transfer.client, client)
    client.bytes += held.bytes
    client.transfers.push(held)
  }
  return [...clients.values()].sort((a, b) => b.bytes - a.bytes)
}

export function totalBytes(holders: readonly { bytes: number }[]): number {
  return holders.reduce((sum, { bytes }) => sum + bytes, 0)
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
