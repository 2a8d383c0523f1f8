/**
 * Metrics of worker threads. A worker records locally and sends what is new to the main thread, which merges it into
 * the registry. Naming, filtering, intervals and sinks all stay with the registry.
 */
import { type Aggregate, accumulate, emptyAggregate } from './aggregate.ts'
import {
  detachedLabels,
  type Instrument,
  type Labels,
  type MetricKind,
  type Metrics,
  NO_INSTRUMENT,
  type Registry,
  type SeriesId,
  seriesKey,
} from './metrics.ts'
import { hasRoomFor, SERIES_CHARS_MAX } from './series-table.ts'

/** What a worker has recorded since the previous delta. Structured-cloneable. */
export interface MetricsDelta {
  /** The counters and samples that are new or have new values. Counters have no `values`. */
  recorded: { id: SeriesId; aggregate: Aggregate; values: Float64Array }[]
  /** The 'thread' gauges that have changed. */
  gauges: { id: SeriesId; value: number }[]
}

export interface WorkerMetrics extends Metrics {
  /**
   * Returns what was recorded since the previous call. Call it about ten times a second, and before the thread ends.
   * Every delta must be merged, in order.
   */
  take(): MetricsDelta
}

/** The main thread's end of one worker's metrics. */
export interface MetricsMerger {
  add(delta: MetricsDelta): void
  /** Removes the worker's share of the gauges. Its counters and samples remain. */
  close(): void
}

/**
 * Maximum number of a sample's values in one delta. Newer values overwrite the oldest, which only the sinks that
 * forward single values miss: the aggregate covers all.
 */
export const DELTA_VALUES_MAX = 16_384

/** A statsd sink takes about a millisecond for this many values. */
export const PART_VALUES_MAX = 1024

/** A worker forgets the names of its series after this many deltas, which is about a minute. */
export const DELTAS_REMEMBERED = 600

const NO_VALUES = new Float64Array(0)

class Recorder implements Instrument {
  readonly #id: SeriesId
  readonly #changed: Set<Recorder>
  #aggregate = emptyAggregate()
  #values: number[] = []

  constructor(id: SeriesId, changed: Set<Recorder>) {
    this.#id = id
    this.#changed = changed
    changed.add(this)
  }

  add(value: number): void {
    const { count } = this.#aggregate
    if (count === 0) this.#changed.add(this)
    if (this.#id.kind === 'sample') this.#values[count % DELTA_VALUES_MAX] = value
    accumulate(this.#aggregate, value)
  }

  take(): MetricsDelta['recorded'][number] {
    const values = this.#values.length === 0 ? NO_VALUES : new Float64Array(this.#values)
    const taken = { id: this.#id, aggregate: this.#aggregate, values }
    this.#aggregate = emptyAggregate()
    this.#values = []
    return taken
  }
}

export function workerMetrics(): WorkerMetrics {
  const recorders = new Map<string, Recorder>()
  const changed = new Set<Recorder>()
  const gauges = new Map<string, { id: SeriesId; read(): number; sent?: number }>()
  const caches: Map<string, unknown>[] = []
  let keyChars = 0
  let deltas = 0

  /** Loses nothing: a recorder holds no totals, and keeps working for its holder. */
  function forgetNames(): void {
    for (const cache of [recorders, ...caches]) cache.clear()
    keyChars = 0
    deltas = 0
  }

  function recorder(kind: MetricKind, name: string, labels: Labels = {}): Instrument {
    const key = seriesKey(kind, name, labels)
    const existing = recorders.get(key)
    if (existing !== undefined) return existing
    // The second bound holds while the main thread takes no deltas.
    if (key.length > SERIES_CHARS_MAX || !hasRoomFor(key, changed.size, 0)) return NO_INSTRUMENT
    if (!hasRoomFor(key, recorders.size, keyChars)) forgetNames()
    keyChars += key.length
    const created = new Recorder({ kind, name, labels: detachedLabels(labels) }, changed)
    recorders.set(key, created)
    return created
  }

  return {
    counter: (name, labels) => recorder('counter', name, labels),
    sample: (name, labels) => recorder('sample', name, labels),
    gauge(name, read, labels = {}, scope = 'process') {
      if (scope === 'thread')
        gauges.set(seriesKey('gauge', name, labels), { id: { kind: 'gauge', name, labels }, read })
    },
    instrumentCache<T>() {
      const cache = new Map<string, T>()
      caches.push(cache)
      return cache
    },
    take() {
      if (++deltas >= DELTAS_REMEMBERED) forgetNames()
      const delta: MetricsDelta = { recorded: Array.from(changed, (each) => each.take()), gauges: [] }
      changed.clear()
      for (const gauge of gauges.values()) {
        const value = gauge.read()
        if (!Object.is(value, gauge.sent)) delta.gauges.push({ id: gauge.id, value })
        gauge.sent = value
      }
      return delta
    },
  }
}

/** Splits a delta into parts that are each quick to merge, also with sinks that forward every value. */
export function* splitDelta({ recorded, gauges }: MetricsDelta): Generator<MetricsDelta> {
  for (const { id, aggregate, values } of recorded) {
    // The aggregate goes with the latest values, which the registry keeps for quantiles.
    const latest = Math.max(0, values.length - PART_VALUES_MAX)
    for (let at = 0; at < latest; at += PART_VALUES_MAX) {
      const earlier = values.slice(at, Math.min(latest, at + PART_VALUES_MAX))
      yield { recorded: [{ id, aggregate: emptyAggregate(), values: earlier }], gauges: [] }
    }
    yield { recorded: [{ id, aggregate, values: values.slice(latest) }], gauges: [] }
  }
  if (gauges.length > 0) yield { recorded: [], gauges }
}

export function mergeMetrics(registry: Registry): MetricsMerger {
  const shared = new Map<string, SeriesId>()
  let isClosed = false
  const merger: MetricsMerger = {
    add({ recorded, gauges }) {
      for (const { id, aggregate, values } of recorded) registry.merge(id, aggregate, values)
      // A delta may still be in transit when its worker exits.
      if (isClosed) return
      for (const { id, value } of gauges) {
        shared.set(seriesKey(id.kind, id.name, id.labels), id)
        registry.share(id, merger, value)
      }
    },
    close() {
      isClosed = true
      for (const id of shared.values()) registry.share(id, merger, Number.NaN)
    },
  }
  return merger
}
