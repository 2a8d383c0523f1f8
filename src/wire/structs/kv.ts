/** Wire structs of the key/value store (docs/internals/rpc.md). */
import type { DirEntry, KVOp, KVSRequest, TombstoneRequest } from '../../model/kv/kv.ts'
import type { Reader } from '../msgpack/msgpack.ts'
import {
  bool,
  bytes,
  type Codec,
  int,
  keyOf,
  RAFT_INDEX,
  sparse,
  struct,
  text,
  textOf,
  u64,
  WRITE_REQUEST,
} from '../schema.ts'

const anyDirEntry = struct<DirEntry>({
  ...RAFT_INDEX,
  LockIndex: int,
  Key: text,
  Flags: u64,
  Value: bytes,
  Session: text,
  ExpiresAt: sparse(int),
  Deadline: sparse(int),
})

/** The field keys in the order in which every peer writes them: sorted by name. */
const CREATE_INDEX = keyOf('CreateIndex')
const FLAGS = keyOf('Flags')
const KEY = keyOf('Key')
const LOCK_INDEX = keyOf('LockIndex')
const MODIFY_INDEX = keyOf('ModifyIndex')
const SESSION = keyOf('Session')
const VALUE = keyOf('Value')
const FIELD_COUNT = 7
/** The empty fields before and after the key of an ordinary write. */
const UNSTORED_START = Uint8Array.from([...CREATE_INDEX, 0, ...FLAGS, 0])
const NO_CONDITIONS = Uint8Array.from([...LOCK_INDEX, 0, ...MODIFY_INDEX, 0, ...SESSION, ...keyOf('')])

/** A KV entry. Startup may read a million of them, so the canonical field order has a fast path. */
export const dirEntry: Codec<DirEntry> = {
  ...anyDirEntry,
  read(r) {
    const { at } = r
    const entry = readCanonical(r)
    if (entry !== undefined) return entry
    r.at = at
    return anyDirEntry.read(r)
  },
}

/** @returns undefined if the fields or their order differ; the reader is then left inside the entry */
function readCanonical(r: Reader): DirEntry | undefined {
  if (r.mapHeader() !== FIELD_COUNT) return undefined
  if (r.key(UNSTORED_START)) return readFromKey(r, 0, 0n)
  if (!r.key(CREATE_INDEX)) return undefined
  const CreateIndex = r.int()
  return r.key(FLAGS) ? readFromKey(r, CreateIndex, u64.read(r)) : undefined
}

function readFromKey(r: Reader, CreateIndex: number, Flags: bigint): DirEntry | undefined {
  if (!r.key(KEY)) return undefined
  const Key = r.text()
  let LockIndex = 0
  let ModifyIndex = 0
  let Session = ''
  if (!r.key(NO_CONDITIONS)) {
    if (!r.key(LOCK_INDEX)) return undefined
    LockIndex = r.int()
    if (!r.key(MODIFY_INDEX)) return undefined
    ModifyIndex = r.int()
    if (!r.key(SESSION)) return undefined
    Session = r.text()
  }
  if (!r.key(VALUE)) return undefined
  r.charge(FIELD_COUNT)
  return { LockIndex, Key, Flags, Value: bytes.read(r), Session, CreateIndex, ModifyIndex }
}

export const kvsRequest = struct<KVSRequest>({
  ...WRITE_REQUEST,
  Op: textOf<KVOp>(),
  DirEnt: dirEntry,
  WantIndex: sparse(bool),
  ExpireAfter: sparse(int),
})

const TRUE = Uint8Array.of(0xc3)
const FALSE = Uint8Array.of(0xc2)

/** Consul's boolean, or an index for a caller that asked for it. */
export const kvsReply: Codec<boolean | number> = {
  ...bool,
  write: (w, value) => (typeof value === 'number' ? w.int(value) : bool.write(w, value)),
  read: (r) => r.key(TRUE) || (!r.key(FALSE) && (r.int() || false)),
}

export const tombstoneRequest = struct<TombstoneRequest>({ ...WRITE_REQUEST, Op: textOf<'reap'>(), ReapIndex: int })
