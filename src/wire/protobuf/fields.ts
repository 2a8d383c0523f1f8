/**
 * Derives a protobuf encoder from a field table (model/fields.ts) and its field numbers. The numbers are checked
 * against the table's type, so a field that is added to the table does not compile until it has one.
 */
import type { FieldTable, Field as TableField } from '../../model/fields.ts'
import type { GoTime } from '../../model/time.ts'
import { bool, duration, int, json, SPAN, text, uint64 } from './protobuf.ts'
import type { Write } from './writer.ts'

/** The strings of an enum, indexed by their protobuf values. Any other string is encoded as 0. */
export type EnumValues = readonly (string | undefined)[]

/**
 * A field's number, with the values of an enum or the numbers of a message. Lists and maps take those of their items.
 */
type NumberOf<T> = T extends string
  ? number | readonly [number, EnumValues]
  : T extends number | bigint | boolean | Uint8Array | GoTime
    ? number
    : T extends readonly (infer Item)[]
      ? NumberOf<Item>
      : string extends keyof T
        ? unknown extends T[keyof T]
          ? number
          : NumberOf<NonNullable<T[keyof T]>>
        : readonly [number, Numbers<T>]

/**
 * Optional fields have none: they are from later versions, whose numbers are not public, and Consul 1.16 would drop
 * them.
 */
type NumberedKey<T> = { [K in keyof T]-?: undefined extends T[K] ? never : K }[keyof T]

export type Numbers<T> = { readonly [K in NumberedKey<T>]: NumberOf<NonNullable<T[K]>> } & {
  /** The number of a submessage that is always empty in Consul's community edition. */
  readonly EnterpriseMeta?: number
}

type Spec = number | readonly [number, object]

/** Encodes the fields that have a number. Like Go, it writes structs and durations even when they are empty. */
export function structWriter(fields: FieldTable, numbers: object): Write<object> {
  const slots = (Object.entries(numbers) as [string, Spec][]).map(([name, spec]) => {
    const [number, inner] = typeof spec === 'number' ? [spec, undefined] : spec
    const field = fields[name]
    return { name, number, write: field ? fieldWriter(field, number, inner) : submessage(number, () => {}) }
  })
  // The writer writes back to front.
  slots.sort((a, b) => b.number - a.number)
  return (w, value) => {
    for (const { name, write } of slots) write(w, (value as Record<string, never>)[name]!)
  }
}

/** Wraps what `write` writes in a length-delimited field. */
export function submessage<T>(number: number, write: Write<T>): Write<T> {
  return (w, value) => {
    const before = w.length
    write(w, value)
    w.delimit(number, before)
  }
}

function fieldWriter(field: TableField, number: number, inner: object | undefined): Write<never> {
  switch (field.kind) {
    case 'struct': {
      const write = submessage(number, structWriter(field.fields, inner!))
      return (w, value: object | undefined) => write(w, value ?? {})
    }
    case 'pointer':
      return unlessNull(fieldWriter(field.of, number, inner))
    case 'list':
      return repeated(itemWriter(field.of, number, inner))
    case 'map':
    case 'services':
      return field.of.kind === 'untyped' ? json(number).write : mapWriter(field.of, number, inner)
    case 'string': {
      if (inner === undefined) return text(number).write
      const { write } = int(number)
      return (w, value: string) => write(w, Math.max(0, (inner as EnumValues).indexOf(value)))
    }
    case 'boolean':
      return bool(number).write
    case 'integer':
    case 'uint32':
      return int(number).write
    case 'uint64':
      return uint64(number).write
    case 'nanos':
    case 'duration':
      return duration(number).write
    case 'bytes': {
      const write = submessage<Uint8Array>(number, (w, value) => w.bytes(value))
      return (w, value: Uint8Array | null) => (value?.length ? write(w, value) : undefined)
    }
    case 'time':
      return submessage<GoTime>(number, (w, { seconds, nanos }) => SPAN.write(w, { Seconds: seconds, Nanos: nanos }))
    default:
      throw new TypeError(`no protobuf encoding for a field of kind ${field.kind}`)
  }
}

/** Strings in lists and maps are written even when they are empty. */
function itemWriter(field: TableField, number: number, inner: object | undefined): Write<never> {
  if (field.kind === 'string') return (w, value: string) => w.textField(number, value)
  return fieldWriter(field, number, inner)
}

/** Protobuf has no maps of lists, so such a list is field 1 of a message. */
function mapWriter(of: TableField, number: number, inner: object | undefined): Write<never> {
  const writeValue = of.kind === 'list' ? submessage(2, fieldWriter(of, 1, inner)) : itemWriter(of, 2, inner)
  const writePairs = repeated(
    submessage<[string, never]>(number, (w, [key, value]) => {
      writeValue(w, value)
      w.textField(1, key)
    }),
  )
  return unlessNull((w, value: Record<string, never>) => writePairs(w, Object.entries(value)))
}

function repeated<T>(write: Write<T>): Write<readonly T[] | null | undefined> {
  return unlessNull((w, items: readonly T[]) => {
    for (let i = items.length - 1; i >= 0; i--) write(w, items[i]!)
  })
}

function unlessNull<T>(write: Write<T>): Write<T | null | undefined> {
  return (w, value) => {
    if (value !== null && value !== undefined) write(w, value)
  }
}
