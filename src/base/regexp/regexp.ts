/**
 * Go-compatible regular expressions (RE2 syntax, https://pkg.go.dev/regexp/syntax) for user-supplied patterns: filters,
 * event tags and prepared query templates. RE2 never backtracks, so matching time is proportional to pattern size times
 * text size. With JavaScript's engine one malicious request could block the process for hours. Both factors
 * still need limits: see budget.ts.
 */

import { createRequire } from 'node:module'
import type { RE2Set } from 're2js'
import { BoundedCache } from '../cache/bounded-cache.ts'
import { detached } from '../cache/heap-size.ts'
import { PATTERN_LENGTH_MAX } from '../limits/table.ts'
import { compileBudgetError, MatchBudgetError, MatchMeter } from './budget.ts'
import { type PatternCost, patternCost } from './cost.ts'
import { findGroups } from './groups.ts'
import { Program } from './program.ts'
import { Search } from './search.ts'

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
  /** A search that pauses when the meter runs out. */
  search(meter: MatchMeter): Search
  /** True when the pattern matches anywhere in the text. It has no limit: see `limitedTest`. */
  test(text: string): boolean
  /**
   * Returns the leftmost-first match followed by its capture groups ("" for an unmatched group), or undefined if there
   * is no match.
   * @throws MatchBudgetError if a meter is given and runs out
   */
  groups(text: string, meter?: MatchMeter): string[] | undefined
}

/** @returns a test for any number of texts, which throws MatchBudgetError when the meter has run out */
export function limitedTest(regexp: GoRegexp, meter = new MatchMeter()): (text: string) => boolean {
  const search = regexp.search(meter)
  return (text) => {
    const found = meter.steps > 0 ? search.test(text) : undefined
    if (found === undefined) throw new MatchBudgetError()
    return found
  }
}

const unlimited = () => new MatchMeter(Number.MAX_SAFE_INTEGER)
const MATCH_ALL = makeRegexp(Program.matchingAll(), patternCost(''))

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
 * Compiles without a budget: what is stored stays valid, whichever version of Proconsul accepted it.
 * @throws GoRegexpError with Go's error message
 */
export function compileStoredGoRegexp(pattern: string): GoRegexp {
  return compileLoggedGoRegexp(withinLength(pattern))
}

function withinLength(pattern: string): string {
  if (pattern.length > PATTERN_LENGTH_MAX) throw new GoRegexpError('expression too large', pattern)
  return pattern
}

/**
 * Has only Go's limits, for a pattern that decides whether a log entry is accepted.
 * @throws GoRegexpError with Go's error message
 */
export function compileLoggedGoRegexp(pattern: string): GoRegexp {
  if (pattern === '') return MATCH_ALL
  const cached = programs.get(pattern)
  if (cached !== undefined) return cached
  const regexp = makeRegexp(compile(pattern), patternCost(pattern))
  programs.set(pattern, regexp, regexp.cost.bytes)
  return regexp
}

const RANGE_REPEAT = /(?<!\\x)\{(0|[1-9]\d{0,3}),([1-9]\d{0,3})\}/g

/** Validates a stored pattern that another program will run. */
export function storedPatternError(pattern: string): string | undefined {
  if (pattern === '') return undefined
  let verdict = verdicts.get(pattern)
  if (verdict === undefined) {
    // Expanding `x{1,255}` costs far more than `x{255}`, which is valid in the same places. Errors quote the original.
    const exact = pattern.replace(RANGE_REPEAT, (all, min, max) => (Number(min) <= Number(max) ? `{${max}}` : all))
    verdict = parseError(pattern.length > PATTERN_LENGTH_MAX ? pattern : exact) && parseError(pattern)
    verdicts.set(pattern, verdict, 2 * (pattern.length + verdict.length))
  }
  return verdict || undefined
}

function parseError(pattern: string): string {
  try {
    parse(withinLength(pattern))
    return ''
  } catch (error) {
    if (!(error instanceof GoRegexpError)) throw error
    return detached(error.message)
  }
}

function makeRegexp(program: Program, cost: PatternCost): GoRegexp {
  return {
    cost,
    search: (meter) => new Search(program, meter),
    test: (text) => new Search(program, unlimited()).test(text)!,
    groups(text, meter = unlimited()) {
      const offsets = findGroups(program, text, meter)
      if (offsets === undefined) return undefined
      return Array.from({ length: cost.groups + 1 }, (_, group) => {
        const start = offsets[2 * group] ?? -1
        return start < 0 ? '' : text.slice(start, offsets[2 * group + 1])
      })
    },
  }
}

function compile(pattern: string): Program {
  const set = parse(pattern)
  try {
    set.compile()
  } catch (error) {
    if (!(error instanceof loadRegexpEngine().RE2JSCompileException)) throw error
    throw new GoRegexpError('expression too large', pattern)
  }
  return new Program(set.prog)
}

/** Matches the openers of named groups. Also matches quoted text, escapes and character classes, to skip over them. */
const NAMES = /\\Q[\s\S]*?(?:\\E|$)|\\[\s\S]|\[\^?\]?(?:\[:\^?\w+:\]|\\[\s\S]|[^\]\\])*\]?|\((\?P?<)\w+>/g

/** A set of one pattern, since a set parses and compiles separately, and prepares none of the library's matchers. */
function parse(pattern: string): RE2Set {
  const { RE2Set, RE2JSSyntaxException } = loadRegexpEngine()
  try {
    const set = new RE2Set()
    set.add(pattern)
    // Go accepts `(?<name>` only from 1.22. Consul 1.16 servers are built with older versions and would reject it.
    if (pattern.includes('(?<') && [...pattern.matchAll(NAMES)].some(([, head]) => head === '?<')) {
      throw new GoRegexpError('invalid or unsupported Perl syntax', '(?<')
    }
    return set
  } catch (error) {
    if (!(error instanceof RE2JSSyntaxException)) throw error
    const description = error.getDescription()
    // Go allows duplicate group names.
    if (description === 'duplicate capture group name') {
      return parse(pattern.replace(NAMES, (piece, head) => (head === undefined ? piece : '(')))
    }
    throw new GoRegexpError(description, error.getPattern() ?? '')
  }
}
