/**
 * The keys that a token may read, as a filter that can skip ranges. A decision changes only where a rule's name or
 * prefix begins or ends, so a scan passes any number of unreadable keys with one seek per rule.
 */
import { prefixEnd } from '../../base/data/ordered-map.ts'
import { byteKey, textFromByteKey } from '../../base/text/text.ts'
import type { Authorizer } from './authorizer.ts'
import { untracked } from './denial-tracker.ts'
import { Permissions } from './permissions.ts'

const boundariesCache = new WeakMap<Permissions, readonly string[]>()

/** The sorted `byteKey` positions at which the decision may change. Computed once per set of rules. */
function boundariesOf(permissions: Permissions): readonly string[] {
  let boundaries = boundariesCache.get(permissions)
  if (boundaries === undefined) {
    const found = new Set<string>()
    for (const rule of permissions.rulesOf('key')) {
      const name = byteKey(rule.name)
      found.add(name).add(rule.prefix ? (prefixEnd(name) ?? name) : `${name}\0`)
    }
    boundaries = [...found].sort()
    boundariesCache.set(permissions, boundaries)
  }
  return boundaries
}

/** Index of the first boundary above the position. */
function firstAbove(boundaries: readonly string[], position: string): number {
  let low = 0
  for (let high = boundaries.length; low < high;) {
    const middle = (low + high) >>> 1
    if (boundaries[middle]! <= position) low = middle + 1
    else high = middle
  }
  return low
}

/** Takes and returns `byteKey` strings. */
export interface ReadableKeys {
  allows(key: string): boolean
  /** For a key that is not allowed: the next position at which one may be; undefined if there is none. */
  nextAllowed(key: string): string | undefined
}

/**
 * Whether the results count as filtered follows from the rules alone: they deny a part of the prefix. If it depended on
 * the keys that a read skipped, a caller could find their names by moving the start of the read.
 * @returns undefined if every key with the prefix is readable
 */
export function readableKeys(authorizer: Authorizer, prefix: string): ReadableKeys | undefined {
  if (authorizer.all) return undefined
  const plain = untracked(authorizer)
  const allows = (key: string) => plain.allowed('key', 'read', textFromByteKey(key))
  if (!(plain.rules instanceof Permissions)) return { allows, nextAllowed: (key) => `${key}\0` }
  const boundaries = boundariesOf(plain.rules)
  if (!anyDecisionIs(false, authorizer, prefix)) return undefined
  return { allows, nextAllowed: (key) => boundaries[firstAbove(boundaries, key)] }
}

/** Whether the rules grant read access to any key with the prefix, existing or not. */
export function readsAnyKey(authorizer: Authorizer, prefix: string): boolean {
  return authorizer.all || anyDecisionIs(true, untracked(authorizer), prefix)
}

/** Whether the rules grant read access to every key with the prefix, existing or not. */
export function readsAllKeys(authorizer: Authorizer, prefix: string): boolean {
  return authorizer.all || !anyDecisionIs(false, authorizer, prefix)
}

function anyDecisionIs(wanted: boolean, authorizer: Authorizer, prefix: string): boolean {
  if (authorizer.allowed('key', 'read', prefix) === wanted) return true
  const { rules } = untracked(authorizer)
  const boundaries = rules instanceof Permissions ? boundariesOf(rules) : []
  const start = byteKey(prefix)
  for (let at = firstAbove(boundaries, start); boundaries[at]?.startsWith(start); at++) {
    if (authorizer.allowed('key', 'read', textFromByteKey(boundaries[at]!)) === wanted) return true
  }
  return false
}
