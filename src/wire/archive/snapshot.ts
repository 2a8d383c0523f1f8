/**
 * The state as bytes: the content of Consul's `state.bin` (docs/internals/fsm-and-snapshots.md), which is also what
 * our own snapshots hold. A header, then records, each a type byte and a msgpack value, in the order in which 1.8.7
 * writes them.
 *
 * Both directions work in pieces of some 64 KiB, so that nobody waits long for the event loop: the writer is a
 * generator, the reader is pushed chunks of any size.
 */

import { Buffer } from 'node:buffer'
import type { Index } from '../../base/units.ts'
import type { ReadTxn, WriteTxn } from '../../core/store/engine/rows.ts'
import { MsgpackError, Reader, Writer } from '../msgpack/msgpack.ts'
import { ValueScanner } from '../msgpack/stream.ts'
import type { PendingChunk } from '../raft/chunking.ts'
import { int, struct } from '../schema.ts'
import { pendingChunks } from './chunks.ts'
import { isLeading, type Loading, RECORD_KINDS, type RecordKind, SECTIONS } from './records.ts'
import { type UnknownPart, UnknownParts } from './unknown-parts.ts'

const KINDS: (RecordKind | undefined)[] = []
for (const kind of RECORD_KINDS) KINDS[kind.type] = kind
/** Pieces of commands, which are no rows. Always written, and last. */
const CHUNKING_STATE = 29

const CHUNK_BYTES = 64 * 1024
/** The largest real records are the pieces of unfinished commands, each at most 512 KiB. */
const RECORD_BYTES_MAX = 256 << 20

const header = struct<{ LastIndex: number }>({ LastIndex: int })

/**
 * @param rows a view that stays as it is until the generator is done
 * @param lastIndex of the last command that `rows` show
 * @param pending pieces of commands that were incomplete at that index
 */
export function* encodeState(rows: ReadTxn, lastIndex: Index, pending: PendingChunk[] = []): Generator<Uint8Array> {
  const w = new Writer(CHUNK_BYTES * 2)
  header.write(w, { LastIndex: lastIndex })
  for (const section of SECTIONS) for (const _record of section.write(w, rows)) if (w.at >= CHUNK_BYTES) yield w.take()
  w.byte(CHUNKING_STATE)
  pendingChunks.write(w, pending)
  yield w.take()
}

/** The bytes are no state that Consul could have written, or not all of it. */
export class SnapshotError extends Error {
  override name = 'SnapshotError'
}

export interface StateSummary {
  lastIndex: Index
  /** Pieces of commands that were incomplete when the snapshot was taken. */
  pending: PendingChunk[]
  /** What is kept and has no effect here. */
  unknown: UnknownPart[]
}

export function unknownName(type: number): string {
  return `Unknown(${type})`
}

/** Puts the rows of a state into a transaction as its bytes come in. */
export class StateReader {
  readonly #to: Loading
  readonly #scanner = new ValueScanner(RECORD_BYTES_MAX)
  /** Type of the record that is coming; undefined before its type byte. The header has none. */
  #type: number | 'header' | undefined = 'header'
  /** Earlier parts of that record. */
  #parts: Uint8Array[] = []
  /** Offset in the whole input at which the record begins. */
  #recordAt = 0
  #lastIndex: Index = 0
  #pending: PendingChunk[] = []
  /** No record has come yet that stands behind the first node. */
  #leads = true
  /** How many records were kept without being known. */
  #kept = 0
  readonly #unknown = new UnknownParts()

  /** @param txn of an empty state */
  constructor(txn: WriteTxn) {
    this.#to = { txn, node: '', ownCounters: new Set() }
  }

  /**
   * @param chunk given away: values may be views of it, which bounds what they keep alive to the size of the state
   * @throws SnapshotError, after which the transaction must be thrown away
   */
  push(chunk: Uint8Array): void {
    const bytes = Buffer.isBuffer(chunk) ? chunk : Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length)
    let at = 0
    while (at < bytes.length) {
      if (this.#type === undefined) {
        this.#type = bytes[at++]!
        this.#recordAt += 1
        continue
      }
      const type = this.#type
      let end = this.#parts.length === 0 ? this.#guard(() => this.#readWithin(type, bytes, at)) : -1
      if (end < 0) {
        end = this.#guard(() => this.#scanner.push(bytes, at))
        const part = bytes.subarray(at, end < 0 ? bytes.length : end)
        if (end < 0) {
          this.#parts.push(new Uint8Array(part))
          return
        }
        const whole = Buffer.concat([...this.#parts, part])
        this.#guard(() => this.#read(type, new Reader(whole, 0, whole.length, true)))
        this.#recordAt += whole.length
        this.#parts = []
      } else this.#recordAt += end - at
      this.#type = undefined
      at = end
    }
  }

  /**
   * Nearly every record lies within its chunk, and is then read without looking for its end first.
   * @returns the offset after it; -1 when it goes on in the next chunk, and then nothing was put
   */
  #readWithin(type: number | 'header', bytes: Buffer, at: number): number {
    const from = new Reader(bytes, at, bytes.length, true)
    try {
      this.#read(type, from)
      return from.at
    } catch (error) {
      if (error instanceof MsgpackError && error.fault === 'truncated') return -1
      throw error
    }
  }

  /** @throws SnapshotError when the input ended too early */
  finish(): StateSummary {
    if (this.#type !== undefined) throw this.#error('the input ends inside it')
    return { lastIndex: this.#lastIndex, pending: this.#pending, unknown: this.#unknown.list() }
  }

  /** Reads the one record that is next, wholly before anything of it is put. */
  #read(type: number | 'header', from: Reader): void {
    if (type === 'header') this.#lastIndex = header.read(from).LastIndex
    else if (type === CHUNKING_STATE) this.#pending = pendingChunks.read(from)
    else {
      const kind = KINDS[type]
      this.#unknown.begin()
      from.onOther = this.#unknown.see
      if (kind === undefined) this.#keep(type, from)
      else kind.read(from, this.#to)
      this.#unknown.end(kind?.name ?? unknownName(type))
      this.#leads &&= kind === undefined || isLeading(type)
    }
  }

  /** As it stands: whoever knows the type may want it back. */
  #keep(Type: number, from: Reader): void {
    const Data = from.encoded()
    this.#unknown.see('')
    this.#to.txn.put('unknown-records', { Place: this.#kept++, Type, Leads: this.#leads, Data })
  }

  #guard<T>(run: () => T): T {
    try {
      return run()
    } catch (error) {
      if (error instanceof MsgpackError) throw this.#error(error.message, error)
      throw error
    }
  }

  #error(why: string, cause?: unknown): SnapshotError {
    const what = this.#type === 'header' ? 'header' : `record of type ${this.#type}`
    return new SnapshotError(`snapshot: ${what} at byte ${this.#recordAt}: ${why}`, { cause })
  }
}

/**
 * Reads a whole state. Rows are put in slices, between which the event loop turns as often as the chunks make it.
 * @throws SnapshotError, or what the chunks throw
 */
export async function readState(chunks: AsyncIterable<Uint8Array>, txn: WriteTxn): Promise<StateSummary> {
  const reader = new StateReader(txn)
  for await (const chunk of chunks) reader.push(chunk)
  return reader.finish()
}
