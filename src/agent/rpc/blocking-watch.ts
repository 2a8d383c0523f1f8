/** Runs a blocking query in a loop until stopped, with exponential backoff after failures. */
import { type Millis, NANOS_PER_MS, type Nanos } from '../../base/units.ts'
import type { Cancel, Host } from '../../host/host.ts'

const BACKOFF_MS = 1_000
const BACKOFF_MS_MAX = 60_000
const WAIT_MS = 600_000

export interface BlockingWatch {
  /** Cuts the current backoff short. */
  retryNow(): void
  stop(): void
}

export interface BlockingWatchDeps<R> {
  host: Pick<Host, 'now' | 'wake'>
  read(blocking: { MinQueryIndex: number; MaxQueryTime: Nanos; AllowStale: true }, signal: AbortSignal): Promise<R>
  /** The next query starts when this resolves. A rejection counts as a failure. */
  onReply(reply: R): void | Promise<void>
  onError(error: unknown): void
}

export function watchBlocking<R extends { Index: number }>({
  host,
  read,
  onReply,
  onError,
}: BlockingWatchDeps<R>): BlockingWatch {
  const controller = new AbortController()
  const { signal } = controller
  let endBackoff: (() => void) | undefined

  function backOff(ms: Millis): Promise<void> {
    return new Promise((done) => {
      let cancel: Cancel = () => {}
      endBackoff = () => {
        cancel()
        endBackoff = undefined
        done()
      }
      cancel = host.wake(host.now() + ms, endBackoff)
    })
  }

  async function run(): Promise<void> {
    let index = 0
    for (let failures = 0; !signal.aborted; ) {
      try {
        const blocking = { MinQueryIndex: index, MaxQueryTime: WAIT_MS * NANOS_PER_MS, AllowStale: true } as const
        const reply = await read(blocking, signal)
        if (signal.aborted) return
        await onReply(reply)
        failures = 0
        // A lower index means that the state was restored: start over from 0.
        index = reply.Index < index ? 0 : Math.max(1, reply.Index)
      } catch (error) {
        if (signal.aborted) return
        failures += 1
        index = 0
        onError(error)
        await backOff(Math.min(BACKOFF_MS * 2 ** (failures - 1), BACKOFF_MS_MAX))
      }
    }
  }

  void run()
  return {
    retryNow: () => endBackoff?.(),
    stop() {
      controller.abort()
      endBackoff?.()
    },
  }
}
