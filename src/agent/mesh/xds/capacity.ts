/**
 * Spreads the streams of catalog proxies over the servers, with Consul's formulas. A server takes its share of the
 * catalog's proxies plus a margin, refuses further streams, and gradually ends those in excess.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instrument } from '../../../base/metrics/metrics.ts'
import type { Index, Instant } from '../../../base/text/units.ts'
import type { Cancel, Host } from '../../../host/host.ts'

const MARGIN_PERCENT = 10
const DRAIN_INTERVAL_MS = 1_000
/** A count scans the catalog's services. */
const COUNT_INTERVAL_MS = 5_000

export interface ClusterSize {
  /** Counts the sidecars and gateways in the catalog, as of an index. */
  proxies(): Promise<{ count: number; index: Index }>
  /** The number of live servers with a public gRPC port. */
  servers(): number
}

export function streamsMax(proxies: number, servers: number): number {
  return Math.ceil((proxies * (100 + MARGIN_PERCENT)) / (100 * servers))
}

/** One per second up to 767 proxies, rising to ten at 2,816. */
export function drainsPerSecond(proxies: number): number {
  return Math.min(Math.max(Math.floor(proxies / 256) - 1, 1), 10)
}

export interface LimitedStream {
  /** The index at which the proxy was registered. */
  readonly createIndex: Index
  /** Ends the stream. */
  drain(): void
}

/**
 * The count of proxies lags behind the catalog, so the limit applies only to the proxies that it includes. Nothing is
 * counted while there are no streams.
 */
export class StreamLimiter {
  readonly #host: Pick<Host, 'now' | 'wake' | 'random'>
  readonly #size: ClusterSize
  readonly #log: Log
  readonly #drained: Instrument
  readonly #counted = new Set<LimitedStream>()
  readonly #uncounted = new Set<LimitedStream>()
  #proxies: { count: number; index: Index } | undefined
  #servers = 1
  #countAt: Instant = Number.NEGATIVE_INFINITY
  #cancelTimer: Cancel | undefined

  constructor(host: Pick<Host, 'now' | 'wake' | 'random' | 'metrics'>, size: ClusterSize, log: Log) {
    this.#host = host
    this.#size = size
    this.#log = log
    this.#drained = host.metrics.counter('xds.server.streamDrained')
    host.metrics.gauge('xds.server.idealStreamsMax', () =>
      this.#proxies === undefined ? Number.NaN : streamsMax(this.#proxies.count, this.#servers),
    )
  }

  /** @returns false if this server has its share */
  admit(stream: LimitedStream): boolean {
    if (this.#proxies === undefined || stream.createIndex > this.#proxies.index) this.#uncounted.add(stream)
    else if (this.#counted.size < this.#limit()) this.#counted.add(stream)
    else return false
    if (this.#cancelTimer === undefined) this.#tick()
    return true
  }

  release(stream: LimitedStream): void {
    this.#counted.delete(stream)
    this.#uncounted.delete(stream)
    if (this.#counted.size + this.#uncounted.size > 0) return
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    this.#proxies = undefined
    this.#countAt = Number.NEGATIVE_INFINITY
  }

  /** A single server refuses no stream, since proxies have no other server. */
  #limit(): number {
    const count = this.#proxies?.count ?? 0
    return count === 0 || this.#servers === 1 ? Number.POSITIVE_INFINITY : streamsMax(count, this.#servers)
  }

  #tick(): void {
    const now = this.#host.now()
    this.#cancelTimer = this.#host.wake(now + DRAIN_INTERVAL_MS, () => this.#tick())
    this.#servers = Math.max(1, this.#size.servers())
    if (now >= this.#countAt) {
      this.#countAt = now + COUNT_INTERVAL_MS
      void this.#count()
    }
    const excess = Math.min(this.#counted.size - this.#limit(), drainsPerSecond(this.#proxies?.count ?? 0))
    for (let i = 0; i < excess; i++) {
      const stream = [...this.#counted][this.#host.random.int(this.#counted.size)]!
      this.release(stream)
      this.#drained.add(1)
      stream.drain()
    }
  }

  async #count(): Promise<void> {
    try {
      const proxies = await this.#size.proxies()
      if (this.#cancelTimer === undefined) return
      this.#proxies = proxies
      for (const stream of this.#uncounted) {
        if (stream.createIndex <= proxies.index && this.#uncounted.delete(stream)) this.#counted.add(stream)
      }
    } catch (error) {
      this.#log.debug('failed to count proxies', { error: messageOf(error) })
    }
  }
}
