/** The regular expressions of one filter, which share its budgets for compiling and matching. */
import { compileStoredGoRegexp, type GoRegexp } from '../../base/go-regexp.ts'
import type { MatchBudget } from '../../base/go-regexp-budget.ts'
import type { PatternCost } from '../../base/go-regexp-cost.ts'
import type { Expression } from './parse.ts'

export function patternsOf(expression: Expression): string[] {
  switch (expression.kind) {
    case 'not':
      return patternsOf(expression.operand)
    case 'match':
      return expression.operator === 'Matches' || expression.operator === 'Not Matches' ? [expression.value!] : []
    default:
      return expression.operands.flatMap(patternsOf)
  }
}

export class FilterPatterns {
  /** One for each use of a pattern. */
  readonly costs: PatternCost[] = []
  /** A filter keeps one program per pattern, even if the cache of programs evicts it. */
  readonly #regexps = new Map<string, GoRegexp>()
  /** Requests share a compiled filter, so each sets its own budget before it tests a row. */
  budget: MatchBudget | undefined

  /**
   * The caller has checked the compile budget.
   * @throws GoRegexpError
   */
  add(pattern: string): (text: string) => boolean {
    const regexp = this.#regexps.get(pattern) ?? compileStoredGoRegexp(pattern)
    this.#regexps.set(pattern, regexp)
    this.costs.push(regexp.cost)
    return (text) => {
      this.budget?.charge(regexp.cost, text)
      return regexp.test(text)
    }
  }
}
