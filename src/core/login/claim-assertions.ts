/** Evaluates the claim assertions of auto-config: filter expressions into which a request's names are interpolated. */
import { ConsulError } from '../../model/errors.ts'
import { matchesNow } from '../filter/filter.ts'
import { interpolate } from '../hil/hil.ts'
import type { Identity } from './identity.ts'

/** These would end a string of the expression, or start an escape in it. */
const STRING_SYNTAX = /[`'"\\\s]/
/** The dot is missing because host names have it. */
const PATTERN_SYNTAX = /[$()*+?[\]^{|}]/
const USES_PATTERN = /\smatches\s/

/** @throws ConsulError refused for a name that would be read as part of an expression's syntax */
export function assertionsHold(
  assertions: readonly string[],
  names: Record<string, string>,
  { selectable, row }: Pick<Identity, 'selectable' | 'row'>,
): boolean {
  const usesPattern = assertions.some((assertion) => USES_PATTERN.test(assertion))
  for (const [field, value] of Object.entries(names)) {
    if (STRING_SYNTAX.test(value) || (usesPattern && PATTERN_SYNTAX.test(value)))
      throw new ConsulError('refused', `Invalid request field. ${field} = \`${value}\``)
  }
  return assertions.every((assertion) => matchesNow(interpolate(assertion, names), selectable, row))
}
