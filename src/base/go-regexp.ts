/**
 * Go-compatible regular expressions (RE2 syntax, https://pkg.go.dev/regexp/syntax) for user-supplied patterns: filters,
 * event tags and prepared query templates. RE2 never backtracks, so matching time is proportional to pattern size times
 * text size. With JavaScript's engine one malicious request could block the process for hours.
 */
import { createRequire } from 'node:module'
import type { RE2JS } from 're2js'

/** Loaded lazily: its Unicode tables would add 5% to the agent's startup time. */
let engine: typeof import('re2js') | undefined

/** The first call reads a file, so it fails if the process is out of file descriptors. */
export function loadRegexpEngine(): typeof import('re2js') {
  engine ??= createRequire(import.meta.url)('re2js') as typeof import('re2js')
  return engine
}

/** Limits compilation, which costs more than matching. */
const PATTERN_LENGTH_MAX = 10_000

/** Uses Go's message format: `error parsing regexp: missing closing ): ` followed by the fragment in backquotes. */
export class GoRegexpError extends Error {
  override name = 'GoRegexpError'
  constructor(description: string, fragment: string) {
    super(`error parsing regexp: ${description}: \`${fragment}\``)
  }
}

export interface GoRegexp {
  /** True when the pattern matches anywhere in the text. */
  test(text: string): boolean
  /**
   * Returns the leftmost-first match followed by its capture groups ("" for an unmatched group), or undefined if there
   * is no match.
   */
  groups(text: string): string[] | undefined
}

const MATCH_ALL: GoRegexp = { test: () => true, groups: () => [''] }

/** @throws GoRegexpError with Go's error message */
export function compileGoRegexp(pattern: string): GoRegexp {
  if (pattern === '') return MATCH_ALL
  const program = compile(pattern)
  // As in Go, invalid UTF-8 bytes (base/text.ts) match as U+FFFD.
  const matcher = (text: string) => program.matcher(text.toWellFormed())
  return {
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
const NAMES = /\\Q[\s\S]*?(?:\\E|$)|\\[\s\S]|\[\^?\]?(?:\[:\^?\w+:\]|\\[\s\S]|[^\]\\])*\]|\((\?P?<)\w+>/g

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
