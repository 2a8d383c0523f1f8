/** The content of a request, independent of its encoding. Large lists, maps and nestings are described, not built. */

export type Value = null | boolean | number | bigint | string | Uint8Array | Series | Nesting | Value[] | Fields

export interface Fields {
  [name: string]: Value | undefined
}

const keyOf = (n: number) => `k${n.toString(36)}`

/** `head`, followed by `count` generated items. It is a map if `head` is one, with generated keys. */
export class Series {
  readonly head: Value[] | Fields
  readonly count: number
  /** A function if the items differ. */
  readonly item: Value | ((n: number) => Value)

  constructor(head: Series['head'], count: number, item: Series['item']) {
    this.head = head
    this.count = count
    this.item = item
  }

  get isMap(): boolean {
    return !Array.isArray(this.head)
  }

  *entries(): Generator<[key: string, value: Value]> {
    yield* entriesOf(this.head)
    for (let n = 0; n < this.count; n++) yield [keyOf(n), typeof this.item === 'function' ? this.item(n) : this.item]
  }

  /** Those after the head. */
  keys(): string[] {
    return Array.from({ length: this.count }, (_, n) => keyOf(n))
  }

  /** The items of a list. Equal ones are transformed once. */
  map<T>(transform: (item: Value) => T): T[] {
    const { item, count } = this
    const tail =
      typeof item === 'function'
        ? Array.from({ length: count }, (_, n) => transform(item(n)))
        : new Array<T>(count).fill(transform(item))
    return Array.from(entriesOf(this.head), ([, each]) => transform(each)).concat(tail)
  }
}

/** Lists, or maps with one key, inside each other. */
export class Nesting {
  readonly of: 'lists' | 'maps'
  readonly depth: number

  constructor(of: Nesting['of'], depth: number) {
    this.of = of
    this.depth = depth
  }
}

/** A list index, or a key. */
export type Path = readonly (number | string)[]

export function isFields(value: Value | undefined): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}

export function entriesOf(value: Value | undefined): Iterable<[key: string, value: Value]> {
  if (value instanceof Series) return value.entries()
  if (!isFields(value) && !Array.isArray(value)) return []
  return Object.entries(value).filter((entry): entry is [string, Value] => entry[1] !== undefined)
}

/** The items of a list, or a single value as a list of one. */
export function itemsOf(value: Value | undefined): Value[] {
  if (value instanceof Series) return value.map((item) => item)
  return Array.isArray(value) ? value : value === undefined ? [] : [value]
}

export function valueAt(value: Value | undefined, path: Path): Value | undefined {
  let found = value
  for (const step of path) {
    if (Array.isArray(found)) found = found[Number(step)]
    else found = isFields(found) ? found[step] : undefined
  }
  return found ?? undefined
}

/** A copy of `value` with `part` at `path`. Missing lists and structs on the way are created. */
export function withValueAt(value: Value | undefined, [step, ...rest]: Path, part: Value): Value {
  if (step === undefined) return part
  const inner = withValueAt(valueAt(value, [step]), rest, part)
  if (typeof step === 'number') return (Array.isArray(value) ? value : []).toSpliced(step, 1, inner)
  return { ...(isFields(value) && value), [step]: inner }
}
