/**
 * HCL 1 tokenizer: yields each token's position, type and source text. Scanning continues after an error and the last
 * error is reported, as in hashicorp/hcl v1.0.0 (hcl/scanner). See parse.ts for the grammar and literals.ts for
 * decoding.
 */
import { lookalikeRemedy } from '../text/lookalikes.ts'
import { trimTrailing } from '../text/trim.ts'

export type TokenType =
  | 'ILLEGAL'
  | 'EOF'
  | 'IDENT'
  | 'NUMBER'
  | 'FLOAT'
  | 'BOOL'
  | 'STRING'
  | 'HEREDOC'
  | 'LBRACK'
  | 'LBRACE'
  | 'COMMA'
  | 'PERIOD'
  | 'RBRACK'
  | 'RBRACE'
  | 'ASSIGN'
  | 'ADD'
  | 'SUB'

export interface Position {
  /** 1-based. */
  line: number
  /** 1-based, in characters. */
  column: number
}

export interface Token extends Position {
  type: TokenType
  text: string
}

export class HclError extends Error {
  override name = 'HclError'
  readonly line: number
  readonly column: number
  constructor(at: Position, reason: string) {
    super(`At ${at.line}:${at.column}: ${reason}`)
    this.line = at.line
    this.column = at.column
  }
}

/** Matches one run of whitespace or one comment. A repeated group would use a regexp stack frame per repetition. */
const BLANK = /[ \t\n\r]+|#[^\n]*|\/\/[^\n]*|\/\*[\s\S]*?\*\//y
/** Like BLANK, but a bare CR also ends a comment. */
const BLANK_TO_CR = /[ \t\n\r]+|#[^\n\r]*|\/\/[^\n\r]*|\/\*[\s\S]*?\*\//y
const NAME = /[\p{L}_][\p{L}\p{Nd}_.-]*/uy
const NUMBER = /-?(?:0[xX][0-9a-fA-F]*|\d+(?:\.\d*)?(?:[eE][+-]?\d*)?)/y
const FRACTION = /\.\d+/y
const HEREDOC = /<<-?[\p{L}\p{Nd}_]*/uy
const ESCAPE = /\\(?:[abfnrtv\\"]|[0-7]{3}|x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8})/y
/** Characters that HCL forbids. A lone surrogate stands for an invalid UTF-8 byte. */
const FORBIDDEN = /[\0\uE123]|\p{Surrogate}/u
const CURLY_QUOTE = /[\u201c\u201d]/
const PUNCTUATION: Record<string, TokenType> = {
  '[': 'LBRACK',
  ']': 'RBRACK',
  '{': 'LBRACE',
  '}': 'RBRACE',
  ',': 'COMMA',
  '=': 'ASSIGN',
  '+': 'ADD',
  '-': 'SUB',
  '.': 'PERIOD',
}

export class Tokens {
  readonly #text: string
  readonly #blank: RegExp
  #at = 0
  /** Offset up to which lines and columns are counted. `#lineEnd` is the end of that line, or -1 on the last line. */
  #counted = 0
  #line = 1
  #column = 1
  #lineEnd = 0
  /** Only the last error is reported, so it is built on demand. */
  #error: { at: number; reason: string } | undefined

  /** @param commentsEndAtLf match Consul, where a comment extends over lines that end in a bare CR */
  constructor(text: string, commentsEndAtLf = false) {
    this.#blank = commentsEndAtLf ? BLANK : BLANK_TO_CR
    this.#text = text.includes('\r\n') ? text.replaceAll('\r\n', '\n') : text
    this.#lineEnd = this.#text.indexOf('\n')
    const forbidden = FORBIDDEN.exec(this.#text)
    if (forbidden === null) return
    const at = this.#positionOf(forbidden.index + forbidden[0].length - 1)
    if (forbidden[0] === '\0') throw new HclError(at, 'unexpected null character (0x00)')
    if (forbidden[0] === '\uE123') throw new HclError(at, 'unicode code point U+E123 reserved for internal use')
    throw new HclError(at, 'illegal UTF-8 encoding')
  }

  /** The most recent scan error. */
  get error(): HclError | undefined {
    return this.#error && new HclError(this.#positionOf(this.#error.at), this.#error.reason)
  }

  next(): Token {
    this.#skipBlank()
    const start = this.#at
    const { line, column } = this.#positionOf(start)
    const type = this.#scan(start)
    return { type, text: this.#text.slice(start, this.#at), line, column }
  }

  #skipBlank(): void {
    const text = this.#text
    for (;;) {
      if (this.#match(this.#blank)) continue
      if (text[this.#at] !== '/') return
      if (text[this.#at + 1] === '*') {
        this.#at = text.length
        this.#reportError(text.length, 'comment not terminated')
        return
      }
      this.#reportError(this.#at, "expected '/' for comment")
      this.#at += 1
    }
  }

  #scan(start: number): TokenType {
    const text = this.#text
    const char = text[start]
    if (char === undefined) return 'EOF'
    if (this.#match(NAME)) {
      const word = text.slice(start, this.#at)
      return word === 'true' || word === 'false' ? 'BOOL' : 'IDENT'
    }
    if (this.#match(NUMBER)) return this.#number(text.slice(start, this.#at))
    if (char === '"') return this.#string()
    if (char === '<') return this.#heredoc()
    if (this.#match(FRACTION)) return 'FLOAT'
    this.#at += text.codePointAt(start)! > 0xffff ? 2 : 1
    const type = PUNCTUATION[char]
    if (type !== undefined) return type
    this.#reportError(start, `illegal char${lookalikeRemedy(char)}`)
    return 'ILLEGAL'
  }

  #number(text: string): TokenType {
    if (/^-?0[xX]/.test(text)) {
      if (/[xX]$/.test(text)) this.#reportError(this.#at, 'illegal hexadecimal number')
      return 'NUMBER'
    }
    if (/[.eE]/.test(text)) return 'FLOAT'
    if (/^-?0\d.*[89]/.test(text)) this.#reportError(this.#at, 'illegal octal number')
    return 'NUMBER'
  }

  /** A string ends at the first quote outside `${...}`. Line breaks are allowed only inside `${...}`. */
  #string(): TokenType {
    const text = this.#text
    const start = this.#at
    let braces = 0
    this.#at += 1
    for (;;) {
      const char = text[this.#at]
      if (char === undefined || (char === '\n' && braces === 0)) {
        const quote = CURLY_QUOTE.exec(text.slice(start, this.#at))?.[0]
        this.#reportError(this.#at, `literal not terminated${lookalikeRemedy(quote)}`)
        if (char !== undefined) this.#at += 1
        return 'STRING'
      }
      if (char === '\\') {
        if (this.#match(ESCAPE)) continue
        this.#reportError(this.#at + 1, 'illegal char escape')
      }
      this.#at += 1
      if (char === '"' && braces === 0) return 'STRING'
      if (char === '$' && braces === 0 && text[this.#at] === '{') {
        braces = 1
        this.#at += 1
      } else if (char === '{' && braces > 0) braces += 1
      else if (char === '}' && braces > 0) braces -= 1
    }
  }

  /**
   * Scans from `<<NAME` or `<<-NAME` to the line that contains only the name. hashicorp/hcl requires that line to be at
   * least as long as the text after `<<`, so an unindented name does not end a `<<-` heredoc. We accept exactly the
   * same files.
   */
  #heredoc(): TokenType {
    const text = this.#text
    const start = this.#at
    if (!this.#match(HEREDOC)) {
      this.#at += 1
      this.#reportError(this.#at, "heredoc expected second '<', didn't see it")
      return 'HEREDOC'
    }
    const anchor = text.slice(start + 2, this.#at)
    const name = anchor.replace(/^-/, '')
    const fail = (reason: string) => {
      this.#reportError(this.#at, reason)
      return 'HEREDOC' as const
    }
    if (this.#at >= text.length) return fail('heredoc not terminated')
    if (text[this.#at] === '\r')
      return fail('invalid characters in heredoc anchor: a carriage return (CR) alone; end lines with LF or CR LF')
    if (text[this.#at] !== '\n') return fail('invalid characters in heredoc anchor')
    if (name === '') return fail('zero-length heredoc anchor')
    for (let lineStart = this.#at + 1; ;) {
      const end = text.indexOf('\n', lineStart)
      if (end === -1) {
        this.#at = text.length
        return fail('heredoc not terminated')
      }
      const line = text.slice(lineStart, end)
      lineStart = end + 1
      if (line.length < anchor.length || trimTrailing(line, '\r').replace(/^[ \t\v\f\r]*/, '') !== name) continue
      this.#at = lineStart
      return 'HEREDOC'
    }
  }

  #match(pattern: RegExp): boolean {
    pattern.lastIndex = this.#at
    if (!pattern.test(this.#text)) return false
    this.#at = pattern.lastIndex
    return true
  }

  #reportError(at: number, reason: string): void {
    this.#error = { at, reason }
  }

  /** Counts incrementally, since offsets mostly increase. An earlier offset is recounted from the start. */
  #positionOf(at: number): Position {
    if (at < this.#counted) {
      const before = this.#text.slice(0, at)
      return { line: before.split('\n').length, column: charsIn(before.slice(before.lastIndexOf('\n') + 1)) + 1 }
    }
    for (let end = this.#lineEnd; end !== -1 && end < at; end = this.#lineEnd) {
      this.#counted = end + 1
      this.#line += 1
      this.#column = 1
      this.#lineEnd = this.#text.indexOf('\n', end + 1)
    }
    this.#column += charsIn(this.#text.slice(this.#counted, at))
    this.#counted = at
    return { line: this.#line, column: this.#column }
  }
}

const SURROGATE = /[\ud800-\udbff]/

function charsIn(text: string): number {
  if (!SURROGATE.test(text)) return text.length
  let count = 0
  for (const _ of text) count += 1
  return count
}
