/**
 * The `Authorizer` interface, which guards all access to data. Resources and access levels are those of Consul's ACL
 * system (1.4 and later), and `role`, with which Proconsul delegates tokens. permissions.ts evaluates a token's rules.
 */
import { quoteGo } from '../../base/go/quote.ts'

export const RESOURCES = [
  'acl',
  'agent',
  'event',
  'intention',
  'key',
  'keyring',
  'mesh',
  'node',
  'operator',
  'peering',
  'query',
  'role',
  'service',
  'session',
] as const
export type Resource = (typeof RESOURCES)[number]

/**
 * `write-prefix`: write access to everything under the segment, including names with their own rules. `write-any`
 * and `read-any`: that access to at least one name. `read-all`: read access to every name. The last three ignore the
 * segment.
 */
export type Access = 'read' | 'list' | 'write' | 'write-prefix' | 'write-any' | 'read-any' | 'read-all'

export interface Authorizer {
  /**
   * @param segment the key, node name, service name etc. that rules are matched against; "" for resources without names
   */
  allowed(resource: Resource, access: Access, segment: string): boolean
  /** True if `allowed` always returns true, so that lists need no filtering. */
  readonly all: boolean
  /** The token's accessor ID, for permission errors. */
  readonly accessor?: string
  /** Identity of the rule set: authorizers that share this object make the same decisions. */
  readonly rules?: object
  /**
   * False if connections between services are denied unless an intention allows them. Follows the datacenter's default
   * policy, not the token's rules.
   */
  readonly intentionDefaultAllow?: boolean
}

export const allowAll: Authorizer = { allowed: () => true, all: true }
export const denyAll: Authorizer = { allowed: () => false, all: false }

/** The access levels that an authorization request may name, by resource. */
const ACCESSES: Record<Resource, readonly Access[]> = {
  ...(Object.fromEntries(RESOURCES.map((resource) => [resource, ['read', 'write']])) as Record<Resource, Access[]>),
  key: ['read', 'list', 'write', 'write-prefix'],
}

/** @returns an error message for an unknown resource or access level */
export function parseAccess(resource: string, access: string): { resource: Resource; access: Access } | string {
  const found = RESOURCES.find((each) => each === resource)
  if (found === undefined) return `Invalid ACL resource requested: ${quoteGo(resource)}`
  const wanted = ACCESSES[found].find((each) => each === access.toLowerCase())
  return wanted === undefined
    ? `Invalid access level for ${resource} resource: ${access}`
    : { resource: found, access: wanted }
}
