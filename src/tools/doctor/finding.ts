/** What `consul doctor` reports. `-format=json` prints these fields under these names. */
import { shellWord } from '../../cli/kv/display.ts'

/** An `info` finding is advice, and does not affect the exit code. */
export type Severity = 'critical' | 'warning' | 'info'

export interface Finding {
  Severity: Severity
  /** Identifies the kind of trouble, such as `agent-token`. */
  Check: string
  /** One sentence that names the cause. */
  Summary: string
  /** What was observed, one fact per line. */
  Evidence: string[]
  /** What to do, in words. */
  Remedy?: string
  /** Shell commands that cure the trouble when they are run as printed. */
  Commands?: string[]
  /** A page of the manual, relative to `docs`, such as `guides/ports.md`. */
  Manual: string
}

/** Something that could not be examined. */
export interface Unchecked {
  Subject: string
  Reason: string
  /** The permission that the token lacks, if that is the reason. */
  Permission?: string
}

/** A template tag for a command. It quotes each value, since names and paths may be chosen by others. */
export function shell(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return values.reduce<string>((text, value, at) => text + shellWord(String(value)) + parts[at + 1], parts[0]!)
}

/** Errors that come from an agent or a library may have several lines. */
export function oneLine(text: string): string {
  return text.trim().replace(/\s+(?:\* )?/g, (gap) => (gap.includes('\n') ? ' ' : gap))
}

/** The file that a configuration error names, and the number of errors in it. */
export function parseFailureOf(error: string): { file: string | undefined; count: number } {
  const [, file, count] = /^failed to parse (.+): (\d+) errors? occurred:/.exec(error) ?? []
  return { file, count: Number(count) }
}
