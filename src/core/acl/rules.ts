/**
 * Parses ACL rules in HCL or JSON: `key_prefix "app/" { policy = "read" }`. Like Consul, it ignores unknown blocks, so
 * that stored policies that contain them keep working; new rules are validated more strictly. Reference:
 * https://developer.hashicorp.com/consul/docs/security/acl/acl-rules
 */

import { attempt } from '../../base/attempt.ts'
import { pushAll } from '../../base/data/lists.ts'
import { parseGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import {
  HclBlocks,
  HclError,
  type HclObject,
  type HclValue,
  parseHclInSlices,
  refuseHiddenAfterCr,
} from '../../base/hcl/hcl.ts'
import { SPELLINGS_MAX } from '../../base/limits/table.ts'
import { drain, SliceCounter, type Slices } from '../../base/slices.ts'
import type { Nanos } from '../../base/text/units.ts'
import { TOKEN_TTL_MIN } from '../../model/acl/acl.ts'
import { NAMED, UNNAMED } from '../../model/acl/rule-words.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import type { Resource } from './authorizer.ts'
import { emptyNameDenial, ignoredPart, literalDenial } from './ignored-rules.ts'

export const LEVELS = ['read', 'list', 'write', 'deny'] as const
export type Level = (typeof LEVELS)[number]

/** One rule of a policy. A resource without names (`operator = "read"`) is represented as a rule for the prefix "". */
export interface Rule {
  resource: Resource
  /** Whether `name` is a prefix rather than an exact name. */
  prefix: boolean
  name: string
  level: Level
  /** Only for roles: the longest lifetime of the tokens that the rule lets its holder create. */
  tokenTtlMax?: Nanos
}

/**
 * @param onRepeatedKey called with a description if a block assigns a key different values; the last value wins
 * @throws ConsulError refused, with the problem and its position
 */
export function parseRules(text: string, onRepeatedKey?: (problem: string) => void): Rule[] {
  return drain(parseRulesInSlices(text, new SliceCounter(), onRepeatedKey))
}

export function* parseRulesInSlices(
  text: string,
  slice: SliceCounter,
  onRepeatedKey?: (problem: string) => void,
): Slices<Rule[]> {
  if (text === '') return []
  const found = yield* byLowerName(yield* parseText(text, slice, onRepeatedKey), slice)
  const rules = yield* consulRules(found, slice)
  try {
    return rules.concat(yield* namedRules(found, 'role', slice))
  } catch (error) {
    // Consul and earlier releases store anything under that word. Then it grants nothing, and the rest still applies.
    if (error instanceof ConsulError) return rules
    throw error
  }
}

export function hasRoleRules(text: string): boolean {
  return /role/i.test(text) && attempt(() => parseRules(text))?.some(({ resource }) => resource === 'role') === true
}

function parseText(
  text: string,
  slice: SliceCounter,
  onRepeatedKey: ((problem: string) => void) | undefined,
  spellingsMax = Number.POSITIVE_INFINITY,
): Slices<HclObject> {
  const parse = parseHclInSlices(
    text,
    {
      // Only LF ends a comment, as in Consul's parser: a stored policy must grant the same on every server, Consul
      // servers included.
      commentsEndAtLf: true,
      spellingsMax,
      onRepeatedKey: (key, { line, column }) =>
        onRepeatedKey?.(`At ${line}:${column}: ${quoteGo(key)} is set twice with different values`),
    },
    slice,
  )
  return parsing(parse)
}

/** The rules for the resources that Consul has. */
function* consulRules(found: Fields, slice: SliceCounter): Slices<Rule[]> {
  const rules: Rule[] = []
  for (const resource of UNNAMED) {
    const configured = last(found.get(resource))
    if (configured === undefined || configured === '') continue
    rules.push({ resource, prefix: true, name: '', level: levelOf(configured, resource, undefined) })
  }
  for (const resource of NAMED) if (resource !== 'role') pushAll(rules, yield* namedRules(found, resource, slice))
  return rules
}

function* namedRules(found: Fields, resource: Resource, slice: SliceCounter): Slices<Rule[]> {
  const rules: Rule[] = []
  for (const prefix of [false, true]) {
    const block = prefix ? `${resource}_prefix` : resource
    // The spellings of a block name share their list.
    for (const values of new Set(found.get(block)))
      for (const value of values) yield* addLabeledRules(rules, { resource, prefix, block }, value, slice)
  }
  return rules
}

/**
 * Validates rules that are being written. Beyond parsing, it rejects what would be ignored: an unknown word, a repeated
 * key, or text hidden in a comment after a bare CR. Stored rules keep the meaning that `parseRules` gives them.
 * @param allowsByDefault whether the default policy is known to be `allow`
 * @throws ConsulError refused
 */
export function* validateNewRules(text: string, allowsByDefault = false): Slices<void> {
  const slice = new SliceCounter()
  yield* parsing(refuseHiddenAfterCr(text, slice))
  const refuse = (problem: string) => {
    throw refused(`Failed to parse ACL rules: ${problem}; remove one of the two`)
  }
  const parsed = yield* parseText(text, slice, refuse, SPELLINGS_MAX)
  const found = yield* byLowerName(parsed, slice)
  const rules = (yield* consulRules(found, slice)).concat(yield* namedRules(found, 'role', slice))
  const ignored =
    (yield* ignoredPart(parsed, slice)) ??
    literalDenial(rules) ??
    (allowsByDefault ? emptyNameDenial(rules) : undefined)
  if (ignored !== undefined) throw refused(`Failed to parse ACL rules: ${ignored}`)
}

/** The warning for a stored policy that repeats a key. The policy keeps working. */
export function repeatedKeyWarning(policyName: string, problem: string): string {
  return `ACL policy ${quoteGo(policyName)} repeats a key (${problem}): the last value counts; remove the others`
}

function* parsing<T>(parse: Slices<T>): Slices<T> {
  try {
    return yield* parse
  } catch (error) {
    if (error instanceof HclError) throw refused(`Failed to parse ACL rules: ${error.message}`)
    throw error
  }
}

/** For each lowercased key, since block names are case-insensitive: the blocks or the value of each spelling. */
type Fields = Map<string, (readonly HclValue[])[]>

function* byLowerName(object: HclObject, slice: SliceCounter): Slices<Fields> {
  const found: Fields = new Map()
  for (const name of Object.keys(object)) {
    if (slice.full()) yield
    const [lower, value] = [name.toLowerCase(), object[name]!]
    const isBlocks =
      value instanceof HclBlocks || (Array.isArray(value) && value.every((each) => typeof each === 'object'))
    if (!found.has(lower)) found.set(lower, [])
    found.get(lower)!.push(isBlocks ? value : [value])
  }
  return found
}

function last(spellings: (readonly HclValue[])[] | undefined): HclValue | undefined {
  return spellings?.findLast(({ length }) => length > 0)?.at(-1)
}

interface Kind extends Pick<Rule, 'resource' | 'prefix'> {
  /** The name of the block. */
  block: string
}

/** Parses a labeled block: `{ "app/": [{ policy: "read" }] }`. */
function* addLabeledRules(rules: Rule[], kind: Kind, labelled: HclValue, slice: SliceCounter): Slices<void> {
  if (typeof labelled !== 'object' || Array.isArray(labelled)) throw malformedBlock(kind.block)
  if (slice.full()) yield
  for (const name of Object.keys(labelled)) {
    const value = labelled[name]!
    // In a block without a label, the field name serves as the label: `key { policy = "read" }` is a rule for the key
    // `policy`.
    for (const body of Array.isArray(value) ? value : [{ [name]: value }]) {
      if (typeof body !== 'object' || Array.isArray(body)) throw malformedBlock(kind.block)
      pushAll(rules, rulesOfBody(kind, name, yield* byLowerName(body, slice)))
    }
  }
}

function rulesOfBody({ resource, prefix, block }: Kind, name: string, body: Fields): Rule[] {
  const rules: Rule[] = [{ resource, prefix, name, level: levelOf(last(body.get('policy')) ?? '', block, name) }]
  const intentions = resource === 'service' ? last(body.get('intentions')) : undefined
  if (intentions !== undefined && intentions !== '') {
    rules.push({ resource: 'intention', prefix, name, level: levelOf(intentions, `${block} intentions`, name) })
  }
  const ttl = resource === 'role' ? last(body.get('max_token_ttl')) : undefined
  if (ttl !== undefined && ttl !== '') rules[0]!.tokenTtlMax = ttlOf(ttl, `${block} ${quoteGo(name)}`)
  return rules
}

function ttlOf(configured: HclValue, rule: string): Nanos {
  const ttl = typeof configured === 'string' ? parseGoDuration(configured) : undefined
  if (ttl !== undefined && ttl >= TOKEN_TTL_MIN) return ttl
  throw refused(`Invalid max_token_ttl in ${rule}: expected a duration of at least 1m, such as "2160h"`)
}

function levelOf(configured: HclValue, block: string, name: string | undefined): Level {
  const level = typeof configured === 'string' ? LEVELS.find((each) => each === configured.toLowerCase()) : undefined
  if (level !== undefined && (level !== 'list' || block.startsWith('key_prefix') || block === 'key')) return level
  const where = name === undefined ? '' : ` for ${quoteGo(name)}`
  const shown = typeof configured === 'object' ? 'a block or list' : quoteGo(String(configured))
  throw refused(`Invalid ${block} policy: ${shown}${where}`)
}

function malformedBlock(block: string): ConsulError {
  return refused(`Failed to parse ACL rules: ${block} must be a block with a name and a policy`)
}
