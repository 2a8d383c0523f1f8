/** The text of a run's outcome. */
import assert from 'node:assert/strict'
import { seconds, type Violation } from './cluster.ts'
import type { Outcome } from './run.ts'

/** Waits below this are normal, and left out. */
const NOTABLE_MS = 300
const ORDER = ['write', 'read', 'dns', 'stale', 'watch']

export function summaryOf({
  faults,
  measured,
  elections,
  connections,
  reconnections,
  violations,
  remarks,
}: Outcome): string {
  const names = new Set([...ORDER, ...[...measured.keys()].filter((name) => measured.get(name)! >= NOTABLE_MS)])
  const waits = [...names].map((name) => `${name} ${measured.has(name) ? seconds(measured.get(name)!) : '-'}`)
  const verdict = violations.length === 0 ? 'ok' : `FAILED ${kindsOf(violations).join(' ')}`
  return `${faults.join('; ')} | ${[...waits, ...remarks].join(' ')} | elections ${elections} connections ${connections} reconnections ${reconnections} | ${verdict}`
}

export const kindsOf = (violations: Violation[]) => [...new Set(violations.map(({ kind }) => kind))]
export const detailOf = ({ kind, at, detail }: Violation) => `${kind} at ${at}: ${detail}`

export function assertHolds(outcome: Outcome): void {
  const details = outcome.violations.map(detailOf)
  assert.equal(details.length, 0, [summaryOf(outcome), ...details].join('\n'))
}
