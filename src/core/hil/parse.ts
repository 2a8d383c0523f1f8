/** Parses HIL. Nesting has no limit, as in Consul: a server must accept every template that its leader does. */
import { parseGoFloat } from '../../base/go/numbers.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { type Recursion, recurse } from '../../base/recursion.ts'
import { Scanner, syntaxError, type Token, unexpected } from './scanner.ts'
import type { Expression, Operation, Position, Value } from './syntax.ts'

/** From the loosest to the tightest. All associate to the left. */
const LEVELS = [['||'], ['&&'], ['==', '!='], ['>', '>=', '<', '<='], ['+', '-'], ['*', '/', '%']]
const PRECEDENCE = new Map(LEVELS.flatMap((operators, level) => operators.map((each) => [each, level] as const)))

/** @throws HilError */
export function parseHil(text: string): Expression {
  const parser = new Parser(text)
  recurse(parser.text(false, { line: 1, column: 1 }))
  return parser.operations
}

class Parser {
  readonly operations: Operation[] = []
  readonly #scanner: Scanner

  constructor(text: string) {
    this.#scanner = new Scanner(text)
  }

  /** Literals and interpolations, up to the closing quote or the end. */
  *text(isQuoted: boolean, at: Position): Recursion<void> {
    let operands = 0
    for (;;) {
      const { text, isLast } = this.#scanner.literal(isQuoted)
      if (text !== '') {
        this.#literal(text, at)
        operands += 1
      }
      if (isLast) break
      yield this.#expression()
      this.#require('}')
      operands += 1
    }
    this.operations.push({ kind: 'concatenation', operands, at })
  }

  *#expression(): Recursion<void> {
    const { at } = this.#scanner.peek()
    yield this.#binary(0)
    if (!this.#accept('?')) return
    yield this.#expression()
    this.#require(':', ':')
    yield this.#expression()
    this.operations.push({ kind: 'conditional', operands: 3, at })
  }

  *#binary(levelMin: number): Recursion<void> {
    const { at } = this.#scanner.peek()
    yield this.#term()
    for (;;) {
      const operator = this.#scanner.peek().text
      const level = PRECEDENCE.get(operator)
      if (level === undefined || level < levelMin) return
      this.#scanner.next()
      yield this.#binary(level + 1)
      this.operations.push({ kind: 'binary', operator, operands: 2, at })
    }
  }

  *#term(): Recursion<void> {
    const token = this.#scanner.next()
    const { kind, text, at } = token
    if (kind === 'integer' || kind === 'float') this.#literal(numberOf(token), at)
    else if (text === 'true' || text === 'false') this.#literal(text === 'true', at)
    else if (kind === 'name') yield this.#named(token)
    else if (text === '"') yield this.text(true, at)
    else if (text === '(') {
      yield this.#expression()
      this.#require(')')
    } else if (text === '-' || text === '!') {
      // These are `0 - x` and `false == x`.
      this.#literal(text === '-' ? 0n : false, at)
      yield this.#term()
      this.operations.push({ kind: 'binary', operator: text === '-' ? '-' : '==', operands: 2, at })
    } else throw unexpected(token, 'expression')
  }

  *#named({ text: name, at }: Token): Recursion<void> {
    if (this.#accept('(')) {
      let operands = 0
      while (this.#scanner.peek().text !== ')') {
        yield this.#expression()
        operands += 1
        if (!this.#accept(',')) break
      }
      this.#require(')')
      this.operations.push({ kind: 'call', name, operands, at })
      return
    }
    this.operations.push({ kind: 'variable', name, operands: 0, at })
    const bracket = this.#scanner.peek()
    if (!this.#accept('[')) return
    yield this.#expression()
    this.#require(']')
    this.operations.push({ kind: 'index', operands: 2, at: bracket.at })
  }

  #literal(value: Value, at: Position): void {
    this.operations.push({ kind: 'literal', value, operands: 0, at })
  }

  #accept(sign: string): boolean {
    const isNext = this.#scanner.peek().text === sign
    if (isNext) this.#scanner.next()
    return isNext
  }

  #require(sign: string, expected = `"${sign}"`): void {
    if (!this.#accept(sign)) throw unexpected(this.#scanner.peek(), expected)
  }
}

/** A literal is decimal even with a leading zero, unlike a string that is converted. */
function numberOf({ kind, text, at }: Token): bigint | number {
  const value = kind === 'float' ? parseGoFloat(text) : BigInt(text)
  if (typeof value === 'number' || (typeof value === 'bigint' && value < 2n ** 63n)) return value
  const parser = kind === 'float' ? 'ParseFloat' : 'Atoi'
  throw syntaxError(at, `invalid ${kind}: strconv.${parser}: parsing ${quoteGo(text)}: value out of range`)
}
