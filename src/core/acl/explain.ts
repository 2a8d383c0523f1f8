/**
 * Explains an authorization decision: which rule decides, and through which policy, identity or role the token has it.
 * It recompiles the rules for each request with the same `Permissions` class that enforces them, so that the enforcing
 * path need not track the origin of rules.
 */

import { quoteGo } from '../../base/go/quote.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { AclLink, AclPolicy } from '../../model/acl/acl.ts'
import { IDENTITY_KINDS, type IdentityKind, mapGrants } from '../../model/acl/grant-kinds.ts'
import { nodeIdentityPolicy, serviceIdentityPolicy } from '../../model/acl/policies.ts'
import { templatedLabel, templatedPolicy } from '../../model/acl/templates.ts'
import type { Access, Resource } from './authorizer.ts'
import { appliesIn, type Directory, type Grants } from './grants.ts'
import { allowedByDefault, type DefaultPolicy, grants, Permissions } from './permissions.ts'
import { parseRulesInSlices, type Rule } from './rules.ts'

/** The source of a decision. */
export interface Reason {
  Kind: 'policy' | 'service-identity' | 'node-identity' | 'templated-policy' | 'default-policy' | 'agent'
  /** Policy ID; "" for other kinds. */
  ID: string
  /** Name of the policy, service, node or template. For the default policy, "allow" or "deny". */
  Name: string
  /** The role through which the token has the rule; null if it is linked directly. */
  Role: AclLink | null
  /** The rule in HCL syntax; "" if no rule matched. */
  Rule: string
}

interface SourcedRule extends Rule {
  reason: Reason
  /** Differs if this rule is derived from another. */
  written: Rule
}

interface Source {
  policy: AclPolicy
  reason: Reason
}

export interface AccessRequest {
  resource: Resource
  access: Access
  segment: string
}

export function* explain(
  token: Grants & { Roles: AclLink[] | null },
  directory: Directory,
  datacenter: string,
  defaultPolicy: DefaultPolicy,
  { resource, access, segment }: AccessRequest,
): Slices<{ allow: boolean; reason: Reason }> {
  const slice = new SliceCounter()
  const lists: Iterable<SourcedRule>[] = []
  for (const { policy, reason } of sourcesOf(token, directory)) {
    if (appliesIn(policy, datacenter)) lists.push(sourced(yield* parseRulesInSlices(policy.Rules, slice), reason))
    if (slice.full()) yield
  }
  const rules = yield* Permissions.inSlices(lists, slice)
  const rule = rules.rule(resource, access, segment)
  if (rule !== undefined)
    return { allow: grants(rule.level, access), reason: { ...rule.reason, Rule: ruleText(rule.written) } }
  const allow = allowedByDefault(resource, defaultPolicy)
  return { allow, reason: reasonOf('default-policy', allow ? 'allow' : 'deny') }
}

export function reasonOf(Kind: Reason['Kind'], Name: string, ID = ''): Reason {
  return { Kind, ID, Name, Role: null, Rule: '' }
}

function* sourced(rules: readonly Rule[], reason: Reason): Generator<SourcedRule> {
  for (const rule of rules) yield { ...rule, reason, written: rule }
}

/** Yields the token's own policies before those of its roles, since the first of several equal rules is reported. */
function* sourcesOf(token: Grants & { Roles: AclLink[] | null }, directory: Directory): Generator<Source> {
  yield* sourcesOfHolder(token, directory, null)
  for (const Role of token.Roles ?? []) {
    const role = directory.role(Role.ID)
    if (role !== undefined) yield* sourcesOfHolder(role, directory, Role)
  }
}

function* sourcesOfHolder(holder: Grants, directory: Directory, Role: AclLink | null): Generator<Source> {
  const source = (policy: AclPolicy, reason: Reason): Source => ({ policy, reason: { ...reason, Role } })
  for (const { ID } of holder.Policies ?? []) {
    const policy = directory.policy(ID)
    if (policy !== undefined) yield source(policy, reasonOf('policy', policy.Name, ID))
  }
  const synthetic = mapGrants<[AclPolicy | undefined, Reason], IdentityKind>(holder, IDENTITY_KINDS, {
    ServiceIdentities: (each) => [serviceIdentityPolicy(each), reasonOf('service-identity', each.ServiceName)],
    NodeIdentities: (each) => [nodeIdentityPolicy(each), reasonOf('node-identity', each.NodeName)],
    TemplatedPolicies: (each) => [templatedPolicy(each), reasonOf('templated-policy', templatedLabel(each))],
  })
  for (const [policy, reason] of synthetic) if (policy !== undefined) yield source(policy, reason)
}

const UNNAMED_RESOURCES: ReadonlySet<Resource> = new Set(['acl', 'keyring', 'mesh', 'operator', 'peering'])

function ruleText({ resource, prefix, name, level }: Rule): string {
  if (UNNAMED_RESOURCES.has(resource)) return `${resource} = "${level}"`
  const [block, field] = resource === 'intention' ? ['service', 'intentions'] : [resource, 'policy']
  return `${block}${prefix ? '_prefix' : ''} ${quoteGo(name)} { ${field} = "${level}" }`
}
