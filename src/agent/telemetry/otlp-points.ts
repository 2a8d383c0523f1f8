/**
 * Turns the registry's series into OpenTelemetry data points. The SDK's own instruments are not used, because they
 * never forget a name or a set of labels, and put those beyond 2,000 into one overflow series. Source:
 * opentelemetry.io/docs/specs/otel/metrics/data-model.
 */
import type { HrTime } from '@opentelemetry/api'
import type * as Sdk from '@opentelemetry/sdk-metrics'
import { type Aggregate, accumulate, emptyAggregate } from '../../base/metrics/aggregate.ts'
import type { MetricKind, Registry, Series } from '../../base/metrics/metrics.ts'
import type { WallMs } from '../../base/text/units.ts'

/** The SDK's default upper bounds of a histogram's buckets. */
const BOUNDARIES = [0, 5, 10, 25, 50, 75, 100, 250, 500, 750, 1000, 2500, 5000, 7500, 10_000]
/** `ValueType.DOUBLE` of @opentelemetry/api. */
const DOUBLE = 1

/** What a counter or sample has recorded since `start`. */
interface Recorded {
  start: WallMs
  aggregate: Aggregate
  counts: number[]
}

export interface PointsDeps {
  sdk: Pick<typeof Sdk, 'AggregationTemporality' | 'DataPointType' | 'InstrumentType'>
  registry: Pick<Registry, 'tap' | 'series'>
  /** The exporter's choice, which OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE sets. */
  temporalityOf(type: Sdk.InstrumentType): Sdk.AggregationTemporality
}

/** @returns a function that collects the metrics of one export */
export function otlpPoints({ sdk, registry, temporalityOf }: PointsDeps): () => Sdk.MetricData[] {
  const { AggregationTemporality, DataPointType, InstrumentType } = sdk
  const temporalities: Record<MetricKind, Sdk.AggregationTemporality> = {
    counter: temporalityOf(InstrumentType.COUNTER),
    sample: temporalityOf(InstrumentType.HISTOGRAM),
    gauge: temporalityOf(InstrumentType.OBSERVABLE_GAUGE),
  }
  const bySeries = new WeakMap<Series, Recorded>()
  const startedAt = Date.now()
  let collectedAt = startedAt

  registry.tap((series, value) => {
    let recorded = bySeries.get(series)
    if (recorded === undefined) {
      const counts = series.kind === 'sample' ? new Array<number>(BOUNDARIES.length + 1).fill(0) : []
      recorded = { start: collectedAt, aggregate: emptyAggregate(), counts }
      bySeries.set(series, recorded)
    }
    accumulate(recorded.aggregate, value)
    if (series.kind !== 'sample') return
    let bucket = 0
    while (bucket < BOUNDARIES.length && value > BOUNDARIES[bucket]!) bucket += 1
    recorded.counts[bucket]! += 1
  })

  function pointsOf<T>(group: readonly Series[], valueFrom: (recorded: Recorded) => T): Sdk.DataPoint<T>[] {
    return group.flatMap((series) => {
      const recorded = bySeries.get(series)
      if (recorded === undefined) return []
      if (temporalities[series.kind] === AggregationTemporality.DELTA) bySeries.delete(series)
      return point(series, recorded.start, valueFrom(recorded))
    })
  }

  function point<T>({ labels }: Series, start: WallMs, value: T): Sdk.DataPoint<T> {
    return { startTime: hrTime(start), endTime: hrTime(collectedAt), attributes: labels, value }
  }

  /** @param group the series of one kind and name */
  function metricOf(group: readonly Series[]): Sdk.MetricData {
    const { kind, nameWithoutHost: name } = group[0]!
    const descriptor = { name, description: '', unit: '', valueType: DOUBLE }
    const common = { descriptor, aggregationTemporality: temporalities[kind] }
    switch (kind) {
      case 'counter': {
        const dataPoints = pointsOf(group, ({ aggregate }) => aggregate.sum)
        return { ...common, dataPointType: DataPointType.SUM, isMonotonic: true, dataPoints }
      }
      case 'sample':
        return { ...common, dataPointType: DataPointType.HISTOGRAM, dataPoints: pointsOf(group, histogramOf) }
      case 'gauge': {
        const points = group.map((series) => point(series, startedAt, series.read()))
        const dataPoints = points.filter(({ value }) => !Number.isNaN(value))
        return { ...common, dataPointType: DataPointType.GAUGE, dataPoints }
      }
    }
  }

  return () => {
    collectedAt = Date.now()
    const groups = new Map<string, Series[]>()
    for (const series of registry.series()) {
      const key = `${series.kind} ${series.nameWithoutHost}`
      const group = groups.get(key)
      if (group === undefined) groups.set(key, [series])
      else group.push(series)
    }
    return Array.from(groups.values(), metricOf).filter(({ dataPoints }) => dataPoints.length > 0)
  }
}

function histogramOf({ aggregate: { count, sum, min, max }, counts }: Recorded): Sdk.Histogram {
  return { count, sum, min, max, buckets: { boundaries: BOUNDARIES, counts: [...counts] } }
}

function hrTime(date: WallMs): HrTime {
  return [Math.floor(date / 1000), (date % 1000) * 1e6]
}
