/** Reduces a run to the figures that the manual shows, which `npm run bench -- figures` records. */
import {
  excessesOf,
  geometricMean,
  growsTooFast,
  growthOf,
  isCommand,
  ratiosOf,
  type SizeResult,
  SLOWER,
  type Times,
} from './summary.ts'

/** The upper bounds of the distribution's bands of ratios. */
const BANDS = [0.25, 0.5, SLOWER, 2, Number.POSITIVE_INFINITY]
const FIRST_USE_EXCESS_MS_MAX = 20

/**
 * @param results the first is the main size. An operation that is slower there is not named again for another.
 * @returns by "FIGURE SIZE", and for lists by "LIST SIZE OPERATION", the worst first
 */
export function figuresOf(results: SizeResult[]): Record<string, Times> {
  const figures: Record<string, Times> = {}
  for (const result of results) {
    const { size, rows } = result
    const failed = rows.find(({ error }) => error !== undefined)
    if (failed !== undefined) throw new Error(`${failed.name} failed: ${failed.error}`)
    const warm = ratiosOf(rows, 'warm')
    const means = { all: warm, commands: warm.filter(isCommand), first: ratiosOf(rows, 'first') }
    for (const [name, ratios] of Object.entries(means)) figures[`mean-${name} ${size}`] = [null, geometricMean(ratios)]
    for (const [n, bound] of BANDS.entries()) {
      const inBand = warm.filter(({ ratio }) => ratio <= bound && ratio > (BANDS[n - 1] ?? 0))
      figures[`upto-${bound} ${size}`] = [null, inBand.length]
    }
    for (const { name, times, ratio } of warm) {
      if (ratio > SLOWER && !(`slower ${results[0]!.size} ${name}` in figures))
        figures[`slower ${size} ${name}`] = times
    }
    if (result !== results[0]) continue
    for (const { name, ms } of excessesOf(rows)) {
      if (ms > FIRST_USE_EXCESS_MS_MAX) figures[`first ${size} ${name}`] = [null, ms]
    }
  }
  for (const larger of results.filter(({ size }) => size > results[0]!.size)) {
    for (const { name, consul = null, proconsul } of growthOf(results[0]!, larger).filter(growsTooFast))
      figures[`growth ${larger.size} ${name}`] = [consul, proconsul]
  }
  return figures
}
