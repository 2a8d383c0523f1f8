/**
 * Regular expressions as Go's package regexp has them (RE2's syntax, https://pkg.go.dev/regexp/syntax), for patterns that
 * users send: filters, tags of events, templates of prepared queries. RE2 never backtracks: its time grows with pattern
 * times text, where JavaScript's own engine could be held for hours by one hostile request.
 */
import { createRequire } from 'node:module'
import type { RE2JS } from 're2js'

/** Loaded with the first pattern: its tables of characters would take a twentieth of an agent's start. */
let engine: typeof import('re2js') | undefined

/** Reads a file on the first call, which fails without a free descriptor. */
export function loadRegexpEngine(): typeof import('re2js') {
  engine ??= createRequire(import.meta.url)('re2js') as typeof import('re2js')
  return engine
}

/** Of a pattern; reading one takes longer than matching. */
const LENGTH_MAX = 10_000

/** The message is Go's: `error parsing regexp: missing closing ): ...` in backquotes. */
export class GoRegexpError extends Error {
  override name = 'GoRegexpError'
  constructor(what: string, where: string) {
    super(`error parsing regexp: ${what}: \`${where}\``)
  }
}

export interface GoRegexp {
  /** True when the pattern matches anywhere in the text. */
  test(text: string): boolean
  /**
   * The leftmost match, preferring what stands first in the pattern: its text and that of each group; a group that took
   * no part reads "". undefined without a match.
   */
  groups(text: string): string[] | undefined
}

const ANYTHING: GoRegexp = { test: () => true, groups: () => [''] }

/** @throws GoRegexpError with Go's words */
export function compileGoRegexp(pattern: string): GoRegexp {
  if (pattern === '') return ANYTHING
  const program = compile(pattern)
  // Bytes that are not UTF-8 (base/text.ts) count as U+FFFD, as Go reads them.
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

/** Quoted text, escapes and classes, which hold no groups; and the heads of groups that have names. */
const NAMES = /\\Q[\s\S]*?(?:\\E|$)|\\[\s\S]|\[\^?\]?(?:\[:\^?\w+:\]|\\[\s\S]|[^\]\\])*\]|\((\?P?<)\w+>/g

function compile(pattern: string): RE2JS {
  if (pattern.length > LENGTH_MAX) throw new GoRegexpError('expression too large', pattern)
  const { RE2JS, RE2JSSyntaxException } = loadRegexpEngine()
  try {
    const program = RE2JS.compile(pattern)
    // So groups are named since Go 1.22, with which no server of Consul 1.16 was built: they would refuse it.
    if (pattern.includes('(?<') && [...pattern.matchAll(NAMES)].some(([, head]) => head === '?<')) {
      throw new GoRegexpError('invalid or unsupported Perl syntax', '(?<')
    }
    return program
  } catch (error) {
    if (!(error instanceof RE2JSSyntaxException)) throw error
    const what = error.getDescription()
    // In Go several groups may have one name.
    if (what === 'duplicate capture group name') {
      return compile(pattern.replace(NAMES, (piece, head) => (head === undefined ? piece : '(')))
    }
    throw new GoRegexpError(what, error.getPattern() ?? '')
  }
}
