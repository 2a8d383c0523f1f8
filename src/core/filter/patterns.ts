/** The regular expressions of one filter. */
import { quoteGo } from '../../base/go-quote.ts'
import { compileStoredGoRegexp, type GoRegexp, GoRegexpError } from '../../base/go-regexp.ts'
import { FilterError } from './errors.ts'
import type { Expression, Match } from './parse.ts'

/** The comparisons of an expression, from left to right. */
export function matchesOf(expression: Expression): Match[] {
  switch (expression.kind) {
    case 'not':
      return matchesOf(expression.operand)
    case 'match':
      return [expression]
    default:
      return expression.operands.flatMap(matchesOf)
  }
}

export function isPattern({ operator }: Match): boolean {
  return operator === 'Matches' || operator === 'Not Matches'
}

export function patternsOf(expression: Expression): string[] {
  return matchesOf(expression)
    .filter(isPattern)
    .map(({ value }) => value!)
}

export class FilterPatterns {
  /** A filter keeps one program per pattern, even if the cache of programs evicts it. */
  readonly regexps: GoRegexp[] = []
  readonly #indexes = new Map<string, number>()
  readonly #patterns: string[] = []
  readonly #defers: boolean

  /** @param defers whether compiling is left to `compileNext` */
  constructor(defers: boolean) {
    this.#defers = defers
  }

  get isComplete(): boolean {
    return this.regexps.length === this.#patterns.length
  }

  /**
   * The caller has checked the compile budget.
   * @returns the pattern's index in `regexps`
   * @throws FilterError
   */
  add(pattern: string): number {
    if (!this.#indexes.has(pattern)) this.#indexes.set(pattern, this.#patterns.push(pattern) - 1)
    if (!this.#defers) this.compileNext()
    return this.#indexes.get(pattern)!
  }

  /** @throws FilterError */
  compileNext(): void {
    const pattern = this.#patterns[this.regexps.length]
    if (pattern === undefined) return
    try {
      this.regexps.push(compileStoredGoRegexp(pattern))
    } catch (error) {
      if (!(error instanceof GoRegexpError)) throw error
      throw new FilterError(`Failed to compile regular expression ${quoteGo(pattern)}: ${error.message}`)
    }
  }
}
