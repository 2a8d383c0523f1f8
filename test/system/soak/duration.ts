/** The flag `--duration` of the soaks. */

const UNIT_MS: Record<string, number> = { s: 1000, m: 60_000, h: 3_600_000 }

/** @returns milliseconds */
export function parseDuration(text: string): number {
  const [, count, unit] = /^(\d+)([smh])$/.exec(text) ?? []
  if (unit === undefined) throw new Error(`invalid --duration ${text}: use a number and s, m or h, such as 90s or 1h`)
  return Number(count) * UNIT_MS[unit]!
}
