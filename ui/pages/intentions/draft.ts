/** The state of the intention form, its conversion from and to the API's fields, and its validation. */
import type { IntentionPermission } from '../../../src/api/index.ts'
import { maxOf } from '../../../src/base/data/lists.ts'
import { unshown } from '../../unshown.ts'
import { type Access, accessOf, type Pair, type Rule, ruleOf, WILDCARD } from './model.ts'

export const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'CONNECT', 'OPTIONS', 'TRACE'] as const
export const PATH_MATCHES = ['PathPrefix', 'PathExact', 'PathRegex'] as const
export const HEADER_MATCHES = ['Exact', 'Prefix', 'Suffix', 'Contains', 'Regex', 'Present'] as const
const DESCRIPTION_BYTES_MAX = 512

export interface HeaderDraft {
  name: string
  match: (typeof HEADER_MATCHES)[number]
  value: string
  invert: boolean
  ignoreCase: boolean
  /** Fields that the form does not edit. */
  others: object
}

export interface PermissionDraft {
  /** Identifies the row while it is moved. */
  key: number
  action: 'allow' | 'deny'
  /** "" for any path. */
  pathMatch: (typeof PATH_MATCHES)[number] | ''
  path: string
  /** Empty for all methods. */
  methods: readonly string[]
  headers: readonly HeaderDraft[]
  /** Fields that the form does not edit: of the permission, such as `JWT`, and of its `HTTP` block. */
  others: Pick<IntentionPermission, 'JWT'>
  httpOthers: object
}

export interface Draft {
  /** Undefined until the user has chosen: a new intention has no default. */
  access: Access | undefined
  /** Kept while `access` is allow or deny, so that switching back restores them. */
  permissions: readonly PermissionDraft[]
  description: string
}

export function draftOf(rule: Rule | undefined): Draft {
  const permissions = (rule?.Permissions ?? []).map(permissionDraft)
  return { access: rule && accessOf(rule), permissions, description: rule?.Description ?? '' }
}

function permissionDraft({ Action, HTTP, ...others }: IntentionPermission, key: number): PermissionDraft {
  const { PathExact: _exact, PathPrefix: _prefix, PathRegex: _regex, Methods = [], Header = [], ...httpOthers } = HTTP
  const pathMatch = PATH_MATCHES.find((name) => HTTP[name]) ?? ''
  const headers = Header.map((header): HeaderDraft => {
    const { Name, Exact, Prefix, Suffix, Contains, Regex, Present: _present, Invert, IgnoreCase, ...others } = header
    const match = HEADER_MATCHES.find((name) => header[name]) ?? 'Exact'
    const value = Exact || Prefix || Suffix || Contains || Regex || ''
    return { name: Name, match, value, invert: Invert ?? false, ignoreCase: IgnoreCase ?? false, others }
  })
  const path = pathMatch === '' ? '' : HTTP[pathMatch]!
  return { key, action: Action, pathMatch, path, methods: Methods, headers, others, httpOthers }
}

export function newPermission(existing: readonly PermissionDraft[]): PermissionDraft {
  const key =
    maxOf(
      existing.map((each) => each.key),
      -1,
    ) + 1
  return {
    key,
    action: 'allow',
    pathMatch: 'PathPrefix',
    path: '',
    methods: [],
    headers: [],
    others: {},
    httpOthers: {},
  }
}

export const NEW_HEADER: HeaderDraft = {
  name: '',
  match: 'Exact',
  value: '',
  invert: false,
  ignoreCase: false,
  others: {},
}

/** The servers refuse `IgnoreCase` with the other matches. */
export const canIgnoreCase = (match: HeaderDraft['match']): boolean => match !== 'Regex' && match !== 'Present'

/** The fields that the form keeps, and does not show. It shows a JWT requirement. */
export function unshownOfPermission({ others, httpOthers, headers }: PermissionDraft): string[] {
  return unshown([others, httpOthers, ...headers.map((header) => header.others)], ['JWT'])
}

export function ruleOfDraft({ access, permissions, description }: Draft): Rule {
  if (access !== 'app-aware') return ruleOf({ Action: access, Description: description })
  return ruleOf({ Permissions: permissions.map(permissionOf), Description: description })
}

function permissionOf(draft: PermissionDraft): IntentionPermission {
  const { action, pathMatch, path, methods, headers, others, httpOthers } = draft
  const Header = headers.map(({ name, match, value, invert, ignoreCase, others }) => ({
    Name: name,
    [match]: match === 'Present' ? true : value,
    ...(invert && { Invert: true }),
    ...(ignoreCase && canIgnoreCase(match) && { IgnoreCase: true }),
    ...others,
  }))
  const HTTP = {
    ...(pathMatch !== '' && { [pathMatch]: path }),
    ...(Header.length > 0 && { Header }),
    ...(methods.length > 0 && { Methods: [...methods] }),
    ...httpOthers,
  }
  return { Action: action, HTTP, ...others }
}

export type Problem =
  | 'required'
  | 'partialWildcard'
  | 'wildcardPeer'
  | 'chooseAccess'
  | 'wildcardDestination'
  | 'noPermissions'
  | 'noCondition'
  | 'noSlash'
  | 'tooLong'

/**
 * By field: `source`, `peer`, `destination`, `access`, `description`, `KEY`, `KEY.path`, `KEY.INDEX.name` or `.value`.
 */
export type Problems = Partial<Record<string, Problem>>

/** An empty path or header value must never be saved: the servers would read it as "any". */
export function problemsOf(pair: Pair, { access, permissions, description }: Draft): Problems {
  const problems: Problems = {}
  for (const end of ['source', 'destination'] as const) {
    if (pair[end] === '') problems[end] = 'required'
    else if (pair[end] !== WILDCARD && pair[end].includes(WILDCARD)) problems[end] = 'partialWildcard'
  }
  if (pair.peer.includes(WILDCARD)) problems.peer = 'wildcardPeer'
  if (new TextEncoder().encode(description).length > DESCRIPTION_BYTES_MAX) problems.description = 'tooLong'
  if (access === undefined) problems.access = 'chooseAccess'
  if (access !== 'app-aware') return problems
  if (pair.destination === WILDCARD) problems.access = 'wildcardDestination'
  else if (permissions.length === 0) problems.access = 'noPermissions'
  for (const { key, pathMatch, path, methods, headers } of permissions) {
    if (pathMatch === '') {
      if (methods.length + headers.length === 0) problems[key] = 'noCondition'
    } else if (path === '') problems[`${key}.path`] = 'required'
    else if (pathMatch !== 'PathRegex' && !path.startsWith('/')) problems[`${key}.path`] = 'noSlash'
    for (const [at, { name, match, value }] of headers.entries()) {
      if (name === '') problems[`${key}.${at}.name`] = 'required'
      if (match !== 'Present' && value === '') problems[`${key}.${at}.value`] = 'required'
    }
  }
  return problems
}

/** Swaps an item with its neighbor. */
export function moved<T>(items: readonly T[], at: number, by: 1 | -1): readonly T[] {
  const to = at + by
  return to < 0 || to >= items.length ? items : items.with(at, items[to]!).with(to, items[at]!)
}
