/** Replicated KV prefixes (docs/internals/kv-replication.md): their declaration, their state, and the copying. */
import { quoteGo } from '../../base/go/quote.ts'
import { REPLICATED_PREFIX_LENGTH_MAX } from '../../base/limits/table.ts'
import type { Index, Millis } from '../../base/text/units.ts'
import type { DirEntry } from '../kv/kv.ts'
import type { QueryMeta, QueryOptions, ToDatacenter, WriteRequest } from '../query.ts'
import type { ReplicatedPrefix } from './declarations.ts'

export const KV_REPLICATION_STATES = ['source', 'waiting', 'conflict', 'copying', 'current', 'behind'] as const

/**
 * - `source`: this is the primary datacenter, from which the others copy.
 * - `waiting`: there is no copy yet, and the keys here are ordinary ones. In the primary, it is no source.
 * - `conflict`: like `waiting`, because of the keys in `Conflicts`.
 * - `copying`: the first copy is being made.
 * - `current`, `behind`: the copy is complete, and has or has not been confirmed within the last seconds.
 */
export type KVReplicationState = (typeof KV_REPLICATION_STATES)[number]

/** `extra`: the primary lacks the key. `differs`: it has another value or other flags there. */
export const KV_CONFLICT_REASONS = ['extra', 'differs', 'locked', 'expiring'] as const

export interface KVConflict {
  Key: string
  Reason: (typeof KV_CONFLICT_REASONS)[number]
}

/** Keys that were overwritten or deleted after a restore or a change of the primary. */
export interface KVSetAside {
  /** In RFC 3339. */
  Time: string
  Count: number
  /** The first of them that the token may read. */
  Keys: string[]
  /** The server whose snapshot `File` has them. Both are "" in dev mode, and without `operator:read`. */
  Server: string
  File: string
}

/** A declared prefix, and its state in one datacenter. */
export interface KVReplication extends ReplicatedPrefix {
  State: KVReplicationState
  /** The primary datacenter. */
  Source: string
  /** For how long the keys here are not known to equal the source's; 0 if they are `current`, and in the primary. */
  LagMs: Millis
  /** Why the last attempt has failed; "" if it has not. */
  Error: string
  ConflictCount: number
  /** The first of them that the token may read. */
  Conflicts: KVConflict[]
  /** Of the last 30 days, newest first. */
  SetAside: KVSetAside[]
}

/** Whether the keys with the prefix can be written only in the primary. */
export const isReadOnlyCopy = ({ State }: KVReplication): boolean => ['copying', 'current', 'behind'].includes(State)

/** Each datacenter keeps its own state under these. */
const RESERVED_PREFIXES = ['proconsul/', '_rexec/', 'consul-esm/', 'consul-snapshot/']

export const overlap = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a)

/** Why a prefix can never be declared, if so. */
export function replicatedPrefixError(prefix: string): string | undefined {
  if (prefix === '') return 'The whole store cannot be replicated: name a prefix, such as config/'
  if (prefix.length > REPLICATED_PREFIX_LENGTH_MAX)
    return `A replicated prefix has at most ${REPLICATED_PREFIX_LENGTH_MAX} characters`
  const reserved = RESERVED_PREFIXES.find((each) => overlap(each, prefix))
  return reserved && `Prefix ${quoteGo(prefix)} cannot be replicated: each datacenter has its own keys in ${reserved}`
}

export interface KVReplicationRequest extends WriteRequest, ToDatacenter {
  Op: 'set' | 'delete'
  Prefix: string
}

/**
 * A state of the source. An epoch is a time without an election or a restore there, and `Index` is that of the last
 * write to any key.
 */
export interface SourcePosition {
  Epoch: string
  Index: Index
}

/** The keys from `From` up to, but not including, `To`. Both are `byteKey` strings. */
export interface KeySpan {
  From: string
  To: string
}

export type CopiedEntry = Pick<DirEntry, 'Key' | 'Value' | 'Flags'>

/** All entries of a span, in key order. Only this can delete a key of a copy. */
export interface SpanContent extends KeySpan {
  Entries: CopiedEntry[]
}

export interface SpanDigest extends KeySpan {
  Digest: string
  /** What copying it counts against `COPY_BYTES_MAX`. */
  Bytes: number
}

export interface KVPullRequest extends ToDatacenter, SourcePosition {
  /**
   * `changes` waits for changes since the position. `digests` starts a comparison, and `span` reads a part of the state
   * that it describes.
   */
  Step: 'changes' | 'digests' | 'span'
  Prefix: string
  Secret: string
  /** The caller's datacenter. */
  For: string
  /** The number of the span. */
  Span: number
}

export interface KVPullReply extends SourcePosition {
  /** The changes are unknown or too many, so the caller must compare. */
  MustCompare: boolean
  /** In key order. */
  Contents: SpanContent[]
  /** They cover the prefix, in key order. */
  Digests: SpanDigest[]
  /** With `Digests`: the last positions of the epochs from which this one descends. */
  Ancestors: SourcePosition[]
  /** The prefixes of the keys that `consul apply` has marked as secret. */
  Secrets: string[]
}

export interface IndexedKVReplications extends QueryMeta {
  Replications: KVReplication[]
}

export interface KVReplicationMethods {
  /** Returns false for the removal of a prefix that is not declared. */
  'KVReplication.Apply': { args: KVReplicationRequest; reply: boolean }
  'KVReplication.List': { args: QueryOptions & ToDatacenter; reply: IndexedKVReplications }
  'KVReplication.Pull': { args: KVPullRequest; reply: KVPullReply }
}
