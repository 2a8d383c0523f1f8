/**
 * Names with `${…}` in them, as binding rules have them: variables, numbers, quoted text with `${…}` of its own, arithmetic,
 * comparisons, and `condition ? one : other`. Read and worked out in one go, since names are short and logins rare. What
 * is taken, and the words for what is not, are those of hashicorp/hil of April 2020, which Consul 1.16 has. (Prepared
 * queries keep to an older version of the language: core/hil/hil.ts.)
 */
import { parseGoBool } from '../../base/go-flags.ts'
import { quoteGo } from '../../base/go-quote.ts'

type Value =
  | { type: 'string'; value: string }
  | { type: 'int'; value: number }
  | { type: 'float'; value: number }
  | { type: 'bool'; value: boolean }
type Type = Value['type']

/** `line:column`, both from 1. */
interface Place {
  line: number
  column: number
}

interface Token {
  kind: 'end' | 'invalid' | 'quote' | 'integer' | 'float' | 'name' | 'sign'
  text: string
  at: Place
}

/** What is wrong with a template. */
export class TemplateFault extends Error {
  override name = 'TemplateFault'
}

/** Deeper nesting is nobody's name; our recursion is bounded by it. */
const DEPTH_MAX = 200

/** By precedence, the weakest first. */
const OPERATORS = [['||'], ['&&'], ['==', '!='], ['>', '>=', '<', '<='], ['+', '-'], ['*', '/', '%']] as const

const SPACE = /[ \t\r\n]*/y
const SIGN = /[()[\],.+\-*/%?:}]|[!=<>]=|[!<>]|&&|\|\|/y
const NUMBER = /\d+(\.\d+)?/y
const NAME = /[\p{L}_](?:[\p{L}\p{N}\p{M}_.-]|(?<=\.)\*(?![\p{L}\p{N}\p{M}_*-]))*/uy

/**
 * @param names what variables stand for
 * @throws TemplateFault
 */
export function fillIn(template: string, names: Record<string, string>): string {
  return template.includes('${') ? new Reader(template, names).whole() : template
}

class Reader {
  readonly #text: string
  readonly #names: Record<string, string>
  #at = 0
  #depth = 0
  #peeked: Token | undefined
  /** The last offset whose place was computed: the next one is counted on from there. */
  #counted = { at: 0, line: 1, column: 1 }
  /** What cannot be worked out counts once all has been read. */
  #fault: string | undefined

  constructor(text: string, names: Record<string, string>) {
    this.#text = text
    this.#names = names
  }

  whole(): string {
    const found = this.#sequence(false)
    if (this.#fault !== undefined) throw new TemplateFault(this.#fault)
    return found
  }

  /** Text and `${…}` in turn, up to the end or the closing quote. */
  #sequence(quoted: boolean): string {
    let out = ''
    for (;;) {
      out += this.#literal(quoted)
      if (this.#at === this.#text.length) return out
      if (this.#text[this.#at] === '"') {
        this.#at += 1
        return out
      }
      this.#at += 2
      out += this.#as('string', this.#expression()).value
      this.#require('}', '"}"')
    }
  }

  /** Up to an interpolation, and in quotes to where they close; `$$` is a dollar sign. */
  #literal(quoted: boolean): string {
    const start = this.#at
    let out = ''
    for (; this.#at < this.#text.length; this.#at++) {
      const char = this.#text[this.#at]!
      const next = this.#text[this.#at + 1]
      if ((char === '$' && next === '{') || (quoted && char === '"')) return out
      if (char === '$' && next === '$') this.#at += 1
      if (quoted && char === '\\') {
        if (next !== '\\' && next !== '"' && next !== 'n') this.#fail(this.#at, 'invalid backslash escape sequence')
        this.#at += 1
        out += next === 'n' ? '\n' : next
      } else out += char
    }
    if (quoted) this.#fail(start, `expected "\${" but found invalid sequence ${quoteGo(this.#text.slice(start))}`)
    return out
  }

  #expression(): Value {
    this.#depth += 1
    if (this.#depth > DEPTH_MAX) throw new TemplateFault('nested too deeply')
    const { at } = this.#peek()
    const asked = this.#binary(0)
    if (!this.#takes('?')) {
      this.#depth -= 1
      return asked
    }
    const yes = this.#expression()
    this.#require(':', ':')
    const no = this.#expression()
    this.#depth -= 1
    return this.#choose(asked, yes, no, at)
  }

  #choose(asked: Value, yes: Value, no: Value, at: Place): Value {
    if (!converts(asked.type, 'bool')) {
      this.#note(at, `condition must be type bool, not type ${asked.type}`)
      return yes
    }
    const type = yes.type === 'string' ? no.type : yes.type
    if (!converts(yes.type, type) || !converts(no.type, type)) {
      this.#note(at, `true and false expression types must match; have type ${yes.type} and type ${no.type}`)
      return yes
    }
    // Both are worked out, whichever is taken.
    const both = [this.#as(type, yes), this.#as(type, no)] as const
    return this.#as('bool', asked).value ? both[0] : both[1]
  }

  #binary(level: number): Value {
    const operators: readonly string[] | undefined = OPERATORS[level]
    if (operators === undefined) return this.#term()
    const { at } = this.#peek()
    let left = this.#binary(level + 1)
    for (;;) {
      const { kind, text } = this.#peek()
      if (kind !== 'sign' || !operators.includes(text)) return left
      this.#next()
      left = this.#compute(text, left, this.#binary(level + 1), at)
    }
  }

  #term(): Value {
    const token = this.#next()
    const { kind, text, at } = token
    switch (kind) {
      case 'integer': {
        const value = Number(text)
        if (value < 2 ** 63) return { type: 'int', value }
        return this.#wrong(at, `invalid integer: strconv.Atoi: parsing ${quoteGo(text)}: value out of range`)
      }
      case 'float':
        return { type: 'float', value: Number(text) }
      case 'quote':
        return { type: 'string', value: this.#sequence(true) }
      case 'name':
        return text === 'true' || text === 'false' ? { type: 'bool', value: text === 'true' } : this.#named(text, at)
    }
    if (text === '(') {
      const inner = this.#expression()
      this.#require(')', '")"')
      return inner
    }
    if (text !== '-' && text !== '!') return this.#wrong(at, `expected expression but found ${shown(token)}`)
    this.#depth += 1
    if (this.#depth > DEPTH_MAX) throw new TemplateFault('nested too deeply')
    const operand = this.#term()
    this.#depth -= 1
    return text === '-'
      ? this.#compute('-', { type: 'int', value: 0 }, operand, at)
      : this.#compute('==', { type: 'bool', value: false }, operand, at)
  }

  #named(name: string, at: Place): Value {
    const place = `${at.line}:${at.column}`
    if (this.#takes('(')) {
      while (this.#peek().text !== ')') {
        this.#expression()
        if (!this.#takes(',')) break
      }
      this.#require(')', '")"')
      this.#fault ??= `${place}: unknown function called: ${name}`
      return { type: 'string', value: '' }
    }
    const known = Object.hasOwn(this.#names, name)
    if (!known) this.#fault ??= `${place}: unknown variable accessed: ${name}`
    const bracket = this.#peek()
    if (this.#takes('[')) {
      this.#expression()
      this.#require(']', '"]"')
      this.#note(bracket.at, 'invalid index operation into non-indexable type: TypeString')
    }
    return { type: 'string', value: known ? this.#names[name]! : '' }
  }

  #compute(operator: string, left: Value, right: Value, at: Place): Value {
    const isLogical = operator === '&&' || operator === '||'
    const isEquality = operator === '==' || operator === '!='
    const isFloat = left.type === 'float' || right.type === 'float'
    const type: Type = isLogical ? 'bool' : isEquality ? left.type : isFloat ? 'float' : 'int'
    const wrong = [left, right].findIndex((each) => !converts(each.type, type))
    if (wrong >= 0) {
      const given = TYPES[[left, right][wrong]!.type]
      const what = isLogical
        ? `logical operators require boolean operands, not ${given}`
        : `operand ${wrong + 1} should be ${TYPES[type]}, got ${given}`
      this.#note(at, what)
      return left
    }
    const one = this.#as(type, left).value
    const other = this.#as(type, right).value
    if (isLogical) return { type: 'bool', value: operator === '&&' ? Boolean(one && other) : Boolean(one || other) }
    if (isEquality) return { type: 'bool', value: (one === other) === (operator === '==') }
    const [a, b] = [Number(one), Number(other)]
    const order = { '<': a < b, '<=': a <= b, '>': a > b, '>=': a >= b }[operator]
    if (order !== undefined) return { type: 'bool', value: order }
    if (type === 'float' && operator === '%') this.#note(at, 'modulo cannot be used with floats')
    if (type === 'int' && '/%'.includes(operator) && b === 0) this.#fault ??= '__builtin_IntMath: divide by zero'
    const value = { '+': a + b, '-': a - b, '*': a * b, '/': a / b, '%': a % b }[operator]!
    return type === 'float' ? { type, value } : { type: 'int', value: Math.trunc(value) }
  }

  /** Into a type that it converts to. */
  #as<T extends Type>(type: T, from: Value): Extract<Value, { type: T }> {
    const made = (value: Value['value']) => ({ type, value }) as Extract<Value, { type: T }>
    if (from.type === type) return made(from.value)
    if (type === 'string') return made(from.type === 'float' ? floatText(from.value) : String(from.value))
    if (from.type !== 'string') return made(type === 'int' ? Math.trunc(Number(from.value)) : Number(from.value))
    const { value: text } = from
    const invalid = (call: string, parse: string) => {
      this.#fault ??= `__builtin_StringTo${call}: strconv.${parse}: parsing ${quoteGo(text)}: invalid syntax`
    }
    if (type === 'bool') {
      const flag = parseGoBool(text)
      if (flag === undefined) invalid('Bool', 'ParseBool')
      return made(flag ?? false)
    }
    const pattern = type === 'int' ? /^[+-]?\d+$/ : /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i
    if (pattern.test(text)) return made(Number(text))
    if (type === 'int') invalid('Int', 'ParseInt')
    else invalid('Float', 'ParseFloat')
    return made(0)
  }

  #peek(): Token {
    this.#peeked ??= this.#scan()
    return this.#peeked
  }

  #next(): Token {
    const token = this.#peek()
    this.#peeked = undefined
    return token
  }

  #takes(sign: string): boolean {
    const { kind, text } = this.#peek()
    const found = kind === 'sign' && text === sign
    if (found) this.#next()
    return found
  }

  #require(sign: string, wanted: string): void {
    const token = this.#next()
    if (token.kind !== 'sign' || token.text !== sign) {
      this.#wrong(token.at, `expected ${wanted} but found ${shown(token)}`)
    }
  }

  #scan(): Token {
    this.#match(SPACE)
    const at = this.#place(this.#at)
    if (this.#at === this.#text.length) return { kind: 'end', text: '', at }
    if (this.#text[this.#at] === '"') {
      this.#at += 1
      return { kind: 'quote', text: '"', at }
    }
    const number = this.#match(NUMBER)
    if (number !== undefined) return { kind: number.includes('.') ? 'float' : 'integer', text: number, at }
    const name = this.#match(NAME)
    if (name !== undefined) return { kind: 'name', text: name, at }
    const sign = this.#match(SIGN)
    if (sign !== undefined) return { kind: 'sign', text: sign, at }
    return { kind: 'invalid', text: String.fromCodePoint(this.#text.codePointAt(this.#at)!), at }
  }

  #match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0]
    this.#at += found?.length ?? 0
    return found
  }

  #place(at: number): Place {
    const from = at < this.#counted.at ? { at: 0, line: 1, column: 1 } : this.#counted
    let { line, column } = from
    for (const char of this.#text.slice(from.at, at)) {
      if (char === '\n') [line, column] = [line + 1, 1]
      else column += 1
    }
    this.#counted = { at, line, column }
    return { line, column }
  }

  #fail(at: number, why: string): never {
    return this.#wrong(this.#place(at), why)
  }

  #wrong({ line, column }: Place, why: string): never {
    throw new TemplateFault(`parse error at ${line}:${column}: ${why}`)
  }

  #note({ line, column }: Place, why: string): void {
    this.#fault ??= `At column ${column}, line ${line}: ${why}`
  }
}

const TYPES: Record<Type, string> = { string: 'TypeString', int: 'TypeInt', float: 'TypeFloat', bool: 'TypeBool' }

function converts(from: Type, to: Type): boolean {
  return from === to || to === 'string' || from === 'string' || (from !== 'bool' && to !== 'bool')
}

function shown({ kind, text }: Token): string {
  switch (kind) {
    case 'end':
      return 'end of string'
    case 'invalid':
      return `invalid sequence ${quoteGo(text)}`
    case 'quote':
      return 'opening quote'
    case 'integer':
    case 'float':
      return `${kind} ${text}`
    default:
      return ['&&', '||', '!=', '>=', '<='].includes(text) ? text : quoteGo(text)
  }
}

/** Go's shortest form: an exponent of two digits from 1e+21 on. */
function floatText(value: number): string {
  return String(value === 0 ? 0 : value).replace(/e([+-])(\d)$/, 'e$10$2')
}
