/** Limits what users' patterns may cost, by the estimates of go-regexp-cost.ts. The same input is always judged the same. */
import { type PatternCost, patternCost } from './go-regexp-cost.ts'

/** Longer patterns are invalid. */
export const PATTERN_LENGTH_MAX = 10_000
/** For the patterns of one filter, event or template together: about 50 ms. A usual pattern costs 100. */
export const COMPILE_COST_MAX = 50_000

/** @returns an error message if compiling the distinct patterns would cost more than `costMax` */
export function compileBudgetError(patterns: Iterable<string>, costMax = COMPILE_COST_MAX): string | undefined {
  let cost = 0
  for (const pattern of new Set(patterns)) {
    if (pattern !== '' && pattern.length <= PATTERN_LENGTH_MAX) cost += patternCost(pattern).compile
    if (cost > costMax) {
      return `regular expressions exceed the compile budget of ${costMax}: use fewer or shorter repeats, Unicode classes and case-insensitive ranges`
    }
  }
  return undefined
}

/** A step runs one instruction on one character, in about 25 ns. */
const STEPS_MAX = 2_000_000
/** Estimates count every instruction that may be alive, so an ordinary pattern for host names is charged 60,000. */
const STEPS_PER_ROW = 250_000
/** Patterns up to this total width are never refused, however long the texts are. */
const FREE_WIDTH = 64

export class MatchBudgetError extends Error {
  override name = 'MatchBudgetError'
  constructor() {
    super('regular expressions exceed the match budget: simplify them, or anchor them with ^')
  }
}

/** A token bucket of steps for one request. Each row adds some, so that the cost grows no faster than the data. */
export class MatchBudget {
  /** The part of each match that is charged. */
  readonly #share: number
  #steps = STEPS_MAX

  /** @param patterns all that may be matched against one row */
  constructor(patterns: readonly PatternCost[]) {
    const width = patterns.reduce((sum, cost) => sum + cost.width + 1, 0)
    this.#share = width <= FREE_WIDTH ? 0 : 1 - FREE_WIDTH / width
  }

  get isUnlimited(): boolean {
    return this.#share === 0
  }

  nextRow(): void {
    this.#steps = Math.min(STEPS_MAX, this.#steps + STEPS_PER_ROW)
  }

  /**
   * Call it before the match.
   * @throws MatchBudgetError
   */
  charge({ size, width }: PatternCost, text: string): void {
    // Most of a large program is alternatives that fail at their first character.
    this.#steps -= this.#share * (size / 4 + (width + 1) * (text.length + 1))
    if (this.#steps < 0) throw new MatchBudgetError()
  }
}

/** The cost of a match that also returns its groups. */
export function withGroups(cost: PatternCost): PatternCost {
  return { ...cost, width: cost.width * (1 + cost.groups / 16) }
}
