/** A token that changes while the client runs, and asking for it within a time limit. */
import type { Millis } from '../../base/text/units.ts'
import { clearTimeout, setTimeout, type Timer } from '../../base/time/timers.ts'
import { onAbort } from './signals.ts'

/**
 * Returns the current token; undefined or "" for none. It is called before each request, and again after a status of
 * 403, so it should cache what is slow to get.
 * @param hint `unknown` is the token that the agent has just reported as deleted or expired
 */
export type TokenSource = (hint: { unknown?: string }) => string | undefined | Promise<string | undefined>

/** Options whose `token` may also be a function. */
export type WithTokenSource<Options> = Omit<Options, 'token'> & { token?: string | TokenSource }

/** The time limit of a source whose request has none. */
export const SOURCE_TIMEOUT_MS: Millis = 60_000

/** @throws what the source throws, the signal's reason, or a DOMException named TimeoutError */
export async function tokenFrom(
  source: TokenSource,
  unknown: string | undefined,
  timeoutMs: Millis,
  signal: AbortSignal | undefined,
): Promise<string> {
  const token = source(unknown ? { unknown } : {})
  if (typeof token !== 'object') return token ?? ''
  let timer: Timer | undefined
  let unlink = () => {}
  try {
    return await new Promise<string>((resolve, reject) => {
      Promise.resolve(token).then((text) => resolve(text ?? ''), reject)
      unlink = onAbort(signal, () => reject(signal?.reason))
      const message = `the function in the option "token" did not return within ${timeoutMs} ms`
      timer = setTimeout(() => reject(new DOMException(message, 'TimeoutError')), timeoutMs)
    })
  } finally {
    clearTimeout(timer)
    unlink()
  }
}

/** Whether the text of a 403 response says that the token does not exist, and not that it lacks a permission. */
export const isUnknownToken = (text: string): boolean => text.includes('ACL not found')
