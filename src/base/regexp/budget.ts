/**
 * Limits what users' patterns may cost: compiling by the estimates of cost.ts, and matching by the steps that
 * it takes. The same input is always judged the same.
 */
import { COMPILE_COST_MAX, MATCH_STEPS_MAX, PATTERN_LENGTH_MAX } from '../limits/table.ts'
import { type PatternCost, patternCost } from './cost.ts'

/** @returns an error message if compiling the distinct patterns would cost more than `costMax` */
export function compileBudgetError(patterns: Iterable<string>, costMax = COMPILE_COST_MAX): string | undefined {
  return totalCost(costsOf(patterns), 'compile') > costMax ? compileBudgetMessage(costMax) : undefined
}

/** The costs of the distinct patterns, except those that are too long to be valid. */
export function costsOf(patterns: Iterable<string>): PatternCost[] {
  return [...new Set(patterns)].filter(({ length }) => length > 0 && length <= PATTERN_LENGTH_MAX).map(patternCost)
}

export function totalCost(costs: readonly PatternCost[], kind: 'compile' | 'parse' | 'bytes'): number {
  return costs.reduce((sum, cost) => sum + cost[kind], 0)
}

/** For patterns that are compiled or only parsed one at a time, with pauses between them. */
export function slicedBudgetError(
  costs: readonly PatternCost[],
  kind: 'compile' | 'parse',
  totalMax: number,
): string | undefined {
  if (costs.some(({ compile }) => compile > COMPILE_COST_MAX)) return compileBudgetMessage(COMPILE_COST_MAX)
  return totalCost(costs, kind) > totalMax ? compileBudgetMessage(totalMax) : undefined
}

function compileBudgetMessage(costMax: number): string {
  return `regular expressions exceed the compile budget of ${costMax}: use fewer or shorter repeats, Unicode classes and case-insensitive ranges`
}

/** Memory for the DFAs of one request. Their states are numbered in 15 bits. */
const CACHE_BYTES_MAX = 2 << 20

export class MatchBudgetError extends Error {
  override name = 'MatchBudgetError'
  constructor() {
    super('regular expressions exceed the match budget: simplify them, or anchor them with ^')
  }
}

/**
 * What is left for the matching of one request. Searches pause when the steps run out, until their caller adds more.
 */
export class MatchMeter {
  steps: number
  cacheBytes = CACHE_BYTES_MAX

  constructor(steps = MATCH_STEPS_MAX) {
    this.steps = steps
  }
}
