/** The body of a WAL record: all or part of a log change. The first record of a segment also holds the manifest. */
import { Buffer } from 'node:buffer'
import { assert } from '../../base/assert.ts'
import { bytesFromText, textFromBytes } from '../../base/text/text.ts'
import type { Index } from '../../base/text/units.ts'
import { ENTRY_TYPES, type Entry, type EntryType, type HardState, type LogEnd } from '../../core/raft/messages.ts'
import type { LogDisk } from '../host.ts'

export type Change = Parameters<LogDisk['write']>[0]

/** An inclusive range of entries stored in one segment. */
export interface Run {
  segment: number
  from: Index
  to: Index
  /** Sequence number of the last valid write batch in that segment. */
  batch: number
}

/** Which entries the log has and which segments hold them. If empty, `last` is `first` - 1. */
export interface Manifest {
  first: Index
  last: Index
  runs: Run[]
  /** The first index of each term. */
  terms: LogEnd[]
}

/** The fields are applied in this order: manifest, truncateFrom, entries, hardState, compactTo. */
export interface Body extends Change {
  manifest: Manifest | null
}

export const NO_CHANGE: Body = { manifest: null, truncateFrom: null, entries: [], hardState: null, compactTo: null }

/**
 * Presence bit of each field. An encoded body is little-endian: a u32 mask of these bits, then the present fields in
 * this order. Indexes and terms are f64 integers below 2^53.
 */
const FIELD_BITS = { manifest: 1, truncateFrom: 2, entries: 4, hardState: 8, compactTo: 16 }
/** f64 term, u32 data length, u8 type, u24 extensions length plus 1 (0 for no extensions). */
const ENTRY_HEADER_BYTES = 16
const RUN_BYTES = 32
const EXTENSIONS_BYTES_MAX = 2 ** 24 - 2
const TYPE_NAMES = Object.keys(ENTRY_TYPES) as EntryType[]

export function bodyBytes({ manifest, truncateFrom, entries, hardState, compactTo }: Body): number {
  let bytes = 4
  if (manifest !== null) bytes += 24 + manifest.runs.length * RUN_BYTES + manifest.terms.length * 16
  if (truncateFrom !== null) bytes += 8
  if (entries.length > 0) bytes += 12
  for (const entry of entries) bytes += entryBytes(entry)
  if (hardState !== null) bytes += 36 + bytesFromText(hardState.votedFor).length
  if (compactTo !== null) bytes += 8
  return bytes
}

/** Encoded size of one entry. */
export function entryBytes({ data, extensions }: Entry): number {
  return ENTRY_HEADER_BYTES + data.length + (extensions?.length ?? 0)
}

/** @param out must be at least `bodyBytes` long */
export function encodeBody(body: Body, out: Uint8Array): void {
  const { manifest, truncateFrom, entries, hardState, compactTo } = body
  const view = new DataView(out.buffer, out.byteOffset, out.length)
  let present = 0
  let at = 4
  const number = (value: number): void => {
    view.setFloat64(at, value, true)
    at += 8
  }
  const count = (value: number): void => {
    view.setUint32(at, value, true)
    at += 4
  }
  if (manifest !== null) {
    present += FIELD_BITS.manifest
    number(manifest.first)
    number(manifest.last)
    count(manifest.runs.length)
    count(manifest.terms.length)
    for (const { segment, from, to, batch } of manifest.runs)
      for (const value of [segment, from, to, batch]) number(value)
    for (const { index, term } of manifest.terms) {
      number(index)
      number(term)
    }
  }
  if (truncateFrom !== null) {
    present += FIELD_BITS.truncateFrom
    number(truncateFrom)
  }
  if (entries.length > 0) {
    present += FIELD_BITS.entries
    number(entries[0]!.index)
    count(entries.length)
    for (const entry of entries) at = encodeEntry(entry, out, view, at)
  }
  if (hardState !== null) {
    present += FIELD_BITS.hardState
    const candidate = bytesFromText(hardState.votedFor)
    number(hardState.term)
    number(hardState.votedTerm)
    number(hardState.floor?.index ?? 0)
    number(hardState.floor?.term ?? 0)
    count(candidate.length)
    out.set(candidate, at)
    at += candidate.length
  }
  if (compactTo !== null) {
    present += FIELD_BITS.compactTo
    number(compactTo)
  }
  view.setUint32(0, present, true)
}

function encodeEntry({ term, type, data, extensions }: Entry, out: Uint8Array, view: DataView, at: number): number {
  const extensionBytes = extensions?.length ?? 0
  assert(extensionBytes <= EXTENSIONS_BYTES_MAX, 'entry extensions are too long for the log')
  view.setFloat64(at, term, true)
  view.setUint32(at + 8, data.length, true)
  view.setUint32(at + 12, ENTRY_TYPES[type] + (extensions === null ? 0 : extensionBytes + 1) * 256, true)
  if (extensions !== null) out.set(extensions, at + ENTRY_HEADER_BYTES)
  out.set(data, at + ENTRY_HEADER_BYTES + extensionBytes)
  return at + ENTRY_HEADER_BYTES + extensionBytes + data.length
}

/**
 * Entry data and extensions are views of `bytes`.
 * @throws RangeError if `bytes` are malformed
 */
export function decodeBody(bytes: Uint8Array): Body {
  const from = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const present = from.readUInt32LE(0)
  let at = 4
  const number = (): number => {
    at += 8
    return from.readDoubleLE(at - 8)
  }
  const count = (): number => {
    at += 4
    return from.readUInt32LE(at - 4)
  }
  const body: Body = { ...NO_CHANGE }
  if (present & FIELD_BITS.manifest) {
    const [first, last, runs, terms] = [number(), number(), count(), count()]
    body.manifest = {
      first,
      last,
      runs: list(runs, () => ({ segment: number(), from: number(), to: number(), batch: number() })),
      terms: list(terms, () => ({ index: number(), term: number() })),
    }
  }
  if (present & FIELD_BITS.truncateFrom) body.truncateFrom = number()
  if (present & FIELD_BITS.entries) {
    const first = number()
    body.entries = list(count(), (n) => {
      const [term, length, kind] = [number(), count(), count()]
      const type = TYPE_NAMES[kind & 255]
      if (type === undefined) throw new RangeError(`unknown entry type ${kind & 255}`)
      const extensions = kind >>> 8 === 0 ? null : take((kind >>> 8) - 1)
      return { index: first + n, term, type, data: take(length), extensions }
    })
  }
  if (present & FIELD_BITS.hardState) {
    const [term, votedTerm, floorIndex, floorTerm] = [number(), number(), number(), number()]
    const floor = floorIndex === 0 ? null : { index: floorIndex, term: floorTerm }
    body.hardState = { term, votedTerm, votedFor: textFromBytes(take(count())), floor } satisfies HardState
  }
  if (present & FIELD_BITS.compactTo) body.compactTo = number()
  return body

  function take(length: number): Uint8Array {
    if (at + length > from.length) throw new RangeError('record body is truncated')
    at += length
    return from.subarray(at - length, at)
  }
}

function list<T>(length: number, make: (n: number) => T): T[] {
  const all: T[] = []
  for (let n = 0; n < length; n++) all.push(make(n))
  return all
}
