/**
 * Parses HCL 1 tokens into a syntax tree of keys, labels, assignments, blocks, lists and literals; hcl.ts turns the
 * tree into values. Error messages and positions match hashicorp/hcl v1.0.0 (hcl/parser), which also accepts a file
 * that ends right after `=`.
 */
import type { SliceCounter, Slices } from '../slices.ts'
import { HclError, type Position, type Token, Tokens, type TokenType } from './tokens.ts'

export interface Literal extends Position {
  kind: 'literal'
  type: TokenType
  text: string
  /** The literal comes from JSON and is already unescaped. */
  json?: boolean
}

export interface Item {
  keys: Token[]
  value: Node
}

export type Node =
  Literal | ({ kind: 'object'; items: Item[] } & Position) | ({ kind: 'list'; items: Node[] } & Position)

/** Maximum nesting depth of objects and lists: far above any real configuration, far below the stack limit. */
export const HCL_DEPTH_MAX = 200
/** The work of parsing one item, without the items in it. */
export const ITEM_UNITS = 2

/** @throws HclError */
export function* parseTree(text: string, commentsEndAtLf: boolean, slice: SliceCounter): Slices<Item[]> {
  const tokens = new Tokens(text, commentsEndAtLf)
  let items: Item[] = []
  let parseError: unknown
  try {
    items = yield* new Parser(tokens, slice).items(false, 0)
  } catch (error) {
    parseError = error
  }
  const scanError = tokens.error
  if (scanError !== undefined) throw scanError
  if (parseError !== undefined) throw parseError
  return items
}

class Parser {
  readonly #tokens: Tokens
  readonly #slice: SliceCounter
  #token: Token = { type: 'EOF', text: '', line: 1, column: 1 }
  #unscanned = false

  constructor(tokens: Tokens, slice: SliceCounter) {
    this.#slice = slice
    this.#tokens = tokens
  }

  #scan(): Token {
    if (this.#unscanned) this.#unscanned = false
    else this.#token = this.#tokens.next()
    return this.#token
  }

  #unscan(): void {
    this.#unscanned = true
  }

  /** @param inside true inside braces, where a closing brace ends the list */
  *items(inside: boolean, depth: number): Slices<Item[]> {
    const items: Item[] = []
    for (;;) {
      if (this.#slice.full(ITEM_UNITS)) yield
      if (inside) {
        const { type } = this.#scan()
        this.#unscan()
        if (type === 'RBRACE') return items
      }
      const item = yield* this.#item(depth)
      if (item === undefined) return items
      items.push(item)
      if (this.#scan().type !== 'COMMA') this.#unscan()
    }
  }

  /** @returns undefined at the end of the input */
  *#item(depth: number): Slices<Item | undefined> {
    const keys = this.#keys(depth)
    if (keys === undefined) return undefined
    switch (this.#token.type) {
      case 'ASSIGN': {
        const value = yield* this.#value(depth)
        return value === undefined ? undefined : { keys, value }
      }
      case 'LBRACE':
        return { keys, value: yield* this.#object(depth + keys.length - 1) }
      default: {
        const names = keys.map(({ text }) => text).join(' ')
        throw this.#error(`key '${names}' expected start of object ('{') or assignment ('=')`)
      }
    }
  }

  /** Parses the keys of an item and leaves the following token in `#token`. Each label adds a nesting level. */
  #keys(depth: number): Token[] | undefined {
    const keys: Token[] = []
    for (;;) {
      const token = this.#scan()
      switch (token.type) {
        case 'EOF':
          return keys.length === 0 ? undefined : keys
        case 'ASSIGN':
          if (keys.length > 1) throw this.#error('nested object expected: LBRACE got: ASSIGN')
          if (keys.length === 0) throw this.#error('no object keys found!')
          return keys
        case 'LBRACE':
          if (keys.length === 0) throw this.#error('expected: IDENT | STRING got: LBRACE')
          return keys
        case 'IDENT':
        case 'STRING':
          if (keys.length > 0) this.#checkDepth(depth + keys.length)
          keys.push(token)
          break
        case 'ILLEGAL':
          throw this.#error('illegal character')
        case 'RBRACE':
          if (keys.length > 0) return this.#unfinished(keys)
          throw this.#error('expected: IDENT | STRING | ASSIGN | LBRACE got: RBRACE')
        default:
          throw this.#error(`expected: IDENT | STRING | ASSIGN | LBRACE got: ${token.type}`)
      }
    }
  }

  /** Handles keys without a value before a closing brace, which must not count as a valid end of the object. */
  #unfinished(keys: Token[]): Token[] {
    this.#token = { ...this.#token, type: 'EOF' }
    return keys
  }

  *#value(depth: number): Slices<Node | undefined> {
    const token = this.#scan()
    switch (token.type) {
      case 'NUMBER':
      case 'FLOAT':
      case 'BOOL':
      case 'STRING':
      case 'HEREDOC':
        return literal(token)
      case 'LBRACE':
        return yield* this.#object(depth)
      case 'LBRACK':
        return yield* this.#list(depth)
      case 'EOF':
        return undefined
      default:
        throw this.#error(`Unknown token: ${token.line}:${token.column} ${token.type} ${token.text}`)
    }
  }

  *#object(depth: number): Slices<Node> {
    const { line, column } = this.#token
    this.#checkDepth(depth)
    let items: Item[] = []
    try {
      items = yield* this.items(true, depth + 1)
    } catch (error) {
      // A misplaced closing brace ends this object, and the error is reported for the next token.
      if (!(error instanceof HclError) || this.#token.type !== 'RBRACE') throw error
    }
    const end = this.#scan()
    if (end.type !== 'RBRACE') throw this.#error(`object expected closing RBRACE got: ${end.type}`)
    return { kind: 'object', items, line, column }
  }

  *#list(depth: number): Slices<Node> {
    const { line, column } = this.#token
    this.#checkDepth(depth)
    const items: Node[] = []
    for (let needComma = false; ;) {
      if (this.#slice.full()) yield
      const token = this.#scan()
      if (needComma && token.type !== 'COMMA' && token.type !== 'RBRACK') {
        throw this.#error(`error parsing list, expected comma or list end, got: ${token.type}`)
      }
      switch (token.type) {
        case 'BOOL':
        case 'NUMBER':
        case 'FLOAT':
        case 'STRING':
        case 'HEREDOC':
          items.push(literal(token))
          needComma = true
          break
        case 'COMMA':
          needComma = false
          break
        case 'LBRACE':
          items.push(yield* within(token, 'object', this.#object(depth + 1)))
          needComma = true
          break
        case 'LBRACK':
          items.push(yield* within(token, 'list', this.#list(depth + 1)))
          break
        case 'RBRACK':
          return { kind: 'list', items, line, column }
        default:
          throw this.#error(`unexpected token while parsing list: ${token.type}`)
      }
    }
  }

  #checkDepth(depth: number): void {
    if (depth >= HCL_DEPTH_MAX) throw this.#error(`nested more than ${HCL_DEPTH_MAX} deep`)
  }

  #error(reason: string): HclError {
    return new HclError(this.#token, reason)
  }
}

function literal({ type, text, line, column }: Token): Literal {
  return { kind: 'literal', type, text, line, column }
}

function* within(at: Position, what: 'object' | 'list', parse: Slices<Node>): Slices<Node> {
  try {
    return yield* parse
  } catch (error) {
    if (!(error instanceof HclError)) throw error
    throw new HclError(at, `error while trying to parse ${what} within list: ${error.message}`)
  }
}
