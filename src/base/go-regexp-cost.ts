/**
 * Estimates from the text of a pattern what it costs to compile and to match, in one pass and before any of that work.
 * The estimates lean high. An invalid pattern gets some estimate too: the compiler reports its error.
 */

export interface PatternCost {
  /** Cost of compiling, in units of about a microsecond. */
  compile: number
  /** Memory of the program and of its matcher. */
  bytes: number
  /** Number of instructions, with repeats expanded. */
  size: number
  /** How many instructions may run for each character of the text. The others run once per match. */
  width: number
  /** Number of groups. Reading them copies their positions at each step. */
  groups: number
}

/** Measured with re2js 2.10. */
const COST = {
  pattern: 30,
  char: 1,
  instruction: 2.5,
  /** Case folding visits each code point of a range. */
  foldedCodePoint: 0.05,
  foldedPerlClass: 10,
  unicodeClass: 250,
  /** Each `[:` in a class searches the rest of the pattern for its end. */
  searchedChar: 0.002,
  onePassRange: 0.05,
  onePassMerge: 0.01,
}
/** The compiler tries to make anchored programs up to this size deterministic ("one-pass"). */
const ONE_PASS_SIZE_MAX = 1000
/** Character ranges of the largest Unicode class. */
const UNICODE_CLASS_RANGES = 750
/** The code points that have a case. */
const FOLD_MIN = 0x41
const FOLD_MAX = 0x1e943
const REPEAT_MAX = 1000
/** Keeps the arithmetic of nested repeats finite. */
const SIZE_MAX = 1e9

const ESCAPE = /\\(?:[pPx]\{[\w^]*\}|[pP].|x[\da-fA-F]{2}|[0-7]{1,3}|.)/suy
const POSIX_CLASS = /\[:\^?[a-z]+:\]/y
const REPEAT = /[*+?]\??|\{(0|[1-9]\d*)(,(?:0|[1-9]\d*)?)?\}\??/y
const OPENER = /\((?:\?(?:P?<\w+>|([a-zA-Z-]*)([:)])))?/y
const CONTROL_ESCAPES: Record<string, number> = { a: 7, f: 12, n: 10, r: 13, t: 9, v: 11 }

interface Part {
  size: number
  width: number
}

interface Group extends Part {
  /** Whether the group starts at a fixed offset of the text. */
  startsFixed: boolean
  hasAlternatives: boolean
}

export function patternCost(pattern: string): PatternCost {
  return new Estimator(pattern).estimate()
}

class Estimator {
  readonly #pattern: string
  #at = 0
  readonly #outer: Group[] = []
  #group: Group = { size: 3, width: 0, startsFixed: false, hasAlternatives: false }
  /** What a repeat operator would apply to. It is already counted in the group. */
  #last: Part = { size: 0, width: 0 }
  /** Whether the next instruction can run at only one offset of the text, as after `^abc`. */
  #fixed = false
  /** The first character of the current run of literals. */
  #runStart: string | undefined
  /** A flag counts from where it is first mentioned to the end. */
  #folds = false
  #multiline = false
  #anchored = false
  #parseCost = 0
  #groups = 0
  #branches = 0
  #unicodeClasses = 0
  /** The number of character ranges of each distinct literal and class. */
  readonly #ranges = new Map<string, number>()

  constructor(pattern: string) {
    this.#pattern = pattern
  }

  estimate(): PatternCost {
    while (this.#at < this.#pattern.length) this.#step()
    while (this.#outer.length > 0) this.#close()
    const { size, width } = this.#group
    const { length } = this.#pattern
    const ranges = this.#anchored ? [...this.#ranges.values()].reduce((sum, count) => sum + count, 0) : 0
    const copiedRanges = ranges * Math.min(size, ONE_PASS_SIZE_MAX)
    // From each branch it walks the branches that follow, until two of them share a character.
    const merges = (this.#branches + 2 * this.#groups) * Math.min(this.#branches, ranges) * ranges
    const onePass = copiedRanges * COST.onePassRange + merges * COST.onePassMerge
    const programBytes = size * 300 + copiedRanges * 20 + this.#unicodeClasses * UNICODE_CLASS_RANGES * 16
    return {
      compile: Math.ceil(COST.pattern + length * COST.char + size * COST.instruction + this.#parseCost + onePass),
      bytes: 4096 + length * 32 + programBytes + width * this.#groups * 32,
      size,
      width,
      groups: this.#groups,
    }
  }

  #step(): void {
    const repeat = this.#take(REPEAT)
    if (repeat !== null) return this.#repeat(repeat)
    const opener = this.#take(OPENER)
    if (opener !== null) return this.#open(opener)
    const token = this.#token()
    if (token === ')' && this.#outer.length > 0) this.#close()
    else if (token === '|') this.#alternative()
    else if (token === '[') this.#bracketClass()
    else if (token === '\\Q') this.#quoted()
    else if (token === '^' || token === '\\A') this.#anchor(token === '\\A' || !this.#multiline)
    else if (/^[.$]|^\\[a-zA-Z0-9]/.test(token)) this.#class(token, this.#rangesOf(token))
    else this.#literal(token)
  }

  #take(syntax: RegExp): RegExpExecArray | null {
    syntax.lastIndex = this.#at
    const found = syntax.exec(this.#pattern)
    if (found !== null) this.#at = syntax.lastIndex
    return found
  }

  /** Consumes an escape or one character. */
  #token(): string {
    const escaped = this.#take(ESCAPE)
    if (escaped !== null) return escaped[0]
    const char = String.fromCodePoint(this.#pattern.codePointAt(this.#at)!)
    this.#at += char.length
    return char
  }

  #add(part: Part): void {
    this.#group.size += part.size
    this.#group.width += part.width
    this.#last = part
    this.#runStart = undefined
  }

  /** Within a run of literals, a further attempt is alive only where the first character recurs. */
  #literal(token: string): void {
    const char = token.at(-1)!.toUpperCase().toLowerCase()
    const start = this.#runStart ?? char
    this.#ranges.set(token, this.#folds ? 3 : 1)
    this.#add({ size: 1, width: this.#fixed || char !== start ? 0 : this.#runStart === undefined ? 2 : 1 })
    this.#runStart = start
  }

  #quoted(): void {
    const close = this.#pattern.indexOf('\\E', this.#at)
    const end = close < 0 ? this.#pattern.length : close
    for (const char of this.#pattern.slice(this.#at, end)) this.#literal(char)
    this.#at = end + 2
  }

  #class(text: string, ranges: number): void {
    const start = this.#runStart
    this.#ranges.set(text, ranges)
    this.#add({ size: 1, width: this.#fixed ? 0 : 1 })
    // The run goes on, as if its first character recurred here.
    this.#runStart = start
  }

  #anchor(fixes: boolean): void {
    this.#class('^', 0)
    this.#anchored = true
    this.#fixed ||= fixes
  }

  #bracketClass(): void {
    const pattern = this.#pattern
    const start = this.#at - 1
    if (pattern[this.#at] === '^') this.#at += 1
    let ranges = 1
    // A leading `]` is a literal.
    for (let first = true; this.#at < pattern.length && (first || pattern[this.#at] !== ']'); first = false) {
      if (pattern.startsWith('[:', this.#at)) this.#parseCost += (pattern.length - this.#at) * COST.searchedChar
      const low = this.#take(POSIX_CLASS)?.[0] ?? this.#token()
      ranges += this.#rangesOf(low)
      const isRange = !isNamedClass(low) && pattern[this.#at] === '-' && (pattern[this.#at + 1] ?? ']') !== ']'
      if (!isRange) continue
      this.#at += 1
      const folded = this.#foldedCodePoints(codePointOf(low), codePointOf(this.#token()))
      this.#parseCost += folded * COST.foldedCodePoint
      ranges += Math.min(folded, UNICODE_CLASS_RANGES) >> 3
    }
    this.#at += 1
    this.#class(pattern.slice(start, this.#at), ranges)
  }

  #foldedCodePoints(low: number, high: number): number {
    if (!this.#folds || (low <= FOLD_MIN && high >= FOLD_MAX)) return 0
    return Math.max(0, Math.min(high, FOLD_MAX) - Math.max(low, FOLD_MIN) + 1)
  }

  /** Also counts the cost of building a named class. */
  #rangesOf(token: string): number {
    if (!isNamedClass(token)) return this.#folds ? 3 : 1
    if (!/^\\p/i.test(token)) {
      if (this.#folds) this.#parseCost += COST.foldedPerlClass
      return 5
    }
    this.#parseCost += COST.unicodeClass
    this.#unicodeClasses += 1
    return UNICODE_CLASS_RANGES
  }

  #repeat([, min, max]: RegExpExecArray): void {
    const written = min === undefined ? 1 : Math.max(1, Number(min), Number(max?.slice(1) ?? 0))
    // The compiler rejects a higher count at once.
    const count = written > REPEAT_MAX ? 1 : written
    const branches = min === undefined || max === ',' ? 2 : max === undefined ? 0 : Math.max(0, count - Number(min))
    const last = this.#last
    const size = Math.min(SIZE_MAX, last.size * count + branches)
    this.#group.size -= last.size
    this.#group.width -= last.width
    // From a fixed offset, only one copy of a single character is alive at a time, with its branch.
    const isSingleRun = this.#fixed && last.size === 1
    // Only an exact number of them has a fixed length.
    this.#fixed = isSingleRun && branches === 0
    this.#add({ size, width: this.#fixed ? 0 : isSingleRun ? 2 : size })
    this.#branches += 1
  }

  #open([, flags, end]: RegExpExecArray): void {
    if (flags?.includes('i')) this.#folds = true
    if (flags?.includes('m')) this.#multiline = true
    if (end === ')') return
    const size = flags === undefined ? 3 : 1
    if (flags === undefined) this.#groups += 1
    this.#outer.push(this.#group)
    this.#group = { size, width: this.#fixed ? 0 : size, startsFixed: this.#fixed, hasAlternatives: false }
    this.#runStart = undefined
  }

  #alternative(): void {
    this.#fixed = this.#group.startsFixed
    this.#group.hasAlternatives = true
    this.#branches += 1
    this.#add({ size: 2, width: this.#fixed ? 0 : 1 })
  }

  #close(): void {
    const { size, width, hasAlternatives } = this.#group
    this.#group = this.#outer.pop()!
    this.#add({ size, width })
    if (hasAlternatives) this.#fixed = false
  }
}

function isNamedClass(token: string): boolean {
  return /^\[:|^\\[dDsSwWpP]/.test(token)
}

function codePointOf(token: string): number {
  if (token.length < 2 || !token.startsWith('\\')) return token.codePointAt(0)!
  if (token[1] === 'x') return Number.parseInt(token.replace(/^\\x\{?/, ''), 16) || 0
  if (/[0-7]/.test(token[1]!)) return Number.parseInt(token.slice(1), 8)
  return CONTROL_ESCAPES[token[1]!] ?? token.codePointAt(1)!
}
