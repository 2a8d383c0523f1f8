/**
 * Codec for a snapshot's chunking state, `{ChunkMap: {operation: [chunk or nil]}}`: the chunks received so far of large
 * commands that are split across Raft log entries. The map has integer keys, and each list has one slot per chunk of
 * its command (hashicorp/go-raftchunking, `State`).
 */

import { MsgpackError, type Reader, type Writer } from '../msgpack/msgpack.ts'
import { CHUNKS_MAX, type PendingChunk } from '../raft/chunking.ts'
import { bytes, type Codec, int, list, pointer, struct, u64 } from '../schema.ts'

interface WireChunk {
  OpNum: bigint
  SequenceNum: number
  NumChunks: number
  Term: number
  Data: Uint8Array | null
}

const chunkList = list<WireChunk | null>(
  pointer(struct<WireChunk>({ OpNum: u64, SequenceNum: int, NumChunks: int, Term: int, Data: bytes })),
)

const chunkMap: Codec<PendingChunk[]> = {
  write(w: Writer, pending = []) {
    const operations = new Map<bigint, (WireChunk | null)[]>()
    for (const chunk of pending) {
      let slots = operations.get(chunk.operation)
      if (slots === undefined) {
        slots = new Array<null>(chunk.count).fill(null)
        operations.set(chunk.operation, slots)
      }
      slots[chunk.sequence] = wireChunk(chunk)
    }
    w.mapHeader(operations.size)
    for (const [operation, slots] of operations) {
      w.bigint(operation)
      chunkList.write(w, slots)
    }
  },
  read(r: Reader) {
    const count = r.mapHeader()
    const pending: PendingChunk[] = []
    for (let i = 0; i < count; i++) {
      const operation = BigInt.asUintN(64, r.bigint())
      const slots = chunkList.read(r) ?? []
      slots.forEach((chunk, sequence) => {
        if (chunk !== null) pending.push(pendingChunk(r, operation, sequence, slots.length, chunk))
      })
    }
    return pending
  },
  zero: () => [],
  fields: 0,
  shape: { kind: 'opaque' },
}

const state = struct<{ ChunkMap: PendingChunk[] }>({ ChunkMap: chunkMap })

export const pendingChunks: Codec<PendingChunk[]> = {
  write: (w, pending) => state.write(w, { ChunkMap: pending ?? [] }),
  read: (r) => state.read(r).ChunkMap,
  zero: () => [],
  fields: 0,
  shape: { kind: 'opaque' },
}

function wireChunk({ operation, sequence, count, term, data }: PendingChunk): WireChunk {
  return { OpNum: operation, SequenceNum: sequence, NumChunks: count, Term: term, Data: data }
}

/** The sequence number and count come from the list's index and length, not from the chunk's fields. */
function pendingChunk(r: Reader, operation: bigint, sequence: number, count: number, chunk: WireChunk): PendingChunk {
  if (count > CHUNKS_MAX) throw new MsgpackError('range', `too many chunks in a command: ${count}`, r.at)
  return { operation, sequence, count, term: chunk.Term, data: chunk.Data ?? new Uint8Array() }
}
