/**
 * HCL 1 as Consul's files are written in it, from text to plain values: what hashicorp/hcl v1.0.0 (decoder.go) makes of
 * a file when it may choose the types. Blocks become lists of objects, labels become objects around them, and text that
 * begins with a brace is JSON. Which keys there are and of what types is not decided here. There is no parser of HCL 1 on
 * npm that is kept up and is not the original compiled to a megabyte of JavaScript, so this one is ours.
 */
import { treeOfJson } from './json-tree.ts'
import { literalText, literalValue, readFloat, readInteger } from './literals.ts'
import { type Item, type Literal, type Node, parseTree } from './parse.ts'
import { HclError, type Position, type Token, Tokens } from './tokens.ts'

export { HclError } from './tokens.ts'

/** Whole numbers are bigints, so that they can be told from fractions. */
export type HclValue = string | number | bigint | boolean | HclValue[] | HclObject
/** Without a prototype: any key may stand in it. */
export interface HclObject {
  [key: string]: HclValue
}

/** A list that blocks make, in which only objects stand. */
export class HclBlocks extends Array<HclObject> {}

/** No configuration is as large; what is, is a mistake or an attack. */
const HCL_CHARS_MAX = 32 * 1024 * 1024

const JSON_START = /^\s*\{/

export interface HclOptions {
  /** CR alone does not end a comment: for texts that must mean here what they mean to Consul. */
  commentsEndAtLf?: boolean
  /** Called with the first key that is assigned different values in one block, in any letter case. Its last value counts. */
  onRepeatedKey?(key: string, at: Position): void
}

/** @throws HclError, with line and column */
export function parseHcl(text: string, { commentsEndAtLf, onRepeatedKey }: HclOptions = {}): HclObject {
  if (text.length > HCL_CHARS_MAX) throw new HclError({ line: 1, column: 1 }, `longer than ${HCL_CHARS_MAX} characters`)
  const items = JSON_START.test(text) ? treeOfJson(text) : parseTree(text, commentsEndAtLf)
  const root = objectOf('root', items, emptyObject(), NOWHERE)
  const repeated = onRepeatedKey && repeatedKey(items)
  if (repeated !== undefined) onRepeatedKey?.(keyText(repeated), repeated)
  return root
}

/**
 * The first token that `commentsEndAtLf` turns into part of a comment, if there is one.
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
    const written = `${item.value.type} ${item.value.text}`
    if ((assigned.get(labelOf(item)) ?? written) !== written) return item.keys[0]
    assigned.set(labelOf(item), written)
  }
  return undefined
}

function repeatedKeyWithin(node: Node): Token | undefined {
  if (node.kind !== 'list') return node.kind === 'object' ? repeatedKey(node.items) : undefined
  for (const element of node.items) {
    const found = repeatedKeyWithin(element)
    if (found !== undefined) return found
  }
  return undefined
}

const NOWHERE: Position = { line: 0, column: 0 }

function emptyObject(): HclObject {
  return Object.create(null) as HclObject
}

/** Where each block of a text was opened. */
const PLACES = new WeakMap<HclObject, Position>()

export function placeOf(block: HclObject): Position | undefined {
  return PLACES.get(block)
}

/** Later values of a key go into what is there already: lists grow, scalars are replaced. */
function objectOf(name: string, items: readonly Item[], into: HclObject, at: Position): HclObject {
  if (at !== NOWHERE) PLACES.set(into, at)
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
      into[key] = grown(field, into[key], labelled, first)
    } else into[key] = into[key] === undefined ? fresh(field, value, false) : overlaid(field, into[key], value)
  }
  return into
}

/** Blocks of one kind are gathered whatever the case of its name. */
function labelOf({ keys }: Item): string {
  return keys[0] === undefined ? '' : keyText(keys[0]).toLowerCase()
}

function keyText(key: Token): string {
  return key.type === 'STRING' ? literalText({ ...key, kind: 'literal' }) : key.text
}

/** @param element of a list: an object there is one, elsewhere it is a block */
function fresh(name: string, node: Node, element: boolean): HclValue {
  if (node.kind === 'literal') return literalValue(node)
  if (node.kind === 'list') return listOf(name, node.items, [])
  const object = objectOf(element ? name : `${name}[0]`, node.items, emptyObject(), node)
  return element ? object : blocks([object])
}

function listOf(name: string, nodes: readonly Node[], into: HclValue[]): HclValue[] {
  for (const [i, node] of nodes.entries()) into.push(fresh(`${name}[${i}]`, node, true))
  return into
}

/** @param items each with the key that `name` ends in before its labels */
function grown(name: string, old: HclValue | undefined, items: readonly Item[], at: Position): HclValue {
  const made = items.map(({ keys, value }, i) => {
    return objectOf(`${name}[${i}]`, [{ keys: keys.slice(1), value }], emptyObject(), at)
  })
  if (old === undefined) return blocks(made)
  if (Array.isArray(old)) return append(old, made)
  throw new HclError(at, `${name}: unknown type ${goNode('object list')}`)
}

function overlaid(name: string, old: HclValue, node: Node): HclValue {
  if (old instanceof HclBlocks) {
    if (node.kind === 'object') return append(old, [objectOf(`${name}[0]`, node.items, emptyObject(), node)])
    if (node.kind === 'literal') throw new HclError(node, `unknown slice type: ${goNode(node.kind)}`)
    const made = node.items.map((item, i) => {
      if (item.kind === 'object') return objectOf(`${name}[${i}]`, item.items, emptyObject(), item)
      throw new HclError(item, `${name}[${i}]: not an object type for map (${goNode(item.kind)})`)
    })
    return append(old, made)
  }
  if (Array.isArray(old)) {
    if (node.kind === 'list') return listOf(name, node.items, old)
    if (node.kind === 'object') return append(old, [objectOf(`${name}[0]`, node.items, emptyObject(), node)])
    throw new HclError(node, `unknown slice type: ${goNode(node.kind)}`)
  }
  const value = node.kind === 'literal' ? scalarLike(old, node) : undefined
  if (value !== undefined) return value
  throw new HclError(node, `${name}: unknown type ${typeof old === 'string' ? 'for string ' : ''}${goNode(node.kind)}`)
}

/** The second value of a key takes the first one's type, where it can. */
function scalarLike(old: HclValue, literal: Literal): HclValue | undefined {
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
