/** Logs failed writes to the Raft log. A leader resends entries several times a second, and each attempt fails again. */
import { LIMIT_LOG_INTERVAL_MS } from '../../base/limits.ts'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant } from '../../base/units.ts'
import { DiskError } from '../../host/disk/error.ts'

const FREE_SPACE =
  'Free disk space, but delete nothing in the data directory. The server then recovers without a restart'
const CHECK_DISK = 'Check the disk and the limits of the process. The server keeps retrying'

/** @returns a function that logs each message at most once per interval, with the `count` since its previous line */
export function writeErrorLogger(log: Log, now: () => Instant): (message: string, error: unknown) => void {
  const states = new Map<string, { count: number; quietUntil: Instant }>()
  return (message, error) => {
    const state = states.get(message) ?? { count: 0, quietUntil: Number.NEGATIVE_INFINITY }
    states.set(message, state)
    state.count += 1
    if (now() < state.quietUntil) return
    const remedy = error instanceof DiskError && error.kind === 'full' ? FREE_SPACE : CHECK_DISK
    log.error(message, { error: `${messageOf(error)}. ${remedy}`, count: state.count })
    state.count = 0
    state.quietUntil = now() + LIMIT_LOG_INTERVAL_MS
  }
}
