/** Limits on the structure of requests. Each entrance enforces them while it decodes; the apply path never does. */

/** Maximum nesting of lists and maps in a JSON body, and in a free-form value of an RPC, a peer or a file. */
export const NESTING_MAX = 64

/** The nesting that every codec handles. Earlier versions stored free-form values up to this depth. */
export const STORED_NESTING_MAX = 1100

/** Limits of one JSON body. Objects have their own, since each may become a struct with dozens of fields. */
export interface BodyLimits {
  readonly nesting: number
  readonly objects: number
  readonly values: number
}

export const REQUEST_LIMITS: BodyLimits = { nesting: NESTING_MAX, objects: 8192, values: 200_000 }

/** For bodies that are decoded as free-form values first: config entries and auth methods. */
export const DOCUMENT_LIMITS: BodyLimits = { nesting: NESTING_MAX, objects: 250_000, values: 500_000 }

/** Maximum length of a list in a config entry, which may name every service. */
export const ENTRY_LIST_MAX = 65_536

/** Whether the value has more than `levels` levels of lists and maps. It recurses no deeper than that. */
export function nestsDeeperThan(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some((item) => nestsDeeperThan(item, levels - 1))
}
