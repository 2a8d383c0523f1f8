/**
 * The only GETs that a rehearsal compares: each depends on the replicated state alone, changes
 * nothing and does not block. The table also says from which stored rows each answer is derived.
 */
import { unescape as unescapeLeniently } from 'node:querystring'
import { escapePath } from '../../api/transport/client.ts'
import { fieldOf, instanceOf, listOf, type Mismatch, nodeOf, textOf } from './mismatches.ts'
import type { Planned, Question, Read, Source } from './question.ts'

interface Cause extends Mismatch {
  /** What the route's `*` stands for. */
  name: string
  query: URLSearchParams
  read: Read
}

interface Route extends Pick<Question, 'isMap' | 'isUnordered' | 'joined'> {
  sources?(cause: Cause): Source[] | Promise<Source[]>
}

/** Parameters that select rows, or the form of an answer. */
const KEPT = new Set(
  'authmethod by destination filter keys name node-meta passing recurse separator source tag'.split(' '),
)
/** Parameters for blocking, caching, credentials and presentation. `near` sorts by coordinates, which keep changing. */
const DROPPED = new Set('cached consistent index leader max_stale near pretty raw stale token wait'.split(' '))
/** Consul redirects such a path, possibly to another endpoint. */
const REDIRECTED = /\/\/|\/\.\.?(\/|$)/

export const NOT_ALLOWED = 'not a plain read of the replicated state'

export const urlOf = (route: string, name: string): string => `/v1/${route.replace('*', () => escapePath(name))}`

const isSame = (one: string, other: string) => one.toLowerCase() === other.toLowerCase()

function entries(kinds: string[], names?: string[]): Source[] {
  const concerns = names && ((row: unknown) => names.some((name) => isSame(name, textOf(row, 'Name'))))
  return kinds.map((kind) => ({ url: urlOf('config/*', kind), concerns }))
}

const GATEWAYS = entries(['terminating-gateway', 'ingress-gateway'])
const instances = (service: string): Source => ({ url: urlOf('health/service/*', service) })

/** The node, instance and checks that a row of the catalog stands for. */
function catalogRows({ rows: [ours, theirs], isInRow }: Cause): Source[] {
  const row = theirs ?? ours
  if (nodeOf(row) === '') return []
  const [node, checks] = [urlOf('catalog/node/*', nodeOf(row)), urlOf('health/node/*', nodeOf(row))]
  const isNode = (other: unknown) => instanceOf(other) === ''
  const concerns = (other: unknown) => isNode(other) || isSame(instanceOf(other), instanceOf(row))
  return isInRow ? [{ url: node, concerns: isNode }] : [node, checks].map((url) => ({ url, concerns }))
}

function taggedInstances({ top, rows: [ours, theirs] }: Cause): Source[] {
  const tag = ours ?? theirs
  const concerns = (row: unknown) => typeof tag !== 'string' || listOf(fieldOf(row, 'Service', 'Tags')).includes(tag)
  return [{ ...instances(top), concerns }]
}

function meshRows(cause: Cause): Source[] {
  const isGateway = (row: unknown) => /gateway/.test(textOf(row, 'ServiceKind') || textOf(row, 'Service', 'Kind'))
  return [...catalogRows(cause), ...(cause.rows.some(isGateway) ? gatewayLinks(cause.name) : [])]
}

function gatewayLinks(service: string): Source[] {
  const proxies = { url: urlOf('health/service/*', `${service}-sidecar-proxy`) }
  return [...GATEWAYS, instances(service), proxies, ...entries(['service-defaults'], [service])]
}

async function chainEntries({ name, path, read }: Cause): Promise<Source[]> {
  if (path.includes('VirtualIPs'))
    return [
      { url: urlOf('health/connect/*', name), byIndex: true },
      ...entries([...ROUTING_KINDS, 'service-defaults', 'service-intentions'], [name]),
    ]
  // A redirect or nested splitter leaves no trace in the compiled chain, so the entries are followed.
  const names = new Set([name])
  for (const service of names) {
    for (const kind of ROUTING_KINDS) {
      const entry = JSON.stringify((await read(urlOf(`config/${kind}/*`, service))) ?? {})
      JSON.parse(entry, (field, value) => field === 'Service' && typeof value === 'string' && names.add(value))
    }
  }
  return [...entries([...ROUTING_KINDS, 'service-defaults'], [...names]), ...entries(['proxy-defaults'])]
}

const ROUTING_KINDS = ['service-resolver', 'service-splitter', 'service-router']

function intentionsTo(destination: string): Source[] {
  const concerns = (row: unknown) => [destination, '*'].some((name) => isSame(name, textOf(row, 'DestinationName')))
  return [{ url: '/v1/connect/intentions', concerns }, ...entries(['service-defaults'], [destination])]
}

const matchedIntentions = ({ rows }: Cause) => intentionsTo(textOf(rows[0] ?? rows[1], 'DestinationName'))

/** @param isConcerned selects among the instances of the query's service */
export async function queryRows(name: string, read: Read, isConcerned: Source['concerns']): Promise<Source[]> {
  const query = fieldOf(await read(urlOf('query/*/explain', name)), 'Query')
  const route = fieldOf(query, 'Service', 'Connect') ? 'health/connect/*' : 'health/service/*'
  const concerns = (row: unknown) =>
    textOf(row, 'ID') === textOf(query, 'ID') || name.toLowerCase().startsWith(textOf(row, 'Name').toLowerCase())
  return [
    { url: '/v1/query', concerns },
    { url: urlOf(route, textOf(query, 'Service', 'Service')), concerns: isConcerned },
  ]
}

/** The index of a prefix misses some deletions, but that of a missing key does not. */
async function keyRows({ rows: [ours, theirs], read }: Cause): Promise<Source[]> {
  if (typeof theirs === 'string') return [{ url: urlOf('kv/*?keys&separator=/', theirs), byIndex: true }]
  const [first] = typeof ours === 'string' ? listOf(await read(urlOf('kv/*?keys', ours))) : []
  const key = textOf(first ?? ours) || textOf(ours, 'Key')
  // A key that is redirected cannot be read alone.
  const url = REDIRECTED.test(`/${key}`) ? '/v1/kv/?keys&separator=/' : urlOf('kv/*', key)
  return key === '' ? [] : [{ url, byIndex: true }]
}

function withIds(url: string, links: unknown[]): Source {
  const ids = new Set(links.map((link) => textOf(link, 'ID')))
  return { url, concerns: (row) => ids.has(textOf(row, 'ID')) }
}

const linksOf = (holders: unknown[], field: string) => holders.flatMap((each) => listOf(fieldOf(each, field)))

/** A token, and the roles and policies that it has in the snapshot. */
export async function tokenRows(accessor: string, read: Read): Promise<Source[]> {
  const url = urlOf('acl/token/*', accessor)
  const token = await read(url)
  const links = linksOf([token], 'Roles')
  const roles = await Promise.all(links.map((link) => read(urlOf('acl/role/*', textOf(link, 'ID')))))
  return [{ url }, withIds('/v1/acl/roles', links), withIds('/v1/acl/policies', linksOf([token, ...roles], 'Policies'))]
}

/** @param table a read with the index of the rows' table, which the response for a missing one lacks */
const aclHolder = (table: string): Route => ({
  joined: /^(\[\])?\.(Policies|Roles)/,
  sources({ isInRow, kind, top, rows }) {
    if (isInRow) return [withIds(`/v1/acl/${top.toLowerCase()}`, linksOf(rows, top))]
    return kind === 'only-ours' ? [{ url: table, byIndex: true }] : []
  },
})

const NODE_FIELDS = /^\[\]\.(ID|Node|Address|Datacenter|TaggedAddresses|NodeMeta)\b/
const STORED: Route = {}
const SELECTED: Route = { sources: catalogRows }

/** The first route that matches applies. */
const ROUTES: Readonly<Record<string, Route>> = {
  'catalog/nodes': SELECTED,
  'catalog/node/*': STORED,
  'catalog/node-services/*': { sources: ({ name }) => [{ url: urlOf('catalog/node/*', name) }] },
  'catalog/services': { isMap: true, isUnordered: true, sources: taggedInstances },
  'catalog/service/*': { joined: NODE_FIELDS, sources: catalogRows },
  'catalog/connect/*': { joined: NODE_FIELDS, sources: meshRows },
  'catalog/gateway-services/*': {
    joined: /./,
    sources: ({ rows }) => gatewayLinks(textOf(rows[0] ?? rows[1], 'Service', 'Name')),
  },
  'health/node/*': STORED,
  'health/state/*': SELECTED,
  'health/checks/*': SELECTED,
  'health/service/*': SELECTED,
  'health/connect/*': { isUnordered: true, sources: meshRows },
  'health/ingress/*': { isUnordered: true, sources: meshRows },
  'kv/*': { sources: keyRows },
  'session/list': STORED,
  'session/info/*': STORED,
  'session/node/*': STORED,
  'config/*/*': { sources: ({ name, rows }) => entries([name], [textOf(rows[0] ?? rows[1], 'Name')]) },
  'config/*': STORED,
  'discovery-chain/*': { sources: chainEntries },
  'connect/intentions': STORED,
  'connect/intentions/match': { isMap: true, sources: matchedIntentions },
  'connect/intentions/exact': { sources: matchedIntentions },
  'connect/intentions/check': { sources: ({ query }) => intentionsTo(query.get('destination') ?? '') },
  query: STORED,
  'query/*/execute': {
    isUnordered: true,
    sources: ({ name, read, rows }) => queryRows(name, read, (row) => isSame(nodeOf(row), nodeOf(rows[0] ?? rows[1]))),
  },
  'acl/policies': STORED,
  'acl/policy/*': { sources: ({ rows }) => [withIds('/v1/acl/policies', rows)] },
  'acl/roles': aclHolder('/v1/acl/roles'),
  'acl/token/*': aclHolder('/v1/acl/tokens?authmethod=none'),
  'acl/auth-methods': STORED,
  'acl/binding-rules': STORED,
}

const PATTERNS = Object.keys(ROUTES).map((route) => {
  const pattern = route.replace('*/', '([^/]+)/').replace('*', route === 'kv/*' ? '(.*)' : '(.+)')
  return { route, pattern: new RegExp(`^/v1/${pattern}$`, 's') }
})

/** @param datacenter the one that `?dc` may name */
export function httpQuestion(url: string, datacenter = ''): Planned {
  const [path = ''] = url.split('?', 1)
  const decoded = unescapeLeniently(path)
  const { route, pattern } = PATTERNS.find(({ pattern }) => pattern.test(decoded)) ?? {}
  if (!route || !pattern || /[^!-~]|[#\\<]/.test(path) || decoded === '/v1/acl/token/self') return NOT_ALLOWED
  if (REDIRECTED.test(decoded)) return 'Consul redirects a name with "//", "." or ".."'
  const query = new URLSearchParams()
  for (const [parameter, value] of new URLSearchParams(url.slice(path.length))) {
    const isLocal = parameter === 'dc' && (value === '' || value === datacenter)
    if (KEPT.has(parameter)) query.append(parameter, value)
    else if (!isLocal && !DROPPED.has(parameter)) return NOT_ALLOWED
  }
  query.sort()
  const name = pattern.exec(decoded)![1] ?? ''
  const { sources, ...shape } = ROUTES[route]!
  return {
    ...shape,
    // Consul fills the gap of a failing instance with the last one.
    ...(query.has('passing') && { isUnordered: true }),
    label: `GET /v1/${route}${query.size > 0 ? `?${[...new Set(query.keys())].join('&')}` : ''}`,
    url: query.size > 0 ? `${path}?${query}` : path,
    query: route === 'query/*/execute' ? name : undefined,
    sources: sources && ((mismatch, read) => sources({ ...mismatch, name, query, read })),
  }
}
