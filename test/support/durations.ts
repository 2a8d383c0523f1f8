/** The values with which every duration that a user can set is tested. */

/** Beyond a timer of Node.js, beyond the integers of a double in nanoseconds, and Go's maximum. */
export const LONG = ['720h0m0s', '87600h0m0s', '2562047h47m16.854775807s'] as const
export const NOT_POSITIVE = ['0s', '-1.5s', '-2562047h47m16.854775808s'] as const
export const BELOW_A_MILLISECOND = ['1ns', '500µs'] as const
export const EXTREMES = [...LONG, ...NOT_POSITIVE, ...BELOW_A_MILLISECOND] as const

type Fields = Record<string, unknown>

/** A copy of `base` with a value at a path. The step "0" stands for the first item of a list. */
export function withValueAt<T extends object>(base: T, [step, ...rest]: readonly string[], value: unknown): T {
  const inner =
    rest.length === 0 ? value : withValueAt((base as Fields)[step!] ?? (rest[0] === '0' ? [] : {}), rest, value)
  return Object.assign(structuredClone(base), { [step!]: inner })
}
