/** What follows from the measured times: ratios, their means and growth. The report and the manual both use this. */

/** An operation counts as slower above this ratio. */
export const SLOWER = 1.1
/** A time may grow by this factor beyond its input and its reply, for noise and for caches of the processor. */
export const GROWTH_TOLERANCE = 2

/** Medians in milliseconds. Consul has none for a feature that it lacks. */
export type Times = [consul: number | null, proconsul: number]

export interface Measured {
  name: string
  /** With an error, the row has no figures. */
  error?: string
  warm?: Times
  first?: Times
  /** Of Proconsul's reply. */
  bytes?: number
  samples?: number
  scans?: boolean
}

export interface SizeResult {
  size: number
  rows: Measured[]
}

export interface Ratio {
  name: string
  times: [consul: number, proconsul: number]
  ratio: number
}

export interface Growth {
  name: string
  /** Each is the figure at the larger size, divided by that at the smaller. */
  proconsul: number
  consul: number | undefined
  /** That of its reply, or of the data if it scans them; at least 1. */
  allowed: number
}

export const isCommand = ({ name }: { name: string }) => name.startsWith('consul ')

/** @returns the rows that both products have, the worst first */
export function ratiosOf(rows: Measured[], phase: 'warm' | 'first'): Ratio[] {
  return rows
    .flatMap(({ name, [phase]: [theirs, ours] = [null, 0] }): Ratio[] =>
      theirs === null ? [] : [{ name, times: [theirs, ours], ratio: ours / theirs }],
    )
    .sort((a, b) => b.ratio - a.ratio)
}

/** NaN without any. */
export const geometricMean = (ratios: Ratio[]) =>
  Math.exp(ratios.reduce((sum, { ratio }) => sum + Math.log(ratio), 0) / ratios.length)

/** @returns by how much Proconsul's first use exceeds its later ones, the largest first */
export function excessesOf(rows: Measured[]): { name: string; ms: number }[] {
  return rows
    .flatMap(({ name, warm, first }) => (warm && first ? [{ name, ms: first[1] - warm[1] }] : []))
    .sort((a, b) => b.ms - a.ms)
}

/** @returns the rows of both sizes, the one that most exceeds its allowed growth first */
export function growthOf(small: SizeResult, large: SizeResult): Growth[] {
  const smaller = new Map(small.rows.map((row) => [row.name, row]))
  return large.rows
    .flatMap(({ name, warm, bytes = 0, scans }): Growth[] => {
      const before = smaller.get(name)
      if (warm === undefined || before?.warm === undefined) return []
      const [theirs, ours] = before.warm
      const allowed = Math.max(1, bytes / (before.bytes || 1), scans ? large.size / small.size : 1)
      return [{ name, proconsul: warm[1] / ours, consul: theirs === null ? undefined : warm[0]! / theirs, allowed }]
    })
    .sort((a, b) => b.proconsul / b.allowed - a.proconsul / a.allowed)
}

export const growsTooFast = ({ proconsul, allowed }: Growth) => proconsul > GROWTH_TOLERANCE * allowed
