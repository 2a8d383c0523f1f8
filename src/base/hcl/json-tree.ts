/**
 * Files that are called HCL and hold JSON, as the tree that HCL of the same meaning would give (hashicorp/hcl v1.0.0,
 * json/parser). Read more generously than JSON proper, as there: commas may be missing or too many, strings may hold tabs,
 * and a name may come again. Only the first object counts.
 */
import { HCL_DEPTH_MAX, type Item, type Literal, type Node } from './parse.ts'
import { HclError, type Position, type TokenType } from './tokens.ts'

const SPACE = /[\s\uFEFF]*/y
const PIECE = /"(?:[^"\\\n]|\\[^\n])*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null|[{}[\]:,]/y
const CONTROL = /[\0-\x1f]/g

/** @throws HclError with the place of what cannot be read */
export function treeOfJson(text: string): Item[] {
  const reader = new Reader(text)
  reader.next()
  return reader.object(0).items
}

class Reader {
  readonly #text: string
  #end = 0
  #lineStart = 0
  #line = 1
  #piece = ''
  #place: Position = { line: 1, column: 1 }

  constructor(text: string) {
    this.#text = text.toWellFormed()
  }

  /** Moves on; the piece is '' where the text ends. */
  next(): void {
    SPACE.lastIndex = this.#end
    SPACE.test(this.#text)
    const start = SPACE.lastIndex
    for (let at = this.#text.indexOf('\n', this.#lineStart); at !== -1 && at < start; ) {
      this.#line += 1
      this.#lineStart = at + 1
      at = this.#text.indexOf('\n', this.#lineStart)
    }
    this.#place = { line: this.#line, column: start - this.#lineStart + 1 }
    PIECE.lastIndex = start
    this.#piece = PIECE.exec(this.#text)?.[0] ?? ''
    this.#end = start + this.#piece.length
    if (this.#piece === '' && start < this.#text.length) {
      const found =
        this.#text[start] === '"' ? 'a string without its closing quote' : this.#text.slice(start, start + 1)
      throw new HclError(this.#place, `unexpected ${found}`)
    }
  }

  /** From its opening brace to behind its closing one. */
  object(depth: number): Extract<Node, { kind: 'object' }> {
    const place = this.#enter(depth)
    const items: Item[] = []
    while (!this.#ends('}')) {
      if (!this.#piece.startsWith('"')) throw this.#fault('a name in quotes')
      const key = { type: 'IDENT' as const, text: this.#string(), ...this.#place }
      this.next()
      if (!this.#skip(':')) throw this.#fault(`a colon behind "${key.text}"`)
      items.push({ keys: [key], value: this.#value(depth + 1) })
      this.#skip(',')
    }
    return { kind: 'object', items: flattened(items), ...place }
  }

  #list(depth: number): Node {
    const place = this.#enter(depth)
    const items: Node[] = []
    while (!this.#ends(']')) {
      const isTruth = this.#piece === 'true' || this.#piece === 'false'
      if (this.#piece === '[') throw new HclError(this.#place, 'a list within a list cannot be read as HCL')
      const item = this.#value(depth + 1)
      // Truth values in lists get lost on this way, in the original too.
      if (!isTruth) items.push(item)
      this.#skip(',')
    }
    return { kind: 'list', items, ...place }
  }

  #value(depth: number): Node {
    const piece = this.#piece
    if (piece === '{') return this.object(depth)
    if (piece === '[') return this.#list(depth)
    const literal = (type: TokenType, text: string): Literal => {
      const node = { kind: 'literal' as const, type, text, json: true, ...this.#place }
      this.next()
      return node
    }
    if (piece.startsWith('"')) return literal('STRING', this.#string())
    if (piece === 'null') return literal('STRING', '')
    if (piece === 'true' || piece === 'false') return literal('BOOL', piece)
    if (/^[-\d]/.test(piece)) return literal(/[.eE]/.test(piece) ? 'FLOAT' : 'NUMBER', piece)
    throw this.#fault('a value')
  }

  #string(): string {
    const written = this.#piece.replace(CONTROL, (char) => JSON.stringify(char).slice(1, -1))
    try {
      return String(JSON.parse(written)).toWellFormed()
    } catch {
      throw new HclError(this.#place, `unknown escape in ${this.#piece}`)
    }
  }

  #enter(depth: number): Position {
    if (depth > HCL_DEPTH_MAX) throw new HclError(this.#place, `nested more than ${HCL_DEPTH_MAX} deep`)
    const place = this.#place
    this.next()
    return place
  }

  #ends(mark: '}' | ']'): boolean {
    if (this.#piece === '') throw this.#fault(`the closing ${mark}`)
    return this.#skip(mark)
  }

  #skip(mark: string): boolean {
    if (this.#piece !== mark) return false
    this.next()
    return true
  }

  #fault(wanted: string): HclError {
    return new HclError(this.#place, `expected ${wanted}, got ${this.#piece === '' ? 'the end' : this.#piece}`)
  }
}

/** An object of objects becomes labelled blocks, and a list of objects repeated ones (json/parser/flatten.go). */
function flattened(items: readonly Item[]): Item[] {
  return items.flatMap(({ keys, value }): Item[] => {
    if (value.kind === 'literal' || value.items.length === 0) return [{ keys, value }]
    if (value.kind === 'object') {
      if (!value.items.every((item) => item.value.kind === 'object')) return [{ keys, value }]
      return flattened(value.items.map((item) => ({ keys: [...keys, ...item.keys], value: item.value })))
    }
    if (!value.items.every((item) => item.kind === 'object')) return [{ keys, value }]
    return flattened(value.items.map((item) => ({ keys, value: item })))
  })
}
