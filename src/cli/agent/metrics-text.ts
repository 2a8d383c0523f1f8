/**
 * Formats the metrics dump that is printed to stderr on SIGUSR1. The format is that of github.com/armon/go-metrics
 * (inmem_signal.go): one line per gauge [G], counter [C] and sample [S].
 */
import { type Aggregate, standardDeviation } from '../../base/metrics/aggregate.ts'
import { INTERVAL_MS, type Interval, type Series } from '../../base/metrics/metrics.ts'

const DIGITS = 3

export function metricsText({ startedAt, gauges, counters, samples }: Interval): string {
  const start = goTime(startedAt)
  const end = goTime(startedAt + INTERVAL_MS)
  const lines = gauges.map(({ series, value }) => `[${start}][G] '${flatName(series)}': ${value.toFixed(DIGITS)}`)
  for (const [letter, list] of [['C', counters] as const, ['S', samples] as const]) {
    for (const { series, aggregate } of list) {
      lines.push(`[${start}][${letter}] '${flatName(series)}': ${summary(aggregate, end)}`)
    }
  }
  return lines.join('\n')
}

function summary(aggregate: Aggregate, updated: string): string {
  const { count, sum, min, max } = aggregate
  if (count === 0) return 'Count: 0'
  const deviation = standardDeviation(aggregate)
  const numbers = { Min: min, Mean: sum / count, Max: max, Stddev: deviation, Sum: sum }
  const shown = Object.entries(deviation === 0 ? { Sum: sum } : numbers)
  return `Count: ${count} ${shown.map(([name, value]) => `${name}: ${value.toFixed(DIGITS)}`).join(' ')} LastUpdated: ${updated}`
}

function flatName({ name, labels }: Series): string {
  const values = Object.values(labels).map((value) => value.replaceAll(/[ :]/g, '_'))
  return [name, ...values].join('.')
}

/** Such as "2026-11-23 04:42:00 +0000 UTC". */
function goTime(date: number): string {
  const text = new Date(date).toISOString()
  return `${text.slice(0, 10)} ${text.slice(11, 19)} +0000 UTC`
}
