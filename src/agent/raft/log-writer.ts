/**
 * Performs the Raft core's writes to the log on disk, and keeps track of their errors.
 *
 * The core releases votes and acknowledgements, and counts its own copy of an entry, when it is told `persisted`
 * (core/raft/writes.ts). So that input is sent only after `LogDisk.write` has resolved, which means that the change is
 * durable. Sent any sooner, it would let a power failure undo a vote or a committed write. A failed write is only
 * reported: the core rejects the responses that waited for it, and retries.
 */
import { LIMIT_LOG_INTERVAL_MS } from '../../base/limits/limits.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant } from '../../base/text/units.ts'
import type { RaftEffect, RaftInput } from '../../core/raft/messages.ts'
import { DiskError } from '../../host/disk/error.ts'
import type { Driven } from '../../host/drive.ts'
import type { Host, LogDisk } from '../../host/host.ts'

const FREE_SPACE =
  'Free disk space, but delete nothing in the data directory. The server then recovers without a restart'
const CHECK_DISK = 'Check the disk and the limits of the process. The server keeps retrying'

interface LogWriterDeps {
  host: Pick<Host, 'now'>
  disk: LogDisk
  driven: Driven<RaftInput>
  log: Log
  onStored(write: RaftEffect & { kind: 'persist' }, durationMs: number): void
}

export class LogWriter {
  /** Message of the most recent disk error. */
  lastMessage = ''
  readonly #deps: LogWriterDeps
  /** The error of the last write, if it failed. */
  #error: unknown
  readonly #logged = new Map<string, { count: number; quietUntil: Instant }>()

  constructor(deps: LogWriterDeps) {
    this.#deps = deps
  }

  write(effect: RaftEffect & { kind: 'persist' }): void {
    const { host, disk, driven, onStored } = this.#deps
    const startedAt = host.now()
    disk.write(effect).then(
      () => {
        this.#error = undefined
        onStored(effect, host.now() - startedAt)
        driven.sendNow({ kind: 'persisted', write: effect.write })
      },
      (error: unknown) => {
        this.#error = error
        this.lastMessage = messageOf(error)
        this.#logError('failed to write the raft log')
        driven.send({ kind: 'persist-failed', write: effect.write, why: this.lastMessage })
      },
    )
  }

  /** Logs a message of the Raft core. The core reports each failed write too, so those messages are rate-limited. */
  log({ level, message, fields }: RaftEffect & { kind: 'log' }): void {
    if (this.#error !== undefined && fields?.error === this.lastMessage) this.#logError(message)
    else this.#deps.log[level](message, fields)
  }

  errorMessage(): string | undefined {
    return this.#error === undefined ? undefined : messageOf(this.#error)
  }

  isDiskFull(): boolean {
    return this.#error instanceof DiskError && this.#error.kind === 'full'
  }

  /**
   * Logs each message at most once per interval, with the `count` since its previous line. A leader resends entries
   * several times a second, and each attempt fails again.
   */
  #logError(message: string): void {
    const { host, log } = this.#deps
    const state = this.#logged.get(message) ?? { count: 0, quietUntil: Number.NEGATIVE_INFINITY }
    this.#logged.set(message, state)
    state.count += 1
    if (host.now() < state.quietUntil) return
    const remedy = this.isDiskFull() ? FREE_SPACE : CHECK_DISK
    log.error(message, { error: `${this.errorMessage()}. ${remedy}`, count: state.count })
    state.count = 0
    state.quietUntil = host.now() + LIMIT_LOG_INTERVAL_MS
  }
}
