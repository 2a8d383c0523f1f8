/** Flags shared by the `consul acl token` commands. */
import type { Io } from '../command-types.ts'
import { boolFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'

export const TOKEN_META = boolFlag('meta', "Also show each token's hash and Raft indexes.")

export const ROLE_FLAGS = [
  stringsFlag('role-id', 'ID or unique ID prefix of a role to attach to the token. May be repeated.'),
  stringsFlag('role-name', 'Name of a role to attach to the token. May be repeated.'),
] as const

export function accessorFlags(what: string) {
  return [
    stringFlag('accessor-id', `Accessor ID of the token to ${what}. A unique prefix is accepted.`),
    stringFlag('id', 'Deprecated alias of -accessor-id.'),
  ] as const
}

/** Returns the accessor ID from the flags. If none is given, prints `missing` and returns undefined. */
export function accessorFromFlags(
  io: Io,
  { 'accessor-id': accessor = '', id = '' }: { 'accessor-id'?: string; id?: string },
  missing: string,
): string | undefined {
  if (accessor !== '') return accessor
  io.err(id === '' ? missing : 'The -id parameter is deprecated. Use the -accessor-id parameter instead.')
  return id === '' ? undefined : id
}
