/**
 * Splits a long list of alternatives, such as `^(a|b|c|d)$`, into patterns that are compiled one at a time: `^(a|b)$`
 * and `^(c|d)$`. A text matches the whole if it matches any part. Capture groups are not preserved.
 */

/** A list of this length compiles in about 5 ms. */
const PART_LENGTH = 4000
/** Enough for 5,000 host names, and scanned in about 20 ms. */
const TOKENS_MAX = 32_768

/** Quoted text, escapes and classes, which are skipped; flags; the start and end of a group; a bar. */
const TOKENS =
  /\\Q[\s\S]*?(?:\\E|$)|\\[\s\S]|\[\^?\]?(?:\[:\^?[a-z]{1,6}:\]|\\[\s\S]|[^\]\\])*\]?|\((?:\?(?:P<\w+>|[imsU-]*[:)]))?|[)|]/g
/** A repeat operator also reaches back across flags and empty quotations. */
const MAY_REPEAT = /[*+?{]|\(\?[imsU-]*\)|\\Q\\E/y

interface List {
  start: number
  /** Where each alternative ends. */
  ends: number[]
}

interface Group extends List {
  /** Flags within one alternative apply to the later ones too. */
  changesFlags: boolean
  longestInner: List | undefined
}

/** @returns the pattern itself if it is short, or has no list that makes up most of it */
export function patternParts(pattern: string, partLength = PART_LENGTH): string[] {
  const list = pattern.length > partLength ? longestList(pattern) : undefined
  if (list === undefined) return [pattern]
  const [before, after] = [pattern.slice(0, list.start), pattern.slice(list.ends.at(-1))]
  if (before.length + after.length > partLength) return [pattern]
  const parts: string[] = []
  let { start } = list
  for (const end of list.ends) {
    if (end - start < partLength && end !== list.ends.at(-1)) continue
    parts.push(before + pattern.slice(start, end) + after)
    start = end + 1
  }
  return parts
}

/** Of the lists that a match passes at most once. */
function longestList(pattern: string): List | undefined {
  const open = (start: number): Group => ({ start, ends: [], changesFlags: false, longestInner: undefined })
  const outer: Group[] = []
  let group = open(0)
  let tokens = 0
  for (const { 0: token, index } of pattern.matchAll(TOKENS)) {
    if (++tokens > TOKENS_MAX) return undefined
    const next = index + token.length
    if (token === '|') group.ends.push(index)
    else if (token === ')') {
      const list = close(group, index)
      if (outer.length === 0) return undefined
      group = outer.pop()!
      MAY_REPEAT.lastIndex = next
      if (!MAY_REPEAT.test(pattern)) group.longestInner = longer(group.longestInner, list)
    } else if (token[0] !== '(') continue
    else if (!token.endsWith(')')) {
      outer.push(group)
      group = open(next)
    } else if (index === group.start) group.start = next
    else group.changesFlags = true
  }
  return outer.length === 0 ? close(group, pattern.length) : undefined
}

function close(group: Group, end: number): List | undefined {
  group.ends.push(end)
  return longer(group.longestInner, group.changesFlags ? undefined : group)
}

function longer(a: List | undefined, b: List | undefined): List | undefined {
  return (b?.ends.length ?? 0) > (a?.ends.length ?? 0) ? b : a
}
