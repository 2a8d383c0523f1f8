/** The measurements behind the manual's figures. `npm run docs` puts them in the pages. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const FILE = join(import.meta.dirname, 'recording.json')

export interface Setup {
  version: string
  /** The hash of the sources. */
  build: string
  node: string
  machine: string
}

/**
 * One run, by figure. Null is for a product that has none. A run of alternating pairs has the median of their ratios.
 */
export type Pairs = Record<string, [consul: number | null, proconsul: number | null, ratio?: number | null]>

export interface Recording {
  setup: Setup
  /** By benchmark: its runs, or the text that it printed. */
  results: Record<string, Pairs[] | string>
}

export const readRecording = (): Recording | undefined =>
  existsSync(FILE) ? JSON.parse(readFileSync(FILE, 'utf8')) : undefined

/** Writes each pair on one line. */
export function writeRecording(recording: Recording): void {
  const oneLine = (_: string, numbers: string) => `[${numbers.trim().replace(/\s+/g, ' ')}]`
  const text = JSON.stringify(recording, undefined, 2).replace(/\[(\n[\w\s.,+-]+)\]/g, oneLine)
  writeFileSync(FILE, `${text}\n`)
}
