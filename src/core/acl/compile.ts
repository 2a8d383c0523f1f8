/**
 * Compiles sets of policies into authorizers. Each set is compiled once, because thousands of tokens share a few sets.
 */
import { BoundedCache } from '../../base/bounded-cache.ts'
import { drain, Pace, type Slices } from '../../base/slices.ts'
import type { AclPolicy, AclToken } from '../../model/acl/acl.ts'
import type { Authorizer } from './authorizer.ts'
import { collectPolicies, type Directory } from './grants.ts'
import { type DefaultPolicy, makeAuthorizer, Permissions } from './permissions.ts'
import { parseRulesInSlices, type Rule, repeatedKeyWarning } from './rules.ts'

/** Of each of the caches of parsed policies and compiled sets. */
const LIMITS = { entriesMax: 4_096 }
/** The heap cost of a rule, and of the empty tables of a set. */
const RULE_BYTES = 160
const SET_BYTES = 4096

interface ParsedPolicy {
  id: number
  rules: Rule[]
}

export interface Compile {
  (policies: readonly AclPolicy[], accessor: string): Authorizer
  /** Compiles what a token may do in a datacenter. */
  token(token: AclToken, directory: Directory, datacenter: string): Slices<Authorizer>
}

/**
 * @param warn called when a policy whose rules set the same HCL key twice is first compiled
 * @returns a function that throws a `refused` ConsulError for rules that cannot be parsed
 */
export function makeCompiler(defaultPolicy: DefaultPolicy, warn?: (message: string) => void): Compile {
  const parsed = new BoundedCache<ParsedPolicy>(LIMITS)
  const sets = new BoundedCache<Permissions>(LIMITS)
  let lastId = 0

  function* parse({ Name, Rules }: AclPolicy, pace: Pace): Slices<ParsedPolicy> {
    const rules = yield* parseRulesInSlices(Rules, pace, (problem) => warn?.(repeatedKeyWarning(Name, problem)))
    // Another token may have parsed it between the slices.
    const policy = parsed.get(Rules) ?? { id: ++lastId, rules }
    parsed.set(Rules, policy, RULE_BYTES * rules.length)
    return policy
  }

  function* merge(key: string, policies: ParsedPolicy[], pace: Pace): Slices<Permissions> {
    const count = policies.reduce((sum, { rules }) => sum + rules.length, 0)
    const permissions = yield* Permissions.inSlices(
      policies.map(({ rules }) => rules),
      pace,
    )
    sets.set(key, permissions, SET_BYTES + RULE_BYTES * count)
    return permissions
  }

  function* compile(policies: readonly AclPolicy[], accessor: string, pace: Pace): Slices<Authorizer> {
    const deps: ParsedPolicy[] = []
    for (const policy of policies) {
      deps.push(parsed.get(policy.Rules) ?? (yield* parse(policy, pace)))
      if (pace.due()) yield
    }
    const key = Float64Array.from(deps, ({ id }) => id)
      .sort()
      .join()
    return makeAuthorizer(sets.get(key) ?? (yield* merge(key, deps, pace)), defaultPolicy, accessor)
  }

  const compileNow = (policies: readonly AclPolicy[], accessor: string) =>
    drain(compile(policies, accessor, new Pace()))
  const token: Compile['token'] = function* (grants, directory, datacenter) {
    const pace = new Pace()
    return yield* compile(yield* collectPolicies(grants, directory, datacenter, pace), grants.AccessorID, pace)
  }
  return Object.assign(compileNow, { token })
}
