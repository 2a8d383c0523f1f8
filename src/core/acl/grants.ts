/**
 * Collects the policies that apply to a token in a datacenter: its own, those of its roles, and the synthetic policies
 * of its identities and templated policies. The caller supplies the lookup of policies and roles.
 */

import type { SliceCounter, Slices } from '../../base/slices.ts'
import type { AclLink, AclPolicy, AclToken } from '../../model/acl/acl.ts'
import {
  countGrants,
  type GrantKind,
  IDENTITY_KINDS,
  type IdentityKind,
  mapGrants,
  type PerKind,
} from '../../model/acl/grant-kinds.ts'
import { nodeIdentityPolicy, serviceIdentityPolicy } from '../../model/acl/policies.ts'
import { templatedPolicy } from '../../model/acl/templates.ts'

/** The work of making a synthetic policy. */
const SYNTHETIC_UNITS = 16
/** The typical length of its rules, without the names in them. */
const SYNTHETIC_CHARS = 200

/** The fields that tokens and roles share. */
export type Grants = Pick<AclToken, Exclude<GrantKind, 'Roles'>>

export interface Directory {
  policy(id: string): AclPolicy | undefined
  role(id: string): Grants | undefined
}

/**
 * @param datacenter keeps only the policies that apply there; undefined for all
 * @returns the policies without duplicates
 */
export function* collectPolicies(
  token: Grants & { Roles: AclLink[] | null },
  directory: Directory,
  datacenter: string | undefined,
  slice: SliceCounter,
): Slices<AclPolicy[]> {
  const roles = (token.Roles ?? []).flatMap(({ ID }) => directory.role(ID) ?? [])
  const policies = new Map<string, AclPolicy>()
  for (const holder of [token, ...roles]) {
    for (const { ID } of holder.Policies ?? []) {
      const policy = policies.has(ID) ? undefined : directory.policy(ID)
      if (policy !== undefined) policies.set(ID, policy)
    }
    for (const policy of syntheticPolicies(holder)) {
      if (policy !== undefined) add(policies, policy)
      if (slice.full(SYNTHETIC_UNITS)) yield
    }
  }
  return [...policies.values()].filter((policy) => datacenter === undefined || appliesIn(policy, datacenter))
}

/** Estimates the length of all rules that apply to a token, without making its synthetic policies. */
export function rulesLength(token: Grants & { Roles: AclLink[] | null }, directory: Directory): number {
  let length = ownRulesLength(token, directory)
  for (const { ID } of token.Roles ?? []) {
    const role = directory.role(ID)
    if (role !== undefined) length += ownRulesLength(role, directory)
  }
  return length
}

function ownRulesLength(holder: Grants, directory: Directory): number {
  let length = SYNTHETIC_CHARS * countGrants(holder, IDENTITY_KINDS)
  for (const { ID } of holder.Policies ?? []) length += directory.policy(ID)?.Rules.length ?? 0
  return length
}

const SYNTHETIC: PerKind<IdentityKind, AclPolicy | undefined> = {
  ServiceIdentities: serviceIdentityPolicy,
  NodeIdentities: nodeIdentityPolicy,
  TemplatedPolicies: templatedPolicy,
}

function syntheticPolicies(holder: Grants): Generator<AclPolicy | undefined> {
  return mapGrants(holder, IDENTITY_KINDS, SYNTHETIC)
}

export function appliesIn({ Datacenters }: AclPolicy, datacenter: string): boolean {
  return !Datacenters?.length || Datacenters.includes(datacenter)
}

/** Merges the datacenters of an identity that occurs twice. An empty list means all datacenters. */
function add(policies: Map<string, AclPolicy>, policy: AclPolicy): void {
  const other = policies.get(policy.ID)
  if (other === undefined) {
    policies.set(policy.ID, policy)
    return
  }
  const [one, two] = [other.Datacenters ?? [], policy.Datacenters ?? []]
  const Datacenters = one.length === 0 || two.length === 0 ? [] : [...new Set([...one, ...two])].sort()
  policies.set(policy.ID, { ...other, Datacenters })
}
