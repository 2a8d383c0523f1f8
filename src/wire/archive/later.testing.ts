/**
 * What a version of Consul after ours may write, made from what is known: a field more in every structure at every depth,
 * a new kind of configuration entry, and records of new types.
 */
import { textFromBytes } from '../../base/text.ts'
import type { ConfigKind } from '../../model/config-entries/config-entry.ts'
import { Reader, Writer } from '../msgpack/msgpack.ts'
import { type Shape, untyped } from '../schema.ts'
import { CONFIG_ENTRIES } from '../structs/config-entry.ts'
import { RECORD_KINDS } from './records.ts'
import { records } from './states.testing.ts'

const CONFIG_ENTRY = 22
const FEDERATION_STATE = 30
const INDEX = 16
const CHUNKING_STATE = 29
const KVS = 2
const TOMBSTONE = 5

const LATER_FIELD = 'LaterField'
/** Of every sort that can be told from others. */
const LATER_VALUE = {
  Ports: [{ Name: 'http', Port: 80n }],
  Share: 0.5,
  On: true,
  Off: false,
  Bytes: '\udcff',
  None: null,
}
export const LATER_KIND = 'rate-limit'

/** What to add to a structure. */
export type More = (struct: Readonly<Record<string, unknown>>) => Record<string, unknown>

const oneField: More = () => ({ [LATER_FIELD]: LATER_VALUE })

/** The value with more in each of its structures. */
export function withLaterFields(value: unknown, shape: Shape, more = oneField): unknown {
  if (value === null || value === undefined) return value
  switch (shape.kind) {
    case 'struct': {
      const fields = Object.entries(value).map(([name, held]) => {
        const known = shape.fields[name]
        return [name, known === undefined ? held : withLaterFields(held, known, more)]
      })
      return { ...Object.fromEntries(fields), ...more(value as Record<string, unknown>) }
    }
    case 'pointer':
      return withLaterFields(value, shape.to, more)
    case 'list':
      return Array.isArray(value) ? value.map((each) => withLaterFields(each, shape.of, more)) : value
    case 'map':
      return Object.fromEntries(
        Object.entries(value).map(([key, held]) => [key, withLaterFields(held, shape.of, more)]),
      )
    default:
      return value
  }
}

export interface LooseRecord {
  type: number
  /** As `Reader.any` gives it; of an entry, its kind and the request around it. */
  value: unknown
}

/** A kind with maps whose keys are structures: no plain value holds them. */
const BOUND_GATEWAY = 'bound-api-gateway'

/** The records of a state, without its header and what is no row or no plain value; entries are opened. */
export function looseRecords(state: Uint8Array): LooseRecord[] {
  return records(state).flatMap(({ type, value }) => {
    if (type === undefined || type === CHUNKING_STATE) return []
    if (type !== CONFIG_ENTRY) return [{ type, value }]
    return (value as string).includes(BOUND_GATEWAY) ? [] : [{ type, value: opened(value as string) }]
  })
}

interface OpenedEntry {
  kind: string
  request: Record<string, unknown> & { Entry: unknown }
}

function opened(raw: string): OpenedEntry {
  const reader = new Reader(Buffer.from(encoded(raw)))
  const inner = new Reader(reader.bytes()!)
  const kind = inner.text()
  const request = inner.any() as OpenedEntry['request']
  if (typeof request.Entry !== 'string') return { kind, request }
  // Of this kind alone the entry is a raw string itself.
  return { kind, request: { ...request, Entry: new Reader(new Reader(encoded(request.Entry)).bytes()!).any() } }
}

function closed({ kind, request }: OpenedEntry): string {
  const Entry = kind === 'proxy-defaults' ? textFromBytes(encoded(request.Entry)) : request.Entry
  return textFromBytes(Buffer.concat([encoded(kind), encoded({ ...request, Entry })]))
}

function encoded(value: unknown): Uint8Array {
  const w = new Writer()
  untyped.write(w, value)
  return w.take().slice()
}

export function stateOf(all: readonly LooseRecord[]): Uint8Array {
  const parts = all.flatMap(({ type, value }) => [
    Uint8Array.of(type),
    encoded(type === CONFIG_ENTRY ? closed(value as OpenedEntry) : value),
  ])
  return Buffer.concat([encoded({ LastIndex: 1000n }), ...parts])
}

/** Entries of the key/value store are kept packed, and counters as numbers: neither has room for more. */
const CLOSED = [KVS, TOMBSTONE, INDEX]

/** A record with more in each structure that is stored. */
export function laterRecord({ type, value }: LooseRecord, more = oneField): LooseRecord {
  if (CLOSED.includes(type)) return { type, value }
  const shape = RECORD_KINDS.find((kind) => kind.type === type)!.shape
  if (type === CONFIG_ENTRY) {
    const { kind, request } = value as OpenedEntry
    const Entry = withLaterFields(request.Entry, CONFIG_ENTRIES[kind as ConfigKind].shape, more)
    return { type, value: { kind, request: { ...request, Entry } } }
  }
  if (type === FEDERATION_STATE && shape.kind === 'struct') {
    const State = withLaterFields((value as { State: unknown }).State, shape.fields.State!, more)
    return { type, value: { ...(value as object), State } }
  }
  return { type, value: withLaterFields(value, shape, more) }
}

/** An entry of a kind that is not known. */
export function laterEntry(Name: string, says: Record<string, unknown>): LooseRecord {
  const Entry = { Kind: LATER_KIND, Name, CreateIndex: 7n, ModifyIndex: 8n, ...says }
  return { type: CONFIG_ENTRY, value: { kind: LATER_KIND, request: { Datacenter: '', Op: '', Token: '', Entry } } }
}

/** The state as a later version might have written it. */
export function laterState(state: Uint8Array): Uint8Array {
  return stateOf([
    { type: 50, value: { Name: 'leads', Index: 3n } },
    ...looseRecords(state).map((record) => laterRecord(record)),
    laterEntry('all', { Limits: [{ Per: 's', Reads: 100n }] }),
    { type: 51, value: ['follows', 1n, { A: null }] },
    { type: 51, value: 'bytes \udcff of protobuf' },
  ])
}

/** What a value says: nothing that a reader would assume anyway. */
export function said(value: unknown): unknown {
  if (Array.isArray(value)) return value.length === 0 ? undefined : value.map(said)
  if (typeof value === 'object' && value !== null && !(value instanceof Uint8Array)) {
    const entries = Object.entries(value).map(([name, held]) => [name, said(held)] as const)
    const left = entries.filter(([, held]) => held !== undefined).sort(([a], [b]) => (a < b ? -1 : 1))
    return left.length === 0 ? undefined : Object.fromEntries(left)
  }
  return value === null || value === '' || value === 0n || value === 0 || value === false ? undefined : value
}

/** What the records of each type say, whatever their order: neither servers nor maps agree on one. */
export function meaningOfState(state: Uint8Array): Map<number, unknown[]> {
  const found = new Map<number, { text: string; value: unknown }[]>()
  for (const record of looseRecords(state)) {
    const value = said(record.value)
    const text = JSON.stringify(value, (_, held) => (typeof held === 'bigint' ? `${held}n` : held))
    found.set(record.type, [...(found.get(record.type) ?? []), { text, value }])
  }
  const sorted = (all: { text: string; value: unknown }[]) =>
    all.sort((a, b) => (a.text < b.text ? -1 : 1)).map(({ value }) => value)
  return new Map([...found].map(([type, all]) => [type, sorted(all)]))
}
