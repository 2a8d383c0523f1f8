/** The `Hash` of a configuration entry, by which servers and tools see whether its content differs from another's. */
import { hashFloat, hashInt, hashList, hashMap, hashStruct, hashText } from '../../base/struct-hash.ts'
import type { Field } from '../fields.ts'
import { type ConfigEntry, ENTRY_FIELDS, isKnown } from './config-entry.ts'

/** Besides the entries themselves, structs that have room for the namespace and partition of the other edition, by Go's names. */
const WITH_TENANCY = new Set([
  ...['UpstreamConfig', 'IngressService', 'LinkedService', 'SourceIntention', 'ResourceReference'],
  ...['HTTPService', 'TCPService', 'ServiceName'],
])
const TENANCY = 'EnterpriseMeta'
const LEFT_OUT = new Set(['Hash', 'CreateIndex', 'ModifyIndex'])
/** Of a pointer to nothing, and of nothing where anything may be. */
const NOTHING = hashInt(0)

/** 0 for kinds that are not known: nobody can tell what counts there. */
export function contentHash(entry: ConfigEntry): bigint {
  return isKnown(entry) ? hashOf(ENTRY_FIELDS[entry.Kind], entry) : 0n
}

export function withHash<E extends ConfigEntry>(entry: E): E {
  return { ...entry, Hash: contentHash(entry) }
}

/** @param value undefined: unset */
export function hashOf(field: Field, value: unknown): bigint {
  switch (field.kind) {
    case 'struct':
      return hashStruct(field.name, fieldHashes(field, (value ?? {}) as Record<string, unknown>))
    case 'pointer':
      return value === null || value === undefined ? NOTHING : hashOf(field.of, value)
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
    if (field.skipWire !== true && !(isEntry && LEFT_OUT.has(name))) yield [name, hashOf(field, value[name])]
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
  if (typeof value !== 'object' || value === null) return NOTHING
  return hashMap(Object.entries(value).map(([key, each]) => [hashText(key), untypedHash(each)]))
}
