/**
 * Conditional writes of keys and trees that keep each key's flags, expiry and lock. Many keys are written in
 * transactions, each of which is atomic.
 */
import { ApiError, type Consul, type KVOp, type KVPair } from '../../../src/api/index.ts'
import type { Key } from './exports.ts'
import { isFolder } from './paths.ts'

/** The agent's time in milliseconds since 1970. It is asked only for keys that expire. */
export type Clock = () => Promise<number>

/** Limits of one transaction. The default limit of its body is 512 kB, and base64 adds a third. */
const TXN_OPS_MAX = 64
const TXN_BYTES_MAX = 300_000
/** A key can outlive its `ExpiresAt`, for example after an outage. */
const LEFT_MS_MIN = 1000
const TOO_LARGE = 413

/** The duration with which a write keeps an expiry. */
export function timeLeft(expiresAt: string | undefined, now: number): string | undefined {
  return expiresAt ? `${Math.max(LEFT_MS_MIN, Math.ceil(Date.parse(expiresAt) - now))}ms` : undefined
}

export interface KeyWrite extends Pick<KVPair, 'Key' | 'Value' | 'Flags'> {
  expireAfter: string | undefined
}

/**
 * @param base the version to replace; null if the key must not exist
 * @returns false if that is no longer the stored version
 */
export async function writeKey(consul: Consul, write: KeyWrite, base: KVPair | null): Promise<boolean> {
  const { Key, Value, Flags, expireAfter } = write
  if (base?.Session) {
    // A put keeps the holder too, but resets `LockIndex`, by which holders notice that they lost the lock.
    const check: KVOp = { Verb: 'check-index', Key, Index: base.ModifyIndex }
    const lock: KVOp = { Verb: 'lock', Key, Value, Flags, Session: base.Session, ExpireAfter: expireAfter }
    try {
      const { errors } = await consul.txn([{ KV: check }, { KV: lock }])
      if (errors.length > 0 && !errors.some(isUnmet)) throw new Error(errors[0]!.What)
      return errors.length === 0
    } catch (error) {
      if (!isTooLarge(error)) throw error
    }
  }
  return consul.kv.put(Key, Value, { flags: Flags, cas: base?.ModifyIndex ?? 0, expireAfter })
}

export interface Outcome {
  done: number
  /** The keys whose condition failed. */
  skipped: string[]
}

/** A failure after some keys were written. */
export class PartialError extends Error {
  readonly done: number
  constructor(done: number, cause: unknown) {
    super('some keys were written', { cause })
    this.done = done
  }
}

/** @param overwrite replace existing keys, instead of skipping them */
export async function writeKeys(consul: Consul, clock: Clock, keys: readonly Key[], overwrite: boolean) {
  const Verb = overwrite ? 'set' : 'cas'
  return inTransactions(consul, clock, keys, (key, now) => [{ ...putOf(key, now), Verb }])
}

/** Copies or moves each key, unless its target exists or, for a move, it has changed since it was read. */
export function moveKeys(consul: Consul, clock: Clock, pairs: readonly KVPair[], rename: Rename): Promise<Outcome> {
  return inTransactions(consul, clock, pairs, (pair, now) => {
    const { Key, ModifyIndex: Index } = pair
    const put = { ...putOf(pair, now), Key: renamed(Key, rename) }
    return rename.keepSource ? [put] : [put, { Verb: 'check-index', Key, Index }, { Verb: 'delete-cas', Key, Index }]
  })
}

export interface Rename {
  from: string
  to: string
  keepSource: boolean
}

export const renamed = (key: string, { from, to }: Rename): string => to + key.slice(from.length)

/** @param name a key, or a folder */
export async function treeOf(consul: Consul, name: string): Promise<KVPair[]> {
  if (!isFolder(name)) return [(await consul.kv.get(name)).value].filter((pair) => pair !== null)
  const pairs: KVPair[] = []
  // Decoded in chunks, so that a large tree does not freeze the page.
  for await (const pair of consul.kv.scan(name)) pairs.push(pair)
  return pairs
}

/** The agent's JSON has U+FFFD for the bytes of a name that are not UTF-8, so such a name does not lead to its key. */
export async function garbledNames(consul: Consul, pairs: readonly KVPair[]): Promise<string[]> {
  const suspects = pairs.filter(({ Key }) => Key.includes('\ufffd'))
  const seen = new Set<string>()
  const garbled: string[] = []
  for (const { Key } of suspects) {
    if (seen.has(Key) || (await consul.kv.get(Key)).value === null) garbled.push(Key)
    seen.add(Key)
  }
  return garbled
}

function putOf({ Key, Value, Flags, ExpiresAt }: Key, now: number): KVOp {
  return { Verb: 'cas', Key, Value, Flags, Index: 0, ExpireAfter: timeLeft(ExpiresAt, now) }
}

const isUnmet = ({ What }: { What: string }): boolean => /^failed (to|index check)/.test(What)
const isTooLarge = (error: unknown): boolean => error instanceof ApiError && error.status === TOO_LARGE

/** @param opsOf the operations for a key, which succeed or fail together; the first is its put */
async function inTransactions<K extends Key>(
  consul: Consul,
  clock: Clock,
  keys: readonly K[],
  opsOf: (key: K, now: number) => KVOp[],
): Promise<Outcome> {
  const outcome: Outcome = { done: 0, skipped: [] }
  async function commit(batch: readonly K[]): Promise<void> {
    if (batch.length === 0) return
    const now = batch.some(({ ExpiresAt }) => ExpiresAt) ? await clock() : 0
    const ops = batch.flatMap((key) => opsOf(key, now).map((KV) => ({ KV, key })))
    let errors: { OpIndex: number; What: string }[]
    try {
      errors = (await consul.txn(ops.map(({ KV }) => ({ KV })))).errors
    } catch (error) {
      if (!isTooLarge(error)) throw error
      if (batch.length > 1) for (const key of batch) await commit([key])
      else if (await withoutTransaction(consul, opsOf(batch[0]!, now))) outcome.done += 1
      else outcome.skipped.push(batch[0]!.Key)
      return
    }
    const refusal = errors.find((error) => !isUnmet(error))
    if (refusal !== undefined) throw new Error(refusal.What)
    if (errors.length === 0) outcome.done += batch.length
    else {
      const unmet = new Set(errors.map(({ OpIndex }) => ops[OpIndex]!.key))
      for (const { Key } of unmet) outcome.skipped.push(Key)
      await commit(batch.filter((key) => !unmet.has(key)))
    }
  }
  try {
    const keysMax = keys.length === 0 ? 0 : Math.floor(TXN_OPS_MAX / opsOf(keys[0]!, 0).length)
    for (const batch of batchesOf(keys, keysMax)) await commit(batch)
  } catch (error) {
    throw outcome.done === 0 ? error : new PartialError(outcome.done, error)
  }
  return outcome
}

function* batchesOf<K extends Key>(keys: readonly K[], keysMax: number): Generator<K[]> {
  let batch: K[] = []
  let bytes = 0
  for (const key of keys) {
    const size = key.Value.length + 3 * key.Key.length
    if (batch.length === keysMax || bytes + size > TXN_BYTES_MAX) {
      yield batch
      batch = []
      bytes = 0
    }
    batch.push(key)
    bytes += size
  }
  yield batch
}

/** For a value that is too large for a transaction. The source of a move is deleted after its copy is written. */
async function withoutTransaction(consul: Consul, [put, ...rest]: readonly KVOp[]): Promise<boolean> {
  const { Verb, Key, Value, Flags, ExpireAfter: expireAfter } = put!
  const options = { flags: BigInt(Flags!), expireAfter, cas: Verb === 'cas' ? 0 : undefined }
  if (!(await consul.kv.put(Key, Value as KVPair['Value'], options))) return false
  const source = rest.at(-1)
  return source === undefined || consul.kv.delete(source.Key, { cas: source.Index })
}
