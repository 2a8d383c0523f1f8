/** Computes the `Hash` of a config entry, which servers and tools use to detect content changes. */
import { hashFloat, hashInt, hashList, hashMap, hashStruct, hashText } from '../../base/struct-hash.ts'
import type { Field } from '../fields.ts'
import { type ConfigEntry, ENTRY_FIELDS, isKnown } from './config-entry.ts'

/** Go names of the structs, besides the entries themselves, that embed `EnterpriseMeta` (namespace and partition). */
const WITH_TENANCY = new Set([
  ...['UpstreamConfig', 'IngressService', 'LinkedService', 'SourceIntention', 'ResourceReference'],
  ...['HTTPService', 'TCPService', 'ServiceName'],
])
const TENANCY = 'EnterpriseMeta'
const EXCLUDED_FIELDS = new Set(['Hash', 'CreateIndex', 'ModifyIndex'])
/** The hash of a nil pointer or nil interface value. */
const NIL_HASH = hashInt(0)

/** Returns 0 for unknown kinds, whose hashed fields are not known. */
export function contentHash(entry: ConfigEntry): bigint {
  return isKnown(entry) ? hashOf(ENTRY_FIELDS[entry.Kind], entry) : 0n
}

export function withHash<E extends ConfigEntry>(entry: E): E {
  return { ...entry, Hash: contentHash(entry) }
}

/** @param value undefined if unset */
export function hashOf(field: Field, value: unknown): bigint {
  switch (field.kind) {
    case 'struct':
      return hashStruct(field.name, fieldHashes(field, (value ?? {}) as Record<string, unknown>))
    case 'pointer':
      return value === null || value === undefined ? NIL_HASH : hashOf(field.of, value)
    case 'list':
      return hashList((value as unknown[] | null)?.map((each) => hashOf(field.of, each)) ?? [])
    case 'map':
      return hashMap(Object.entries(value ?? {}).map(([key, each]) => [hashText(key), hashOf(field.of, each)]))
    case 'services':
      return hashMap(Object.entries(value ?? {}).map(([key, each]) => [serviceName(key), hashOf(field.of, each)]))
    case 'string':
      return hashText((value ?? '') as string)
    case 'boolean':
      return hashInt(value === true ? 1 : 0, 1)
    case 'uint32':
      return hashInt((value ?? 0) as number, 4)
    case 'float32':
      return hashFloat((value ?? 0) as number, 4)
    case 'bytes':
      return hashList([...((value as Uint8Array | null) ?? [])].map((byte) => hashInt(byte, 1)))
    case 'time':
      return hashText('Time')
    case 'untyped':
      return untypedHash(value)
    default:
      return hashInt((value ?? 0) as number | bigint)
  }
}

function* fieldHashes(
  struct: Field & { kind: 'struct' },
  value: Record<string, unknown>,
): Generator<readonly [string, bigint]> {
  const isEntry = 'Hash' in struct.fields
  for (const [name, field] of Object.entries(struct.fields)) {
    if (field.skipWire !== true && !(isEntry && EXCLUDED_FIELDS.has(name))) yield [name, hashOf(field, value[name])]
  }
  if (isEntry || WITH_TENANCY.has(struct.name)) {
    yield [TENANCY, hashText(TENANCY)]
  }
}

function serviceName(name: string): bigint {
  return hashStruct('ServiceName', [
    ['Name', hashText(name)],
    [TENANCY, hashText(TENANCY)],
  ])
}

function untypedHash(value: unknown): bigint {
  if (typeof value === 'string') return hashText(value)
  if (typeof value === 'number') return hashFloat(value, 8)
  if (typeof value === 'bigint') return hashInt(value)
  if (typeof value === 'boolean') return hashInt(value ? 1 : 0, 1)
  if (Array.isArray(value)) return hashList(value.map(untypedHash))
  if (typeof value !== 'object' || value === null) return NIL_HASH
  return hashMap(Object.entries(value).map(([key, each]) => [hashText(key), untypedHash(each)]))
}
