/** Evaluates an auth method's `TokenNameFormat`, which may use the variables of bind names, and the method's own. */
import type { AclAuthMethod } from '../../model/acl/acl.ts'
import { refused } from '../../model/errors.ts'
import { HilError, interpolate } from '../hil/hil.ts'

/** Of the format, and of the name, which is cut there: the caller chooses its variables. */
const CHARS_MAX = 4096

/** @throws ConsulError refused */
export function tokenName({ TokenNameFormat, Name, Type }: AclAuthMethod, names: Record<string, string>): string {
  if (!TokenNameFormat) return ''
  const invalid = (reason: string) => refused(`Invalid Auth Method: invalid TokenNameFormat: ${reason}`)
  if (TokenNameFormat.length > CHARS_MAX) throw invalid(`longer than ${CHARS_MAX} characters`)
  try {
    const name = interpolate(TokenNameFormat, { ...names, auth_method_name: Name, auth_method_type: Type })
    return name.slice(0, CHARS_MAX)
  } catch (error) {
    throw error instanceof HilError ? invalid(error.message) : error
  }
}
