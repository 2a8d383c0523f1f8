/**
 * Which nodes or services a token may read, in a form that can be compared between tokens. Thousands of tokens with
 * different rules, such as node identities, read either every name or a few that their rules list.
 */
import type { Authorizer } from './authorizer.ts'
import { grants, Permissions } from './permissions.ts'

type Named = 'node' | 'service'

/** `some` also stands for permissions whose rules are unknown. */
export type ReadScope =
  | { kind: 'all' /** The default policy has no part in it. */; byRules: boolean }
  | { kind: 'listed'; names: readonly string[] }
  | { kind: 'some' }

const ALL_BY_RULES: ReadScope = { kind: 'all', byRules: true }
const ALL_BY_DEFAULT: ReadScope = { kind: 'all', byRules: false }
const SOME: ReadScope = { kind: 'some' }
/** A longer list counts as `some`, which bounds what a subscriber adds to an index by name. */
const LISTED_MAX = 32

export function readScope(authorizer: Authorizer, resource: Named): ReadScope {
  const { rules } = authorizer
  if (!(rules instanceof Permissions)) return authorizer.all ? ALL_BY_RULES : SOME
  const deciding = rules.rule(resource, 'read-all', '')
  if (authorizer.allowed(resource, 'read-all', '')) return deciding === undefined ? ALL_BY_DEFAULT : ALL_BY_RULES
  const names: string[] = []
  let deniesOthers = authorizer.intentionDefaultAllow === false
  for (const { prefix, name, level } of rules.rulesOf(resource)) {
    if (!grants(level, 'read')) deniesOthers ||= prefix && name === ''
    else if (prefix || names.push(name) > LISTED_MAX) return SOME
  }
  return deniesOthers ? { kind: 'listed', names } : SOME
}

/** True only if both may read the same names. Different rules with the same effect may yield false. */
export function readsSame(one: Authorizer, other: Authorizer, resource: Named): boolean {
  if (!(one.rules instanceof Permissions && other.rules instanceof Permissions)) return one.all && other.all
  if (one.intentionDefaultAllow !== other.intentionDefaultAllow) return false
  if (one.allowed(resource, 'read-all', '') && other.allowed(resource, 'read-all', '')) return true
  const [rules, others] = [[...one.rules.rulesOf(resource)], [...other.rules.rulesOf(resource)]]
  return (
    rules.length === others.length &&
    rules.every(({ prefix, name, level }, i) => {
      const twin = others[i]!
      return twin.prefix === prefix && twin.name === name && grants(twin.level, 'read') === grants(level, 'read')
    })
  )
}
