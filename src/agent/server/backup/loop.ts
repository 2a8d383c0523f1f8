/** Takes backups on their schedule (core/backup/schedule.ts), for as long as this process is the one that is to. */
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { adopted, begun, dueAt, finished } from '../../../core/backup/schedule.ts'
import type { Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import type { BackupRecord } from '../../../model/cluster/backup.ts'
import type { TakeBackup } from './take.ts'

/** Backups continue if the record cannot be written: a cluster that refuses writes needs them most. */
const SAVE_WAIT_MS: Millis = 10_000
/** Timers do not run while a machine is suspended, so the wall clock is consulted this often. */
const RECHECK_MS: Millis = 60_000

export interface LoopDeps {
  host: Pick<Host, 'now' | 'date' | 'wake'>
  log: Log
  signal: AbortSignal
  writer: string
  intervalMs: Millis
  /** The record that the previous writer left. */
  record: BackupRecord | undefined
  /** Replicates the record. */
  save(record: BackupRecord): Promise<void>
  take: TakeBackup
  /** Takes the first backup without waiting until it is due. */
  immediate?: boolean
  /** Returns after this many consecutive failures; by default, only when the signal aborts. */
  failuresMax?: number
}

export async function runSchedule(deps: LoopDeps): Promise<void> {
  const { host, log, signal, take, failuresMax = Number.POSITIVE_INFINITY } = deps
  let record = adopted(deps.record, deps.writer, deps.intervalMs, host.date())

  async function update(next: BackupRecord): Promise<void> {
    record = next
    const saved = new AbortController()
    void deps
      .save(next)
      .catch((error: unknown) => {
        if (!signal.aborted) log.warn('failed to record the state of the backups', { error: messageOf(error) })
      })
      .then(() => saved.abort())
    await sleep(host, SAVE_WAIT_MS, AbortSignal.any([signal, saved.signal]))
  }

  /** Ends by either clock, so that setting the wall clock back cannot delay a backup. */
  async function untilDue(): Promise<void> {
    const wallWaitMs = () => {
      const now = host.date()
      return dueAt(record, now) - now
    }
    const latestAt = host.now() + wallWaitMs()
    while (!signal.aborted) {
      const waitMs = Math.min(wallWaitMs(), latestAt - host.now(), RECHECK_MS)
      if (waitMs <= 0) return
      await sleep(host, waitMs, signal)
    }
  }

  if (!deepEqual(record, deps.record)) await update(record)
  const now = host.date()
  const firstAt = dueAt(record, now)
  if (!deps.immediate && firstAt > now) log.info('Continuing the schedule', { next: new Date(firstAt).toISOString() })
  for (let failures = 0, isDue = deps.immediate; failures < failuresMax; isDue = false) {
    if (!isDue) await untilDue()
    if (!signal.aborted) await update(begun(record, host.date()))
    if (signal.aborted) return
    // A cluster's first backup deletes nothing: it may be the empty replacement of the one that wrote the others.
    const outcome = await take({ previousId: record.LastSuccess?.ID, prune: record.LastSuccess !== null })
    if (signal.aborted && outcome.saved === undefined) return
    // The errors of a cancelled backup say nothing about its destinations.
    await update(finished(record, signal.aborted ? { ...outcome, errors: [] } : outcome, host.date()))
    failures = outcome.errors.length === 0 ? 0 : failures + 1
  }
}
