/** Checks the structure of requests against their limits (base/limits/table.ts). The apply path never does. */
import {
  BODY_OBJECTS_MAX,
  BODY_VALUES_MAX,
  CHECKS_MAX,
  COPIED_TAG_BYTES_MAX,
  DOCUMENT_EXTRA_KEYS_MAX,
  DOCUMENT_OBJECTS_MAX,
  ENTRY_VALUES_MAX,
  EXTRA_KEYS_MAX,
  FREE_FORM_VALUES_MAX,
  NAME_LENGTH_MAX,
  NESTING_MAX,
  PROVIDER_VALUES_MAX,
  ROW_VALUES_MAX,
  TEXT_BYTES_MAX,
} from '../base/limits/table.ts'

/** The nesting that every codec handles. Earlier versions stored free-form values up to this depth. */
export const STORED_NESTING_MAX = 1100

export function nameLengthError(what: string, name: string): string | undefined {
  return name.length > NAME_LENGTH_MAX ? `${what} is longer than ${NAME_LENGTH_MAX} characters` : undefined
}

/** Smaller maps do not count, since the central defaults add one to each upstream. */
const FREE_FORM_VALUES_FREE = 32

export function freeFormValues(maps: readonly unknown[]): number {
  let sum = 0
  for (const map of maps) {
    const count = countValues(map)
    if (count > FREE_FORM_VALUES_FREE) sum += count
  }
  return sum
}

/** @param raisedMax is asked only above the usual limit */
export function freeFormError(maps: readonly unknown[], raisedMax = () => 0): string | undefined {
  const count = freeFormValues(maps)
  if (count <= FREE_FORM_VALUES_MAX || count <= raisedMax()) return undefined
  return `Free-form fields, such as Config and Arguments, have more than ${FREE_FORM_VALUES_MAX} values in all`
}

/**
 * @param stored returns the row that this one replaces. Agents repeat it in every sync, so its size stays allowed.
 * @param count may leave out values that have a limit of their own
 */
export function rowSizeError<Row extends object>(
  what: 'Service' | 'Check',
  row: Row,
  stored: () => Row | undefined,
  count: (row: Row) => number = countValues,
): string | undefined {
  const values = count(row)
  if (values <= ROW_VALUES_MAX) return undefined
  const before = stored()
  if (before !== undefined && values <= count(before)) return undefined
  return `${what} too large: it has more than ${ROW_VALUES_MAX} values, counting omitted fields`
}

/** The limits that the leader's configuration sets. */
export interface RepetitionLimits {
  /** A node's own checks times its instances of one service. */
  repeatedChecks: number
  /** What one discovery chain repeats of its entries. */
  chainMb: number
}

export const REPETITION_LIMITS: RepetitionLimits = { repeatedChecks: 1_000_000, chainMb: 8 }
export const REPETITION_KEYS = {
  repeatedChecks: 'proconsul.limits.repeated_node_checks',
  chainMb: 'proconsul.limits.discovery_chain_mb',
} as const

export const CHECKS_PROBLEM = `it has more than ${CHECKS_MAX} checks`

export const COPIED_TAGS_PROBLEM = `its checks would hold more than ${COPIED_TAG_BYTES_MAX} bytes of their services' tags`
/** What a tag costs besides its text. */
const TAG_BYTES = 8

export function tagBytes(tags: readonly string[] | null | undefined): number {
  return tags?.reduce((bytes, tag) => bytes + TAG_BYTES + tag.length, 0) ?? 0
}

/** A map is cheap up to this many keys. Each further key costs about as much as a small row, in every codec. */
export const FREE_KEYS = 64

/** Limits of one JSON body. Objects have their own, since each may become a struct with dozens of fields. */
export interface BodyLimits {
  readonly nesting: number
  readonly objects: number
  readonly values: number
  readonly extraKeys: number
  readonly textBytes: number
}

export const REQUEST_LIMITS: BodyLimits = {
  nesting: NESTING_MAX,
  objects: BODY_OBJECTS_MAX,
  values: BODY_VALUES_MAX,
  extraKeys: EXTRA_KEYS_MAX,
  textBytes: TEXT_BYTES_MAX,
}

/** For bodies in which one string may take up the whole size limit. */
export const LONG_TEXT_LIMITS: BodyLimits = { ...REQUEST_LIMITS, textBytes: Number.POSITIVE_INFINITY }

/** For bodies that are decoded as free-form values first: config entries and auth methods. */
export const DOCUMENT_LIMITS: BodyLimits = {
  ...REQUEST_LIMITS,
  objects: DOCUMENT_OBJECTS_MAX,
  values: ENTRY_VALUES_MAX,
  extraKeys: DOCUMENT_EXTRA_KEYS_MAX,
}

export function providerConfigError(config: object | null): string | undefined {
  if (config === null || !hasMoreValuesThan(config, PROVIDER_VALUES_MAX)) return undefined
  return `Config has more than ${PROVIDER_VALUES_MAX} values`
}

/** A message counts all the problems of a request, and lists this many. */
export const LISTED_PROBLEMS_MAX = 100

/** The list elements, fields and map entries at all levels, except for the content of `omitted`. */
export function countValues(value: unknown, omitted?: ReadonlySet<unknown>): number {
  if (typeof value !== 'object' || value === null) return 0
  let count = 0
  for (const pending = [value]; pending.length > 0;) {
    if (omitted?.has(pending.at(-1))) pending.pop()
    else count += countNext(pending)
  }
  return count
}

/** Whether the value holds more than `max` list elements, fields and map entries. It visits no more than that. */
export function hasMoreValuesThan(value: object, max: number): boolean {
  const pending = [value]
  let count = 0
  while (pending.length > 0 && count <= max) count += countNext(pending)
  return count > max
}

/** Whether a list of more than `max` elements is anywhere in the value. */
export function hasLongerList(value: object, max: number): boolean {
  const pending = [value]
  while (pending.length > 0) {
    const isList = Array.isArray(pending.at(-1))
    const count = countNext(pending)
    if (isList && count > max) return true
  }
  return false
}

/** Replaces the last object by those in it. @returns its number of values */
function countNext(pending: object[]): number {
  const next = pending.pop()!
  if (Array.isArray(next)) {
    for (const item of next) if (hasValues(item)) pending.push(item)
    return next.length
  }
  let count = 0
  // For a large map, `Object.values` takes twice as long.
  for (const key in next) {
    const item = (next as Record<string, unknown>)[key]
    if (hasValues(item)) pending.push(item)
    count += 1
  }
  return count
}

const hasValues = (item: unknown): item is object =>
  typeof item === 'object' && item !== null && !ArrayBuffer.isView(item)

/** Whether the value has more than `levels` levels of lists and maps. It recurses no deeper than that. */
export function nestsDeeperThan(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levels === 0 || Object.values(value).some((item) => nestsDeeperThan(item, levels - 1))
}
