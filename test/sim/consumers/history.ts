/**
 * What was written, and what each token was allowed to read when. The data has three subjects with three items each,
 * and every value is written only once, so a result shows which writes it reflects.
 */
import type { Instant } from '../../../src/base/text/units.ts'

/** Keys below `app/`, passing instances of the service `web`, and config entries. */
export type Subject = 'kv' | 'web' | 'config'
export const ITEMS = [0, 1, 2]

/** The values by item; undefined if it is absent. */
export type Items = (string | undefined)[]
export const NO_ITEMS: Items = ITEMS.map(() => undefined)

/** Values are IP addresses, the only data that DNS and xDS both carry. */
export const valueFor = (item: number, serial: number) => `10.${item}.${serial >> 8}.${serial & 255}`

/** Finds the values in any text. */
export function itemsIn(text: string): Items {
  const items = [...NO_ITEMS]
  for (const [value, item] of text.matchAll(/\b10\.(\d)\.\d+\.\d+/g)) items[Number(item)] = value
  return items
}

export interface Version {
  value: string | undefined
  /** When its request was sent. */
  at: Instant
  /** False if the request failed. It may then take effect at any later time, or never. */
  isAcknowledged: boolean
}

/** A `narrow` token cannot read item 0. */
export type Access = 'all' | 'narrow' | 'none' | 'deleted'

export const hides = (access: Access, item: number) => access !== 'all' && (access !== 'narrow' || item === 0)

export class Token {
  readonly name: string
  readonly secret: string
  readonly accessor: string
  readonly policy: string
  /** Counts the attempts to change it. */
  changes = 0
  changedAt: Instant = 0
  /** It is never changed. */
  readonly isFixed: boolean
  /** By item: since when the token is certain to lack the permission. */
  deniedSince: (Instant | undefined)[] = []
  /** A change has failed, and may still take effect. */
  isUncertain = false

  constructor(number: number) {
    this.isFixed = number === 0
    this.name = `token${number}`
    this.secret = `00000000-0000-4000-8000-00000000000${number + 1}`
    this.accessor = `00000000-0000-4000-8000-0000000000a${number}`
    this.policy = `policy${number}`
  }
}

export class History {
  readonly #versions = new Map<string, Version[]>()

  of(subject: Subject, item: number): Version[] {
    const key = `${subject} ${item}`
    if (!this.#versions.has(key)) this.#versions.set(key, [{ value: undefined, at: 0, isAcknowledged: true }])
    return this.#versions.get(key)!
  }

  /** Records a write before it is sent. */
  add(subject: Subject, item: number, value: string | undefined, at: Instant): Version {
    const version = { value, at, isAcknowledged: false }
    this.of(subject, item).push(version)
    return version
  }
}
