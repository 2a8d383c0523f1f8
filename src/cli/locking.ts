/**
 * The locks and semaphores of api/coordination/lock.ts as `consul lock` needs them: errors name the failed step with
 * the messages of Consul's Go client, an abort ends a wait without an error, and unused keys can be removed. Source:
 * Consul's api/lock.go, semaphore.go.
 */

import {
  acquireLock,
  acquireSemaphore,
  type CoordinationDeps,
  countedRetries,
  type Held,
  type LockPolicy,
} from '../api/coordination/lock.ts'
import {
  decodeSlots,
  LOCK_FLAGS,
  LOCK_KEY,
  LockConflict,
  liveSlots,
  SEMAPHORE_FLAGS,
} from '../api/coordination/lock-format.ts'
import { ignoreError } from '../base/ignore-error.ts'
import { messageOf } from '../base/message-of.ts'
import { KILL_GRACE_MS } from '../host/process/terminate.ts'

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
}

export interface Lock {
  /** @returns null on timeout or abort */
  acquire(signal: AbortSignal): Promise<Held | null>
  /** Deletes the lock key. @returns false if somebody holds it */
  destroy(): Promise<boolean>
  /** The message for an error of this lock. */
  describe(error: unknown): string
}

const MONITOR_RETRY_MS = 1_000
/** A holder that is cut off learns it within the default delay of 15 s, and only then gives its command time to stop. */
const LOCK_DELAY = `${15_000 + KILL_GRACE_MS}ms`

export function makeLock({ kv, session }: CoordinationDeps, options: LockOptions): Lock {
  const { path, limit, sessionName, timeoutMs } = options
  const isMutex = limit === 1
  const kind = isMutex ? 'lock' : 'semaphore'
  const conflict = `Existing key does not match ${kind} use`
  // Errors are not wrapped, because their type decides whether a request is retried.
  const failedSteps = new WeakMap<object, string>()
  const step = <T>(what: string, request: Promise<T>) =>
    request.catch((error: unknown) => {
      failedSteps.set(Object(error), what)
      throw error
    })
  const deps: CoordinationDeps = {
    kv: {
      get: (...args) => step('read lock', kv.get(...args)),
      list: (...args) => step('read prefix', kv.list(...args)),
      put: (...args) => step(isMutex ? 'release lock' : 'make contender entry', kv.put(...args)),
      putFenced: (...args) => step(isMutex ? 'acquire lock' : 'update lock', kv.putFenced(...args)),
      delete: kv.delete,
    },
    session: {
      create: (...args) => step('create session', session.create(...args)),
      renew: session.renew,
      destroy: (...args) =>
        session.destroy(...args).catch(ignoreError('the session holds nothing by then, and expires by itself')),
    },
  }

  return {
    async acquire(signal) {
      const request = { sessionName, tryMs: timeoutMs, signal }
      const monitorRetry = countedRetries(options.monitorRetries, MONITOR_RETRY_MS)
      const policy: LockPolicy = { conflict, keepsSession: true, monitorRetry, session: { LockDelay: LOCK_DELAY } }
      try {
        if (isMutex) return await acquireLock(deps, path, request, policy)
        return await acquireSemaphore(deps, joinPath(path), limit, request, policy)
      } catch (error) {
        if (signal.aborted) return null
        throw error
      }
    },
    async destroy() {
      const key = isMutex ? path : joinPath(path, LOCK_KEY)
      const pairs = isMutex ? [] : (await deps.kv.list(`${joinPath(path)}/`)).value
      const lock = isMutex ? (await deps.kv.get(key)).value : pairs.find(({ Key }) => Key === key)
      if (!lock) return true
      if (lock.Flags !== (isMutex ? LOCK_FLAGS : SEMAPHORE_FLAGS)) throw new LockConflict(conflict)
      const isHeld = isMutex ? lock.Session : Object.keys(liveSlots(decodeSlots(lock, limit), pairs).Holders).length > 0
      return !isHeld && step(`remove ${kind}`, kv.delete(key, { cas: lock.ModifyIndex }))
    },
    describe(error) {
      const what = failedSteps.get(Object(error))
      if (what !== undefined) return `failed to ${what}: ${messageOf(error)}`
      return error instanceof SyntaxError ? `lock decoding failed: ${error.message}` : messageOf(error)
    },
  }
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
