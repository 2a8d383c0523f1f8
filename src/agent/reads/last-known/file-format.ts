/** The file of last known answers: a magic string, a SHA-256 of the rest, and one msgpack value. */

import { createHash } from 'node:crypto'
import type { Slices } from '../../../base/slices.ts'
import type { Millis, WallMs } from '../../../base/text/units.ts'
import { decodeInSlices, encodeInSlices, Reader } from '../../../wire/msgpack/msgpack.ts'
import { methodCodec } from '../../../wire/rpc/methods.ts'
import { bool, bytes, type Codec, int, list, map, struct, text } from '../../../wire/schema.ts'
import type { Result } from '../table/methods.ts'
import { type KnownMethod, replyOf, resultOf } from './queries.ts'

/** A file with another format is ignored, like a damaged one. */
const MAGIC = Buffer.from('PCKNOWN1')
const BODY_AT = MAGIC.length + 32
/** About a millisecond of hashing. */
const HASH_SLICE_BYTES = 256 << 10

export interface SavedAnswer {
  /** The hash of its token, and when that expires; 0 for never. */
  Token: string
  Expires: WallMs
  /** Of the state that accepted the token; "" if it is unknown. */
  DataID: string
  Method: string
  Datacenter: string
  IsRemote: boolean
  Subject: string
  Variant: string
  /** At `SavedAt`. */
  AgeMs: Millis
  IsContradicted: boolean
  IsShuffled: boolean
  /** As in an RPC. */
  Reply: Uint8Array | null
}

export interface Saved {
  SavedAt: WallMs
  Datacenter: string
  /** `left` or `failed`, for the nodes of the answers that gossip has reported so. */
  Departures: Record<string, string> | null
  Answers: SavedAnswer[] | null
}

const saved = struct<Saved>({
  SavedAt: int,
  Datacenter: text,
  Departures: map(text),
  Answers: list(
    struct<SavedAnswer>({
      Token: text,
      Expires: int,
      DataID: text,
      Method: text,
      Datacenter: text,
      IsRemote: bool,
      Subject: text,
      Variant: text,
      AgeMs: int,
      IsContradicted: bool,
      IsShuffled: bool,
      Reply: bytes,
    }),
  ),
})

export function* encodeFile(content: Saved): Slices<Uint8Array> {
  const body = yield* encodeInSlices((w) => saved.write(w, content))
  return Buffer.concat([MAGIC, yield* hashOf(body), body])
}

/** @throws Error if the file is damaged */
export function* decodeFile(file: Uint8Array): Slices<Saved> {
  const body = file.subarray(BODY_AT)
  const head = Buffer.concat([MAGIC, yield* hashOf(body)])
  if (!head.equals(file.subarray(0, BODY_AT))) throw new Error('unknown format or wrong checksum')
  return yield* decodeInSlices(new Reader(body), (r) => saved.read(r))
}

const codecOf = (method: KnownMethod) => methodCodec(method)!.reply as Codec<unknown>

export function encodeResult(method: KnownMethod, result: Result): Slices<Uint8Array> {
  return encodeInSlices((w) => codecOf(method).write(w, replyOf(result)))
}

export function* decodeResult(method: KnownMethod, encoded: Uint8Array): Slices<Result> {
  return resultOf(yield* decodeInSlices(new Reader(encoded), (r) => codecOf(method).read(r)))
}

function* hashOf(body: Uint8Array): Slices<Uint8Array> {
  const hash = createHash('sha256')
  for (let at = 0; at < body.length; at += HASH_SLICE_BYTES) {
    hash.update(body.subarray(at, at + HASH_SLICE_BYTES))
    yield
  }
  return hash.digest()
}
