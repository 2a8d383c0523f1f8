/** Statistics of the values that a metric has recorded. */

/** Statistics of the values recorded in one interval. */
export interface Aggregate {
  count: number
  sum: number
  sumOfSquares: number
  min: number
  max: number
}

export function accumulate(aggregate: Aggregate, value: number): void {
  aggregate.count += 1
  aggregate.sum += value
  aggregate.sumOfSquares += value * value
  if (value < aggregate.min) aggregate.min = value
  if (value > aggregate.max) aggregate.max = value
}

export function emptyAggregate(): Aggregate {
  return { count: 0, sum: 0, sumOfSquares: 0, min: Number.POSITIVE_INFINITY, max: Number.NEGATIVE_INFINITY }
}

/** Returns the quantile for each fraction, or NaN if there are no values. */
export function quantiles(values: readonly number[], fractions: readonly number[]): number[] {
  // A typed array sorts ten times faster.
  const sorted = Float64Array.from(values).sort()
  const last = sorted.length - 1
  return fractions.map(
    (fraction) => sorted[Math.min(last, Math.max(0, Math.ceil(fraction * sorted.length) - 1))] ?? Number.NaN,
  )
}

/** Sample standard deviation (divides by n - 1); 0 for fewer than two values. */
export function standardDeviation({ count, sum, sumOfSquares }: Aggregate): number {
  if (count < 2) return 0
  return Math.sqrt(Math.max(0, (count * sumOfSquares - sum * sum) / (count * (count - 1))))
}
