/** Keeps a long-lived response authorized: it ends when its token is deleted, expires or loses the permission. */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { Exchange } from './exchange.ts'
import { token } from './options.ts'

/** Throws unless the token is permitted to receive the response. */
export type AccessCheck = (authorizer: Authorizer) => void

/** For responses that need a valid token, but no particular permission. */
export const ANY_TOKEN: AccessCheck = () => {}

/**
 * Runs `check` now and after each change of the token, until `done` aborts.
 * @param revoked called at most once, with the error of the token's resolution or of `check`
 * @returns a function to await before sending anything, since resolving a changed token may take long
 */
export function onRevoked(
  exchange: Exchange,
  check: AccessCheck,
  done: AbortSignal,
  revoked: (error: unknown) => void,
): () => Promise<boolean> {
  let unsubscribe: (() => void) | undefined
  async function recheck(): Promise<boolean> {
    try {
      const resolved = await exchange.backend.resolveToken?.(token(exchange))
      if (resolved === undefined) return true
      check(resolved.authorizer)
      if (done.aborted) return true
      unsubscribe = resolved.onRevoke(() => {
        isAuthorized = recheck()
      })
      return true
    } catch (error) {
      if (!done.aborted) revoked(error)
      return false
    }
  }
  done.addEventListener('abort', () => unsubscribe?.(), { once: true })
  let isAuthorized = recheck()
  return () => isAuthorized
}

/**
 * Runs `wait` and returns its result, but rejects with the authorization error if access is revoked first.
 * @param wait receives a signal that aborts on revocation, and when the client disconnects
 */
export function whileAuthorized<T>(
  exchange: Exchange,
  check: AccessCheck,
  wait: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const cancelled = new AbortController()
  const done = new AbortController()
  exchange.request.onAbort(() => {
    exchange.disconnected = true
    cancelled.abort()
  })
  return new Promise<T>((resolve, reject) => {
    const isAuthorized = onRevoked(exchange, check, done.signal, (error) => {
      reject(error)
      cancelled.abort()
    })
    wait(cancelled.signal).then(async (result) => (await isAuthorized()) && resolve(result), reject)
  }).finally(() => done.abort())
}
