/**
 * The identity that an auth method has validated: the fields for binding rule selectors and the variables for bind
 * names. Their names follow from the method's configuration, so rules can be validated before any login.
 */
import type { Fields } from '../filter/filter.ts'
import type { AwsIamConfig } from './aws-config.ts'
import type { MethodConfig, TokenConfig } from './config.ts'

export interface Identity {
  /** The value that selectors are evaluated against. */
  row: unknown
  selectable: Fields
  /** The variables for `${…}` in bind names. */
  names: Record<string, string>
  /** A JWT's claim `sub`, which rules see only if it is mapped. */
  subject?: string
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

/** An IAM role or user. Its path and tags are known only with `EnableIAMEntityDetails`. */
export interface IamEntity {
  name: string
  id: string
  account: string
  path: string
  tags: ReadonlyMap<string, string>
}

const text = { kind: 'text' } as const
const CLAIMS: Fields = {
  value: { kind: 'map', of: text },
  list: { kind: 'map', of: { kind: 'list', of: text } },
}
const SERVICE_ACCOUNT: Fields = {
  serviceaccount: { kind: 'struct', fields: { namespace: text, name: text, uid: text } },
}
const IAM_ENTITY: Fields = {
  entity_name: text,
  entity_id: text,
  account_id: text,
  entity_path: text,
  entity_tags: { kind: 'map', of: text },
}

/** A mapped claim that the JWT lacks is absent for selectors, and empty in bind names. */
export function identityOfClaims(config: TokenConfig, { values, lists }: Claims, sub?: unknown): Identity {
  const blank = Object.values(config.ClaimMappings).map((name) => [name, ''])
  const variables = [...blank, ...Object.entries(values)].map(([name, each]) => [`value.${name}`, each])
  const names = Object.fromEntries(variables)
  return {
    row: { value: values, list: lists },
    selectable: CLAIMS,
    names,
    ...(typeof sub === 'string' && { subject: sub }),
  }
}

export function identityOfAccount(account: ServiceAccount): Identity {
  const names = Object.entries(account).map(([name, each]) => [`serviceaccount.${name}`, each])
  return { row: { serviceaccount: account }, selectable: SERVICE_ACCOUNT, names: Object.fromEntries(names) }
}

/** Only the tags in `IAMEntityTags` are exposed. One that the entity lacks is empty. */
export function identityOfEntity(config: AwsIamConfig, { name, id, account, path, tags }: IamEntity): Identity {
  const exposed = config.IAMEntityTags.map((tag) => [tag, tags.get(tag) ?? ''])
  const always = { entity_name: name, entity_id: id, account_id: account }
  const tagNames = Object.fromEntries(exposed.map(([tag, value]) => [`entity_tags.${tag}`, value]))
  return {
    row: { ...always, entity_path: path, entity_tags: Object.fromEntries(exposed) },
    selectable: IAM_ENTITY,
    names: { ...always, ...(config.EnableIAMEntityDetails && { entity_path: path }), ...tagNames },
  }
}

/** An identity with empty attributes, for validating binding rules. */
export function blankIdentity(config: MethodConfig): Identity {
  if (config.type === 'kubernetes') return identityOfAccount({ namespace: '', name: '', uid: '' })
  if (config.type === 'aws-iam') {
    return identityOfEntity(config, { name: '', id: '', account: '', path: '', tags: new Map() })
  }
  return identityOfClaims(config, { values: {}, lists: {} })
}
