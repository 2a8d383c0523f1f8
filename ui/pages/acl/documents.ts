/**
 * The drafts of tokens, roles, auth methods and binding rules. A draft is JSON text, which the form and the JSON view
 * both edit, so the two cannot differ. It has every field that a write sends, unknown ones included, and nothing that
 * the servers would ignore: policies, roles and templates appear by name only, because an ID beside a name would win.
 */
import type { AclLink, AclNodeIdentity, AclServiceIdentity, AclTemplatedPolicy } from '../../../src/api/index.ts'

export type Document = Record<string, unknown>
export type DocumentKind = 'tokens' | 'roles' | 'auth-methods' | 'binding-rules'

export interface GrantsDocument extends Document {
  Name?: string
  Description?: string
  Policies?: string[]
  Roles?: string[]
  ServiceIdentities?: AclServiceIdentity[]
  NodeIdentities?: AclNodeIdentity[]
  TemplatedPolicies?: AclTemplatedPolicy[]
  Local?: boolean
  ExpirationTTL?: string
}

export type Problem =
  | { kind: 'syntax' }
  /** The value has the wrong type, or a key of it is unknown. */
  | { kind: 'shape' | 'link' | 'managed' | 'immutable' | 'secret'; field: string }
  /** The servers match keys regardless of case, so this one would compete with `field`. */
  | { kind: 'spelling'; field: string }

export class DocumentError extends Error {
  override name = 'DocumentError'
  readonly problem: Problem
  constructor(problem: Problem) {
    super(`invalid document: ${JSON.stringify(problem)}`)
    this.problem = problem
  }
}

type Check = (value: unknown) => boolean
const isObject = (value: unknown): value is Document =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
const string: Check = (value) => typeof value === 'string'
const listOf =
  (check: Check): Check =>
  (value) =>
    Array.isArray(value) && value.every(check)
/** The first field is required. Unknown fields pass, except an ID or another spelling of a known one. */
const objectOf =
  (fields: Record<string, Check>, required = Object.keys(fields)[0]): Check =>
  (value) =>
    isObject(value) &&
    (!required || required in value) &&
    Object.entries(value).every(([key, each]) =>
      Object.hasOwn(fields, key) ? fields[key]!(each) : !sameKey([...Object.keys(fields), 'TemplateID'], key),
    )

const GRANTS = {
  ServiceIdentities: listOf(objectOf({ ServiceName: string, Datacenters: listOf(string) })),
  NodeIdentities: listOf(objectOf({ NodeName: string, Datacenter: string })),
  TemplatedPolicies: listOf(
    objectOf({ TemplateName: string, TemplateVariables: objectOf({ Name: string }, ''), Datacenters: listOf(string) }),
  ),
}
const NO_GRANTS = { ServiceIdentities: [], NodeIdentities: [], TemplatedPolicies: [] }

interface Schema {
  fields: Record<string, Check>
  /** The fields that every draft has, in order. */
  blank: Document
  /** Further fields of a new object. */
  initial?: Document
  /** The servers would keep the stored value if one of these were removed. */
  immutable: readonly string[]
}

const SCHEMAS: Record<DocumentKind, Schema> = {
  tokens: {
    fields: {
      Description: string,
      Policies: listOf(string),
      Roles: listOf(string),
      ...GRANTS,
      Local: (value) => typeof value === 'boolean',
      ExpirationTTL: string,
      ExpirationTime: string,
      AuthMethod: string,
      AccessorID: string,
      SecretID: string,
    },
    blank: { Description: '', Policies: [], Roles: [], ...NO_GRANTS, Local: false },
    initial: { ExpirationTTL: '' },
    immutable: ['ExpirationTime', 'AuthMethod'],
  },
  roles: {
    fields: { Name: string, Description: string, Policies: listOf(string), ...GRANTS },
    blank: { Name: '', Description: '', Policies: [], ...NO_GRANTS },
    immutable: [],
  },
  'auth-methods': {
    fields: { Name: string, Type: string, DisplayName: string, Description: string, Config: isObject },
    blank: { Name: '', Type: 'jwt', DisplayName: '', Description: '', Config: {} },
    immutable: ['Name', 'Type'],
  },
  'binding-rules': {
    fields: {
      AuthMethod: string,
      Description: string,
      Selector: string,
      BindType: string,
      BindName: string,
      BindVars: objectOf({ Name: string }, ''),
    },
    blank: { AuthMethod: '', Description: '', Selector: '', BindType: 'role', BindName: '' },
    immutable: ['AuthMethod'],
  },
}

/** Set by the servers. */
const MANAGED = ['ID', 'CreateIndex', 'ModifyIndex', 'CreateTime', 'Hash', 'SuccessorID']
const NOT_SHOWN = new Set([...MANAGED, 'AccessorID', 'SecretID', 'ExpirationTTL'])
const LINKS = ['Policies', 'Roles'] as const

/** Stands for a stored secret in an auth method's `Config`. A write that still has it keeps that secret. */
export const HIDDEN = '<hidden>'
const CONFIG_SECRETS = ['OIDCClientSecret', 'OIDCClientAssertion', 'ServiceAccountJWT']
export const isConfigSecret = (key: string): boolean => sameKey(CONFIG_SECRETS, key) !== undefined

/** Folds as Go's JSON decoder does, for which the long s and the Kelvin sign are letters too. */
function sameKey(keys: readonly string[], key: string): string | undefined {
  const folded = key.toUpperCase().toLowerCase()
  return keys.find((each) => each.toLowerCase() === folded)
}

export const textOf = (document: Document): string => JSON.stringify(document, null, 2)

/** @param preset fields of a new object */
export function draftOf(kind: DocumentKind, stored: object | null, preset: Document = {}): string {
  const { blank, initial } = SCHEMAS[kind]
  if (stored === null) return textOf({ ...blank, ...initial, ...preset })
  const document: Document = { ...blank }
  for (const [key, value] of Object.entries(stored)) if (!NOT_SHOWN.has(key) && value !== null) document[key] = value
  for (const key of LINKS) if (key in blank) document[key] = (document[key] as AclLink[]).map(({ Name }) => Name)
  if ('TemplatedPolicies' in blank) {
    const uses = document.TemplatedPolicies as AclTemplatedPolicy[]
    document.TemplatedPolicies = uses.map(({ TemplateID: _, ...use }) => ({
      ...use,
      TemplateVariables: withOneSpelling(use.TemplateVariables),
    }))
  }
  if (kind === 'binding-rules') document.BindVars = withOneSpelling(document.BindVars)
  if (kind === 'auth-methods')
    document.Config = mapSecrets(document.Config, (_, value) => (value === '' || value === null ? value : HIDDEN))
  return textOf(document)
}

/** Agents send a template's variable as both `name` and `Name`, and later versions of Consul only as `name`. */
function withOneSpelling(variables: unknown): Document | undefined {
  if (!isObject(variables)) return undefined
  const { name, ...others } = variables
  return { Name: name, ...others }
}

function mapSecrets(config: unknown, replace: (key: string, value: unknown) => unknown): Document {
  const entries = Object.entries((config ?? {}) as Document)
  return Object.fromEntries(entries.map(([key, value]) => [key, isConfigSecret(key) ? replace(key, value) : value]))
}

/** @throws DocumentError */
export function parse(kind: DocumentKind, text: string): Document {
  let document: unknown
  try {
    document = JSON.parse(text)
  } catch {
    // Reported below.
  }
  if (!isObject(document)) throw new DocumentError({ kind: 'syntax' })
  const { fields } = SCHEMAS[kind]
  for (const [field, value] of Object.entries(document)) {
    if (sameKey(MANAGED, field)) throw new DocumentError({ kind: 'managed', field })
    const known = sameKey(Object.keys(fields), field)
    if (known === undefined) continue
    if (known !== field) throw new DocumentError({ kind: 'spelling', field: known })
    if (!fields[field]!(value)) throw new DocumentError({ kind: sameKey(LINKS, field) ? 'link' : 'shape', field })
  }
  return document
}

/** The parsed draft, or why it cannot be saved. */
export function check(
  kind: DocumentKind,
  text: string,
  base: object | null,
): { document?: Document; problem?: Problem } {
  let document: Document | undefined
  try {
    document = parse(kind, text)
    requestOf(kind, text, base)
    return { document }
  } catch (error) {
    if (error instanceof DocumentError) return { document, problem: error.problem }
    throw error
  }
}

/** The fields for which the forms have no control. */
export function otherFields(kind: DocumentKind, document: Document): string[] {
  const shown = Object.keys(SCHEMAS[kind].fields).filter((key) => key !== 'AccessorID' && key !== 'SecretID')
  return Object.keys(document).filter((key) => !shown.includes(key))
}

/**
 * The body of the write.
 * @param base the version that the draft is based on; null to create
 * @throws DocumentError
 */
export function requestOf(kind: DocumentKind, text: string, base: object | null): Document {
  const request = parse(kind, text)
  const stored = base as Document | null
  const changed = stored && SCHEMAS[kind].immutable.find((field) => request[field] !== stored[field])
  if (changed) throw new DocumentError({ kind: 'immutable', field: changed })
  for (const key of LINKS) {
    if (!(key in SCHEMAS[kind].fields && key in request)) continue
    // An unchanged name means the object that was linked, even if it is renamed meanwhile.
    const linked = new Map(((stored?.[key] ?? []) as AclLink[]).map(({ ID, Name }) => [Name, ID]))
    request[key] = (request[key] as string[]).map((Name) => (linked.has(Name) ? { ID: linked.get(Name) } : { Name }))
  }
  if (request.ExpirationTTL === '') delete request.ExpirationTTL
  if (kind === 'auth-methods') {
    request.Config = mapSecrets(request.Config, (field, value) => {
      const secret = value === HIDDEN ? (stored?.Config as Document | null | undefined)?.[field] : value
      if (secret === undefined) throw new DocumentError({ kind: 'secret', field })
      return secret
    })
  }
  return request
}

/** Renaming or deleting a linked policy or role changes a token as it is read, but not its `ModifyIndex`. */
export function versionOf(stored: { ModifyIndex: number; Policies?: AclLink[]; Roles?: AclLink[] }): string {
  return JSON.stringify([stored.ModifyIndex, stored.Policies ?? [], stored.Roles ?? []])
}

/** Whether the second draft lacks a policy, role, identity or template of the first, or has it with other values. */
export function removesGrants(before: GrantsDocument, after: GrantsDocument): boolean {
  return ([...LINKS, 'ServiceIdentities', 'NodeIdentities', 'TemplatedPolicies'] as const).some((key) => {
    const kept = new Set((after[key] ?? []).map((each) => JSON.stringify(each)))
    return (before[key] ?? []).some((each) => !kept.has(JSON.stringify(each)))
  })
}
