/** Collects the results of a run from the events of `node:test`, and formats them. */
import { relative } from 'node:path'
import type { TestEvent } from 'node:test/reporters'
import { ROOT } from './tiers.ts'

export interface Skip {
  /** The file that declares the test, relative to the repository root. */
  file: string
  reason: string
}

export interface Results {
  passed: number
  /** File, title and cause of each failure. */
  failures: string[]
  /** A skipped suite counts once, because its tests are never declared. */
  skips: Skip[]
  /** File, title and cause of each timeout after which a file ran again. The other fields count its second run. */
  repeated: string[]
}

/**
 * The summary is all that some CI systems show, so it has the start and the end of each failure's message. Many end
 * with the output of a process, whose last lines say why it failed.
 */
const CAUSE_CHARS = { head: 150, tail: 550 }

export const noResults = (): Results => ({ passed: 0, failures: [], skips: [], repeated: [] })

export function resultsOf(events: readonly TestEvent[]): Results {
  const results = noResults()
  for (const event of events) record(results, event)
  return results
}

function record(results: Results, event: TestEvent): void {
  if (event.type !== 'test:pass' && event.type !== 'test:fail') return
  const { name, details, skip, todo } = event.data
  const file = relative(ROOT, event.data.file ?? name)
  const skipReason = skip ?? todo
  if (event.type === 'test:fail' && !todo) {
    // A parent that fails only because of its subtests is not a further failure.
    const { failureType, message, cause }: Error & { failureType?: string } = event.data.details.error
    // The message of a failed hook names only the kind of hook.
    const text = failureType === 'hookFailed' && cause instanceof Error ? `${message}: ${cause.message}` : message
    if (failureType !== 'subtestsFailed') results.failures.push(`${file}: ${name} (${shorten(String(text))})`)
  } else if (skipReason !== undefined && skipReason !== false) {
    results.skips.push({ file, reason: skipReason === true ? 'no reason given' : skipReason })
  } else if (details.type !== 'suite') results.passed++
}

function shorten(message: string): string {
  const line = message.replace(/\s+/g, ' ')
  const { head, tail } = CAUSE_CHARS
  return line.length <= head + tail ? line : `${line.slice(0, head)} … ${line.slice(-tail)}`
}

export function merge(all: readonly Results[]): Results {
  return {
    passed: all.reduce((sum, { passed }) => sum + passed, 0),
    failures: all.flatMap(({ failures }) => failures),
    skips: all.flatMap(({ skips }) => skips),
    repeated: all.flatMap(({ repeated }) => repeated),
  }
}

/** The reason of `NO_CONSUL_1_16` in test/support/real-consul.ts. */
const LACKS_CONSUL = /^needs Consul 1\.16\.4\b/

function skipsWithoutConsul(skips: readonly Skip[]): string[] {
  const files = skips.filter(({ reason }) => LACKS_CONSUL.test(reason)).map(({ file }) => file)
  const count = `${files.length} tests or suites in ${new Set(files).size} files`
  return files.length === 0 ? [] : [`skipped for lack of Consul 1.16.4 (REAL_CONSUL_1_16): ${count}`]
}

/** @returns the skips by reason, the repeated files, the failures, the skips without Consul, and last the totals */
export function summary({ passed, failures, skips, repeated }: Results): string {
  const reasons = [...Map.groupBy(skips, ({ reason }) => reason)].filter(([reason]) => !LACKS_CONSUL.test(reason))
  return [
    ...reasons.map(([reason, { length }]) => `skipped ${length}: ${reason}`),
    ...repeated.map((timeout) => `REPEATED ${timeout}`),
    ...failures.map((failure) => `FAILED ${failure}`),
    ...skipsWithoutConsul(skips),
    `${passed} passed, ${failures.length} failed${skips.length > 0 ? `, ${skips.length} skipped` : ''}`,
  ].join('\n')
}
