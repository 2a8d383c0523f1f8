/**
 * The kinds of grants that tokens and roles hold. Code that handles each kind does so with a table of one of these
 * types, so a kind that is added to `GRANT_FIELDS` does not compile until it is handled everywhere.
 */
import { type AclToken, GRANT_FIELDS, IDENTITY_FIELDS } from './acl.ts'
import { variableOf } from './templates.ts'

export type GrantKind = keyof typeof GRANT_FIELDS
/** The kinds that generate a synthetic policy. The others are links. */
export type IdentityKind = keyof typeof IDENTITY_FIELDS

export type Grant<Kind extends GrantKind> = NonNullable<AclToken[Kind]>[number]
/** A token, a role, or a part of one. */
export type GrantHolder = { readonly [Kind in GrantKind]?: readonly Grant<Kind>[] | null | undefined }
/** A function for each of these kinds. */
export type PerKind<Kinds extends GrantKind, Result> = { [Kind in Kinds]: (grant: Grant<Kind>) => Result }

/** In the order of the fields, on which the hashes depend. */
export const GRANT_KINDS = Object.keys(GRANT_FIELDS) as readonly GrantKind[]
export const IDENTITY_KINDS = Object.keys(IDENTITY_FIELDS) as readonly IdentityKind[]

export function* mapGrants<Result, Kinds extends GrantKind>(
  holder: GrantHolder,
  kinds: readonly Kinds[],
  table: PerKind<NoInfer<Kinds>, Result>,
): Generator<Result> {
  for (const kind of kinds) {
    const map = table[kind] as (grant: unknown) => Result
    for (const grant of holder[kind] ?? []) yield map(grant)
  }
}

export function countGrants(holder: GrantHolder, kinds: readonly GrantKind[]): number {
  return kinds.reduce((count, kind) => count + (holder[kind]?.length ?? 0), 0)
}

const KEYS: PerKind<GrantKind, string> = {
  Policies: ({ ID }) => `policy ${ID}`,
  Roles: ({ ID }) => `role ${ID}`,
  ServiceIdentities: (each) => JSON.stringify(['service', each.ServiceName, each.Datacenters ?? []]),
  NodeIdentities: (each) => JSON.stringify(['node', each.NodeName, each.Datacenter]),
  TemplatedPolicies: (each) =>
    JSON.stringify(['template', each.TemplateName, variableOf(each), each.Datacenters ?? []]),
}

/** A key for each grant. Grants with the same key give the same permissions in the same datacenters. */
export function grantKeys(holder: GrantHolder, kinds: readonly GrantKind[]): string[] {
  return [...mapGrants<string, GrantKind>(holder, kinds, KEYS)]
}
