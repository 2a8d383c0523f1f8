/**
 * The identity that an auth method has validated: the fields for binding rule selectors and the variables for bind
 * names. Their names follow from the method's configuration, so rules can be validated before any login.
 */
import type { Fields } from '../filter/filter.ts'
import type { MethodConfig, TokenConfig } from './config.ts'

export interface Identity {
  /** The value that selectors are evaluated against. */
  row: unknown
  selectable: Fields
  /** The variables for `${…}` in bind names. */
  names: Record<string, string>
}

/** A JWT's claims, by their mapped names. */
export interface Claims {
  values: Record<string, string>
  lists: Record<string, string[]>
}

export interface ServiceAccount {
  namespace: string
  name: string
  uid: string
}

const text = { kind: 'text' } as const
const CLAIMS: Fields = {
  // With `strictPatterns`, a missing claim is matched as "". In Consul, `value.team matches "^admin$"` is true for a
  // JWT without that claim, which would grant a token.
  value: { kind: 'map', of: text, strictPatterns: true },
  list: { kind: 'map', of: { kind: 'list', of: text } },
}
const SERVICE_ACCOUNT: Fields = {
  serviceaccount: { kind: 'struct', fields: { namespace: text, name: text, uid: text } },
}

/** A mapped claim that the JWT lacks is absent for selectors, and empty in bind names. */
export function identityOfClaims(config: TokenConfig, { values, lists }: Claims): Identity {
  const blank = Object.values(config.ClaimMappings).map((name) => [name, ''])
  const variables = [...blank, ...Object.entries(values)].map(([name, each]) => [`value.${name}`, each])
  return { row: { value: values, list: lists }, selectable: CLAIMS, names: Object.fromEntries(variables) }
}

export function identityOfAccount(account: ServiceAccount): Identity {
  const names = Object.entries(account).map(([name, each]) => [`serviceaccount.${name}`, each])
  return { row: { serviceaccount: account }, selectable: SERVICE_ACCOUNT, names: Object.fromEntries(names) }
}

/** An identity with empty attributes, for validating binding rules. */
export function blankIdentity(config: MethodConfig): Identity {
  if (config.type === 'kubernetes') return identityOfAccount({ namespace: '', name: '', uid: '' })
  return identityOfClaims(config, { values: {}, lists: {} })
}
