/**
 * The record from which `.ci/run --full` resumes: a line of JSON for each run of a test file or a step. .ci/resume.sh
 * keeps one record for each commit, and writes the lines of the steps.
 */
import { appendFileSync, readFileSync } from 'node:fs'
import { attempt } from '../../src/base/attempt.ts'
import { isAllowed, readAllowedSkips } from './allowed-skips.ts'
import type { Results } from './results.ts'

interface Entry {
  /** A test file or a step. */
  name: string
  /** Empty for a pass. */
  failures: string[]
  /** Of a test file. */
  results?: Results
}

export interface Resumed {
  /** The files without a pass. */
  files: string[]
  /** The results of the others. */
  earlier: Results[]
  record?: (file: string, results: Results) => void
}

/** A line that a crash has cut short is ignored. */
function readEntries(path: string | undefined): Entry[] {
  const lines = path ? readFileSync(path, 'utf8').split('\n') : []
  return lines.flatMap((line) => attempt((): Entry => JSON.parse(line)) ?? [])
}

const passesOf = (entries: readonly Entry[]) =>
  new Map(entries.filter(({ failures }) => failures.length === 0).map((entry) => [entry.name, entry]))

/** @param path of the record; without one, all files run */
export function resume(path: string | undefined, wanted: string[]): Resumed {
  if (!path) return { files: wanted, earlier: [] }
  const passes = passesOf(readEntries(path))
  const allowed = readAllowedSkips()
  return {
    files: wanted.filter((file) => !passes.has(file)),
    earlier: wanted.flatMap((file) => passes.get(file)?.results ?? []),
    record(name, results) {
      // The verdict fails on such a skip, so the file must run again, as when a missing program has been installed.
      const unlisted = results.skips.filter((skip) => !isAllowed(skip, allowed))
      const failures = [...results.failures, ...unlisted.map(({ reason }) => `${name}: skipped for "${reason}"`)]
      if (failures.length + results.passed + results.skips.length === 0) failures.push(`${name}: ran no test`)
      appendFileSync(path, `${JSON.stringify({ name, failures, results } satisfies Entry)}\n`)
    },
  }
}

/** @returns a line for each failure of a file or step that has passed since */
export function earlierFailures(path: string | undefined): string[] {
  const entries = readEntries(path)
  const passes = passesOf(entries)
  return entries
    .flatMap(({ name, failures }) => (passes.has(name) ? failures : []))
    .map((each) => `FAILED EARLIER ${each}`)
}
