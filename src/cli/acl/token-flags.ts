/** Flags shared by the `consul acl token` commands. */
import type { Io } from '../command-types.ts'
import { text, texts, yes } from '../flag-kinds.ts'

export const TOKEN_META = yes('meta', "Also show each token's hash and Raft indexes.")

export const ROLE_FLAGS = [
  texts('role-id', 'ID or unique ID prefix of a role to attach to the token. May be repeated.'),
  texts('role-name', 'Name of a role to attach to the token. May be repeated.'),
] as const

export function accessorFlags(what: string) {
  return [
    text('accessor-id', `Accessor ID of the token to ${what}. A unique prefix is accepted.`),
    text('id', 'Deprecated alias of -accessor-id.'),
  ] as const
}

/** Returns the accessor ID from the flags. If none is given, prints `missing` and returns undefined. */
export function namedToken(
  io: Io,
  { 'accessor-id': accessor = '', id = '' }: { 'accessor-id'?: string; id?: string },
  missing: string,
): string | undefined {
  if (accessor !== '') return accessor
  io.err(id === '' ? missing : 'The -id parameter is deprecated. Use the -accessor-id parameter instead.')
  return id === '' ? undefined : id
}
