/** Turns the observations of a probe into outages, and those into a figure. All times are in milliseconds. */

export interface Outage {
  from: number
  to: number
}

export interface Figure {
  /** The longest outage. */
  seconds: number
  /** The time covered by outages that are not negligible. */
  totalSeconds: number
  /** Such an outage lasted until the fault was ended. */
  unresolved: boolean
}

/** A version of the service, and when it was acknowledged or seen. */
export interface Sighting {
  at: number
  version: number
}

export interface Change extends Sighting {
  sentAt: number
}

/** A shorter outage does not count as a failure to recover. */
const NEGLIGIBLE_MS = 500
/** How long before the end an outage may stop, and still count as lasting: a slow disk causes one after the other. */
const RECENT_MS = 1500

/** The pauses between successes, less the probe's own period. */
export function gaps(successes: number[], periodMs: number, start: number, end: number): Outage[] {
  const times = [start, ...successes.filter((at) => at > start), end]
  return times.slice(1).map((to, n) => ({ from: Math.min(times[n]! + periodMs, to), to }))
}

/**
 * For each answer that lacks an acknowledged change, the time since the first such change. Concurrent changes commit
 * in any order, so only one that was sent after the answer's version had committed is known to be newer.
 */
export function staleness(answers: Sighting[], changes: Change[], start: number): Outage[] {
  return answers.flatMap(({ at, version }) => {
    const firstIn = (sightings: Sighting[]) => sightings.find((other) => other.version === version)?.at ?? Infinity
    const committedBy = Math.min(firstIn(changes), firstIn(answers))
    const missed = changes.find(({ sentAt }) => sentAt > committedBy)
    return missed !== undefined && missed.at < at && at > start ? { from: Math.max(missed.at, start), to: at } : []
  })
}

/** @returns when the last outage that is not negligible ended, or -Infinity */
export function recoveredAt(outages: Outage[]): number {
  return Math.max(...outages.filter(matters).map(({ to }) => to))
}

/** @param outages in the order of their ends; they may overlap */
export function figureOf(outages: Outage[], end: number): Figure {
  let [totalMs, coveredTo] = [0, -Infinity]
  for (const { from, to } of outages.filter(matters)) {
    totalMs += to - Math.max(from, coveredTo)
    coveredTo = to
  }
  const longestMs = Math.max(0, ...outages.map(({ from, to }) => to - from))
  return { seconds: longestMs / 1000, totalSeconds: totalMs / 1000, unresolved: coveredTo > end - RECENT_MS }
}

function matters({ from, to }: Outage): boolean {
  return to - from > NEGLIGIBLE_MS
}
