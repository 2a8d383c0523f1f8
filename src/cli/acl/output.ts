/** Prints the result of a `consul acl` command as text or JSON. */
import { type Plain, writePlain } from '../../api/index.ts'
import { fail } from '../command.ts'
import type { Io } from '../command-types.ts'
import { listedFields } from '../terminal.ts'

/** An object's fields in the order in which Consul's CLI prints them. A trailing `?` means omit if empty. */
export type Fields<Thing> = readonly ((keyof Thing & string) | `${keyof Thing & string}?`)[]

export interface OutputFlags {
  format?: string
  meta?: boolean
}

/**
 * @param pretty gets `found` escaped for a terminal, and returns newline-terminated lines; an empty string prints
 *   nothing
 * @returns the exit code
 */
export function show<T>(
  io: Io,
  { format = 'pretty' }: OutputFlags,
  found: T,
  pretty: (found: T) => string,
  json: () => unknown,
): number {
  if (format !== 'pretty' && format !== 'json') return fail(io, `Unknown format: ${format}`)
  const output =
    format === 'json' ? writePlain(json() as Plain, '    ') : pretty(listedFields(io, found, ['Rules', 'Config']))
  if (output !== '') io.out(output)
  return 0
}

export function ordered<Thing extends object>(thing: Thing, fields: Fields<Thing>): Record<string, unknown> {
  const found = fields.flatMap((field) => {
    const optional = field.endsWith('?')
    const name = optional ? field.slice(0, -1) : field
    const value = (thing as Record<string, unknown>)[name] ?? null
    const isEmpty = value === null || value === '' || value === 0 || (Array.isArray(value) && value.length === 0)
    return optional && isEmpty ? [] : [[name, value]]
  })
  return Object.fromEntries(found)
}
