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
  if (r.mapHeader() !== FIELD_COUNT || !r.key(CREATE_INDEX)) return undefined
  const CreateIndex = r.int()
  if (!r.key(FLAGS)) return undefined
  const Flags = u64.read(r)
  if (!r.key(KEY)) return undefined
  const Key = r.text()
  if (!r.key(LOCK_INDEX)) return undefined
  const LockIndex = r.int()
  if (!r.key(MODIFY_INDEX)) return undefined
  const ModifyIndex = r.int()
  if (!r.key(SESSION)) return undefined
  const Session = r.text()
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
