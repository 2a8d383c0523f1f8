/** Derives response and request schemas from field tables (model/fields.ts). */
import type { Field, ScalarKind } from '../../../../model/fields.ts'
import {
  anything,
  body,
  boolean,
  bytes,
  goDuration,
  integer,
  list,
  listOrNull,
  map,
  mapOrNull,
  nanos,
  number,
  object,
  orNull,
  ref,
  requestDuration,
  type Schema,
  string,
  time,
} from './schema.ts'

const RESPONSE_SCALARS: Record<ScalarKind, Schema> = {
  string,
  boolean,
  integer,
  uint32: integer,
  uint64: integer,
  float32: number,
  nanos,
  duration: goDuration,
  bytes,
  time,
  untyped: anything,
}
const REQUEST_SCALARS: Record<ScalarKind, Schema> = {
  ...RESPONSE_SCALARS,
  nanos: requestDuration,
  duration: requestDuration,
}

type Overrides = Readonly<Record<string, Schema>>

/**
 * The schema of a field in a response.
 * @param named structs that have a named schema, which is referenced instead
 * @param overrides schemas that replace the derived ones of single fields
 */
export function responseOf(
  field: Field,
  named: ReadonlyMap<Field, string> = new Map(),
  overrides: Overrides = {},
): Schema {
  switch (field.kind) {
    case 'struct': {
      const fields = Object.entries(field.fields).filter(([, { skipJson }]) => skipJson !== true)
      const isOptional = (each: Field) => each.always !== true && each.kind !== 'struct'
      return object(
        Object.fromEntries(
          fields.map(([name, each]) => [name, overrides[name] ?? fieldOf(each, named, !isOptional(each))]),
        ),
        fields.filter(([, each]) => isOptional(each)).map(([name]) => name),
      )
    }
    default:
      return fieldOf(field, named, true)
  }
}

/** @param nullable whether the field is encoded, as null, even if it is empty */
function fieldOf(field: Field, named: ReadonlyMap<Field, string>, nullable: boolean): Schema {
  const name = [...named].find(([each]) => sameStruct(each, field))?.[1]
  if (name !== undefined) return ref(name)
  switch (field.kind) {
    case 'list':
      return (nullable && !field.nonNull ? listOrNull : list)(fieldOf(field.of, named, true))
    case 'map':
    case 'services':
      return (nullable ? mapOrNull : map)(fieldOf(field.of, named, true))
    case 'pointer':
      return nullable ? orNull(fieldOf(field.of, named, true)) : fieldOf(field.of, named, true)
    case 'struct':
      return responseOf(field, named)
    default:
      return RESPONSE_SCALARS[field.kind]
  }
}

/** Modifiers such as `always` copy the field object, so structs are compared by their field tables. */
function sameStruct(a: Field, b: Field): boolean {
  return a.kind === 'struct' && b.kind === 'struct' && a.fields === b.fields
}

/** The schema of a field in a request. Only `required` fields must be present; lists, maps and pointers may be null. */
export function bodyOf(field: Field, overrides: Overrides = {}, required: readonly string[] = []): Schema {
  switch (field.kind) {
    case 'list':
      return listOrNull(bodyOf(field.of))
    case 'map':
    case 'services':
      return mapOrNull(bodyOf(field.of))
    case 'pointer':
      return orNull(bodyOf(field.of))
    case 'struct': {
      const fields = Object.entries(field.fields).filter(([, { skipWire, skipJson }]) => !(skipWire && skipJson))
      return body(Object.fromEntries(fields.map(([name, each]) => [name, overrides[name] ?? bodyOf(each)])), required)
    }
    default:
      return REQUEST_SCALARS[field.kind]
  }
}
