/** Reads the keys of a prefix by spans, and digests them, so that two datacenters find their differences cheaply. */
import { rowUnits, SliceCounter, type Slices } from '../../base/slices.ts'
import type { DirEntry } from '../../model/kv/kv.ts'
import type { CopiedEntry, KeySpan, SpanContent, SpanDigest } from '../../model/sites/kv-replication.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { kvKey } from '../store/engine/tables.ts'
import { after, afterAll, seekTo } from '../store/kv/key-order.ts'

/** A span ends with the entry that takes it past this size. One reply has one, and is decoded in one step. */
const SPAN_BYTES = 512 << 10
/** What an operation in the log needs beside its key and value. */
const ENTRY_BYTES = 80
/** What hashing or comparing an entry costs beyond reading it. */
const ENTRY_UNITS = 2

/** A cryptographic hash function. */
export type NewHash = () => { update(data: string | Uint8Array): unknown; digest(encoding: 'base64' | 'hex'): string }

export const keySpan = (key: string): KeySpan => ({ From: key, To: after(key) })
export const treeSpan = (prefix: string): KeySpan => ({ From: prefix, To: afterAll(prefix) })

export const entryUnits = ({ Value }: CopiedEntry): number => ENTRY_UNITS + rowUnits(Value?.length)
const entryBytes = ({ Key, Value }: CopiedEntry) => ENTRY_BYTES + Key.length + (Value?.length ?? 0)

/** In key order. @param span must begin within the prefix */
export function* entriesIn(txn: ReadTxn, prefix: string, { From, To }: KeySpan): Generator<DirEntry> {
  if (To === after(From)) {
    const entry = txn.get('kvs', From)
    if (entry !== undefined) yield entry
    return
  }
  for (const entry of txn.prefix('kvs', kvKey(prefix), seekTo(kvKey(prefix), From))) {
    const key = kvKey(entry.Key)
    if (key >= To) return
    if (key >= From) yield entry
  }
}

/** @returns undefined if the entries are larger than `bytesMax` */
export function* readSpans(
  txn: ReadTxn,
  prefix: string,
  spans: readonly KeySpan[],
  bytesMax = Number.POSITIVE_INFINITY,
): Slices<SpanContent[] | undefined> {
  const slice = new SliceCounter()
  const contents: SpanContent[] = []
  let bytes = 0
  for (const { From, To } of spans) {
    const Entries: CopiedEntry[] = []
    for (const entry of entriesIn(txn, prefix, { From, To })) {
      bytes += entryBytes(entry)
      if (bytes > bytesMax) return undefined
      Entries.push({ Key: entry.Key, Value: entry.Value, Flags: entry.Flags })
      if (slice.full(entryUnits(entry))) yield
    }
    contents.push({ From, To, Entries })
    if (slice.full()) yield
  }
  return contents
}

export class Digester {
  readonly #hash: ReturnType<NewHash>
  bytes = 0

  constructor(newHash: NewHash) {
    this.#hash = newHash()
  }

  add(entry: CopiedEntry): void {
    const key = kvKey(entry.Key)
    this.#hash.update(`${key.length},${entry.Value?.length ?? 0},${entry.Flags},${key}`)
    if (entry.Value !== null) this.#hash.update(entry.Value)
    this.bytes += entryBytes(entry)
  }

  /** Call it once. */
  digest(): string {
    return this.#hash.digest('base64')
  }

  finish({ From, To }: KeySpan): SpanDigest {
    return { From, To, Digest: this.digest(), Bytes: this.bytes }
  }
}

/** Divides the whole prefix into spans. Even an empty one has a span, so an empty reply describes nothing. */
export function* digestPrefix(txn: ReadTxn, prefix: string, newHash: NewHash): Slices<SpanDigest[]> {
  const slice = new SliceCounter()
  const digests: SpanDigest[] = []
  const whole = treeSpan(kvKey(prefix))
  let { From } = whole
  let digester = new Digester(newHash)
  for (const entry of txn.prefix('kvs', whole.From)) {
    if (digester.bytes >= SPAN_BYTES) {
      const To = kvKey(entry.Key)
      digests.push(digester.finish({ From, To }))
      From = To
      digester = new Digester(newHash)
    }
    digester.add(entry)
    if (slice.full(entryUnits(entry))) yield
  }
  return [...digests, digester.finish({ From, To: whole.To })]
}

/** A span in which a copy differs from its source. */
export interface Difference {
  /** Its number among the source's spans. */
  at: number
  hasOwnKeys: boolean
  /** How much more the source has there, if anything. */
  missingBytes: number
}

export function* differingSpans(
  txn: ReadTxn,
  prefix: string,
  source: readonly SpanDigest[],
  newHash: NewHash,
): Slices<Difference[]> {
  const slice = new SliceCounter()
  const differences: Difference[] = []
  for (const [at, span] of source.entries()) {
    const digester = new Digester(newHash)
    for (const entry of entriesIn(txn, prefix, span)) {
      digester.add(entry)
      if (slice.full(entryUnits(entry))) yield
    }
    const { Digest, Bytes } = digester.finish(span)
    if (Digest !== span.Digest)
      differences.push({ at, hasOwnKeys: Bytes > 0, missingBytes: Math.max(0, span.Bytes - Bytes) })
  }
  return differences
}

/** Whether the spans follow each other from the prefix's start to its end. */
export function coversPrefix(prefix: string, spans: readonly KeySpan[]): boolean {
  const { From, To } = treeSpan(kvKey(prefix))
  return spans.at(-1)?.To === To && spans.every((span, at) => span.From === (spans[at - 1]?.To ?? From))
}
