/** Performs the Raft core's reads of entries that are on disk only (core/raft/eviction.ts). */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Index, Millis } from '../../base/text/units.ts'
import type { Entry } from '../../core/raft/messages.ts'
import type { Host, LogDisk } from '../../host/host.ts'
import { settledWithin } from '../../host/sleep.ts'
import type { EntryMarks } from './entry-marks.ts'

const READ_TIMEOUT_MS: Millis = 10_000

interface LogReaderDeps {
  host: Pick<Host, 'now' | 'wake'>
  disk: Pick<LogDisk, 'read'>
  marks?: Pick<EntryMarks, 'effective'>
  log: Log
}

export class LogReader {
  readonly #deps: LogReaderDeps
  /** Each read that has timed out still occupies a thread of the pool, so no further one starts. */
  #hungReads = 0

  constructor(deps: LogReaderDeps) {
    this.#deps = deps
  }

  /** @returns the first entries of the range; none if the read has failed */
  async read(from: Index, to: Index): Promise<Entry[]> {
    const { host, disk, marks, log } = this.#deps
    const reading = this.#hungReads === 0 ? disk.read?.(from, to) : undefined
    if (reading === undefined) return []
    try {
      if (!(await settledWithin(host, READ_TIMEOUT_MS, reading))) {
        this.#hungReads++
        const onSettled = () => this.#hungReads--
        reading.then(onSettled, onSettled)
        throw new Error('the disk does not respond')
      }
      // The disk still has the commands that all servers have skipped.
      return (await reading).map((entry) => marks?.effective(entry) ?? entry)
    } catch (error) {
      log.warn('failed to read the raft log for a follower, sending a snapshot', { from, error: messageOf(error) })
      return []
    }
  }
}
