/**
 * Who logs in, as an auth method vouches for him: what selectors of binding rules may ask, and what names may be made of.
 * Which of it there is follows from the method's configuration, so rules can be checked before anybody logs in.
 */
import type { Fields } from '../filter/filter.ts'
import type { MethodConfig, TokenConfig } from './config.ts'

export interface Identity {
  /** What selectors look at. */
  row: unknown
  selectable: Fields
  /** By which `${…}` in names of bindings stands for something. */
  names: Record<string, string>
}

/** Of a token, by the names that the method gives them. */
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
  // In Consul, `value.team matches "^admin$"` holds for a JWT without that claim, and grants a token.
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

/** Nobody, as whom rules are tried. */
export function blankIdentity(config: MethodConfig): Identity {
  if (config.type === 'kubernetes') return identityOfAccount({ namespace: '', name: '', uid: '' })
  return identityOfClaims(config, { values: {}, lists: {} })
}
