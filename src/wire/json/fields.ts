/** The JSON of structs that are told as data (model/fields.ts): their fields in order, without those that say nothing. */
import { formatGoDuration } from '../../base/go-duration.ts'
import type { Field, Infer, ScalarKind } from '../../model/fields.ts'
import { type GoTime, isZeroTime } from '../../model/time.ts'
import { jsonBytes, jsonMap, jsonText, jsonValue } from './json.ts'

type Write<T> = (value: T) => string

const SCALARS: { [K in ScalarKind]: Write<never> } = {
  string: jsonText,
  boolean: String,
  integer: String,
  uint32: String,
  uint64: String,
  float32: float32Text,
  nanos: String,
  duration: (value: number) => jsonText(formatGoDuration(value)),
  bytes: jsonBytes,
  time: timeJson,
  untyped: (value: unknown) => jsonValue(value),
}

/** Writes compact JSON. Made once for each struct, when the module loads. */
export function jsonOf<F extends Field>(field: F): Write<Infer<F>> {
  return anyJsonOf(field) as Write<unknown>
}

function anyJsonOf(field: Field): Write<never> {
  switch (field.kind) {
    case 'list': {
      const item = anyJsonOf(field.of) as Write<unknown>
      return (values: unknown[] | null) =>
        values === null ? 'null' : `[${values.map((each) => item(each)).join(',')}]`
    }
    case 'services': {
      const item = anyJsonOf(field.of) as Write<unknown>
      return (values: Record<string, unknown> | null) => jsonMap(values ?? {}, item)
    }
    case 'map': {
      const item = anyJsonOf(field.of) as Write<unknown>
      return (values: Record<string, unknown> | null) => jsonMap(values, item)
    }
    case 'pointer': {
      const inner = anyJsonOf(field.of) as Write<unknown>
      return (value: unknown) => (value === null ? 'null' : inner(value))
    }
    case 'struct':
      return structJson(field.fields)
    default:
      return SCALARS[field.kind]
  }
}

function structJson(fields: Readonly<Record<string, Field>>): Write<never> {
  const slots = Object.entries(fields)
    .filter(([, { skipJson }]) => skipJson !== true)
    .map(([name, field]) => ({
      name,
      key: `${jsonText(name)}:`,
      write: anyJsonOf(field) as Write<unknown>,
      always: field.always === true || field.kind === 'struct',
      isEmpty: emptinessOf(field),
    }))
  return (value: Record<string, unknown>) => {
    const parts: string[] = []
    for (const { name, key, write, always, isEmpty } of slots) {
      const held = value[name]
      if (always || !isEmpty(held)) parts.push(key + write(held))
    }
    for (const [name, other] of Object.entries((value.others ?? {}) as object)) {
      if (!isEmpty(other)) parts.push(`${jsonText(name)}:${jsonValue(other)}`)
    }
    return `{${parts.join(',')}}`
  }
}

function emptinessOf({ kind }: Field): (value: unknown) => boolean {
  // What is behind a pointer says something by being there.
  if (kind === 'pointer') return (value) => value === null
  return kind === 'time' ? (value) => isZeroTime(value as GoTime) : isEmpty
}

/** What Go leaves out where a field may be left out. */
function isEmpty(value: unknown): boolean {
  switch (typeof value) {
    case 'string':
      return value === ''
    case 'number':
      return value === 0
    case 'bigint':
      return value === 0n
    case 'boolean':
      return !value
    case 'object':
      if (value === null) return true
      return Array.isArray(value) || value instanceof Uint8Array ? value.length === 0 : isEmptyMap(value)
    default:
      return true
  }
}

/** A struct behind a pointer has all its fields, so it is never without any. */
function isEmptyMap(value: object): boolean {
  for (const _name in value) return false
  return true
}

/** Enough digits for any 32-bit float. */
const FLOAT32_DIGITS = 9

/** As few digits as tell the 32-bit float from its neighbours. */
export function float32Text(value: number): string {
  for (let digits = 1; digits < FLOAT32_DIGITS; digits++) {
    const short = Number(value.toPrecision(digits))
    if (Math.fround(short) === Math.fround(value)) return String(short)
  }
  return String(Number(value.toPrecision(FLOAT32_DIGITS)))
}

/** RFC 3339 with as many digits of the second as there are, in the time's own zone. */
export function timeJson({ seconds, nanos, offsetMin }: GoTime): string {
  const local = new Date((seconds + (offsetMin ?? 0) * 60) * 1000).toISOString().slice(0, 19)
  const fraction = nanos === 0 ? '' : `.${String(nanos).padStart(9, '0').replace(/0+$/, '')}`
  return `"${local}${fraction}${zoneText(offsetMin ?? 0)}"`
}

function zoneText(minutes: number): string {
  if (minutes === 0) return 'Z'
  const pair = (value: number) => String(value).padStart(2, '0')
  const size = Math.abs(minutes)
  return `${minutes < 0 ? '-' : '+'}${pair(Math.floor(size / 60))}:${pair(size % 60)}`
}
