/**
 * Conditions on a request's path that hold up against other spellings of it. By default a sidecar does not normalize
 * it: that is a setting of the listener, so it would either alter the requests of all services or replace the listener
 * when the first L7 intention is written.
 */
import { isAscii } from '../../../base/text/text.ts'
import type { Permission, StringMatcher } from '../../../model/envoy/types.ts'
import { ALWAYS, and, anyOf, escapeRegex, type Match, not, or, regex } from './conditions.ts'

const path = (matcher: StringMatcher): Permission => ({ url_path: { path: matcher } })
const containing = (pattern: string) => path(regex(`(?is).*(?:${pattern}).*`))

/**
 * Paths that may lead anywhere, whatever they start with: those with dot segments, however escaped, with NUL or
 * overlong UTF-8, and with invalid UTF-8, on which regular expressions fail. The other conditions assume that these are
 * denied.
 */
export const UNSAFE_PATH: Permission = or(
  not(path(regex('(?s)[/*].*'))),
  path(regex(String.raw`(?is).*(?:[/\\]|%(?:25)*(?:2f|5c))(?:\.|%(?:25)*2e){1,2}(?:[/\\;%].*)?`)),
  containing('%(?:00|c[01]|u)'),
)

/** Repeated slashes, backslashes, path parameters, and escapes of `/\;%?#` or of characters that need none. */
const NOT_NORMALIZED = containing(String.raw`//|[;\\]|%(?:2[35d-f]|3[0-9bf]|[46][1-9a-f]|5[0-9acf]|7[0-9ae])`)

/** Bytes of a path per regular expression, to stay below Envoy's limit on program size. */
const CHUNK_BYTES = 24
/**
 * The characters of a literal that are followed one by one. Each condition repeats those before it, which is quadratic.
 */
const STEM_LENGTH_MAX = 256

export function exactPath(exact: string): Match {
  const certain = path({ exact })
  return { certain, possible: or(certain, otherSpellings(exact, 'exact')) }
}

export function pathPrefix(prefix: string): Match {
  const certain = path({ prefix })
  return { certain, possible: prefix === '/' ? ALWAYS : or(certain, otherSpellings(prefix, 'prefix')) }
}

export function pathRegex(pattern: string): Match {
  const written = path(regex(pattern))
  return normalizedOnly({ certain: written, possible: written }, pattern)
}

/** Restricts a match of the path by an arbitrary pattern: it decides only for paths that have one reading. */
export function normalizedOnly({ certain, possible }: Match, pattern: string): Match {
  // Spaces and non-ASCII characters are always escaped. They matter only to a pattern that names some.
  const escapes = /[^!-~]|%|\\[pPsx]/.test(pattern) ? '%' : '%(?:2[^0]|[3-7])'
  return {
    certain: and(certain, not(NOT_NORMALIZED)),
    possible: or(possible, containing(String.raw`//|[;\\]|${escapes}`)),
  }
}

/**
 * Paths that follow the literal up to an escape, a path parameter, a backslash or a repeated slash, and so may spell
 * it. Paths that differ from it before that point, and within `STEM_LENGTH_MAX`, are unaffected.
 */
function otherSpellings(literal: string, kind: 'exact' | 'prefix'): Permission {
  const decoded = decodePath(literal)
  const ambiguous = isAscii(decoded) ? String.raw`(?:[;\\]|%[0-7])` : String.raw`[;\\%]`
  const characters = [...decoded.slice(0, 4 * STEM_LENGTH_MAX)]
  // Whatever follows a complete prefix matches anyway.
  const whole = kind === 'prefix' ? characters.slice(0, -1) : characters
  const stem = whole.slice(0, STEM_LENGTH_MAX)
  const step = isAscii(decoded) ? CHUNK_BYTES : CHUNK_BYTES / 4
  const spellings = decoded === literal ? [] : [path({ [kind]: decoded })]
  for (let start = 0; start < stem.length; start += step) {
    const head = escapeRegex(stem.slice(0, start).join(''))
    const part = stem.slice(start, start + step).reduceRight((rest, next) => `(?:${escapeRegex(next)}${rest})?`, '')
    spellings.push(path(regex(`^${head}${part}${ambiguous}(?s:.*)`)))
  }
  for (const [i, character] of stem.entries()) {
    if (character === '/') spellings.push(path({ prefix: `${stem.slice(0, i).join('')}//` }))
  }
  if (stem.length < whole.length) spellings.push(and(path({ prefix: stem.join('') }), containing(`//|${ambiguous}`)))
  return anyOf(spellings)
}

function decodePath(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
