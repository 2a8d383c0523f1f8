/** Authorizers with real rules, for tests without a cluster. */
import type { Authorizer } from '../../src/core/acl/authorizer.ts'
import { makeAuthorizer, Permissions } from '../../src/core/acl/permissions.ts'
import { parseRules } from '../../src/core/acl/rules.ts'

/** Under default deny. */
export function tokenWith(rules: string, accessor = 'a1'): Authorizer {
  return makeAuthorizer(new Permissions(parseRules(rules)), 'deny', accessor)
}

/** The rule for one name or, with `*`, for all. */
export const rule = (resource: string, name: string, policy: string): string =>
  name === '*' ? `${resource}_prefix "" { policy = "${policy}" }\n` : `${resource} "${name}" { policy = "${policy}" }\n`
