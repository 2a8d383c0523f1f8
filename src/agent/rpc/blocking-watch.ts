/**
 * Runs a blocking query in a loop until stopped, with exponential backoff after failures. Its results never go back to an
 * older state, unless the leader's does (rollback.ts).
 */
import { type Index, type Millis, NANOS_PER_MS } from '../../base/units.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { QueryOptions } from '../../model/query.ts'
import { CONSISTENT, mayBeOlder } from './rollback.ts'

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
  /**
   * Makes every read consistent. Replication needs this: its copy outlives the watch, so no index tells whether a first
   * result is older.
   */
  consistent?: boolean
  read(blocking: QueryOptions, signal: AbortSignal): Promise<R>
  /** The next query starts when this resolves. A rejection counts as a failure. */
  onReply(reply: R): void | Promise<void>
  onError(error: unknown): void
}

export function watchBlocking<R extends { Index: number }>({
  host,
  consistent = false,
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

  /** @param held the index of the last result */
  async function next(MinQueryIndex: Index, held: Index): Promise<R> {
    const blocking = { MinQueryIndex, MaxQueryTime: WAIT_MS * NANOS_PER_MS }
    if (consistent) return read({ ...blocking, ...CONSISTENT }, signal)
    const reply = await read({ ...blocking, AllowStale: true }, signal)
    return mayBeOlder(reply, held) && !signal.aborted ? read(CONSISTENT, signal) : reply
  }

  async function run(): Promise<void> {
    let index = 0
    let held = 0
    for (let failures = 0; !signal.aborted; ) {
      try {
        const reply = await next(index, held)
        if (signal.aborted) return
        held = Math.max(1, reply.Index)
        await onReply(reply)
        failures = 0
        // Start over after a restore. It lowers the index, but Consul first ends the query with the result from before.
        index = held < index || (consistent && held === index) ? 0 : held
      } catch (error) {
        if (signal.aborted) return
        // The server has already waited for a leader, and changes must not wait long once there is one.
        failures = consistent && lacksLeader(error) ? 1 : failures + 1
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

function lacksLeader(error: unknown): boolean {
  if (error instanceof ConsulError) return error.code === 'no-leader'
  return error instanceof Error && lacksLeader(error.cause)
}
