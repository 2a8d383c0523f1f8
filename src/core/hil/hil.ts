/**
 * HIL, the `${…}` interpolation language of prepared query templates: variables, one function, numbers, quoted strings
 * with nested interpolations, and arithmetic. It reproduces the quirks of Consul 1.8's parser (hashicorp/hil of July
 * 2016), because all servers of a cluster must agree on whether a template is valid.
 */

/** A string, an integer or a float. */
type Value = { type: 'text'; text: string } | { type: 'int'; number: number } | { type: 'float'; number: number }

export type Expression =
  | { kind: 'value'; value: Value }
  /** Concatenation of its parts as strings. */
  | { kind: 'output'; parts: Expression[] }
  | { kind: 'name'; name: string; at: string }
  | { kind: 'call'; name: string; args: Expression[]; at: string }
  | { kind: 'index'; target: Expression; at: string }
  | { kind: 'arithmetic'; operator: string; left: Expression; right: Expression; at: string }

export interface Scope {
  names: Record<string, string>
  /** The one function, `match(i)`. */
  match(index: number): string
  /** Sees the value of each variable and call, and may throw to end the evaluation. */
  onSubstitute?(text: string): void
}

export class HilError extends Error {
  override name = 'HilError'
}

/** Maximum nesting depth, which bounds the recursion. No real template comes near it. */
const DEPTH_MAX = 500

/** @throws HilError on a syntax error */
export function parseHil(text: string): Expression {
  return new Parser(text).top()
}

/** @throws HilError */
export function evaluateHil(expression: Expression, scope: Scope): string {
  return asText(evaluate(expression, scope))
}

const SYNTAX = 'parse error: syntax error'
const LETTER = /^[\p{L}\p{N}_.*-]$/u
const SPACE = /^\s$/

class Parser {
  readonly #chars: string[]
  #at = 0
  #depth = 0
  /** Incremental line counting: the offset scanned so far, its line number, and the offset of that line's start. */
  #counted = 0
  #line = 1
  #lineStart = 0

  constructor(text: string) {
    this.#chars = [...text]
  }

  top(): Expression {
    const parts: Expression[] = []
    while (this.#at < this.#chars.length) {
      if (this.#opens()) parts.push(this.#interpolation())
      else parts.push({ kind: 'value', value: { type: 'text', text: this.#literal() } })
    }
    return joined(parts)
  }

  #opens(): boolean {
    return this.#chars[this.#at] === '$' && this.#chars[this.#at + 1] === '{'
  }

  /**
   * Parses text up to an interpolation or the end. `$$` is a dollar sign; a literal that is only a final `$` is empty.
   */
  #literal(): string {
    if (this.#at === this.#chars.length - 1 && this.#chars[this.#at] === '$') {
      this.#at += 1
      return ''
    }
    let text = ''
    while (this.#at < this.#chars.length && !this.#opens()) {
      const char = this.#chars[this.#at++]!
      if (char === '$' && this.#chars[this.#at] === '$') this.#at += 1
      text += char
    }
    return text
  }

  #interpolation(): Expression {
    this.#descend()
    this.#at += 2
    const expression = this.#expression()
    this.#require('}')
    this.#depth -= 1
    return expression
  }

  #descend(): void {
    this.#depth += 1
    if (this.#depth > DEPTH_MAX) throw new HilError('parse error: nested too deeply')
  }

  /** Left-associative; multiplication binds tighter than addition. */
  #expression(): Expression {
    this.#descend()
    const at = this.#position()
    let left = this.#operand()
    for (;;) {
      const operator = this.#peek()
      if (operator === '[') {
        left = this.#index(left, at)
        continue
      }
      if (operator === undefined || !'+-*/%'.includes(operator)) break
      this.#at += 1
      const right = '+-'.includes(operator) ? this.#product() : this.#operand()
      left = { kind: 'arithmetic', operator, left, right, at }
    }
    this.#depth -= 1
    return left
  }

  #product(): Expression {
    const at = this.#position()
    let left = this.#operand()
    for (;;) {
      const operator = this.#peek()
      if (operator === undefined || !'*/%'.includes(operator)) return left
      this.#at += 1
      left = { kind: 'arithmetic', operator, left, right: this.#operand(), at }
    }
  }

  #index(target: Expression, at: string): Expression {
    this.#at += 1
    this.#expression()
    this.#require(']')
    return { kind: 'index', target, at }
  }

  #operand(): Expression {
    const at = this.#position()
    const char = this.#peek()
    if (char === undefined) throw new HilError(SYNTAX)
    if (char === '(') {
      this.#at += 1
      const inner = this.#expression()
      this.#require(')')
      return inner
    }
    if (char === '"') return this.#quoted()
    if (char >= '0' && char <= '9') return this.#number()
    if (char === '-') {
      this.#descend()
      this.#at += 1
      const right = this.#operand()
      this.#depth -= 1
      const left: Expression = { kind: 'value', value: { type: 'int', number: 0 } }
      return { kind: 'arithmetic', operator: '-', left, right, at }
    }
    if (!LETTER.test(char) || char === '*') throw new HilError(SYNTAX)
    return this.#named(at)
  }

  #named(at: string): Expression {
    let name = ''
    for (let char = this.#chars[this.#at]; char !== undefined && LETTER.test(char); char = this.#chars[this.#at]) {
      // A star is part of a name only after a dot.
      if (char === '*' && this.#chars[this.#at - 1] !== '.') break
      name += char
      this.#at += 1
    }
    if (this.#peek() !== '(') return { kind: 'name', name, at }
    this.#at += 1
    const args: Expression[] = []
    while (this.#peek() !== ')') {
      // A leading comma is accepted: `f(, 1)` has one argument.
      if (this.#peek() === ',') this.#at += 1
      else if (args.length > 0) throw new HilError(SYNTAX)
      args.push(this.#expression())
    }
    this.#at += 1
    return { kind: 'call', name, args, at }
  }

  #number(): Expression {
    const match = /^\d+(\.\d*)?/.exec(this.#chars.slice(this.#at, this.#at + 64).join(''))!
    this.#at += match[0].length
    if (match[1] !== undefined) return { kind: 'value', value: { type: 'float', number: Number(match[0]) } }
    // As in Go, a leading zero means octal.
    const isOctal = match[0].length > 1 && match[0].startsWith('0')
    if (isOctal && /[89]/.test(match[0])) throw new HilError(SYNTAX)
    const integer = isOctal ? Number.parseInt(match[0], 8) : Number(match[0])
    if (integer >= 2 ** 63) throw new HilError(SYNTAX)
    return { kind: 'value', value: { type: 'int', number: integer } }
  }

  #quoted(): Expression {
    this.#descend()
    this.#at += 1
    const parts: Expression[] = []
    let text = ''
    const flush = () => {
      if (text !== '') parts.push({ kind: 'value', value: { type: 'text', text } })
      text = ''
    }
    for (;;) {
      const char = this.#chars[this.#at]
      if (char === undefined) throw new HilError(SYNTAX)
      if (this.#opens()) {
        flush()
        parts.push(this.#interpolation())
        continue
      }
      this.#at += 1
      if (char === '"') break
      if (char === '\\') text += this.#escaped()
      else {
        if (char === '$' && this.#chars[this.#at] === '$') this.#at += 1
        text += char
      }
    }
    flush()
    this.#depth -= 1
    return joined(parts)
  }

  #escaped(): string {
    const next = this.#chars[this.#at]
    if (next !== '\\' && next !== '"' && next !== 'n') return '\\'
    this.#at += 1
    return next === 'n' ? '\n' : next
  }

  /** Skips whitespace and returns the next character. */
  #peek(): string | undefined {
    while (this.#at < this.#chars.length && SPACE.test(this.#chars[this.#at]!)) this.#at += 1
    return this.#chars[this.#at]
  }

  #require(char: string): void {
    if (this.#peek() !== char) throw new HilError(SYNTAX)
    this.#at += 1
  }

  /** Returns the position as 1-based `line:column`. */
  #position(): string {
    this.#peek()
    for (; this.#counted < this.#at; this.#counted++) {
      if (this.#chars[this.#counted] !== '\n') continue
      this.#line += 1
      this.#lineStart = this.#counted + 1
    }
    return `${this.#line}:${this.#at - this.#lineStart + 1}`
  }
}

function joined(parts: Expression[]): Expression {
  if (parts.length === 0) return { kind: 'value', value: { type: 'text', text: '' } }
  return parts.length === 1 ? parts[0]! : { kind: 'output', parts }
}

function evaluate(expression: Expression, scope: Scope): Value {
  switch (expression.kind) {
    case 'value':
      return expression.value
    case 'output':
      // Unlike `join`, this does not copy the text at each level of nesting.
      return { type: 'text', text: expression.parts.reduce((text, part) => text + asText(evaluate(part, scope)), '') }
    case 'name': {
      const { name, at } = expression
      if (!Object.hasOwn(scope.names, name)) throw new HilError(`${at}: unknown variable accessed: ${name}`)
      return substitute(scope.names[name]!, scope)
    }
    case 'call':
      return call(expression, scope)
    case 'index':
    case 'arithmetic':
      return evaluateChain(expression, scope)
  }
}

/**
 * Evaluates `a + b + c…` and `a[0][1]…`. Their trees nest to the left with no depth limit, so they are walked in a loop
 * instead of recursively.
 */
function evaluateChain(expression: Expression, scope: Scope): Value {
  const steps: Extract<Expression, { kind: 'index' | 'arithmetic' }>[] = []
  let first = expression
  while (first.kind === 'index' || first.kind === 'arithmetic') {
    steps.push(first)
    first = first.kind === 'index' ? first.target : first.left
  }
  let value = evaluate(first, scope)
  for (const step of steps.reverse()) {
    if (step.kind === 'index') {
      const [line, column] = step.at.split(':')
      throw new HilError(
        `At column ${column}, line ${line}: invalid index operation into non-indexable type: TypeString`,
      )
    }
    value = compute(step, value, evaluate(step.right, scope))
  }
  return value
}

function call({ name, args, at }: Extract<Expression, { kind: 'call' }>, scope: Scope): Value {
  const values = args.map((arg) => evaluate(arg, scope))
  if (name !== 'match') throw new HilError(`${at}: unknown function called: ${name}`)
  if (values.length !== 1) throw new HilError(`${at}: match: expected 1 arguments, got ${values.length}`)
  return substitute(scope.match(asInt(values[0]!)), scope)
}

function substitute(text: string, scope: Scope): Value {
  scope.onSubstitute?.(text)
  return { type: 'text', text }
}

/** Computes in the type of the first numeric operand, converting strings to it. */
function compute({ operator, at }: Extract<Expression, { kind: 'arithmetic' }>, left: Value, right: Value): Value {
  const type = left.type !== 'text' ? left.type : right.type !== 'text' ? right.type : 'int'
  const [line, column] = at.split(':')
  if (type === 'float') {
    if (operator === '%') throw new HilError(`At column ${column}, line ${line}: modulo cannot be used with floats`)
    return { type, number: apply(operator, asFloat(left), asFloat(right)) }
  }
  const divisor = asInt(right)
  // Consul's parser panics here, so no cluster can have stored such a template.
  if ((operator === '/' || operator === '%') && divisor === 0) throw new HilError(`${at}: division by zero`)
  return { type, number: Math.trunc(apply(operator, asInt(left), divisor)) }
}

function apply(operator: string, left: number, right: number): number {
  switch (operator) {
    case '+':
      return left + right
    case '-':
      return left - right
    case '*':
      return left * right
    case '/':
      return left / right
    default:
      return left % right
  }
}

function asInt(value: Value): number {
  if (value.type !== 'text') return Math.trunc(value.number)
  if (!/^[+-]?\d+$/.test(value.text)) {
    throw new HilError(`__builtin_StringToInt: strconv.ParseInt: parsing ${JSON.stringify(value.text)}: invalid syntax`)
  }
  return Number(value.text)
}

function asFloat(value: Value): number {
  if (value.type !== 'text') return value.number
  if (!/^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(value.text)) {
    throw new HilError(
      `__builtin_StringToFloat: strconv.ParseFloat: parsing ${JSON.stringify(value.text)}: invalid syntax`,
    )
  }
  return Number(value.text)
}

/** Formats floats in Go's shortest form, with an exponent of at least two digits from 1e+21 on. */
function asText(value: Value): string {
  if (value.type === 'text') return value.text
  const text = String(value.number === 0 ? 0 : value.number)
  return text.replace(/e([+-])(\d)$/, 'e$10$2')
}
