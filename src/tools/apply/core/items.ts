/** What a set consists of: keys and definitions, in one form whether they come from files or from a cluster. */
import { isMap } from '../../../base/data/is-map.ts'
import { fold } from '../../../base/text/text.ts'
import type { Index } from '../../../base/text/units.ts'
import { escapeText, showKey } from '../../../cli/kv/display.ts'
import { DNS_POLICY_NAME } from '../../../model/cluster/enrollment-rows.ts'

/** The folder of each kind. Kinds are written in this order, and deleted in the reverse (but see `rankOf`). */
export const FOLDERS = {
  policy: 'policies',
  role: 'roles',
  'auth-method': 'auth-methods',
  'binding-rule': 'binding-rules',
  config: 'config',
  query: 'queries',
  failover: 'failovers',
  'replicated-prefix': 'replicated-prefixes',
  key: 'kv',
} as const

export type Kind = keyof typeof FOLDERS
export type DefinitionKind = Exclude<Kind, 'key'>
export const KINDS = Object.keys(FOLDERS) as Kind[]
export const ACL_KINDS: readonly Kind[] = ['policy', 'role', 'auth-method', 'binding-rule']

/** What is declared once, for all datacenters. */
export type DeclarationKind = 'failover' | 'replicated-prefix'
export const isDeclarationKind = (kind: Kind): kind is DeclarationKind =>
  kind === 'failover' || kind === 'replicated-prefix'

export type Fields = Record<string, unknown>

export interface Source {
  /** Relative to the set's directory, with forward slashes. */
  file: string
  /** Where the file really is, if a symbolic link leads to it. */
  target?: string
  /** The text of a definition, in which the line of a problem is looked up. */
  text?: string
}

export interface Stored {
  index: Index
  createIndex: Index
  /** The ID that the servers have assigned; "" if the kind has none. */
  uuid: string
  /** Why the object must be left alone, as the end of a sentence: "is locked by a session". */
  protection?: string
}

interface Named {
  /** Unique among all kinds. The inventory lists these. */
  id: string
  name: string
  source?: Source
  stored?: Stored
}

export interface Key extends Named {
  kind: 'key'
  value: Uint8Array
  flags: bigint
}

/** Any object other than a key. */
export interface Definition extends Named {
  kind: DefinitionKind
  /** Normalized JSON values, without defaults and computed fields. */
  fields: Fields
}

export type Item = Key | Definition

export type Change =
  | { action: 'create'; before?: undefined; after: Item }
  | { action: 'update'; before: Item; after: Item }
  | { action: 'delete'; before: Item; after?: undefined }

export const subjectOf = (change: Change): Item => (change.action === 'delete' ? change.before : change.after)

/** The servers ignore case in all other names. A binding rule's name holds its selector, where case counts. */
const CASE_SENSITIVE: readonly Kind[] = ['key', 'replicated-prefix', 'binding-rule']

export function idOf(kind: Kind, name: string): string {
  return `${kind}:${CASE_SENSITIVE.includes(kind) ? name : fold(name)}`
}

/** Such an object is neither exported nor pruned. A file may still narrow it. */
export const belongsToEnrollment = ({ id }: Item) => id === idOf('policy', DNS_POLICY_NAME)

/** @returns the objects by ID, as the changes leave them */
export function itemsAfter(items: ReadonlyMap<string, Item>, changes: readonly Change[]): Map<string, Item> {
  const remaining = new Map(items)
  for (const { before, after } of changes) {
    if (before !== undefined) remaining.delete(before.id)
    if (after !== undefined) remaining.set(after.id, after)
  }
  return remaining
}

export const kindOfId = (id: string) => id.slice(0, id.indexOf(':')) as Kind

export function titleOf({ kind, name }: Item): string {
  return `${kind} ${kind === 'binding-rule' ? escapeText(name) : showKey(name)}`
}

/** An export lists each key that looks like a secret, so there can be as many prefixes as keys. */
const prefixIndexes = new WeakMap<readonly string[], { count: number; all: Set<string>; lengths: number[] }>()

export function hasPrefix(key: string, prefixes: readonly string[]): boolean {
  let index = prefixIndexes.get(prefixes)
  // A plan appends to its list.
  if (index?.count !== prefixes.length) {
    const lengths = [...new Set(prefixes.map(({ length }) => length))]
    index = { count: prefixes.length, all: new Set(prefixes), lengths }
    prefixIndexes.set(prefixes, index)
  }
  const { all, lengths } = index
  return lengths.some((length) => all.has(key.slice(0, length)))
}

export function isSame(a: Item, b: Item): boolean {
  if (a.kind === 'key' && b.kind === 'key') return a.flags === b.flags && Buffer.compare(a.value, b.value) === 0
  return a.kind !== 'key' && b.kind !== 'key' && contentOf(a) === contentOf(b)
}

/** Equal for definitions that mean the same. The servers spell a role's links as the policies do. */
export function contentOf({ kind, fields }: Definition): string {
  const { Policies, ...others } = fields
  return JSON.stringify(kind === 'role' ? [others, (Policies as string[] | undefined)?.map(fold)] : fields)
}

/** Copies fields, with each string at any depth replaced. `path` has the names and positions that lead to it. */
export function mapStrings(fields: Fields, replace: (text: string, path: readonly string[]) => string): Fields {
  function visit(value: unknown, path: readonly string[]): unknown {
    if (typeof value === 'string') return replace(value, path)
    if (Array.isArray(value)) return value.map((each, at) => visit(each, [...path, String(at)]))
    if (!isMap(value)) return value
    return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, visit(each, [...path, name])]))
  }
  return visit(fields, []) as Fields
}
