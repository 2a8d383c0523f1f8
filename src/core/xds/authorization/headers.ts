/**
 * Conditions on a request's headers that hold up against case and repetition. Depending on its version, Envoy's RBAC
 * filter matches a repeated header joined by commas or value by value, so a filter before it copies the joined value
 * into metadata.
 */
import type { IntentionPermission } from '../../../model/config-entries/intentions.ts'
import { pack } from '../../../model/envoy/any.ts'
import type { Any, Permission, StringMatcher } from '../../../model/envoy/types.ts'
import { ALWAYS, and, anyOf, type Match, metadata, not, or, regex, UNKNOWN } from './conditions.ts'
import { normalizedOnly } from './paths.ts'

export type HeaderPermission = NonNullable<NonNullable<IntentionPermission['HTTP']>['Header']>[number]

const METADATA_NAMESPACE = 'consul.intentions'
/** One value, without the surrounding whitespace that HTTP/2 preserves and HTTP/1 drops. */
const SINGLE_VALUE = regex(String.raw`[^,\s](?:[^,]*[^,\s])?`)
/** Commas are common in a User-Agent, but Envoy joins repeated ones without a space. */
const SINGLE_USER_AGENT = regex(String.raw`[^,\s](?:(?:[^,]|, )*[^,\s])?`)

const header = (name: string, matcher: StringMatcher): Permission => ({ header: { name, string_match: matcher } })
const present = (name: string): Permission => ({ header: { name, present_match: true } })
/** Envoy forwards these headers as one line, so the application sees what the RBAC filter sees. */
const isCoalesced = (name: string) => name.startsWith(':') || name === 'user-agent'

/** The name under which Envoy keeps a header. */
export function headerName({ Name }: HeaderPermission): string {
  const name = Name.toLowerCase()
  return name === 'host' ? ':authority' : name
}

export function headerMatch(permission: HeaderPermission): Match {
  const name = headerName(permission)
  if (/[\0\r\n]/.test(name)) return UNKNOWN
  if (permission.Present) {
    const condition = permission.Invert ? not(present(name)) : present(name)
    return { certain: condition, possible: condition }
  }
  const { certain, possible } = valueMatch(name, permission)
  if (!permission.Invert) return { certain, possible }
  // A missing header is not allowed by an inverted match, as in Consul, and does not escape an inverted deny.
  return { certain: and(present(name), not(possible)), possible: not(certain) }
}

function valueMatch(name: string, permission: HeaderPermission): Match {
  const { Exact, Prefix, Suffix, Contains = '', Regex, IgnoreCase } = permission
  const literal = Exact || Prefix || Suffix || Contains
  if (literal === '' && Regex === '') return UNKNOWN
  const joined = (matcher: StringMatcher) =>
    isCoalesced(name) ? header(name, matcher) : metadata(METADATA_NAMESPACE, [name], { string_match: matcher })
  const single = name === ':path' ? ALWAYS : joined(name === 'user-agent' ? SINGLE_USER_AGENT : SINGLE_VALUE)
  let match: Match
  if (literal === '') {
    match = {
      certain: and(joined(regex(Regex)), single),
      possible: or(header(name, regex(Regex)), header(name, regex(`(?i)${Regex}`)), and(present(name), not(single))),
    }
  } else {
    const kind = Exact !== '' ? 'exact' : Prefix !== '' ? 'prefix' : Suffix !== '' ? 'suffix' : 'contains'
    const matcher: StringMatcher = { [kind]: literal, ...(IgnoreCase && { ignore_case: true }) }
    // `Contains`, and a literal with commas, are meant for a list; the first element marks the lists that may contain
    // it.
    const element = literal.split(',').find((part) => part.trim() !== '') ?? literal
    match = {
      certain: and(joined(matcher), literal.includes(',') || kind === 'contains' ? ALWAYS : single),
      possible: or(
        header(name, { ...matcher, ignore_case: true }),
        and(header(name, { contains: element.trim() || element, ignore_case: true }), not(single)),
      ),
    }
  }
  return name === ':path' ? normalizedOnly(match, literal || Regex) : match
}

export function methodMatch(methods: readonly string[]): Match {
  return {
    certain: anyOf(methods.map((exact) => header(':method', { exact }))),
    possible: anyOf(methods.map((exact) => header(':method', { exact, ignore_case: true }))),
  }
}

/** The configuration of the filter that copies the headers whose values are matched. */
export function headerCopier(permissions: readonly HeaderPermission[]): Any {
  const names = permissions.filter(({ Present }) => !Present).map(headerName)
  const copied = [...new Set(names)].filter((name) => !isCoalesced(name) && !/[\0\r\n]/.test(name)).sort()
  // Envoy requires a rule.
  if (copied.length === 0) copied.push(':method')
  return pack('envoy.extensions.filters.http.header_to_metadata.v3.Config', {
    request_rules: copied.map((name) => ({
      header: name,
      on_header_present: { metadata_namespace: METADATA_NAMESPACE, key: name },
    })),
  })
}
