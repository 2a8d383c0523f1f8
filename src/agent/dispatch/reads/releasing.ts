/** Ties a resource to a stream that its consumer may never start. */
import type { Millis } from '../../../base/text/units.ts'
import type { Host } from '../../../host/host.ts'

/**
 * How long a stream may stay unread. A generator that is never started does not run its `finally`, for example when the
 * client disconnects before the response.
 */
const UNREAD_MS: Millis = 60_000

/** Calls `release` once: when the stream ends, fails or is abandoned, or if it is not started in time. */
export function releasing<T>(
  host: Pick<Host, 'now' | 'wake'>,
  chunks: AsyncIterable<T>,
  release: () => void,
): AsyncGenerator<T> {
  let expired = false
  const cancel = host.wake(host.now() + UNREAD_MS, () => {
    expired = true
    release()
  })
  return (async function* () {
    if (expired) throw new Error('the stream was not read in time')
    cancel()
    try {
      yield* chunks
    } finally {
      release()
    }
  })()
}
