/** From structs that are told as data (model/fields.ts) to schemas: as answers show them, and as bodies may say them. */
import type { Field, ScalarKind } from '../../../../model/fields.ts'
import {
  anything,
  body,
  bytes,
  flag,
  givenDuration,
  goDuration,
  list,
  listOrNull,
  map,
  mapOrNull,
  nanos,
  number,
  object,
  orNull,
  ref,
  type Schema,
  text,
  time,
  whole,
} from './schema.ts'

const SHOWN: Record<ScalarKind, Schema> = {
  string: text,
  boolean: flag,
  integer: whole,
  uint32: whole,
  uint64: whole,
  float32: number,
  nanos,
  duration: goDuration,
  bytes,
  time,
  untyped: anything,
}
const GIVEN: Record<ScalarKind, Schema> = { ...SHOWN, nanos: givenDuration, duration: givenDuration }

type Own = Readonly<Record<string, Schema>>

/**
 * @param named structures that are described elsewhere, and under which name
 * @param own schemas of fields that are more than their kind says
 */
export function answerOf(field: Field, named: ReadonlyMap<Field, string> = new Map(), own: Own = {}): Schema {
  switch (field.kind) {
    case 'struct': {
      const fields = Object.entries(field.fields).filter(([, { skipJson }]) => skipJson !== true)
      const mayMiss = (each: Field) => each.always !== true && each.kind !== 'struct'
      return object(
        Object.fromEntries(fields.map(([name, each]) => [name, own[name] ?? fieldOf(each, named, !mayMiss(each))])),
        fields.filter(([, each]) => mayMiss(each)).map(([name]) => name),
      )
    }
    default:
      return fieldOf(field, named, true)
  }
}

/** @param bare there even where it says nothing, and then null */
function fieldOf(field: Field, named: ReadonlyMap<Field, string>, bare: boolean): Schema {
  const name = [...named].find(([each]) => sameStruct(each, field))?.[1]
  if (name !== undefined) return ref(name)
  switch (field.kind) {
    case 'list':
      return (bare && !field.nonNull ? listOrNull : list)(fieldOf(field.of, named, true))
    case 'map':
    case 'services':
      return (bare ? mapOrNull : map)(fieldOf(field.of, named, true))
    case 'pointer':
      return bare ? orNull(fieldOf(field.of, named, true)) : fieldOf(field.of, named, true)
    case 'struct':
      return answerOf(field, named)
    default:
      return SHOWN[field.kind]
  }
}

/** A field that is marked (`always`) is another object, of the same fields. */
function sameStruct(a: Field, b: Field): boolean {
  return a.kind === 'struct' && b.kind === 'struct' && a.fields === b.fields
}

/** Nothing has to be there but what is `required`, and what may be left out may be null. */
export function bodyOf(field: Field, own: Own = {}, required: readonly string[] = []): Schema {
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
      return body(Object.fromEntries(fields.map(([name, each]) => [name, own[name] ?? bodyOf(each)])), required)
    }
    default:
      return GIVEN[field.kind]
  }
}
