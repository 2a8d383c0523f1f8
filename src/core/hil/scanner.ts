/** Splits HIL into tokens and literal text. The parser knows which of the two comes next. */
import { quoteGo } from '../../base/go/quote.ts'
import { HilError, type Position } from './syntax.ts'

export interface Token {
  kind: 'end' | 'invalid' | 'integer' | 'float' | 'name' | 'sign'
  text: string
  at: Position
}

const SPACE = /[ \t\r\n]*/y
const SIGN = /[!=<>]=|&&|\|\||[()[\],.+\-*/%?:}"!<>]/y
const NUMBER = /\d+(?:\.(?:\d+|(?=\.)|$))?/y
const NAME_START = /[\p{L}_]/uy
const NAME_PART = /[\p{L}\p{N}\p{M}_.-]/uy
const ESCAPES: Record<string, string> = { '\\': '\\', '"': '"', n: '\n' }

export function syntaxError({ line, column }: Position, reason: string): HilError {
  return new HilError(`parse error at ${line}:${column}: ${reason}`)
}

export function unexpected(token: Token, expected: string): HilError {
  return syntaxError(token.at, `expected ${expected} but found ${describe(token)}`)
}

function describe({ kind, text }: Token): string {
  if (kind === 'end') return 'end of string'
  if (kind === 'invalid') return `invalid sequence ${quoteGo(text)}`
  if (kind === 'integer' || kind === 'float') return `${kind} ${text}`
  if (text === '"') return 'opening quote'
  return ['&&', '||', '!=', '>=', '<='].includes(text) ? text : quoteGo(text)
}

export class Scanner {
  readonly #text: string
  #offset = 0
  #line = 1
  #column = 1
  #peeked: Token | undefined

  constructor(text: string) {
    this.#text = text
  }

  get position(): Position {
    return { line: this.#line, column: this.#column }
  }

  peek(): Token {
    this.#peeked ??= this.#scan()
    return this.#peeked
  }

  next(): Token {
    const token = this.peek()
    this.#peeked = undefined
    return token
  }

  /** Reads text and what ends it: the start of an interpolation, the closing quote, or the end of the input. */
  literal(isQuoted: boolean): { text: string; isLast: boolean } {
    const source = this.#text
    const at = this.position
    let end = this.#offset
    for (; end < source.length; end++) {
      const [char, next] = [source[end], source[end + 1]]
      if ((char === '$' && next === '{') || (isQuoted && char === '"')) break
      if ((char === '$' && next === '$') || (isQuoted && char === '\\' && (next === '"' || next === '\\'))) end++
    }
    const raw = this.#take(end)
    if (isQuoted && end === source.length) throw unexpected({ kind: 'invalid', text: raw, at }, `"\${"`)
    const isLast = source[end] !== '$'
    this.#take(end + (isLast ? 1 : 2))
    return { text: isQuoted ? unescaped(raw, at) : raw.split('$$').join('$'), isLast }
  }

  #scan(): Token {
    this.#take(this.#endOf(SPACE, this.#offset))
    const at = this.position
    const start = this.#offset
    if (start >= this.#text.length) return { kind: 'end', text: '', at }
    if (this.#endOf(NAME_START, start) > start) return { kind: 'name', text: this.#name(), at }
    const number = this.#take(this.#endOf(NUMBER, start))
    if (number !== '') return { kind: number.includes('.') ? 'float' : 'integer', text: number, at }
    const sign = this.#take(this.#endOf(SIGN, start))
    if (sign !== '') return { kind: 'sign', text: sign, at }
    return { kind: 'invalid', text: String.fromCodePoint(this.#text.codePointAt(start)!), at }
  }

  /** A star belongs to a name only as a whole part between dots, as in `a.*.b`. */
  #name(): string {
    const text = this.#text
    for (let end = this.#offset; ;) {
      const next = text[end] === '*' && text[end - 1] === '.' ? end + 1 : this.#endOf(NAME_PART, end)
      if (next === end) return this.#take(end)
      if (end > this.#offset && text[end - 1] === '*' && text[end] !== '.') {
        // The name ends before `.*`, which Consul's positions count twice.
        this.#column += 2
        return this.#take(end - 2)
      }
      end = next
    }
  }

  /** @returns `from` if the pattern does not match there */
  #endOf(pattern: RegExp, from: number): number {
    pattern.lastIndex = from
    return pattern.test(this.#text) ? pattern.lastIndex : from
  }

  #take(end: number): string {
    const taken = this.#text.slice(this.#offset, end)
    this.#offset = end
    for (const char of taken) {
      if (char === '\n') this.#line += 1
      this.#column = char === '\n' ? 1 : this.#column + 1
    }
    return taken
  }
}

function unescaped(raw: string, { line, column }: Position): string {
  return raw.replace(/\$\$|\\(.?)/gs, (_, char: string | undefined, offset: number) => {
    const replacement = char === undefined ? '$' : ESCAPES[char]
    if (replacement !== undefined) return replacement
    const at = { line, column: column + [...raw.slice(0, offset)].length }
    throw syntaxError(at, `${char === '' ? 'unfinished' : 'invalid'} backslash escape sequence`)
  })
}
