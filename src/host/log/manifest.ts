/**
 * Tracks which entries the WAL has and which segments hold them. The only Raft rule that it knows is that indexes are
 * contiguous.
 */
import { type Entry, type HardState, type LogEnd, NO_HARD_STATE } from '../../core/raft/messages.ts'
import type { Body, Change, Manifest, Run } from './body.ts'

export interface WalState extends Manifest {
  hardState: HardState
}

export const EMPTY_WAL_STATE: WalState = { first: 1, last: 0, runs: [], terms: [], hardState: NO_HARD_STATE }

/**
 * @param segment the segment to which the change is written
 * @returns the new state, or an error message if the change is invalid
 */
export function applyBody(before: WalState, body: Body, segment: number): WalState | string {
  const { manifest, truncateFrom, entries, hardState, compactTo } = body
  const after: WalState = manifest === null ? { ...before } : { ...manifest, hardState: before.hardState }
  if (truncateFrom !== null && truncateFrom <= after.last) {
    after.last = truncateFrom - 1
    after.runs = clipped(after.runs, 1, after.last)
    after.terms = after.terms.filter(({ index }) => index <= after.last)
  }
  const [first] = entries
  if (first !== undefined) {
    const problem = findGap(entries, after)
    if (problem !== undefined) return problem
    if (after.last < after.first) after.first = first.index
    after.last = first.index + entries.length - 1
    after.runs = extended(after.runs, { segment, from: first.index, to: after.last, batch: 0 })
    after.terms = withTerms(after.terms, entries)
  }
  if (hardState !== null) after.hardState = hardState
  if (compactTo !== null && compactTo >= after.first) {
    if (compactTo > after.last) after.terms = []
    after.first = compactTo + 1
    after.last = Math.max(after.last, compactTo)
    after.runs = clipped(after.runs, after.first, after.last)
    // Keep the term of the last compacted entry, since the log may end there.
    const baseTermAt = after.terms.findLastIndex(({ index }) => index <= after.first)
    after.terms = after.terms.slice(Math.max(0, baseTermAt))
  }
  return after
}

/** Whether the change validly appends entries, without truncating any. */
export function continuesLog(state: Manifest, { truncateFrom, entries }: Change): boolean {
  return truncateFrom === null && entries.length > 0 && findGap(entries, state) === undefined
}

/** The log's last index and term. The term is 0 if unknown. */
export function endOf({ last, terms }: Manifest): LogEnd {
  return { index: last, term: terms.at(-1)?.term ?? 0 }
}

export function clipped(runs: Run[], first: number, last: number): Run[] {
  return runs
    .map((run) => ({ ...run, from: Math.max(run.from, first), to: Math.min(run.to, last) }))
    .filter(({ from, to }) => from <= to)
}

/** Returns an error message if the entries do not continue the log. An empty log may resume at any later index. */
function findGap(entries: Entry[], { first, last }: Manifest): string | undefined {
  const from = entries[0]!.index
  if (from !== last + 1 && !(last < first && from > last)) {
    return `entry ${from} does not follow ${last}, the last one written`
  }
  const misplaced = entries.find((entry, i) => entry.index !== from + i)
  return misplaced && `entry ${misplaced.index} is out of order`
}

function extended(runs: Run[], run: Run): Run[] {
  const last = runs.at(-1)
  if (last === undefined || last.segment !== run.segment || last.to + 1 !== run.from) return [...runs, run]
  return runs.with(-1, { ...last, to: run.to })
}

function withTerms(terms: LogEnd[], entries: Entry[]): LogEnd[] {
  let term = terms.at(-1)?.term
  let all = terms
  for (const entry of entries) {
    if (entry.term === term) continue
    term = entry.term
    all = [...all, { index: entry.index, term }]
  }
  return all
}
