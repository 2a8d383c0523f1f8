/**
 * Compiles sets of policies into authorizers. Each set is compiled once, because thousands of tokens share a few sets.
 */
import { BoundedCache } from '../../base/bounded-cache.ts'
import type { AclPolicy } from '../../model/acl.ts'
import type { Authorizer } from './authorizer.ts'
import { type DefaultPolicy, makeAuthorizer, Permissions } from './permissions.ts'
import { parseRules, type Rule, repeatedKeyWarning } from './rules.ts'

/** Of each of the caches of parsed policies and compiled sets. */
const LIMITS = { entriesMax: 4_096 }
/** The heap cost of a rule, and of the empty tables of a set. */
const RULE_BYTES = 160
const SET_BYTES = 4096

interface ParsedPolicy {
  id: number
  rules: Rule[]
}

export type Compile = (policies: readonly AclPolicy[], accessor: string) => Authorizer

/**
 * @param warn called when a policy whose rules set the same HCL key twice is first compiled
 * @returns a function that throws a `refused` ConsulError for rules that cannot be parsed
 */
export function makeCompiler(defaultPolicy: DefaultPolicy, warn?: (message: string) => void): Compile {
  const parsed = new BoundedCache<ParsedPolicy>(LIMITS)
  const sets = new BoundedCache<Permissions>(LIMITS)
  let lastId = 0

  function parse({ Name, Rules }: AclPolicy): ParsedPolicy {
    const rules = parseRules(Rules, (problem) => warn?.(repeatedKeyWarning(Name, problem)))
    const policy = { id: ++lastId, rules }
    parsed.set(Rules, policy, RULE_BYTES * rules.length)
    return policy
  }

  function merge(key: string, policies: ParsedPolicy[]): Permissions {
    const rules = policies.flatMap((policy) => policy.rules)
    const permissions = new Permissions(rules)
    sets.set(key, permissions, SET_BYTES + RULE_BYTES * rules.length)
    return permissions
  }

  return (policies, accessor) => {
    const deps = policies.map((policy) => parsed.get(policy.Rules) ?? parse(policy))
    const key = deps.map(({ id }) => id).join()
    return makeAuthorizer(sets.get(key) ?? merge(key, deps), defaultPolicy, accessor)
  }
}
