/** Derives weakly typed decoders (weak-decode.ts) from field tables (model/fields.ts). */
import { lazy } from '../../../base/lazy.ts'
import { bytesFromText } from '../../../base/text/text.ts'
import { isInUse } from '../../../model/config-entries/later-uses.ts'
import { type Field, hclName, type Infer, type ScalarKind } from '../../../model/fields.ts'
import { ZERO_TIME } from '../../../model/time.ts'
import { isZeroValue } from '../../../wire/json/unset.ts'
import {
  untypedValue,
  type Weak,
  weakBool,
  weakDuration,
  weakFloat,
  weakInt,
  weakList,
  weakMap,
  weakOptional,
  weakString,
  weakStruct,
  weakUint32,
  weakUint64,
} from './weak-decode.ts'

const SCALARS: { readonly [K in ScalarKind]: Weak<unknown> } = {
  string: weakString,
  boolean: weakBool,
  integer: weakInt,
  uint32: weakUint32,
  uint64: weakUint64,
  float32: weakFloat,
  nanos: weakDuration,
  duration: weakDuration,
  bytes: (value, at, found) => {
    const text = weakString(value, at, found)
    return text === '' ? null : bytesFromText(text)
  },
  // Timestamps are set by the servers, so those in an entry that a client sends back are ignored.
  time: () => ZERO_TIME,
  untyped: untypedValue,
}

/** @param overrides custom decoders by field name */
export function weakOf<F extends Field>(
  field: F,
  overrides: Readonly<Record<string, Weak<unknown>>> = {},
): Weak<Infer<F>> {
  return anyWeakOf(field, overrides) as Weak<Infer<F>>
}

/**
 * A field of a later version is left out unless it is set. Like an unknown field, it accepts an empty value of any
 * type.
 */
function memberOf(field: Field): Weak<unknown> {
  const read = anyWeakOf(field)
  if (field.ifOmitted !== undefined) return (value, at, found) => read(value ?? field.ifOmitted, at, found)
  if (field.since === undefined) return read
  return (value, at, found) => {
    const isZero = isZeroValue(value)
    // Only behind a pointer does a zero differ from no value.
    if (value === undefined || (isZero && field.kind !== 'pointer' && field.kind !== 'struct')) return undefined
    const findings = isZero ? { errors: [], unused: [] } : found
    const decoded = read(value, at, findings)
    if (isZero && findings.errors.length > 0) return undefined
    return isInUse(field, decoded) ? decoded : undefined
  }
}

function anyWeakOf(field: Field, overrides: Readonly<Record<string, Weak<unknown>>> = {}): Weak<unknown> {
  switch (field.kind) {
    case 'list':
      return weakList(anyWeakOf(field.of))
    case 'map':
    case 'services':
      return weakMap(anyWeakOf(field.of))
    case 'pointer':
      return weakOptional(anyWeakOf(field.of))
    case 'struct': {
      const reader = lazy(() => {
        // Fields that are neither on the wire nor in JSON cannot be set by users.
        const fields = Object.entries(field.fields).filter(([, { skipWire, skipJson }]) => !(skipWire && skipJson))
        const readers = fields.map(([name, each]) => [name, overrides[name] ?? memberOf(each)])
        const aliases = fields.map(([name, each]) => [hclName(name, each), name])
        return weakStruct(Object.fromEntries(readers), Object.fromEntries(aliases))
      })
      return (value, at, found) => reader()(value, at, found)
    }
    default:
      return SCALARS[field.kind]
  }
}
