/**
 * Compiles sets of policies into authorizers. Each set is compiled once, because thousands of tokens share a few sets.
 */
import type { AclPolicy } from '../../model/acl.ts'
import type { Authorizer } from './authorizer.ts'
import { type DefaultPolicy, makeAuthorizer, Permissions } from './permissions.ts'
import { parseRules, type Rule, repeatedKeyWarning } from './rules.ts'

/** Size of the LRU caches of parsed policies and compiled sets. */
const CACHE_SIZE_MAX = 4_096

export type Compile = (policies: readonly AclPolicy[], accessor: string) => Authorizer

/**
 * @param warn called when a policy whose rules set the same HCL key twice is first compiled
 * @returns a function that throws a `refused` ConsulError for rules that cannot be parsed
 */
export function makeCompiler(defaultPolicy: DefaultPolicy, warn?: (message: string) => void): Compile {
  const rules = new LruCache<string, { id: number; rules: Rule[] }>()
  const sets = new LruCache<string, Permissions>()
  let lastId = 0
  const rulesOf = ({ Name, Rules }: AclPolicy) =>
    rules.get(Rules, () => ({
      id: ++lastId,
      rules: parseRules(Rules, (problem) => warn?.(repeatedKeyWarning(Name, problem))),
    }))
  return (policies, accessor) => {
    const deps = policies.map(rulesOf)
    const key = deps.map(({ id }) => id).join()
    const permissions = sets.get(key, () => new Permissions(deps.flatMap((part) => part.rules)))
    return makeAuthorizer(permissions, defaultPolicy, accessor)
  }
}

/** The map is ordered from least to most recently used. */
class LruCache<K, V> {
  readonly #values = new Map<K, V>()

  get(key: K, make: () => V): V {
    const value = this.#values.get(key) ?? make()
    this.#values.delete(key)
    this.#values.set(key, value)
    if (this.#values.size > CACHE_SIZE_MAX) this.#values.delete(this.#values.keys().next().value as K)
    return value
  }
}
