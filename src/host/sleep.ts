/** A delay on the host's clock. */
import type { Millis } from '../base/units.ts'
import type { CancelSignal } from '../model/rpc.ts'
import type { Host } from './host.ts'

/** Resolves early, and frees its timer, if the signal is aborted. */
export function sleep(host: Pick<Host, 'now' | 'wake'>, ms: Millis, signal?: CancelSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve()
  return new Promise((resolve) => {
    const done = () => {
      cancel()
      signal?.removeEventListener('abort', done)
      resolve()
    }
    const cancel = host.wake(host.now() + ms, done)
    signal?.addEventListener('abort', done)
  })
}
