/**
 * Finds the parts of a policy that the parser would ignore, so that a write can be refused. It tolerates what tools
 * for other editions and versions of Consul write, unless a denial would be lost.
 */
import { quoteGo } from '../../base/go/quote.ts'
import type { HclObject, HclValue } from '../../base/hcl/hcl.ts'
import type { SliceCounter, Slices } from '../../base/slices.ts'
import { nearestName } from '../../base/text/nearest.ts'
import { BLOCKS, emptyNameText, fieldsOf, RULE_WORDS } from '../../model/acl/rule-words.ts'

/** Consul Enterprise's blocks around other rules. All data here is in the namespace and the partition `default`. */
const SCOPES = ['namespace', 'namespace_prefix', 'partition', 'partition_prefix']
/** A resource of Consul 1.17 and later, of which there are no instances here. */
const LATER_BLOCKS = ['identity', 'identity_prefix']
/** The usual key of a comment in JSON. */
const COMMENT = '//'
const SHOWN_CHARS_MAX = 100
/** That of a pattern or a regular expression. */
const WILDCARD = /\.\*$|\*/
/** The start of a certificate's name, such as `*.example.com`, as a segment of a key. */
const CERTIFICATE =
  /(?<=^|\/)\*(?=(?:\.[\w-]{1,63}){1,8}\.(?:com|net|org|io|dev|cloud|cn|internal|local|consul)(?:$|[./]))/g
/** Each is compared with all rules. Any further ones need the exact rule that they stand for. */
const COMPARED_MAX = 100

interface Rule {
  resource: string
  prefix: boolean
  name: string
  level: string
}

/** @returns what is wrong with the first such part, and how to correct it */
export function* ignoredPart(rules: HclObject, slice: SliceCounter): Slices<string | undefined> {
  for (const word of Object.keys(rules)) {
    if (slice.full()) yield
    const [lower, value] = [word.toLowerCase(), rules[word]!]
    let problem: string | undefined
    if (BLOCKS.includes(lower)) problem = yield* ignoredField(lower, value, slice)
    else if (SCOPES.includes(lower)) {
      if (yield* deniesWithin(lower, value, slice))
        problem = `a "deny" within ${lower} would have no effect, since only Consul Enterprise has such blocks; move the rules out of it`
    } else if (!RULE_WORDS.includes(lower) && ![...LATER_BLOCKS, COMMENT].includes(lower) && !isEmpty(value))
      problem = `unknown rule ${shown(word)}${remedy(word, RULE_WORDS)}`
    if (problem !== undefined) return problem
  }
  return undefined
}

/**
 * Finds a rule such as `key "" { policy = "deny" }`, which denied all keys before Consul 1.4. Under default deny it is
 * merely redundant, and old tools still write it.
 */
export function emptyNameDenial(rules: readonly Rule[]): string | undefined {
  const unnamed = rules.filter(({ name, resource }) => name === '' && resource !== 'intention')
  const covered = new Set(unnamed.flatMap(({ prefix, resource }) => (prefix ? resource : [])))
  const denial = unnamed.find(({ level, resource }) => level === 'deny' && !covered.has(resource))
  return denial && emptyNameText(denial)
}

/**
 * Finds a `deny` whose name is written as a folder, a pattern or a path. Names match literally, so it would protect
 * nothing. It is accepted beside the rule that it stands for, which for a pattern must deny too. A `*` is meant
 * literally if the name is denied both with and without `_prefix`.
 */
export function literalDenial(rules: readonly Rule[]): string | undefined {
  const written = ({ resource, prefix, name }: Rule) => `${resource}${prefix ? '_prefix' : ''} ${quoteGo(name)}`
  const suspects = rules.filter((rule) => rule.level === 'deny' && rule.resource !== 'intention' && intended(rule))
  if (suspects.length === 0) return undefined
  const all = new Set(rules.map(written))
  const denials = new Set(rules.filter(({ level }) => level === 'deny').map(written))
  const twin = (rule: Rule) => ({ ...rule, prefix: !rule.prefix })
  const denial = suspects.find((rule, i) => {
    const meant = intended(rule)!
    const isBeside =
      wildcardAt(rule) < 0 ? all.has(written(meant)) : denials.has(written(meant)) || denials.has(written(twin(rule)))
    return !isBeside && !(i < COMPARED_MAX && isDenied(meant, rules))
  })
  if (denial === undefined) return undefined
  const shorter = (rule: Rule) => written({ ...rule, name: rule.name.slice(0, SHOWN_CHARS_MAX) })
  const problem = `${shorter(denial)} matches that name literally, and would deny nothing else; write ${shorter(intended(denial)!)} instead`
  if (wildcardAt(denial) < 0) return `${problem}, or as well`
  return `${problem}, or list the names. If the name does contain a "*", add ${shorter(twin(denial))} { policy = "deny" }`
}

/** Whether the longest prefix around a rule's names denies, and no rule among them grants. */
function isDenied({ resource, name }: Rule, rules: readonly Rule[]): boolean {
  let around: Rule | undefined
  for (const rule of rules) {
    if (rule.resource !== resource) continue
    if (rule.level !== 'deny' && rule.name.startsWith(name)) return false
    if (rule.prefix && name.startsWith(rule.name) && rule.name.length >= (around?.name.length ?? 0)) around = rule
  }
  return around?.level === 'deny'
}

function wildcardAt({ resource, name }: Rule): number {
  return (resource === 'key' ? name.replace(CERTIFICATE, '_') : name).search(WILDCARD)
}

/** @returns undefined if the rule means what it seems to */
function intended(rule: Rule): Rule | undefined {
  const isKey = rule.resource === 'key'
  const wildcard = wildcardAt(rule)
  const isPattern = wildcard >= 0
  const isPath = isKey && rule.name.startsWith('/')
  const name = rule.name.slice(isPath ? 1 : 0, isPattern ? wildcard : undefined)
  const prefix = rule.prefix || isPattern || (isKey && rule.name.endsWith('/'))
  return name === rule.name && prefix === rule.prefix ? undefined : { ...rule, name, prefix }
}

function* ignoredField(block: string, labelled: HclValue, slice: SliceCounter): Slices<string | undefined> {
  const known = fieldsOf(block)
  for (const [name, bodies] of membersOf(labelled)) {
    if (typeof bodies !== 'object')
      return `${block} has no name; write ${block} "NAME" { ... }, or ${block.replace('_prefix', '')}_prefix "" for all names`
    for (const [field, value] of membersOf(bodies)) {
      if (slice.full()) yield
      const lower = field.toLowerCase()
      if (known.includes(lower) || field === COMMENT || isEmpty(value)) continue
      // HashiCorp's own tools and tutorials have this misspelling. Without it, the rule grants at most `read`.
      if (lower === 'intention' && known.includes('intentions') && (value === 'read' || value === 'write')) continue
      return `unknown field ${shown(field)} in ${block} ${shown(name)}${remedy(field, known)}`
    }
  }
  return undefined
}

/** Whether a member denies something that exists here. */
function* deniesWithin(word: string, value: HclValue, slice: SliceCounter): Slices<boolean> {
  if (typeof value === 'string') return value.toLowerCase() === 'deny'
  const isScope = SCOPES.includes(word)
  for (const [name, inner] of membersOf(value)) {
    if (slice.full()) yield
    const lower = name.toLowerCase()
    if (isScope && !(word.endsWith('_prefix') ? 'default'.startsWith(lower) : lower === 'default')) continue
    // The name of a rule is no word.
    if (yield* deniesWithin(BLOCKS.includes(word) ? '' : lower, inner, slice)) return true
  }
  return false
}

/** The members of an object, or of all objects in a list. */
function* membersOf(value: HclValue): Generator<[string, HclValue]> {
  if (Array.isArray(value)) for (const element of value) yield* membersOf(element)
  else if (typeof value === 'object') for (const name of Object.keys(value)) yield [name, value[name]!]
}

/** Programs that serialize a structure write its unset fields too. */
function isEmpty(value: HclValue): boolean {
  if (Array.isArray(value)) return value.every(isEmpty)
  return typeof value === 'object' ? Object.keys(value).length === 0 : value === ''
}

const shown = (word: string) => quoteGo(word.slice(0, SHOWN_CHARS_MAX))

function remedy(word: string, known: readonly string[]): string {
  const likely = nearestName(word.slice(0, SHOWN_CHARS_MAX), known)
  return ` would have no effect; ${likely === undefined ? 'remove it' : `did you mean ${quoteGo(likely)}?`}`
}
