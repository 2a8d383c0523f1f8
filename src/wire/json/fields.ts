/** JSON encoders derived from field tables (model/fields.ts). They write fields in order and omit empty ones. */

import { formatGoDuration } from '../../base/go/duration.ts'
import { trimTrailing } from '../../base/text/trim.ts'
import { type Field, type Infer, type ScalarKind, type StructShape, zeroOf } from '../../model/fields.ts'
import { type GoTime, isZeroTime } from '../../model/time.ts'
import { jsonBytes, jsonItems, jsonMap, jsonText, jsonTexts, jsonValue } from './json.ts'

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

export interface JsonOptions<T> {
  /** Whether structs end with the unknown fields that they preserved (`others`). Default: true. */
  others?: boolean
  /** Custom encoders for fields of the outermost struct, by field name. They must be pure. */
  overrides?: { readonly [K in keyof T]?: Write<T[K]> }
}

/** An encoder of compact JSON. Create it once; it is compiled on first use, which keeps startup fast. */
export function jsonOf<F extends Field>(field: F, options: JsonOptions<Infer<F>> = {}): Write<Infer<F>> {
  let write: Write<unknown> | undefined
  return (value) => {
    write ??= anyJsonOf(field, options.others ?? true, options.overrides as Overrides | undefined)
    return write(value)
  }
}

type Overrides = Readonly<Record<string, Write<unknown> | undefined>>

function anyJsonOf(field: Field, others: boolean, overrides: Overrides = {}): Write<unknown> {
  switch (field.kind) {
    case 'list': {
      if (field.of.kind === 'string') return jsonTexts as Write<unknown>
      const item = anyJsonOf(field.of, others)
      return (values) => (values === null ? 'null' : `[${jsonItems(values as unknown[], item)}]`)
    }
    case 'services': {
      const item = anyJsonOf(field.of, others)
      return (values) => jsonMap((values ?? {}) as Row, item)
    }
    case 'map': {
      const item = anyJsonOf(field.of, others)
      return (values) => jsonMap(values as Row | null, item)
    }
    case 'pointer': {
      const target = anyJsonOf(field.of, others)
      return (value) => (value === null ? 'null' : target(value))
    }
    case 'struct':
      return structJson(field, others, overrides) as Write<unknown>
    default:
      return SCALARS[field.kind] as Write<unknown>
  }
}

type Row = Record<string, unknown>

/** A struct field with everything that can be precomputed. */
interface Slot {
  name: string
  /** The name in JSON. */
  key: string
  write: Write<unknown>
  /**
   * The field's zero value and its precomputed JSON, because most fields of most rows are zero. `zeroJson` is undefined
   * if a zero field is omitted.
   */
  zero: unknown
  zeroJson: string | undefined
  /** Set if values other than `zero` are omitted too, such as empty lists. */
  isEmpty: ((value: unknown) => boolean) | undefined
}

function structJson({ fields, jsonOrder = [] }: StructShape, others: boolean, overrides: Overrides): Write<Row> {
  const slots = [...new Set([...jsonOrder, ...Object.keys(fields)])]
    .filter((name) => !fields[name]!.skipJson)
    .flatMap((name) => {
      const field = fields[name]!
      const slot = slotOf(name, field, overrides[name] ?? anyJsonOf(field, others))
      // The field's own name comes last, and so wins in a Go program too.
      return field.jsonSpelling === undefined ? slot : [{ ...slot, key: field.jsonSpelling }, slot]
    })
  try {
    return compile(slots, others)
  } catch (error) {
    // A program that embeds an agent may run with --disallow-code-generation-from-strings.
    if (error instanceof EvalError) return interpret(slots, others)
    throw error
  }
}

function slotOf(name: string, field: Field, write: Write<unknown>): Slot {
  // A sparse struct is a pointer in Go.
  const isPointer = field.kind === 'struct' && field.sparse === true
  const zero = isPointer ? null : zeroOf(field)
  if (field.always || (field.kind === 'struct' && !isPointer)) {
    return { name, key: name, write, zero, zeroJson: isPointer ? 'null' : write(zero), isEmpty: undefined }
  }
  return { name, key: name, write, zero, zeroJson: undefined, isEmpty: emptinessOf(field) }
}

/**
 * Generates a function with one statement per field. A loop over the slots is up to twice as slow, since `row[name]` is
 * a megamorphic access. The source contains only names and zero values of field tables, never data.
 */
function compile(slots: readonly Slot[], others: boolean): Write<Row> {
  const statements = slots.map(({ name, key, zeroJson, isEmpty }, i) => {
    const append = (json: string) =>
      `json += json === '' ? ${quote(`{"${key}":${json}`)} : ${quote(`,"${key}":${json}`)}`
    return `value = row[${quote(name)}]
      if (value === undefined || value === zero${i}) { ${zeroJson === undefined ? '' : append(zeroJson)} }
      else if (${isEmpty ? `!isEmpty${i}(value)` : true}) { ${append('')}; json += write${i}(value) }`
  })
  const source = `
    ${slots.map((_, i) => `const { zero: zero${i}, write: write${i}, isEmpty: isEmpty${i} } = slots[${i}]`).join('\n')}
    return (row) => {
      let json = '', value
      ${statements.join('\n')}
      ${others ? 'if (row.others !== undefined) json = appendOthers(json, row.others)' : ''}
      return json === '' ? '{}' : json + '}'
    }`
  return new Function('slots', 'appendOthers', source)(slots, appendOthers)
}

/** The equivalent of `compile` without code generation. */
function interpret(slots: readonly Slot[], others: boolean): Write<Row> {
  return (row) => {
    let json = ''
    for (const { name, key, write, zero, zeroJson, isEmpty } of slots) {
      const value = row[name]
      const text = value === undefined || value === zero ? zeroJson : isEmpty?.(value) ? undefined : write(value)
      if (text !== undefined) json += `${json === '' ? '{' : ','}"${key}":${text}`
    }
    if (others && row.others !== undefined) json = appendOthers(json, row.others as Row)
    return json === '' ? '{}' : `${json}}`
  }
}

const quote = JSON.stringify

function appendOthers(json: string, others: Row): string {
  const pairs = Object.entries(others).filter(([, value]) => !isEmpty(value))
  return pairs.reduce(
    (all, [name, value]) => `${all}${all === '' ? '{' : ','}${jsonText(name)}:${jsonValue(value)}`,
    json,
  )
}

function emptinessOf({ kind }: Field): Slot['isEmpty'] {
  switch (kind) {
    case 'list':
    case 'map':
    case 'services':
    case 'bytes':
    case 'untyped':
      return isEmpty
    case 'time':
      return (value) => isZeroTime(value as GoTime)
    default:
      return undefined
  }
}

/** Whether Go's `omitempty` omits the value. */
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

/** A struct behind a pointer has all its fields, so it never counts as empty. */
function isEmptyMap(value: object): boolean {
  for (const _name in value) return false
  return true
}

/** Enough digits for any 32-bit float. */
const FLOAT32_DIGITS = 9

/** The shortest decimal that round-trips as a 32-bit float. */
export function float32Text(value: number): string {
  for (let digits = 1; digits < FLOAT32_DIGITS; digits++) {
    const short = Number(value.toPrecision(digits))
    if (Math.fround(short) === Math.fround(value)) return String(short)
  }
  return String(Number(value.toPrecision(FLOAT32_DIGITS)))
}

/** RFC 3339 in the time's own zone, without trailing zeros in the fraction (Go's RFC3339Nano). */
export function timeJson({ seconds, nanos, offsetMin }: GoTime): string {
  // `toISOString` takes several times as long.
  const at = new Date((seconds + (offsetMin ?? 0) * 60) * 1000)
  const day = `${String(at.getUTCFullYear()).padStart(4, '0')}-${pair(at.getUTCMonth() + 1)}-${pair(at.getUTCDate())}`
  const local = `${day}T${pair(at.getUTCHours())}:${pair(at.getUTCMinutes())}:${pair(at.getUTCSeconds())}`
  const fraction = nanos === 0 ? '' : `.${trimTrailing(String(nanos).padStart(9, '0'), '0')}`
  return `"${local}${fraction}${zoneText(offsetMin ?? 0)}"`
}

const pair = (value: number) => (value < 10 ? `0${value}` : `${value}`)

function zoneText(minutes: number): string {
  if (minutes === 0) return 'Z'
  const size = Math.abs(minutes)
  return `${minutes < 0 ? '-' : '+'}${pair(Math.floor(size / 60))}:${pair(size % 60)}`
}
