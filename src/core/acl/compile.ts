/** What sets of policies allow, worked out once for each set: thousands of tokens share a few. */
import type { AclPolicy } from '../../model/acl.ts'
import type { Authorizer } from './authorizer.ts'
import { type DefaultPolicy, makeAuthorizer, Permissions } from './permissions.ts'
import { parseRules, type Rule, repeatedKeyWarning } from './rules.ts'

/** So many policies and sets of them are remembered; what has not been asked for longest is forgotten first. */
const KEPT_MAX = 4_096

export type Compile = (policies: readonly AclPolicy[], accessor: string) => Authorizer

/**
 * @param warn called when rules that repeat a key are first used
 * @returns a function that throws ConsulError refused for rules that cannot be read
 */
export function makeCompiler(otherwise: DefaultPolicy, warn?: (message: string) => void): Compile {
  const rules = new Kept<string, { id: number; rules: Rule[] }>()
  const sets = new Kept<string, Permissions>()
  let lastId = 0
  const rulesOf = ({ Name, Rules }: AclPolicy) =>
    rules.get(Rules, () => ({
      id: ++lastId,
      rules: parseRules(Rules, (problem) => warn?.(repeatedKeyWarning(Name, problem))),
    }))
  return (policies, accessor) => {
    const parts = policies.map(rulesOf)
    const key = parts.map(({ id }) => id).join()
    const permissions = sets.get(key, () => new Permissions(parts.flatMap((part) => part.rules)))
    return makeAuthorizer(permissions, otherwise, accessor)
  }
}

/** In the order in which they were last asked for. */
class Kept<K, V> {
  readonly #values = new Map<K, V>()

  get(key: K, make: () => V): V {
    const value = this.#values.get(key) ?? make()
    this.#values.delete(key)
    this.#values.set(key, value)
    if (this.#values.size > KEPT_MAX) this.#values.delete(this.#values.keys().next().value as K)
    return value
  }
}
