/**
 * Decodes HCL 1, the format of Consul's files, into plain values, as hashicorp/hcl v1.0.0 (decoder.go) does for an
 * untyped target. Blocks become lists of objects, labels become enclosing objects, and text that starts with a brace is
 * parsed as JSON. Callers validate keys and types. We have our own parser because the only maintained ones on npm are
 * the Go original compiled to a megabyte of JavaScript.
 */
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
}

/** @throws HclError, with line and column */
export function parseHcl(text: string, { commentsEndAtLf, onRepeatedKey }: HclOptions = {}): HclObject {
  if (text.length > HCL_CHARS_MAX) throw new HclError({ line: 1, column: 1 }, `longer than ${HCL_CHARS_MAX} characters`)
  const items = JSON_START.test(text) ? treeOfJson(text) : parseTree(text, commentsEndAtLf)
  const root = objectOf('root', items, emptyObject(), NO_POSITION)
  const repeated = onRepeatedKey && repeatedKey(items)
  if (repeated !== undefined) onRepeatedKey?.(keyText(repeated), repeated)
  return root
}

/**
 * The position of the first token that follows a comment ending in a bare CR, and that `commentsEndAtLf` would
 * therefore treat as part of that comment; undefined if there is none.
 * @throws HclError for characters that no HCL text may contain
 */
export function hiddenAfterCr(text: string): Position | undefined {
  if (JSON_START.test(text) || !/\r(?!\n)/.test(text)) return undefined
  const [toCr, toLf] = [new Tokens(text), new Tokens(text, true)]
  for (;;) {
    const [token, other] = [toCr.next(), toLf.next()]
    if (token.line !== other.line || token.column !== other.column) return token
    if (token.type === 'EOF' || token.type === 'ILLEGAL') return undefined
  }
}

function repeatedKey(items: readonly Item[]): Token | undefined {
  const assigned = new Map<string, string>()
  for (const item of items) {
    if (item.value.kind !== 'literal') {
      const inner = repeatedKeyWithin(item.value)
      if (inner !== undefined) return inner
      continue
    }
    const literal = `${item.value.type} ${item.value.text}`
    if ((assigned.get(labelOf(item)) ?? literal) !== literal) return item.keys[0]
    assigned.set(labelOf(item), literal)
  }
  return undefined
}

function repeatedKeyWithin(node: Node): Token | undefined {
  if (node.kind !== 'list') return node.kind === 'object' ? repeatedKey(node.items) : undefined
  for (const isListElement of node.items) {
    const found = repeatedKeyWithin(isListElement)
    if (found !== undefined) return found
  }
  return undefined
}

const NO_POSITION: Position = { line: 0, column: 0 }

function emptyObject(): HclObject {
  return Object.create(null) as HclObject
}

/** Source position of each block. */
const POSITIONS = new WeakMap<HclObject, Position>()

export function positionOf(block: HclObject): Position | undefined {
  return POSITIONS.get(block)
}

/** Merges repeated keys: lists are appended to, and scalars are replaced. */
function objectOf(name: string, items: readonly Item[], into: HclObject, at: Position): HclObject {
  if (at !== NO_POSITION) POSITIONS.set(into, at)
  const done = new Set<string>()
  let byLabel: Map<string, Item[]> | undefined
  for (const { keys, value } of items) {
    const first = keys[0]
    if (first === undefined) throw new HclError(at, `${name}: map must have string keys`)
    const key = keyText(first)
    if (done.has(key)) continue
    const field = `${name}.${key}`
    if (keys.length > 1) {
      done.add(key)
      byLabel ??= Map.groupBy(items, labelOf)
      const labelled = byLabel.get(key.toLowerCase()) ?? []
      into[key] = mergeLabelledBlocks(field, into[key], labelled, first)
    } else into[key] = into[key] === undefined ? decodeNode(field, value, false) : mergeValue(field, into[key], value)
  }
  return into
}

/** Blocks are grouped by name, ignoring case. */
function labelOf({ keys }: Item): string {
  return keys[0] === undefined ? '' : keyText(keys[0]).toLowerCase()
}

function keyText(key: Token): string {
  return key.type === 'STRING' ? literalText({ ...key, kind: 'literal' }) : key.text
}

/** @param isListElement an object in a list stays an object; elsewhere it becomes a list of one block */
function decodeNode(name: string, node: Node, isListElement: boolean): HclValue {
  if (node.kind === 'literal') return literalValue(node)
  if (node.kind === 'list') return listOf(name, node.items, [])
  const object = objectOf(isListElement ? name : `${name}[0]`, node.items, emptyObject(), node)
  return isListElement ? object : blocks([object])
}

function listOf(name: string, nodes: readonly Node[], into: HclValue[]): HclValue[] {
  for (const [i, node] of nodes.entries()) into.push(decodeNode(`${name}[${i}]`, node, true))
  return into
}

/** @param items blocks whose first key is the last part of `name`, followed by their labels */
function mergeLabelledBlocks(name: string, old: HclValue | undefined, items: readonly Item[], at: Position): HclValue {
  const objects = items.map(({ keys, value }, i) => {
    return objectOf(`${name}[${i}]`, [{ keys: keys.slice(1), value }], emptyObject(), at)
  })
  if (old === undefined) return blocks(objects)
  if (Array.isArray(old)) return append(old, objects)
  throw new HclError(at, `${name}: unknown type ${goNode('object list')}`)
}

function mergeValue(name: string, old: HclValue, node: Node): HclValue {
  if (old instanceof HclBlocks) {
    if (node.kind === 'object') return append(old, [objectOf(`${name}[0]`, node.items, emptyObject(), node)])
    if (node.kind === 'literal') throw new HclError(node, `unknown slice type: ${goNode(node.kind)}`)
    const objects = node.items.map((item, i) => {
      if (item.kind === 'object') return objectOf(`${name}[${i}]`, item.items, emptyObject(), item)
      throw new HclError(item, `${name}[${i}]: not an object type for map (${goNode(item.kind)})`)
    })
    return append(old, objects)
  }
  if (Array.isArray(old)) {
    if (node.kind === 'list') return listOf(name, node.items, old)
    if (node.kind === 'object') return append(old, [objectOf(`${name}[0]`, node.items, emptyObject(), node)])
    throw new HclError(node, `unknown slice type: ${goNode(node.kind)}`)
  }
  const value = node.kind === 'literal' ? coerceScalar(old, node) : undefined
  if (value !== undefined) return value
  throw new HclError(node, `${name}: unknown type ${typeof old === 'string' ? 'for string ' : ''}${goNode(node.kind)}`)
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
