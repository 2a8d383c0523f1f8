/** The conditions on an HTTP request, in one form for intentions, service routers and the routes of API gateways. */
import type { HttpRoute } from '../../../src/model/config-entries/config-entry.ts'

interface ValueMatch {
  Name: string
  Present?: boolean
  Exact?: string
  Prefix?: string
  Suffix?: string
  Regex?: string
  Invert?: boolean
}

/** As in intentions and service routers. */
export interface RequestMatch {
  PathExact?: string
  PathPrefix?: string
  PathRegex?: string
  Methods?: readonly string[] | null
  Header?: readonly ValueMatch[] | null
  QueryParam?: readonly ValueMatch[] | null
}

const OPERATORS = ['Exact', 'Prefix', 'Suffix', 'Regex', 'Present'] as const

export interface Condition {
  subject: 'method' | 'path' | 'header' | 'query'
  /** Of the header or query parameter. */
  name: string
  operator: (typeof OPERATORS)[number]
  value: string
  isInverted: boolean
}

/** All of them must hold. */
export function conditionsOf(match: RequestMatch): Condition[] {
  const { PathExact, PathPrefix, PathRegex, Methods, Header, QueryParam } = match
  const subjects: (readonly [Condition['subject'], ValueMatch])[] = [
    ['method', { Name: '', Exact: Methods?.join(', ') }],
    ['path', { Name: '', Exact: PathExact, Prefix: PathPrefix, Regex: PathRegex }],
    ...(Header ?? []).map((each) => ['header', each] as const),
    ...(QueryParam ?? []).map((each) => ['query', each] as const),
  ]
  return subjects.flatMap(([subject, each]) => {
    const operator = OPERATORS.find((name) => each[name])
    if (operator === undefined) return []
    const value = operator === 'Present' ? '' : each[operator]!
    return [{ subject, name: each.Name, operator, value, isInverted: each.Invert ?? false }]
  })
}

type GatewayMatch = NonNullable<NonNullable<HttpRoute['Rules']>[number]['Matches']>[number]

/** Converts a match of an `http-route`, which names its operators in lower case. */
export function fromGatewayMatch({ Method, Path, Headers, Query }: GatewayMatch): RequestMatch {
  const valueMatch = ({ Name, Match, Value }: { Name: string; Match: string; Value: string }): ValueMatch => {
    const operator = OPERATORS.find((name) => name.toLowerCase() === Match) ?? 'Exact'
    return { Name, [operator]: operator === 'Present' ? true : Value }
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
