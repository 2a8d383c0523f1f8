/**
 * The input of watch handlers: HTTP responses re-encoded with the field order and omissions of Consul's Go client,
 * which existing scripts parse. Source: Consul's api package.
 */

import { apiHealthCheck } from '../../model/catalog/health.ts'
import { apiNode, RAFT_INDEX_FIELDS, TENANCY_FIELDS } from '../../model/catalog/node.ts'
import { apiService } from '../../model/catalog/service.ts'
import {
  always,
  bytes,
  type Field,
  integer,
  list,
  map,
  plainStruct,
  pointer,
  string,
  uint64,
  untyped,
} from '../../model/fields.ts'

/** Integers beyond the safe range are bigints. */
export type Plain = null | boolean | number | bigint | string | Plain[] | { [key: string]: Plain }

export const PAIR = pointer(
  plainStruct('KVPair', {
    Key: always(string),
    ...RAFT_INDEX_FIELDS,
    LockIndex: always(integer),
    Flags: always(uint64),
    Value: always(bytes),
    Session: always(string),
    ...TENANCY_FIELDS,
  }),
)
export const PAIRS = list(PAIR)
export const SERVICE = pointer(apiService)
export const SERVICES = map(untyped)
export const NODES = list(apiNode)
export const CHECKS = list(apiHealthCheck)
export const INSTANCES = list(
  plainStruct('ServiceEntry', { Node: always(pointer(apiNode)), Service: always(SERVICE), Checks: always(CHECKS) }),
)
export const EVENTS = list(
  plainStruct('UserEvent', {
    ID: always(string),
    Name: always(string),
    Payload: always(bytes),
    NodeFilter: always(string),
    ServiceFilter: always(string),
    TagFilter: always(string),
    Version: always(integer),
    LTime: always(uint64),
  }),
)

/** The JSON of zero values, where it is not null. */
const ZEROS: Partial<Record<Field['kind'], Plain>> = {
  string: '',
  boolean: false,
  integer: 0,
  uint32: 0,
  uint64: 0,
  float32: 0,
  nanos: 0,
  duration: '0s',
}

/** The result of decoding `value` into the Go type that `field` describes and encoding it again. */
export function shaped(value: Plain | undefined, field: Field): Plain {
  if (value === undefined || value === null) {
    return field.kind === 'struct' && !field.sparse ? shaped({}, field) : (ZEROS[field.kind] ?? null)
  }
  if (field.kind === 'pointer') return shaped(value, field.of)
  if (typeof value !== 'object') return value
  if (Array.isArray(value)) return field.kind === 'list' ? value.map((item) => shaped(item, field.of)) : value
  if (field.kind === 'map') {
    const keys = Object.keys(value).sort()
    return Object.fromEntries(keys.map((key) => [key, shaped(value[key], field.of)]))
  }
  if (field.kind !== 'struct') return value
  const entries: [string, Plain][] = []
  for (const [name, each] of Object.entries(field.fields)) {
    const result = shaped(value[name], each)
    if (!each.skipJson && (each.always || !isEmpty(result, each))) entries.push([name, result])
  }
  return Object.fromEntries(entries)
}

/** Go's `omitempty`: a struct is never empty. */
function isEmpty(value: Plain, { kind }: Field): boolean {
  if (value === null || value === ZEROS[kind]) return true
  return (kind === 'list' || kind === 'map') && Object.keys(value).length === 0
}

export function parsePlain(text: string): Plain {
  return JSON.parse(text, (_key, value: Plain, context?: { source?: string }) => {
    const written = context?.source
    if (typeof value !== 'number' || Number.isSafeInteger(value) || written === undefined) return value
    return /^-?\d+$/.test(written) ? BigInt(written) : value
  }) as Plain
}

/**
 * Encodes JSON like Go, escaping HTML characters.
 * @param indent the indentation per level; "" for a single line
 */
export function writePlain(value: Plain, indent = '', margin = '\n'): string {
  if (typeof value === 'bigint') return String(value)
  if (typeof value === 'string' || typeof value !== 'object' || value === null) {
    return JSON.stringify(value).replace(
      /[<>&\u2028\u2029]/g,
      (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`,
    )
  }
  const inner = indent === '' ? '' : margin + indent
  const parts = Array.isArray(value)
    ? value.map((item) => inner + writePlain(item, indent, margin + indent))
    : Object.entries(value).map(
        ([key, item]) =>
          `${inner}${writePlain(key)}:${indent === '' ? '' : ' '}${writePlain(item, indent, margin + indent)}`,
      )
  const [open, close] = Array.isArray(value) ? '[]' : '{}'
  return parts.length === 0 ? `${open}${close}` : `${open}${parts.join(',')}${indent === '' ? '' : margin}${close}`
}
