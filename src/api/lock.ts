/**
 * Distributed locks and semaphores. They are held until released or lost, by default with their own self-renewing
 * session. Keys and flags (lock-format.ts) match those of Consul's Go client and of `consul lock`, so all of them
 * exclude one another. Source: Consul's api/lock.go, semaphore.go.
 *
 *     await using held = await consul.lock('service/web/leader')
 *     held.lost.addEventListener('abort', stepDown)
 */
/// <reference lib="esnext.disposable" preserve="true" />
import { ApiError, type ReadOptions, type RequestOptions } from './client.ts'
import { type HeldSession, holdSession } from './held-session.ts'
import type { FencedWrite, KV, KVPair } from './kv.ts'
import {
  decodeSlots,
  encodeSlots,
  LOCK_FLAGS,
  LOCK_KEY,
  liveSlots,
  SEMAPHORE_FLAGS,
  type Slots,
} from './lock-format.ts'
import type { SessionRequest, Sessions } from './session.ts'

const WAIT_MS = 15_000
/** Retry interval for a lock that has no holder but cannot be acquired, which means that it is in its lock delay. */
const LOCK_DELAY_RETRY_MS = 5_000
const MONITOR_RETRY_MS = 2_000

export interface LockOptions extends RequestOptions {
  /** Stored in the key, for others to read. */
  value?: string | Uint8Array<ArrayBuffer>
  /** An existing session to use. By default, a session is created, renewed, and destroyed on release. */
  session?: string
  sessionName?: string
  /** TTL of the created session. Default: "15s". */
  ttl?: string
  /** Give up after this long; 0 tries once. By default, waits until `signal` aborts. */
  tryMs?: number
  /** Number of consecutive errors that the lock monitor tolerates, retrying every two seconds. */
  monitorRetries?: number
}

/** A held lock or semaphore slot. */
export interface Held extends AsyncDisposable {
  readonly session: string
  /**
   * Higher than the token of every earlier holder. Send it with each request to the guarded resource, which can then
   * reject a former holder. Undefined with Consul and earlier releases.
   */
  readonly fencingToken: number | undefined
  /** Aborted when the lock or slot is lost or released. */
  readonly lost: AbortSignal
  release(): Promise<void>
}

/** The key is in use for something else, or with incompatible settings. */
export class LockConflict extends Error {
  override name = 'LockConflict'
}

export interface CoordinationDeps {
  kv: KV
  session: Sessions
}

/** @returns null if `tryMs` expires. @throws LockConflict, ApiError, or the abort reason of `signal` */
export async function acquireLock(
  deps: CoordinationDeps,
  key: string,
  options: LockOptions = {},
): Promise<Held | null> {
  const { kv } = deps
  const name = options.sessionName ?? 'Consul API Lock'
  return hold(deps, { Name: name }, options, async (session, until) => {
    const request = requestOf(options)
    const value = options.value ?? ''
    let index = 0
    for (let first = true; ; first = false) {
      const waitMs = waitFor(until, first)
      if (waitMs === undefined) return null
      const { value: pair, meta } = await kv.get(key, { ...request, index, waitMs })
      if (pair !== null && pair.Flags !== LOCK_FLAGS) throw new LockConflict('the key is not used as a lock')
      if (pair?.Session && pair.Session !== session) {
        index = meta.index
        continue
      }
      const { written, fencingToken } = await kv.putFenced(key, value, {
        ...request,
        flags: LOCK_FLAGS,
        acquire: session,
      })
      if (written) {
        return {
          fencingToken,
          isHeld: async (read) => {
            const { value: now, meta: at } = await kv.get(key, read)
            return { held: now?.Session === session, index: at.index }
          },
          unlock: async () =>
            void (await kv.put(key, value, { ...cleanupOf(options), flags: LOCK_FLAGS, release: session })),
        }
      }
      const current = await kv.get(key, request)
      index = current.value?.Session ? current.meta.index : 0
      if (index === 0) await pause(Math.min(LOCK_DELAY_RETRY_MS, waitFor(until, false) ?? 0), options.signal)
    }
  })
}

/** Acquires one of `limit` slots. @returns null if `tryMs` expires. @throws the same errors as `acquireLock` */
export async function acquireSemaphore(
  deps: CoordinationDeps,
  prefix: string,
  limit: number,
  options: LockOptions = {},
): Promise<Held | null> {
  const { kv } = deps
  const root = prefix.endsWith('/') ? prefix : `${prefix}/`
  const name = options.sessionName ?? 'Consul API Semaphore'
  // With the `delete` behavior, a contender's key is removed when its session is lost.
  return hold(deps, { Name: name, Behavior: 'delete' }, options, async (session, until) => {
    const request = requestOf(options)
    const own = root + session
    const entered = await kv.put(own, options.value ?? '', { ...request, flags: SEMAPHORE_FLAGS, acquire: session })
    if (!entered) throw new LockConflict('failed to make contender entry')
    const leave = async () => {
      const cleanup = cleanupOf(options)
      for (;;) {
        const { slots, at } = readSlots((await kv.list(root, cleanup)).value, root, limit)
        if (!Object.hasOwn(slots.Holders, session)) break
        delete slots.Holders[session]
        if ((await writeSlots(kv, root, slots, at, cleanup)).written) break
      }
      await kv.delete(own, cleanup)
    }
    let index = 0
    for (let first = true; ; first = false) {
      const waitMs = waitFor(until, first)
      if (waitMs === undefined) {
        await kv.delete(own, request)
        return null
      }
      const { value: pairs, meta } = await kv.list(root, { ...request, index, waitMs })
      const { slots, at } = readSlots(pairs, root, limit)
      if (Object.keys(slots.Holders).length >= limit) {
        index = meta.index
        continue
      }
      slots.Holders[session] = true
      // This write grants the slot. The token of the contender key would give the order of arrival instead.
      const { written, fencingToken } = await writeSlots(kv, root, slots, at, request)
      if (!written) {
        index = 0
        continue
      }
      return {
        fencingToken,
        isHeld: async (read) => {
          const { value: now, meta: seen } = await kv.list(root, read)
          return { held: Object.hasOwn(readSlots(now, root, limit).slots.Holders, session), index: seen.index }
        },
        unlock: leave,
      }
    }
  })
}

/**
 * Reads a semaphore's holder list and its ModifyIndex (`at`), dropping holders without a live session.
 * @throws LockConflict
 */
function readSlots(pairs: readonly KVPair[], root: string, limit: number): { slots: Slots; at: number } {
  const lock = pairs.find(({ Key }) => Key === root + LOCK_KEY)
  if (lock === undefined) return { slots: { Limit: limit, Holders: {} }, at: 0 }
  if (lock.Flags !== SEMAPHORE_FLAGS) throw new LockConflict('the key is not used as a semaphore')
  const slots = decodeSlots(lock, limit)
  if (slots.Limit !== limit) {
    throw new LockConflict(`semaphore limit conflict (lock: ${slots.Limit}, local: ${limit})`)
  }
  return { slots: liveSlots(slots, pairs), at: lock.ModifyIndex }
}

function writeSlots(kv: KV, root: string, slots: Slots, at: number, request: RequestOptions): Promise<FencedWrite> {
  return kv.putFenced(root + LOCK_KEY, encodeSlots(slots), { ...request, flags: SEMAPHORE_FLAGS, cas: at })
}

/** The operations on an acquired lock or semaphore slot. */
interface Acquired {
  fencingToken: number | undefined
  isHeld(options: ReadOptions): Promise<{ held: boolean; index: number }>
  unlock(): Promise<void>
}

/** The lifecycle that locks and semaphores share: the session, monitoring while held, and release. */
async function hold(
  { session: sessions }: CoordinationDeps,
  sessionRequest: SessionRequest,
  options: LockOptions,
  acquire: (session: string, until: number | undefined) => Promise<Acquired | null>,
): Promise<Held | null> {
  let own: HeldSession | undefined
  if (options.session === undefined)
    own = await holdSession(sessions, { ...sessionRequest, TTL: options.ttl }, cleanupOf(options))
  const session = options.session ?? own!.id
  const until = options.tryMs === undefined ? undefined : Date.now() + options.tryMs
  let acquired: Acquired | null
  try {
    acquired = await acquire(session, until)
  } catch (error) {
    await own?.release().catch(() => {})
    throw error
  }
  if (acquired === null) {
    await own?.release()
    return null
  }
  const { fencingToken, isHeld, unlock } = acquired
  const lost = new AbortController()
  own?.lost.addEventListener('abort', () => lost.abort(own.lost.reason))
  void watch(isHeld, lost, options)
  const release = async () => {
    const before = lost.signal.aborted
    lost.abort(new Error('released'))
    try {
      if (!before) await unlock()
    } finally {
      await own?.release()
    }
  }
  return { session, fencingToken, lost: lost.signal, release, [Symbol.asyncDispose]: release }
}

/** Monitors with blocking queries whether the lock or slot is still held. */
async function watch(isHeld: Acquired['isHeld'], lost: AbortController, options: LockOptions): Promise<void> {
  const { datacenter, token, namespace, monitorRetries = 0 } = options
  let index = 0
  let retries = monitorRetries
  while (!lost.signal.aborted) {
    try {
      const now = await isHeld({ datacenter, token, namespace, signal: lost.signal, consistent: true, index })
      if (!now.held) return lost.abort(new Error('the lock is no longer held'))
      index = now.index
      retries = monitorRetries
    } catch (error) {
      if (lost.signal.aborted) return
      if (retries-- <= 0 || !isTransient(error)) return lost.abort(error)
      index = 0
      await pause(MONITOR_RETRY_MS, lost.signal).catch(() => {})
    }
  }
}

/** Connection errors and 5xx responses, such as a missing leader, may be transient. */
function isTransient(error: unknown): boolean {
  return !(error instanceof ApiError) || error.status >= 500
}

/** The next wait time; undefined if the deadline has passed. The first attempt is always made. */
function waitFor(until: number | undefined, first: boolean): number | undefined {
  if (until === undefined) return WAIT_MS
  const left = until - Date.now()
  if (left <= 0 && !first) return undefined
  return Math.max(1, Math.min(WAIT_MS, left))
}

function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = () => {
      clearTimeout(timer)
      reject(signal!.reason as Error)
    }
    const timer = setTimeout(() => {
      signal?.removeEventListener('abort', stop)
      resolve()
    }, ms)
    if (signal?.aborted) stop()
    else signal?.addEventListener('abort', stop, { once: true })
  })
}

/** Without the signal: a release must work after it has aborted, as during a shutdown. */
function cleanupOf({ datacenter, token, namespace }: LockOptions): RequestOptions {
  return { datacenter, token, namespace }
}

function requestOf({ datacenter, token, namespace, signal }: LockOptions): RequestOptions {
  return { datacenter, token, namespace, signal }
}
