/**
 * Go-compatible regular expressions (RE2 syntax, https://pkg.go.dev/regexp/syntax) for user-supplied patterns: filters,
 * event tags and prepared query templates. RE2 never backtracks, so matching time is proportional to pattern size times
 * text size. With JavaScript's engine one malicious request could block the process for hours. Both factors
 * still need limits: see go-regexp-budget.ts.
 */

import { createRequire } from 'node:module'
import type { RE2JS } from 're2js'
import { BoundedCache } from './bounded-cache.ts'
import { compileBudgetError, PATTERN_LENGTH_MAX } from './go-regexp-budget.ts'
import { type PatternCost, patternCost } from './go-regexp-cost.ts'
import { detached } from './heap-size.ts'

/** Loaded lazily: its Unicode tables would add 5% to the agent's startup time. */
let engine: typeof import('re2js') | undefined

/** The first call reads a file, so it fails if the process is out of file descriptors. */
export function loadRegexpEngine(): typeof import('re2js') {
  engine ??= createRequire(import.meta.url)('re2js') as typeof import('re2js')
  return engine
}

/** Uses Go's message format: `error parsing regexp: missing closing ): ` followed by the fragment in backquotes. */
export class GoRegexpError extends Error {
  override name = 'GoRegexpError'
  constructor(description: string, fragment: string) {
    super(`error parsing regexp: ${description}: \`${fragment}\``)
  }
}

export interface GoRegexp {
  cost: PatternCost
  /** True when the pattern matches anywhere in the text. */
  test(text: string): boolean
  /**
   * Returns the leftmost-first match followed by its capture groups ("" for an unmatched group), or undefined if there
   * is no match.
   */
  groups(text: string): string[] | undefined
}

const MATCH_ALL: GoRegexp = { cost: patternCost(''), test: () => true, groups: () => [''] }

const programs = new BoundedCache<GoRegexp>({ bytesMax: 32 << 20 })
/** The error message of each pattern that is only validated; "" if it is valid. */
const verdicts = new BoundedCache<string>({ bytesMax: 8 << 20 })

/** @throws GoRegexpError with Go's error message, or if the pattern exceeds the compile budget */
export function compileGoRegexp(pattern: string): GoRegexp {
  const problem = compileBudgetError([pattern])
  if (problem !== undefined) throw new GoRegexpError(problem, pattern)
  return compileStoredGoRegexp(pattern)
}

/**
 * Compiles without a budget: what is stored or in the log stays valid, whoever accepted it.
 * @throws GoRegexpError with Go's error message
 */
export function compileStoredGoRegexp(pattern: string): GoRegexp {
  if (pattern === '') return MATCH_ALL
  const cached = programs.get(pattern)
  if (cached !== undefined) return cached
  const regexp = makeRegexp(detached(pattern))
  programs.set(pattern, regexp, regexp.cost.bytes)
  return regexp
}

/** Validates a stored pattern that another program will run. */
export function storedPatternError(pattern: string): string | undefined {
  if (pattern === '') return undefined
  let verdict = verdicts.get(pattern)
  if (verdict === undefined) {
    try {
      compile(pattern)
      verdict = ''
    } catch (error) {
      if (!(error instanceof GoRegexpError)) throw error
      verdict = detached(error.message)
    }
    verdicts.set(pattern, verdict, 2 * (pattern.length + verdict.length))
  }
  return verdict || undefined
}

function makeRegexp(pattern: string): GoRegexp {
  const program = compile(pattern)
  // As in Go, invalid UTF-8 bytes (base/text.ts) match as U+FFFD.
  const matcher = (text: string) => program.matcher(text.toWellFormed())
  return {
    cost: patternCost(pattern),
    test: (text) => matcher(text).find(),
    groups(text) {
      const match = matcher(text)
      if (!match.find()) return undefined
      return Array.from({ length: match.groupCount() + 1 }, (_, group) =>
        match.start(group) < 0 ? '' : text.slice(match.start(group), match.end(group)),
      )
    },
  }
}

/** Matches the openers of named groups. Also matches quoted text, escapes and character classes, to skip over them. */
const NAMES = /\\Q[\s\S]*?(?:\\E|$)|\\[\s\S]|\[\^?\]?(?:\[:\^?\w+:\]|\\[\s\S]|[^\]\\])*\]?|\((\?P?<)\w+>/g

function compile(pattern: string): RE2JS {
  if (pattern.length > PATTERN_LENGTH_MAX) throw new GoRegexpError('expression too large', pattern)
  const { RE2JS, RE2JSSyntaxException } = loadRegexpEngine()
  try {
    const program = RE2JS.compile(pattern)
    // Go accepts `(?<name>` only from 1.22. Consul 1.16 servers are built with older versions and would reject it.
    if (pattern.includes('(?<') && [...pattern.matchAll(NAMES)].some(([, head]) => head === '?<')) {
      throw new GoRegexpError('invalid or unsupported Perl syntax', '(?<')
    }
    return program
  } catch (error) {
    if (!(error instanceof RE2JSSyntaxException)) throw error
    const description = error.getDescription()
    // Go allows duplicate group names.
    if (description === 'duplicate capture group name') {
      return compile(pattern.replace(NAMES, (piece, head) => (head === undefined ? piece : '(')))
    }
    throw new GoRegexpError(description, error.getPattern() ?? '')
  }
}
