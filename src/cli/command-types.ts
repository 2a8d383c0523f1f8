/** Types of CLI commands, their flags and their I/O. */
import type { FlagSpec } from '../base/go/flags.ts'
import type { Redirectable } from './output-queue.ts'

/** A command's access to the process: standard streams and environment. */
export interface Io extends Redirectable {
  /** Writes a line to stdout. On a terminal, control characters other than newline and tab are escaped. */
  out(line: string): void
  /** Writes raw bytes to stdout. */
  outBytes(bytes: Uint8Array): void
  err(line: string): void
  /** Whether stdout is a terminal. */
  isTerminal?: boolean
  /** Whether `out` has found that its reader is gone, as `head` is after its last line. */
  isOutClosed?(): boolean
  /** Shows a line of progress in place of the previous one; "" removes it. Absent unless stderr is a terminal. */
  status?(text: string): void
  /** Reads all of stdin. */
  stdin(): Uint8Array
  env: Readonly<Record<string, string | undefined>>
}

/**
 * A flag and its default as shown in help: in Go's format, with strings quoted. Omitted if the default is the zero
 * value.
 */
export interface Flag extends FlagSpec {
  readonly initial?: string
}

export interface Command {
  /** The text after `Usage: `. */
  usage: string
  /** Description for `--help`: one line per paragraph, separated by empty lines. Indented lines are not wrapped. */
  about: string
  flags: readonly Flag[]
  /** The position, among the arguments after the flags, at which the command line of another program starts. */
  childAt?: number | undefined
  /**
   * @param argv the arguments after the command name
   * @param help prints this command's help to stderr and returns the exit code
   * @returns the exit code
   */
  run(io: Io, argv: string[], help: () => Promise<number>): Promise<number>
}
