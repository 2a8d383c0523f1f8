/**
 * Wire structs of config entries (docs/internals/rpc.md). A request or response that can hold any kind of entry is
 * nested in one msgpack raw string, in which the kind precedes the entry so that the reader can choose a codec
 * (docs/internals/msgpack.md). Unknown kinds and fields are decoded, preserved and written back.
 */

import type { Slices } from '../../base/slices.ts'
import { envoyExtension, expose, meshGateway, transparentProxy } from '../../model/config-entries/common.ts'
import {
  CONFIG_KINDS,
  type ConfigEntry,
  type ConfigEntryQuery,
  type ConfigEntryRequest,
  type ConfigEntryResponse,
  type ConfigKind,
  ENTRY_FIELDS,
  type EntryOf,
  type IndexedConfigEntries,
  type IndexedGenericConfigEntries,
  isConfigKind,
  MESH_NAME,
  type ServiceConfigRequest,
  type ServiceConfigResponse,
  type UnknownEntry,
  type UntypedMap,
  type UpstreamServiceConfig,
} from '../../model/config-entries/config-entry.ts'
import { accessLogs } from '../../model/config-entries/proxy.ts'
import type { QueryMeta } from '../../model/query.ts'
import { encodeInSlices, MsgpackError, type Reader, type Writer } from '../msgpack/msgpack.ts'
import {
  bool,
  type Codec,
  filled,
  int,
  list,
  map,
  openStruct,
  RAFT_INDEX,
  struct,
  text,
  textOf,
  untyped,
  WRITE_REQUEST,
} from '../schema.ts'
import { codecOf, extendedStruct } from './fields.ts'
import { type Consistency, QUERY_META, QUERY_OPTIONS, TO_DATACENTER } from './query.ts'
import { peeredServiceName } from './virtual-ip.ts'

/**
 * Maximum number of entries in a list response, far above any real cluster's. The count is sent as a plain integer
 * rather than an array header, so the reader does not check it against the input size.
 */
const ENTRIES_MAX = 1 << 20

/** A value that is nested in its own raw string. */
function wrapped<T>(write: (w: Writer, value: T | undefined) => void, read: (r: Reader) => T, zero: () => T): Codec<T> {
  return {
    write: (w, value) => w.embed((inner) => write(inner, value)),
    read(r) {
      const raw = r.bytes()
      if (raw === null) return zero()
      return read(r.embedded(raw))
    },
    zero,
    fields: 0,
    shape: { kind: 'opaque' },
  }
}

function entryCodec<K extends ConfigKind>(kind: K): Codec<EntryOf<K>> {
  const codec = codecOf(ENTRY_FIELDS[kind]) as Codec<EntryOf<K>>
  if (kind !== 'proxy-defaults') return codec
  const { shape } = codec
  return { ...wrapped<EntryOf<K>>(codec.write, codec.read, codec.zero), shape }
}

export const CONFIG_ENTRIES = Object.fromEntries(CONFIG_KINDS.map((kind) => [kind, entryCodec(kind)])) as {
  [K in ConfigKind]: Codec<EntryOf<K>>
}

const unknownEntry = openStruct<UnknownEntry>({
  ...RAFT_INDEX,
  Kind: textOf<UnknownEntry['Kind']>(),
  Name: text,
  Meta: map(text),
})

/** The codec for an entry whose kind has already been read. */
function codecOfKind(kind: string): Codec<ConfigEntry> {
  return (isConfigKind(kind) ? CONFIG_ENTRIES[kind] : unknownEntry) as Codec<ConfigEntry>
}

/** The zero value of an entry of this kind. */
export function emptyEntry<K extends ConfigKind>(kind: K, name?: string): EntryOf<K>
export function emptyEntry(kind: string, name?: string): ConfigEntry
export function emptyEntry(kind: string, name = ''): ConfigEntry {
  return withKind({ ...codecOfKind(kind).zero(), Name: name }, kind)
}

/**
 * Sets `Kind` to the kind that preceded the entry on the wire. That one takes precedence, because some senders leave
 * the entry's own `Kind` empty.
 */
function withKind(entry: ConfigEntry, kind: string): ConfigEntry {
  const Name = kind === 'mesh' ? MESH_NAME : entry.Name
  return entry.Kind === kind && entry.Name === Name ? entry : ({ ...entry, Kind: kind, Name } as ConfigEntry)
}

function readEntry(r: Reader, kind: string): ConfigEntry {
  return withKind(codecOfKind(kind).read(r), kind)
}

/** Builds a struct codec that contains an entry, once per kind. */
function forEachKind<T extends object>(make: (entry: Codec<ConfigEntry>) => Codec<T>): (kind: string) => Codec<T> {
  const known = new Map(CONFIG_KINDS.map((kind) => [kind as string, make(codecOfKind(kind))]))
  const unknown = make(unknownEntry as Codec<ConfigEntry>)
  return (kind) => known.get(kind) ?? unknown
}

const requestOf = forEachKind((Entry) =>
  struct<ConfigEntryRequest>({ ...WRITE_REQUEST, Op: textOf<ConfigEntryRequest['Op']>(), Entry }),
)

const zeroRequest = (): ConfigEntryRequest => ({ Op: '', Entry: emptyEntry('proxy-defaults') })

const encodedAhead = new WeakMap<ConfigEntryRequest, Uint8Array>()

function writeRequest(w: Writer, request: ConfigEntryRequest): void {
  w.text(request.Entry.Kind)
  requestOf(request.Entry.Kind).write(w, request)
}

/**
 * Does the work of writing this request in steps, so that its codec only copies bytes. It must not change afterwards.
 */
export function* encodeRequestAhead(request: ConfigEntryRequest): Slices<void> {
  encodedAhead.set(request, yield* encodeInSlices((w) => writeRequest(w, request)))
}

export const configEntryRequest: Codec<ConfigEntryRequest> = wrapped<ConfigEntryRequest>(
  (w, value = zeroRequest()) => {
    const bytes = encodedAhead.get(value)
    if (bytes === undefined) writeRequest(w, value)
    else w.append(bytes)
  },
  (r) => {
    const kind = r.text()
    if (kind === '') throw new MsgpackError('mismatch', 'a configuration entry without its kind', r.at)
    if (!isConfigKind(kind)) {
      r.onOther?.(`kind ${kind}`)
      // The unknown kind has been reported, so do not report each of its fields.
      r.onOther = undefined
    }
    const request = requestOf(kind).read(r)
    return { ...request, Entry: withKind(request.Entry, kind) }
  },
  zeroRequest,
)

export const configEntryDeleteResponse = extendedStruct<{ Deleted: boolean }>({ Deleted: bool }, ['Deleted'])

export const configEntryQuery = struct<ConfigEntryQuery>({ ...QUERY_OPTIONS, ...TO_DATACENTER, Kind: text, Name: text })

const queryMeta = struct<QueryMeta & Consistency>(QUERY_META)

export const configEntryResponse: Codec<ConfigEntryResponse> = wrapped<ConfigEntryResponse>(
  (w, value) => {
    const entry = value?.Entry ?? null
    w.text(entry?.Kind ?? '')
    if (entry !== null) codecOfKind(entry.Kind).write(w, entry)
    queryMeta.write(w, value)
  },
  (r) => {
    const kind = r.text()
    const Entry = kind === '' ? null : readEntry(r, kind)
    return { ...queryMeta.read(r), Entry }
  },
  () => ({ ...queryMeta.zero(), Entry: null }),
)

/** Writes an entry of any kind. It cannot be read, because reading needs the kind in advance. */
const anyEntry: Codec<ConfigEntry> = {
  write: (w, value) => (value === undefined ? w.nil() : codecOfKind(value.Kind).write(w, value)),
  read: (r) => {
    throw new MsgpackError('mismatch', 'a configuration entry without its kind', r.at)
  },
  zero: () => emptyEntry('proxy-defaults'),
  fields: 0,
  shape: { kind: 'opaque' },
}

const listWith = (entry: Codec<ConfigEntry>) =>
  struct<IndexedConfigEntries & Consistency>({
    ...QUERY_META,
    Kind: text,
    Entries: filled(list<ConfigEntry>(entry), () => []),
  })
const listOf = forEachKind(listWith)
const listOfAll = listWith(anyEntry)

const zeroList = (): IndexedConfigEntries => ({ ...queryMeta.zero(), Kind: '', Entries: [] })

export const indexedConfigEntries: Codec<IndexedConfigEntries> = wrapped<IndexedConfigEntries>(
  (w, value = zeroList()) => {
    w.int(value.Entries.length)
    w.text(value.Kind)
    const codec = value.Kind === '' ? listOfAll : listOf(value.Kind)
    codec.write(w, value)
  },
  (r) => {
    r.int()
    const kind = r.text()
    if (kind === '') return listOfAll.read(r)
    const found = listOf(kind).read(r)
    return { ...found, Entries: found.Entries.map((entry) => withKind(entry, kind)) }
  },
  zeroList,
)

export const indexedGenericConfigEntries: Codec<IndexedGenericConfigEntries> = wrapped<IndexedGenericConfigEntries>(
  (w, value) => {
    const entries = value?.Entries ?? []
    w.int(entries.length)
    for (const entry of entries) {
      w.text(entry.Kind)
      codecOfKind(entry.Kind).write(w, entry)
    }
    queryMeta.write(w, value)
  },
  (r) => {
    const count = r.int()
    if (count > ENTRIES_MAX) throw new MsgpackError('too-large', `a list of ${count} entries`, r.at)
    const Entries: ConfigEntry[] = []
    for (let i = 0; i < count; i++) Entries.push(readEntry(r, r.text()))
    return { ...queryMeta.read(r), Entries }
  },
  () => ({ ...queryMeta.zero(), Entries: [] }),
)

export const serviceConfigRequest = extendedStruct<ServiceConfigRequest>(
  {
    ...QUERY_OPTIONS,
    ...TO_DATACENTER,
    Name: text,
    MeshGateway: codecOf(meshGateway),
    Mode: text,
    UpstreamServiceNames: list(peeredServiceName),
    UpstreamIDs: list(struct<{ ID: string }>({ ID: text })),
    Upstreams: list(text),
  },
  ['MeshGateway', 'Mode', 'UpstreamServiceNames'],
)

const upstreamsByName = map(filled(map(untyped), () => ({})))
const upstreamList = list(struct<UpstreamServiceConfig>({ Upstream: peeredServiceName, Config: map(untyped) }))

/** A map for agents before Consul 1.9, and a list for all others. */
const upstreamConfigs: Codec<ServiceConfigResponse['UpstreamConfigs']> = {
  write: (w, value) => (Array.isArray(value) ? upstreamList.write(w, value) : upstreamsByName.write(w, value)),
  read: (r) => (r.isList() ? upstreamList.read(r) : upstreamsByName.read(r)),
  zero: () => null,
  fields: 0,
  shape: { kind: 'opaque' },
}

const upstreamIdConfig = struct<NonNullable<ServiceConfigResponse['UpstreamIDConfigs']>[number]>({
  Upstream: struct<{ ID: string }>({ ID: text }),
  Config: map(untyped),
})

const plainServiceConfig = extendedStruct<ServiceConfigResponse & Consistency>(
  {
    ...QUERY_META,
    ProxyConfig: map(untyped) as Codec<UntypedMap | null>,
    UpstreamConfigs: upstreamConfigs,
    UpstreamIDConfigs: list(upstreamIdConfig),
    MeshGateway: codecOf(meshGateway),
    Expose: codecOf(expose),
    TransparentProxy: codecOf(transparentProxy),
    MutualTLSMode: text,
    Mode: text,
    Destination: struct<ServiceConfigResponse['Destination']>({ Addresses: list(text), Port: int }),
    AccessLogs: codecOf(accessLogs),
    Meta: map(text),
    EnvoyExtensions: list(codecOf(envoyExtension)),
  },
  ['TransparentProxy', 'MutualTLSMode', 'Mode', 'Destination', 'AccessLogs', 'Meta', 'EnvoyExtensions'],
)

export const serviceConfigResponse: Codec<ServiceConfigResponse> = wrapped<ServiceConfigResponse>(
  (w, value) => plainServiceConfig.write(w, value),
  (r) => plainServiceConfig.read(r),
  () => plainServiceConfig.zero(),
)
