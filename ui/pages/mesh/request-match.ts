/** The conditions on an HTTP request, in one form for intentions, service routers and the routes of API gateways. */
import type { HttpRoute } from '../../../src/model/config-entries/config-entry.ts'
import { unshown } from '../../unshown.ts'

interface ValueMatch {
  Name: string
  Present?: boolean
  Exact?: string
  Prefix?: string
  Suffix?: string
  Contains?: string
  Regex?: string
  Invert?: boolean
  IgnoreCase?: boolean
}

/** As in intentions and service routers. */
export interface RequestMatch {
  PathExact?: string
  PathPrefix?: string
  PathRegex?: string
  /** Of the path. */
  CaseInsensitive?: boolean
  Methods?: readonly string[] | null
  Header?: readonly ValueMatch[] | null
  QueryParam?: readonly ValueMatch[] | null
}

const OPERATORS = ['Exact', 'Prefix', 'Suffix', 'Contains', 'Regex', 'Present'] as const

export interface Condition {
  subject: 'method' | 'path' | 'header' | 'query'
  /** Of the header or query parameter. */
  name: string
  operator: (typeof OPERATORS)[number]
  value: string
  isInverted: boolean
  ignoresCase: boolean
}

/** All of them must hold. */
export function conditionsOf(match: RequestMatch): Condition[] {
  const { PathExact, PathPrefix, PathRegex, CaseInsensitive, Methods, Header, QueryParam } = match
  const subjects: (readonly [Condition['subject'], ValueMatch])[] = [
    ['method', { Name: '', Exact: Methods?.join(', ') }],
    ['path', { Name: '', Exact: PathExact, Prefix: PathPrefix, Regex: PathRegex, IgnoreCase: CaseInsensitive }],
    ...(Header ?? []).map((each) => ['header', each] as const),
    ...(QueryParam ?? []).map((each) => ['query', each] as const),
  ]
  return subjects.flatMap(([subject, each]) => {
    // A gateway's route can ask for an empty value.
    const operator = OPERATORS.find((name) => each[name]) ?? OPERATORS.find((name) => each.Name && each[name] === '')
    if (operator === undefined) return []
    const value = operator === 'Present' ? '' : each[operator]!
    const { Name: name, Invert: isInverted = false, IgnoreCase: ignoresCase = false } = each
    return [{ subject, name, operator, value, isInverted, ignoresCase }]
  })
}

const SHOWN = [
  ...['PathExact', 'PathPrefix', 'PathRegex', 'CaseInsensitive', 'Methods'],
  ...['Name', 'Invert', 'IgnoreCase', ...OPERATORS].flatMap((name) => [`Header.${name}`, `QueryParam.${name}`]),
]

/** The fields of a match for which there is no condition. */
export const unshownOfMatch = (match: RequestMatch | undefined): string[] => unshown(match, SHOWN)

type GatewayMatch = NonNullable<NonNullable<HttpRoute['Rules']>[number]['Matches']>[number]

/** Converts a match of an `http-route`, which names its operators in lower case. */
export function fromGatewayMatch({ Method, Path, Headers, Query }: GatewayMatch): RequestMatch {
  const valueMatch = (given: { Name: string; Match: string; Value: string; Invert?: boolean }): ValueMatch => {
    const { Match, Value, ...others } = given
    const operator = OPERATORS.find((name) => name.toLowerCase() === Match) ?? 'Exact'
    return { ...others, [operator]: operator === 'Present' ? true : Value }
  }
  const path = valueMatch({ Name: '', ...Path })
  return {
    PathExact: path.Exact,
    PathPrefix: path.Prefix,
    PathRegex: path.Regex,
    Methods: Method ? [Method] : [],
    Header: Headers?.map(valueMatch),
    QueryParam: Query?.map(valueMatch),
  }
}
