/**
 * The only GETs and DNS questions that a rehearsal compares: each depends on the replicated state alone, changes
 * nothing and does not block. The table also says from which stored rows each answer is derived.
 */
import { unescape as unescapeLeniently } from 'node:querystring'
import { escapePath } from '../../api/transport/client.ts'
import { typeText } from '../../core/dns/message.ts'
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

function meshRows(cause: Cause): Source[] {
  const isGateway = (row: unknown) => /gateway/.test(textOf(row, 'ServiceKind') || textOf(row, 'Service', 'Kind'))
  return [...catalogRows(cause), ...(cause.rows.some(isGateway) ? gatewayLinks(cause.name) : [])]
}

function gatewayLinks(service: string): Source[] {
  const proxies = { url: urlOf('health/service/*', `${service}-sidecar-proxy`) }
  return [...GATEWAYS, instances(service), proxies, ...entries(['service-defaults'], [service])]
}

async function chainEntries({ name, path, read }: Cause): Promise<Source[]> {
  if (path.includes('VirtualIPs')) return [{ url: urlOf('health/connect/*', name), byIndex: true }, ...chainOf([name])]
  // A redirect or nested splitter leaves no trace in the compiled chain, so the entries are followed.
  const names = new Set([name])
  for (const service of names) {
    for (const kind of ROUTING_KINDS) {
      const entry = JSON.stringify((await read(urlOf(`config/${kind}/*`, service))) ?? {})
      JSON.parse(entry, (field, value) => field === 'Service' && typeof value === 'string' && names.add(value))
    }
  }
  return chainOf([...names])
}

const ROUTING_KINDS = ['service-resolver', 'service-splitter', 'service-router']
const chainOf = (names: string[]) => [
  ...entries([...ROUTING_KINDS, 'service-defaults', 'service-intentions'], names),
  ...entries(['proxy-defaults']),
]

function intentionsTo(destination: string): Source[] {
  const concerns = (row: unknown) => [destination, '*'].some((name) => isSame(name, textOf(row, 'DestinationName')))
  return [{ url: '/v1/connect/intentions', concerns }, ...entries(['service-defaults'], [destination])]
}

const matchedIntentions = ({ rows }: Cause) => intentionsTo(textOf(rows[0] ?? rows[1], 'DestinationName'))

async function queryRows(name: string, read: Read): Promise<Source[]> {
  const query = fieldOf(await read(urlOf('query/*/explain', name)), 'Query')
  const route = fieldOf(query, 'Service', 'Connect') ? 'health/connect/*' : 'health/service/*'
  const concerns = (row: unknown) =>
    textOf(row, 'ID') === textOf(query, 'ID') || name.toLowerCase().startsWith(textOf(row, 'Name').toLowerCase())
  return [{ url: '/v1/query', concerns }, { url: urlOf(route, textOf(query, 'Service', 'Service')) }]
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
  'catalog/services': { isMap: true, isUnordered: true, sources: ({ top }) => [instances(top)] },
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
  'kv/*': {
    sources({ rows: [ours, theirs] }) {
      const key = textOf(ours ?? theirs) || textOf(ours ?? theirs, 'Key')
      const isListed = typeof (ours ?? theirs) === 'string'
      return key === '' ? [] : [{ url: urlOf(isListed ? 'kv/*?keys&separator=/' : 'kv/*', key), byIndex: true }]
    },
  },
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
  'query/*/execute': { isUnordered: true, sources: ({ name, read }) => queryRows(name, read) },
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
    label: `GET /v1/${route}${query.size > 0 ? `?${[...new Set(query.keys())].join('&')}` : ''}`,
    url: query.size > 0 ? `${path}?${query}` : path,
    query: route === 'query/*/execute' ? name : undefined,
    sources: sources && ((mismatch, read) => sources({ ...mismatch, name, query, read })),
  }
}

export interface Zone {
  datacenter: string
  /** In lower case, each with its final dot. */
  domains: string[]
  /** The accessor ID of the token with which the agent answers DNS; undefined without ACLs. */
  accessor?: string
}

const DNS_KINDS = ['service', 'connect', 'ingress', 'virtual', 'node', 'query']

/** Names that Consul would pass to a recursor or another datacenter are not asked. */
export function dnsQuestion(fullName: string, type: number, { domains, datacenter, accessor }: Zone): Planned {
  const url = fullName.toLowerCase()
  if (url.length > 254 || !/^([\w-]{1,63}\.)+$/.test(url)) return 'not a valid DNS name'
  const domain = domains.find((each) => url.endsWith(`.${each}`))
  const labels = domain === undefined ? [] : url.slice(0, -domain.length - 1).split('.')
  if (labels.at(-1) === datacenter) labels.pop()
  const kind = labels.pop() ?? ''
  if (!DNS_KINDS.includes(kind) || labels.length === 0) return NOT_ALLOWED
  const isRfc2782 = labels.length === 2 && labels.every((label) => label.startsWith('_'))
  const name = isRfc2782 ? labels[0]!.slice(1) : ['node', 'query'].includes(kind) ? labels.join('.') : labels.at(-1)!
  async function rows(read: Read): Promise<Source[]> {
    if (kind === 'query') return queryRows(name, read)
    if (kind === 'node') return [{ url: urlOf('catalog/node/*', name), concerns: (row) => instanceOf(row) === '' }]
    return [{ url: urlOf(kind === 'virtual' ? 'discovery-chain/*' : `health/${kind}/*`, name) }]
  }
  return {
    label: `DNS ${typeText(type)} *.${kind}`,
    url,
    type,
    isUnordered: true,
    query: kind === 'query' ? name : undefined,
    sources: async (_, read) => [...(await rows(read)), ...(accessor ? await tokenRows(accessor, read) : [])],
  }
}
