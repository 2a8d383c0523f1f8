/**
 * The outputs of the agent's log: the standard streams, the log file and syslog. Each has a queue. What is left in it goes
 * to the next program at a restart, and is reported as lost at an exit.
 *
 * An exit waits up to 5 s for each slow reader, and 1 s for one that hangs or for a disk; a named pipe counts as a
 * disk. Standard output then ends with a whole line and the number of dropped ones. If its buffer cannot grow, as on a
 * terminal or with journald, that number goes to standard error, and a line of over 4 KiB may be cut. In a named pipe,
 * any line may be cut.
 */

import { stat } from 'node:fs/promises'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import type { Level, Log } from '../../base/logging/log.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import type { Backlog, QueuedOutput } from '../../host/disk/line-queue.ts'
import type { EventFile, EventFileOptions } from '../../host/host.ts'
import type { Io } from '../command.ts'
import { isOpenAs, type Outputs, stopBlocking } from '../output-queue.ts'
import type { StreamQueue } from '../stream-queue.ts'
import { type LogFile, openLogFile } from './log-file.ts'
import { makeOutputFolders } from './output-paths.ts'
import type { Syslog } from './syslog.ts'

type OutputName = 'stdout' | 'stderr' | 'log_file' | 'syslog'
export type Backlogs = Partial<Record<OutputName, Backlog>>

export interface LogOutputsDeps {
  io: Io
  log: Log
  clock(): number
  /** Called for each line that a full queue drops. */
  dropped(): void
  /** What the previous program has left. */
  backlogs: Backlogs | undefined
}

export class LogOutputs {
  readonly #deps: LogOutputsDeps
  readonly #standard: Outputs
  readonly #streams = new Map<OutputName, StreamQueue>()
  readonly #others = new Map<OutputName, QueuedOutput>()
  #file: LogFile | undefined
  /** Stands in for a `log_file` that is a standard stream. */
  #fileStream: StreamQueue | undefined
  #syslog: Syslog | undefined

  constructor(deps: LogOutputsDeps) {
    this.#deps = deps
    this.#standard = stopBlocking(deps.io, deps.log, deps.dropped)
    const { 1: stdout, 2: stderr } = this.#standard
    // Standard error is finished first, since its losses are reported on standard output.
    for (const [name, output] of [
      ['stderr', stderr === stdout ? undefined : stderr] as const,
      ['stdout', stdout] as const,
    ]) {
      if (output !== undefined && 'finish' in output) this.#streams.set(name, output)
      else if (output !== undefined) this.#others.set(name, output)
    }
  }

  /** Creates the folders of the agent's output files, and opens the log file and syslog. */
  async open(config: RuntimeConfig): Promise<void> {
    const { io, log, clock, dropped } = this.#deps
    this.#restore('stdout')
    this.#restore('stderr')
    await makeOutputFolders(config)
    if (config.logFile.path !== '') {
      this.#fileStream = await this.#streamAt(config.logFile.path)
      if (this.#fileStream === undefined) this.#file = await openLogFile({ ...config.logFile, clock, log, dropped })
    }
    if (config.syslogFacility !== undefined) {
      const { openSyslog } = await import('./syslog.ts')
      this.#syslog = openSyslog({
        facility: config.syslogFacility,
        onError: (reason) => io.err(`==> failed to write to syslog: ${reason}`),
        dropped,
        resumed: (lines) => log.warn('dropped log lines while syslog was too slow or unavailable', { lines }),
        clock,
        after(ms, run) {
          const timer = setTimeout(run, ms).unref()
          return () => clearTimeout(timer)
        },
      })
    }
    if (this.#file !== undefined) this.#others.set('log_file', this.#file)
    if (this.#syslog !== undefined) this.#others.set('syslog', this.#syslog)
    this.#restore('log_file')
    this.#restore('syslog')
  }

  /** Writes to the log file and syslog. */
  write(line: string, level: Level): void {
    this.#file?.write(line)
    this.#fileStream?.write(Buffer.from(`${line}\n`))
    this.#syslog?.write(line, level)
  }

  reopen(): void {
    this.#file?.reopen()
  }

  /** For an audit log on a standard stream. With a queue of its own, its lines and the log's could cut each other. */
  async eventFile({ path, failed, recovered }: EventFileOptions): Promise<EventFile | undefined> {
    const stream = await this.#streamAt(path)
    if (stream === undefined) return undefined
    let lost = 0
    const nothing = async () => {}
    function write(line: string): void {
      if (!stream?.write(Buffer.from(`${line}\n`))) {
        if (lost++ === 0) failed('the reader is too slow, or has gone')
      } else if (lost > 0) {
        recovered(lost)
        lost = 0
      }
    }
    return { write, flush: nothing, reopen: nothing, close: nothing }
  }

  /** Waits for the disks, whose writes in progress cannot be handed over. No reader holds up a restart. */
  async prepareRestart(): Promise<void> {
    await Promise.all([...this.#others].map(([name, output]) => name !== 'syslog' && output.flush()))
  }

  /** Empties the queues for the next program. */
  take(): Backlogs {
    return Object.fromEntries([...this.#streams, ...this.#others].map(([name, output]) => [name, output.take()]))
  }

  /** For the exit. Each output reports the losses of the others too. */
  async finish(): Promise<void> {
    const flush = () => Promise.all([...this.#others.values()].map((output) => output.flush()))
    await flush()
    let lost = 0
    // All are emptied first, so that the reports do not count as lost.
    for (const [name, backlog] of [...this.#others].map(([name, output]) => [name, output.take()] as const))
      lost += this.#reportLost(name, backlog)
    for (const stream of this.#streams.values()) lost += stream.finish()
    if (lost > 0) await flush()
  }

  #restore(name: OutputName): void {
    const backlog = this.#deps.backlogs?.[name]
    const output = this.#streams.get(name) ?? this.#others.get(name)
    if (backlog === undefined) return
    // The new configuration may lack the output.
    if (output === undefined) this.#reportLost(name, backlog)
    else output.restore(backlog)
  }

  #reportLost(output: OutputName, backlog: Backlog): number {
    const lines = backlog.lost + backlog.lines.length
    if (lines > 0) this.#deps.log.warn('dropped log lines that were still queued', { output, lines })
    return lines
  }

  /** @returns the queue of the standard stream that a path such as /dev/stdout leads to */
  async #streamAt(path: string): Promise<StreamQueue | undefined> {
    const file = await stat(path, { bigint: true }).catch(() => undefined)
    if (isOpenAs(1, file)) return this.#streams.get('stdout')
    return isOpenAs(2, file) ? this.#streams.get('stderr') : undefined
  }
}
