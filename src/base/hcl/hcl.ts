/**
 * Decodes HCL 1, the format of Consul's files, into plain values, as hashicorp/hcl v1.0.0 (decoder.go) does for an
 * untyped target. Blocks become lists of objects, labels become enclosing objects, and text that starts with a brace is
 * parsed as JSON. Callers validate keys and types. We have our own parser because the only maintained ones on npm are
 * the Go original compiled to a megabyte of JavaScript.
 */
import { drain, SliceCounter, type Slices } from '../slices.ts'
import { treeOfJson } from './json-tree.ts'
import { literalText, literalValue, readFloat, readInteger } from './literals.ts'
import { type Item, type Literal, type Node, parseTree } from './parse.ts'
import { HclError, type Position, type Token, Tokens } from './tokens.ts'

export { HclError } from './tokens.ts'

/** Integers are bigints, to distinguish them from floats. */
export type HclValue = string | number | bigint | boolean | HclValue[] | HclObject
/** Has no prototype, so any key is safe. */
export interface HclObject {
  [key: string]: HclValue
}

/** A list of objects that was written as blocks. */
export class HclBlocks extends Array<HclObject> {}

/** Maximum input size, far above any real configuration. */
const HCL_CHARS_MAX = 32 * 1024 * 1024

const JSON_START = /^\s*\{/

export interface HclOptions {
  /** A bare CR does not end a comment. For text that must be interpreted exactly as Consul does. */
  commentsEndAtLf?: boolean
  /** Called with the first key (ignoring case) that is assigned different values in one block. The last value wins. */
  onRepeatedKey?(key: string, at: Position): void
  /** Records where each block starts, for `positionOf`. That takes about as long as the rest. */
  positions?: boolean
  /**
   * Each spelling of a labelled block's name, in upper and lower case, gets the blocks of all. This limits their
   * number.
   */
  spellingsMax?: number
}

/** @throws HclError, with line and column */
export function parseHcl(text: string, options: HclOptions = {}): HclObject {
  return drain(parseHclInSlices(text, options, new SliceCounter()))
}

export function* parseHclInSlices(text: string, options: HclOptions, slice: SliceCounter): Slices<HclObject> {
  const { onRepeatedKey } = options
  const items = yield* treeOf(text, options, slice)
  const root = yield* new Decoder(options, slice).object('root', items, NO_POSITION)
  const repeated = onRepeatedKey && (yield* repeatedKey(items, slice))
  if (repeated !== undefined) onRepeatedKey?.(keyText(repeated), repeated)
  return root
}

/** The syntax tree, which has the position of every key. @throws HclError */
export function parseHclTree(text: string, options: Pick<HclOptions, 'commentsEndAtLf'> = {}): Item[] {
  return drain(treeOf(text, options, new SliceCounter()))
}

function treeOf(text: string, { commentsEndAtLf = false }: HclOptions, slice: SliceCounter): Slices<Item[]> {
  if (text.length > HCL_CHARS_MAX) throw new HclError({ line: 1, column: 1 }, `longer than ${HCL_CHARS_MAX} characters`)
  return JSON_START.test(text) ? treeOfJson(text, slice) : parseTree(text, commentsEndAtLf, slice)
}

const HIDDEN_AFTER_CR =
  'a carriage return (CR) alone does not end a comment, so the text after it would be ignored; end lines with LF or CR LF'

/**
 * @throws HclError at the first token that follows a comment ending in a bare CR, and that `commentsEndAtLf` would
 *   therefore treat as part of that comment
 */
export function* refuseHiddenAfterCr(text: string, slice: SliceCounter): Slices<void> {
  if (JSON_START.test(text) || !/\r(?!\n)/.test(text)) return
  const [toCr, toLf] = [new Tokens(text), new Tokens(text, true)]
  for (;;) {
    if (slice.full()) yield
    const [token, other] = [toCr.next(), toLf.next()]
    if (token.line !== other.line || token.column !== other.column) throw new HclError(token, HIDDEN_AFTER_CR)
    if (token.type === 'EOF' || token.type === 'ILLEGAL') return
  }
}

function* repeatedKey(items: readonly Item[], slice: SliceCounter): Slices<Token | undefined> {
  const assigned = new Map<string, string>()
  for (const item of items) {
    if (slice.full()) yield
    if (item.value.kind !== 'literal') {
      const inner = yield* repeatedKeyWithin(item.value, slice)
      if (inner !== undefined) return inner
      continue
    }
    const literal = `${item.value.type} ${item.value.text}`
    if ((assigned.get(labelOf(item)) ?? literal) !== literal) return item.keys[0]
    assigned.set(labelOf(item), literal)
  }
  return undefined
}

function* repeatedKeyWithin(node: Node, slice: SliceCounter): Slices<Token | undefined> {
  if (node.kind !== 'list') return node.kind === 'object' ? yield* repeatedKey(node.items, slice) : undefined
  for (const element of node.items) {
    if (slice.full()) yield
    const found = yield* repeatedKeyWithin(element, slice)
    if (found !== undefined) return found
  }
  return undefined
}

const NO_POSITION: Position = { line: 0, column: 0 }

/** Source position of each block. */
const POSITIONS = new WeakMap<HclObject, Position>()

export function positionOf(block: HclObject): Position | undefined {
  return POSITIONS.get(block)
}

/** The items of a block whose names are equal but for case. */
interface Group {
  items: Item[]
  /** Decoded once, and shared by all spellings. */
  blocks: HclBlocks | undefined
  spellings: number
}

class Decoder {
  readonly #options: HclOptions
  readonly #slice: SliceCounter

  constructor(options: HclOptions, slice: SliceCounter) {
    this.#options = options
    this.#slice = slice
  }

  /** Merges repeated keys: lists are appended to, and scalars are replaced. */
  *object(name: string, items: readonly Item[], at: Position): Slices<HclObject> {
    const into = Object.create(null) as HclObject
    if (this.#options.positions && at !== NO_POSITION) POSITIONS.set(into, at)
    let done: Set<string> | undefined
    let groups: Map<string, Group> | undefined
    for (const { keys, value } of items) {
      if (this.#slice.full()) yield
      const first = keys[0]
      if (first === undefined) throw new HclError(at, `${name}: map must have string keys`)
      const key = keyText(first)
      if (done?.has(key)) continue
      const [field, old] = [`${name}.${key}`, into[key]]
      if (keys.length > 1) {
        done = (done ?? new Set<string>()).add(key)
        groups ??= yield* this.#groups(items)
        into[key] = yield* this.#labelledBlocks(field, old, groups.get(key.toLowerCase())!, first)
      } else if (old !== undefined) into[key] = yield* this.#merge(field, old, value)
      else into[key] = value.kind === 'literal' ? literalValue(value) : yield* this.#node(field, value, false)
    }
    return into
  }

  *#groups(items: readonly Item[]): Slices<Map<string, Group>> {
    const groups = new Map<string, Group>()
    for (const item of items) {
      if (this.#slice.full()) yield
      const label = labelOf(item)
      if (!groups.has(label)) groups.set(label, { items: [], blocks: undefined, spellings: 0 })
      groups.get(label)!.items.push(item)
    }
    return groups
  }

  /** @param isListElement an object in a list stays an object; elsewhere it becomes a list of one block */
  *#node(name: string, node: Node, isListElement: boolean): Slices<HclValue> {
    if (node.kind === 'literal') return literalValue(node)
    if (node.kind === 'list') return yield* this.#list(name, node.items, [])
    const object = yield* this.object(isListElement ? name : `${name}[0]`, node.items, node)
    return isListElement ? object : blocks([object])
  }

  *#list(name: string, nodes: readonly Node[], into: HclValue[]): Slices<HclValue[]> {
    for (const [i, node] of nodes.entries()) {
      if (this.#slice.full()) yield
      into.push(yield* this.#node(`${name}[${i}]`, node, true))
    }
    return into
  }

  /** @param group blocks whose first key is the last part of `name`, followed by their labels */
  *#labelledBlocks(name: string, old: HclValue | undefined, group: Group, at: Position): Slices<HclValue> {
    const { spellingsMax = Number.POSITIVE_INFINITY } = this.#options
    if (++group.spellings > spellingsMax) {
      throw new HclError(at, `${name}: written in more than ${spellingsMax} ways that differ only in case`)
    }
    if (group.blocks === undefined) {
      group.blocks = new HclBlocks()
      for (const [i, { keys, value }] of group.items.entries()) {
        group.blocks.push(yield* this.object(`${name}[${i}]`, [{ keys: keys.slice(1), value }], at))
      }
    }
    if (old === undefined) return group.blocks
    if (!Array.isArray(old)) throw new HclError(at, `${name}: unknown type ${goNode('object list')}`)
    if (this.#slice.full(group.blocks.length / 16)) yield
    return append(old, group.blocks)
  }

  *#merge(name: string, old: HclValue, node: Node): Slices<HclValue> {
    if (!Array.isArray(old)) {
      const value = node.kind === 'literal' ? coerceScalar(old, node) : undefined
      if (value !== undefined) return value
      const expected = typeof old === 'string' ? 'for string ' : ''
      throw new HclError(node, `${name}: unknown type ${expected}${goNode(node.kind)}`)
    }
    if (node.kind === 'literal') throw new HclError(node, `unknown slice type: ${goNode(node.kind)}`)
    if (node.kind === 'object') return append(old, [yield* this.object(`${name}[0]`, node.items, node)])
    if (!(old instanceof HclBlocks)) return yield* this.#list(name, node.items, old)
    for (const [i, item] of node.items.entries()) {
      if (item.kind !== 'object')
        throw new HclError(item, `${name}[${i}]: not an object type for map (${goNode(item.kind)})`)
      if (this.#slice.full()) yield
      old.push(yield* this.object(`${name}[${i}]`, item.items, item))
    }
    return old
  }
}

/** Blocks are grouped by name, ignoring case. */
function labelOf({ keys }: Item): string {
  return keys[0] === undefined ? '' : keyText(keys[0]).toLowerCase()
}

export function keyText(key: Token): string {
  return key.type === 'STRING' ? literalText({ ...key, kind: 'literal' }) : key.text
}

/** Converts a repeated key's value to the type of its first value, if possible. */
function coerceScalar(old: HclValue, literal: Literal): HclValue | undefined {
  const { type } = literal
  const text = type === 'STRING' || type === 'HEREDOC'
  if (typeof old === 'boolean') return type === 'BOOL' ? literalValue(literal) : undefined
  if (typeof old === 'string') return text || type === 'NUMBER' ? literalText(literal) : undefined
  if (typeof old === 'number') return type === 'FLOAT' || type === 'NUMBER' ? readFloat(literal) : undefined
  if (type === 'NUMBER') return literalValue(literal)
  return type === 'STRING' ? readInteger(literal, literalText(literal)) : undefined
}

function blocks(objects: readonly HclObject[]): HclBlocks {
  return append(new HclBlocks(), objects)
}

function append<T extends HclValue[]>(list: T, more: readonly HclObject[]): T {
  for (const object of more) list.push(object)
  return list
}

function goNode(kind: Node['kind'] | 'object list'): string {
  return {
    literal: '*ast.LiteralType',
    object: '*ast.ObjectType',
    list: '*ast.ListType',
    'object list': '*ast.ObjectList',
  }[kind]
}
