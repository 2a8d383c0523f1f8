/** Finds where two JSON answers differ, and in which stored row each difference lies. */
import type { Pair } from '../../model/intended-differences.ts'

export type Fields = Readonly<Record<string, unknown>>

export interface Mismatch {
  kind: 'value' | 'order' | 'only-ours' | 'only-theirs'
  /** Such as `[].Service.Meta.*`. It has no name that a user has chosen. */
  path: string
  /** The name of the outermost field, which a user may have chosen. */
  top: string
  /** Whether both answers have the row, and the difference is in one of its fields. */
  isInRow: boolean
  /** That row in both answers, or else the values that differ. */
  rows: Pair<unknown>
  /** If the answer is a list, the element with the difference; otherwise `rows`. */
  elements: Pair<unknown>
}

export interface Shape {
  /** The answer is a map from users' names. */
  isMap?: true
  /** Consul's lists have no fixed order. */
  isUnordered?: true
}

/** The fields within which users choose the names, at any depth. */
const OPAQUE = /(Meta|Config|Addresses|Arguments|Header|Add|Set|Mappings)$/
/** The maps from users' names to objects. */
const MAPS = new Set(['Services', 'Nodes', 'Targets', 'Subsets', 'Failover'])
const FIELD_NAME = /^[A-Z][A-Za-z0-9]{0,39}$/

export const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
export const listOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])

export function fieldOf(value: unknown, ...path: string[]): unknown {
  return path.reduce((at, name) => (isObject(at) && Object.hasOwn(at, name) ? at[name] : undefined), value)
}

/** @returns "" unless the field is a string */
export function textOf(value: unknown, ...path: string[]): string {
  const found = fieldOf(value, ...path)
  return typeof found === 'string' ? found : ''
}

const isRow = (value: unknown): value is { ModifyIndex: number } => typeof fieldOf(value, 'ModifyIndex') === 'number'

/** The index of the last write to a row, or to any row within a value; 0 without rows. */
export function writeIndex(value: unknown): number {
  if (isRow(value)) return value.ModifyIndex
  if (typeof value !== 'object' || value === null) return 0
  return Object.values(value).reduce<number>((index, each) => Math.max(index, writeIndex(each)), 0)
}

export const nodeOf = (row: unknown): string => textOf(row, 'Node') || textOf(row, 'Node', 'Node')

/** The ID of the instance that a row of the catalog is, or belongs to; "" for a node and its own checks. */
export const instanceOf = (row: unknown): string =>
  textOf(row, 'ServiceID') || textOf(row, 'Service', 'ID') || (textOf(row, 'Service') && textOf(row, 'ID'))

const NAMES = ['Key', 'Kind', 'Name', 'SourcePeer', 'SourceName', 'DestinationName', 'Resource', 'Segment', 'Access']

/** What stays the same while the element of a list is updated. */
function identityOf(row: unknown): string {
  if (!isObject(row)) return JSON.stringify(row)
  if (nodeOf(row) && !('LockDelay' in row))
    return `${nodeOf(row)}\0${textOf(row, 'CheckID') || instanceOf(row)}`.toLowerCase()
  return textOf(row, 'ID') || [textOf(row, 'Service', 'Name'), ...NAMES.map((name) => textOf(row, name))].join('\0')
}

function byIdentity(list: unknown[]): Map<string, unknown> {
  const groups = [...Map.groupBy(list, identityOf)]
  return new Map(groups.flatMap(([identity, rows]) => rows.map((row, at) => [`${at}\0${identity}`, row] as const)))
}

interface Position {
  path: string
  top?: string
  rows?: Pair<unknown>
  elements?: Pair<unknown>
  /** Whether users have chosen the names of this object's fields, or also all names below. */
  names?: 'map' | 'opaque'
}

/** @param index that of the snapshot: a row that was written later may have moved within its list */
export function findMismatches(pair: Pair<unknown>, { isMap, isUnordered }: Shape, index: number): Mismatch[] {
  const found: Mismatch[] = []
  compare(pair[0], pair[1], { path: '', names: isMap && 'map' })
  return found

  function add(kind: Mismatch['kind'], values: Pair<unknown>, { path, top = '', rows, elements }: Position): void {
    found.push({
      kind,
      path,
      top,
      isInRow: rows !== undefined,
      rows: rows ?? values,
      elements: elements ?? rows ?? values,
    })
  }

  function compare(ours: unknown, theirs: unknown, at: Position): void {
    if (ours === theirs) return
    const count = found.length
    // The rows of a list that has become null or missing are judged one by one.
    const isList = (value: unknown) => Array.isArray(value) || value === null || value === undefined
    if (isObject(ours) && isObject(theirs)) compareFields(ours, theirs, at)
    else if (isList(ours) && isList(theirs)) {
      compareLists(listOf(ours), listOf(theirs), at)
      if (found.length === count && !(ours && theirs)) add(kindOf(ours, theirs), [ours, theirs], at)
    } else add(kindOf(ours ?? undefined, theirs ?? undefined), [ours, theirs], at)
  }

  function compareFields(ours: Fields, theirs: Fields, at: Position): void {
    const rows = at.rows ?? (isRow(theirs) ? ([ours, theirs] as Pair<unknown>) : undefined)
    for (const name of new Set([...Object.keys(theirs), ...Object.keys(ours)])) {
      const [one, other] = [fieldOf(ours, name), fieldOf(theirs, name)]
      if (one === other) continue
      const shown = at.names === undefined && FIELD_NAME.test(name) ? name : '*'
      const isOpaque = at.names === 'opaque' || OPAQUE.test(shown)
      const names = isOpaque ? 'opaque' : MAPS.has(shown) && !Array.isArray(one) ? 'map' : undefined
      compare(one, other, { ...at, path: `${at.path}.${shown}`, top: at.top ?? name, rows, names })
    }
  }

  function compareLists(ours: unknown[], theirs: unknown[], at: Position): void {
    const inner = { ...at, path: `${at.path}[]` }
    const [own, other] = [byIdentity(ours), byIdentity(theirs)]
    for (const key of new Set([...other.keys(), ...own.keys()])) {
      const elements: Pair<unknown> = [own.get(key), other.get(key)]
      compare(elements[0], elements[1], at.path === '' ? { ...inner, elements } : inner)
    }
    if (isUnordered) return
    const order = (rows: Map<string, unknown>) =>
      [...rows.keys()].filter((key) => own.has(key) && other.has(key) && writeIndex(other.get(key)) <= index).join()
    if (order(own) !== order(other)) add('order', [undefined, undefined], inner)
  }
}

function kindOf(ours: unknown, theirs: unknown): Mismatch['kind'] {
  return ours === undefined ? 'only-theirs' : theirs === undefined ? 'only-ours' : 'value'
}
