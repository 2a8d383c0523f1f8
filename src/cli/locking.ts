/**
 * Locks and semaphores for CLI commands. Unlike those in src/api/lock.ts, errors name the failed step with the messages
 * of Consul's Go client, an abort ends a wait without an error, and unused keys can be removed. The stored format is
 * the same (api/lock-format.ts). Source: Consul's api/lock.go, semaphore.go.
 */

import { holdSession } from '../api/held-session.ts'
import { ApiError, type KV, type KVPair, type Sessions } from '../api/index.ts'
import {
  decodeSlots,
  encodeSlots,
  LOCK_FLAGS,
  LOCK_KEY,
  liveSlots,
  SEMAPHORE_FLAGS,
  type Slots,
} from '../api/lock-format.ts'
import { messageOf } from '../base/message-of.ts'

export class LockError extends Error {
  override name = 'LockError'
}

/** The key exists but is not a lock of this type. */
export class LockConflict extends LockError {}

/** The lock cannot be destroyed because it is held. */
export class InUseError extends LockError {}

export interface LockOptions {
  /** A key for a lock, a prefix for a semaphore. */
  path: string
  /** Maximum number of holders; more than one makes it a semaphore. */
  limit: number
  sessionName: string
  /** Acquisition timeout. 0 tries once; undefined waits forever. */
  timeoutMs: number | undefined
  /** Number of consecutive errors tolerated while the lock is held, with one retry per second. */
  monitorRetries: number
  /** Value of the lock key or the contender key. */
  value?: string | Uint8Array<ArrayBuffer>
}

/** The result of a successful acquisition. */
interface Grant {
  /** Undefined if the agent or a server is too old. */
  fencingToken: number | undefined
}

export interface HeldLock extends Grant {
  session: string
  /** Aborted when the lock is lost or released. */
  lost: AbortSignal
  /** Throws `LockError`. */
  release(): Promise<void>
}

export interface Lock {
  /**
   * @returns null on timeout or abort
   * @throws LockError
   */
  acquire(signal: AbortSignal): Promise<HeldLock | null>
  /** Deletes the lock key if nobody holds it. Throws `InUseError` or `LockError`. */
  destroy(): Promise<void>
}

/** The parts of the API client that locks use. */
export interface LockClient {
  kv: KV
  session: Sessions
}

const SESSION_TTL = '15s'
const WAIT_MS = 15_000
/** Retry interval while a lock delay is in effect. */
const RETRY_MS = 5_000
const MONITOR_RETRY_MS = 1_000

/** @param semaphore use a semaphore even if the limit is 1 */
export function makeLock(store: LockClient, options: LockOptions, semaphore = options.limit > 1): Lock {
  return !semaphore ? makeMutex(store, options) : makeSemaphore(store, options)
}

/** Joins and cleans path segments like Go's `path.Join`. */
export function joinPath(...parts: string[]): string {
  const out: string[] = []
  for (const part of parts.join('/').split('/')) {
    if (part === '..' && out.length > 0 && out.at(-1) !== '..') out.pop()
    else if (part !== '' && part !== '.') out.push(part)
  }
  return out.join('/')
}

function makeMutex({ kv, session }: LockClient, options: LockOptions): Lock {
  const { path, value: content = '' } = options

  /** Resolves once the session holds the key, or with null on timeout. */
  async function take(id: string, signal: AbortSignal): Promise<Grant | null> {
    const nextWaitMs = deadline(options)
    for (let index = 0; !signal.aborted; ) {
      const waitMs = nextWaitMs()
      if (waitMs <= 0) return null
      const { value, meta } = await withContext('failed to read lock', kv.get(path, { index, waitMs, signal }))
      if (value !== null && value.Flags !== LOCK_FLAGS) throw new LockConflict('Existing key does not match lock use')
      if (value?.Session && value.Session !== id) {
        index = meta.index
        continue
      }
      const acquiring = kv.putFenced(path, content, { flags: LOCK_FLAGS, acquire: id })
      const acquired = await withContext('failed to acquire lock', acquiring)
      if (acquired.written) return acquired
      const now = await kv.get(path)
      index = now.value?.Session ? now.meta.index : 0
      if (index === 0) await sleep(RETRY_MS, signal)
    }
    return null
  }

  return {
    acquire: (signal) =>
      withSession(
        { session, options, behavior: 'release', signal, take },
        {
          holds: async (id, read) => {
            const { value, meta } = await kv.get(path, read)
            return value?.Session === id ? meta.index : undefined
          },
          async release(id) {
            await withContext('failed to release lock', kv.put(path, content, { flags: LOCK_FLAGS, release: id }))
          },
        },
      ),
    async destroy() {
      const { value } = await withContext('failed to read lock', kv.get(path))
      if (value === null) return
      if (value.Flags !== LOCK_FLAGS) throw new LockConflict('Existing key does not match lock use')
      if (value.Session) throw new InUseError('Lock in use')
      const deleted = await withContext('failed to remove lock', kv.delete(path, { cas: value.ModifyIndex }))
      if (!deleted) throw new InUseError('Lock in use')
    },
  }
}

function makeSemaphore({ kv, session }: LockClient, options: LockOptions): Lock {
  const { path: prefix, limit } = options
  const key = joinPath(prefix, LOCK_KEY)
  const contender = (id: string) => joinPath(prefix, id)
  const find = (pairs: KVPair[]) => pairs.find((pair) => pair.Key === key)

  const alive = (list: KVPair | undefined, pairs: KVPair[]) => liveSlots(decodeHolders(list, limit), pairs)
  const write = (lock: Slots, list: KVPair | undefined) => {
    const options = { flags: SEMAPHORE_FLAGS, cas: list?.ModifyIndex ?? 0 }
    return withContext('failed to update lock', kv.putFenced(key, encodeSlots(lock), options))
  }

  async function take(id: string, signal: AbortSignal): Promise<Grant | null> {
    const created = await withContext(
      'failed to make contender entry',
      kv.put(contender(id), options.value ?? '', { flags: SEMAPHORE_FLAGS, acquire: id }),
    )
    if (!created) throw new LockError('failed to make contender entry: <nil>')
    const nextWaitMs = deadline(options)
    for (let index = 0; !signal.aborted; ) {
      const waitMs = nextWaitMs()
      if (waitMs <= 0) return null
      const { value: pairs, meta } = await withContext(
        'failed to read prefix',
        kv.list(prefix, { index, waitMs, signal }),
      )
      const list = find(pairs)
      if (list !== undefined && list.Flags !== SEMAPHORE_FLAGS) {
        throw new LockConflict('Existing key does not match semaphore use')
      }
      const lock = alive(list, pairs)
      if (lock.Limit !== limit) throw new LockError(`semaphore limit conflict (lock: ${lock.Limit}, local: ${limit})`)
      index = meta.index
      if (Object.keys(lock.Holders).length >= limit) continue
      lock.Holders[id] = true
      const granted = await write(lock, list)
      if (granted.written) return granted
      index = 0
    }
    return null
  }

  return {
    acquire: (signal) =>
      withSession(
        { session, options, behavior: 'delete', signal, take },
        {
          holds: async (id, read) => {
            const { value: pairs, meta } = await kv.list(prefix, read)
            return alive(find(pairs), pairs).Holders[id] ? meta.index : undefined
          },
          async release(id) {
            for (;;) {
              const { value } = await kv.get(key)
              const lock = decodeHolders(value ?? undefined, limit)
              if (!lock.Holders[id]) break
              delete lock.Holders[id]
              if ((await write(lock, value ?? undefined)).written) break
            }
            await kv.delete(contender(id))
          },
        },
      ),
    async destroy() {
      const { value: pairs } = await withContext('failed to read prefix', kv.list(prefix))
      const list = find(pairs)
      if (list === undefined) return
      if (list.Flags !== SEMAPHORE_FLAGS) throw new LockConflict('Existing key does not match semaphore use')
      if (Object.keys(alive(list, pairs).Holders).length > 0) throw new InUseError('Semaphore in use')
      const deleted = await withContext('failed to remove semaphore', kv.delete(key, { cas: list.ModifyIndex }))
      if (!deleted) throw new InUseError('Semaphore in use')
    },
  }
}

function decodeHolders(list: KVPair | undefined, limit: number): Slots {
  try {
    return decodeSlots(list, limit)
  } catch (error) {
    throw new LockError(`lock decoding failed: ${messageOf(error)}`)
  }
}

interface Acquisition {
  session: Sessions
  options: LockOptions
  behavior: 'release' | 'delete'
  signal: AbortSignal
  take(id: string, signal: AbortSignal): Promise<Grant | null>
}

interface LockOperations {
  /** Returns the index for the next blocking query if the session still holds the lock, otherwise undefined. */
  holds(id: string, read: { index: number; consistent: true; signal: AbortSignal }): Promise<number | undefined>
  release(id: string): Promise<void>
}

/** Creates a session and renews it until acquisition fails or the lock is released, then destroys it. */
async function withSession(
  { session, options, behavior, signal, take }: Acquisition,
  operations: LockOperations,
): Promise<HeldLock | null> {
  const request = { Name: options.sessionName, TTL: SESSION_TTL, Behavior: behavior }
  const heldSession = await withContext('failed to create session', holdSession(session, request))
  const { id } = heldSession
  const end = () => heldSession.release().catch(() => {})
  let held: Grant | null = null
  try {
    held = await take(id, signal)
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    if (!held) await end()
  }
  if (!held) return null
  const lost = new AbortController()
  const lose = () => lost.abort()
  if (heldSession.lost.aborted) lose()
  heldSession.lost.addEventListener('abort', lose)
  void monitorLock(id, options.monitorRetries, heldSession.lost, operations).then(lose)
  return {
    session: id,
    fencingToken: held.fencingToken,
    lost: lost.signal,
    async release() {
      try {
        await operations.release(id)
      } finally {
        await end()
      }
    },
  }
}

async function monitorLock(id: string, retries: number, signal: AbortSignal, { holds }: LockOperations): Promise<void> {
  let retriesLeft = retries
  for (let index = 0; !signal.aborted; ) {
    try {
      const next = await holds(id, { index, consistent: true, signal })
      if (next === undefined) return
      index = next
      retriesLeft = retries
    } catch (error) {
      const isRetryable = !(error instanceof ApiError) || error.status === 500
      if (retriesLeft <= 0 || !isRetryable) return
      retriesLeft -= 1
      index = 0
      await sleep(MONITOR_RETRY_MS, signal)
    }
  }
}

/**
 * Returns a function that gives the wait time of the next read, or 0 or less after the timeout. The first read is
 * always made.
 */
function deadline({ timeoutMs }: LockOptions): () => number {
  const start = performance.now()
  let tries = 0
  return () => {
    tries += 1
    if (timeoutMs === undefined) return WAIT_MS
    return tries === 1 ? Math.max(1, timeoutMs) : timeoutMs - (performance.now() - start)
  }
}

async function withContext<T>(what: string, work: Promise<T>): Promise<T> {
  try {
    return await work
  } catch (error) {
    throw new LockError(`${what}: ${messageOf(error)}`, { cause: error })
  }
}

function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer)
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(end, ms)
    if (signal.aborted) end()
    else signal.addEventListener('abort', end)
  })
}
