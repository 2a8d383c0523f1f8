/**
 * Known differences between Proconsul's and Consul's responses. Each entry gives the reason and the condition under
 * which it applies. The differences in the bodies of reads are in src/model/intended-differences.ts.
 */
import { INTENDED_DIFFERENCES, type Pair } from '../../../src/model/intended-differences.ts'
import type { RawResponse } from './raw-http.ts'
import type { Request } from './request-table.ts'

export interface KnownDifference {
  /** Matched against `METHOD url`, before placeholders are filled in. */
  request: RegExp
  reason: string
  /** The condition under which the entry applies. */
  applies?(ours: RawResponse, theirs: RawResponse, request: Request): boolean
  /** Whether the entry applies only the first time that its URL is requested. */
  isFirstOnly?: boolean
  /** Headers that may differ or be missing; everything else must be equal. If absent, `applies` alone decides. */
  exceptHeaders?: RegExp
  /**
   * For a write that only Proconsul accepts: the request that has the same effect in Consul. A live Consul gets it
   * next, so that both keep the same state, and its response is compared instead.
   */
  equivalent?(request: Request, theirs: RawResponse): Request
  /** The reverse, for a write that only Consul accepts: the request that Proconsul gets next. */
  explicit?(request: Request): Request
}

const isErrorResponse = ({ status, headers }: RawResponse) => {
  return status >= 400 && headers.includes('Content-Type: text/plain; charset=utf-8')
}

/** The indexes of a transaction's failed operations. */
const failed = ({ body }: RawResponse) => [...body.toString().matchAll(/"OpIndex": ?(\d+)/g)].map(([, at]) => at).join()

const EMPTY = String.raw`(?:null|false|0|""|\[\]|\{\})`

/** The body without the field that Consul reports as unknown, if its value is empty or has only empty fields. */
function withoutUnknownField({ body }: Request, theirs: RawResponse): string {
  const [, field, key] =
    /unknown field "([^"]*)"|invalid config key "(?:[^"]*\.)?([^"]*)"/.exec(String(theirs.body)) ?? []
  const name = field ?? key
  if (name === undefined) return String(body)
  const pair = String.raw`"${name.replace(/\W/g, '\\$&')}":\s*(?:${EMPTY}|\{(?:"\w+":${EMPTY},?)+\})`
  return String(body).replace(new RegExp(String.raw`${pair}\s*,|,?\s*${pair}(?=\s*\})`, 'i'), '')
}

/** Whether the mappings differ only in listed services that Consul has replaced by the wildcard's, or dropped. */
function keepsListedService(ours: RawResponse, theirs: RawResponse, { url }: Request): boolean {
  if (ours.status !== 200 || theirs.status !== 200) return false
  const parse = ({ body }: RawResponse): unknown =>
    JSON.parse(String(body), (key, value) => (key.endsWith('Index') ? undefined : value)) ?? []
  const isEqual = ([one, other]: Pair<unknown>) => JSON.stringify(one) === JSON.stringify(other)
  const pair: Pair<unknown> = [parse(ours), parse(theirs)]
  return !isEqual(pair) && isEqual(INTENDED_DIFFERENCES.listedService.bodies(pair, { url }))
}

/** Whether a filter `SELECTOR matches PATTERN` has selected as many rows as those of Consul's that have the key. */
function omitsRowsWithoutKey(ours: RawResponse, theirs: RawResponse, { url }: Request): boolean {
  const selector = /^(\S+) matches \S+$/.exec(new URLSearchParams(url.split('?')[1]).get('filter') ?? '')?.[1]
  if (selector === undefined || ours.status !== 200 || theirs.status !== 200) return false
  const path = Array.from(selector.matchAll(/"([^"]*)"|\w+/g), ([word, quoted]) => quoted ?? word)
  const rowsOf = ({ body }: RawResponse): unknown[] => {
    const parsed = JSON.parse(String(body))
    return Object.values(url.includes('/node-services/') ? (parsed.Services ?? []) : parsed)
  }
  const hasKey = (row: unknown) =>
    path.reduce((value, name) => (value as Record<string, unknown> | undefined)?.[name], row) !== undefined
  const [own, other] = [rowsOf(ours), rowsOf(theirs)]
  return own.every(hasKey) && own.length < other.length && own.length === other.filter(hasKey).length
}

/** On a server it shows only if the refresh has to wait, so it is not among those that every run must meet. */
export const CACHED_AGE: KnownDifference = {
  request: /./,
  reason: "a cached result reports its current age; Consul's that at the time of the read",
  applies: (ours) => ours.headers.some((line) => line.startsWith('X-Cache: ')),
  exceptHeaders: /^X-Consul-Lastcontact: /,
}

/** Consul starts a view in another goroutine before it reads it. On a busy machine, the snapshot can arrive between. */
export const EARLY_HIT: KnownDifference = {
  request: /^GET \/v1\/health\/\w+\/.*cached/,
  reason: 'Consul’s streaming backend can report a cache hit for the request that opened the view',
  isFirstOnly: true,
  applies: (ours, theirs) =>
    ours.headers.includes('X-Cache: MISS') &&
    theirs.headers.includes('X-Cache: HIT') &&
    theirs.headers.includes('X-Consul-Query-Backend: streaming'),
  exceptHeaders: /^(X-Cache|Age|X-Consul-(Knownleader|Lastcontact)): /,
}

const hasIndex = ({ headers }: RawResponse) => headers.some((line) => line.startsWith('X-Consul-Index: '))

export const NOT_FOUND_META: KnownDifference = {
  request: /^GET /,
  reason: "a 404 always has the query's metadata; in Consul, some have it only if the client accepts gzip",
  applies: (ours, theirs, { headers }) => ours.status === 404 && !hasIndex(theirs) && !headers?.['Accept-Encoding'],
  exceptHeaders: /^X-Consul-(Index|Knownleader|Lastcontact|Query-Backend|Results-Filtered-By-Acls): /,
}

export const KNOWN_DIFFERENCES: readonly KnownDifference[] = [
  NOT_FOUND_META,
  {
    request: /^PUT \/v1\/kv\//,
    reason: 'a key that Consul 1.22 would refuse gets its warning',
    applies: (ours) => ours.headers.some((line) => line.startsWith('X-Consul-KV-Warning: ')),
    exceptHeaders: /^X-Consul-KV-Warning: /,
  },
  {
    request: /^PUT \/v1\/txn/,
    reason: 'a service without ID and name is reported with the other invalid operations, not only once they are valid',
    applies: (ours, theirs) =>
      ours.status === 409 && theirs.status === 409 && String(ours.body).includes('"Must provide service name"'),
  },
  {
    request: /./,
    reason: 'errors have the same status, but their text and query metadata headers may differ',
    applies: (ours, theirs) => {
      // Clients read the index of a 404, since to them it is a result.
      const lacksIndex = ours.status === 404 && hasIndex(theirs) && !hasIndex(ours)
      return ours.status === theirs.status && isErrorResponse(ours) && isErrorResponse(theirs) && !lacksIndex
    },
  },
  {
    request: /^GET \/v1\/catalog\/gateway-services\//,
    reason: INTENDED_DIFFERENCES.listedService.what,
    applies: keepsListedService,
  },
  {
    request: /^GET \/v1\/internal\/ui\/gateway-services-nodes\/in$/,
    reason: 'a service that an ingress gateway lists beside "*" keeps its hosts',
    applies: (ours, theirs) =>
      String(ours.body).replace(/"a\.b:8080",\s*"\*\.c:8080"/, '"web.ingress.dc1.consul:8080"') === String(theirs.body),
  },
  {
    request: /^GET \/v1\/health\/\w+\/.*(cached|index)/,
    reason: 'Consul’s streaming backend reports no known leader although there is one, and no age',
    exceptHeaders: /^X-Consul-(Knownleader|Lastcontact): /,
  },
  {
    request: /./,
    reason: 'Proconsul explains why a path with a non-printable character is rejected',
    applies: (ours, theirs) =>
      ours.body.includes('unprintable character') && theirs.status === 400 && theirs.body.length === 0,
  },
  {
    request: /^\w+ [^?]*\/(\.|%2e){2}(\/|\?|$)/i,
    reason: 'a path whose ".." leaves its endpoint is rejected, while Consul redirects it to the other endpoint',
    applies: (ours, theirs) => theirs.status === 301 && ours.status === 400,
  },
  {
    request: /^(PUT|POST|DELETE) [^?]*\/(\/|\.)/,
    reason: 'Proconsul performs the write, while Consul redirects it and it is lost',
    applies: (ours, theirs) => theirs.status === 301 && ours.status !== 301,
  },
  {
    request: /^\w+ \/(v1|%76%31)\/(acl\/(create|update|destroy|info|clone|list|rules|oidc|explain)|features|follow)/,
    reason: 'routes that Consul 1.16 lacks: legacy ACLs, OIDC logins, and Proconsul’s own',
    applies: (_, theirs) =>
      theirs.status === 404 && (theirs.body.length === 0 || theirs.body.includes('Invalid URL path')),
  },
  {
    request: /^GET \/v1\/agent\/metrics\?format=prometheus/,
    reason: 'Proconsul also reports by the status code that Prometheus is disabled',
    applies: (ours, theirs) =>
      ours.status === 415 && theirs.headers.some((line) => line.startsWith('X-Consul-Reason: Prom')),
  },
  {
    request: /^GET \/v1\/connect\/ca\/roots/,
    reason: 'each agent has its own CA',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^\w+ [^?]*\?.*;/,
    reason: 'a semicolon still separates query parameters, as in older versions',
    applies: (ours, theirs) =>
      theirs.status === 500 && theirs.body.length === 0 && (ours.status < 500 || ours.body.length > 0),
  },
  {
    request: /^PUT \/v1\/agent\/(service|check)\/deregister\/./,
    reason: 'deregistering an unknown service or check still succeeds',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 404,
  },
  {
    request: /^(PUT|POST) /,
    reason: 'unknown fields with zero values are ignored, because newer clients send them',
    applies: (ours, theirs, request) =>
      ours.status < 300 && theirs.status === 400 && withoutUnknownField(request, theirs) !== String(request.body),
    equivalent: (request, theirs) => ({ ...request, body: withoutUnknownField(request, theirs) }),
  },
  {
    request: /^PUT \/v1\/config/,
    reason: 'the indexes of a config entry may be spelled in snake case, like its other fields',
    applies: (ours, theirs) =>
      ours.status === 200 && /invalid config key "(create|modify)_index"/.test(String(theirs.body)),
    equivalent: (request) => ({
      ...request,
      body: String(request.body).replace(/,"(create|modify)_index":\d+/g, ''),
    }),
  },
  {
    request: /^PUT \/v1\/txn/,
    reason: 'transaction errors are worded differently',
    applies: (ours, theirs) => ours.status === 409 && theirs.status === 409 && failed(ours) === failed(theirs),
  },
  {
    request: /^GET .*cached.*dc=|^GET .*dc=.*cached/,
    reason: 'for an unknown datacenter, Consul returns the status of its streaming backend',
    applies: (ours, theirs) => ours.status === 500 && theirs.status === 503,
  },
  {
    request: /^(DELETE \/v1\/kv\/|PUT \/v1\/agent\/force-leave\/)/,
    reason: 'a switch that widens a write is refused with a value that is neither true nor false',
    applies: (ours) => ours.status === 400 && /^Invalid (recurse|prune): use true or false/.test(String(ours.body)),
    explicit: (request) => ({ ...request, url: request.url.replace(/(?<=[?&](?:recurse|prune)=)[^&]*/, 'true') }),
  },
  {
    request: /^GET \/v1\//,
    reason: 'a request of a foreign web page is refused',
    applies: (ours) => ours.status === 403 && ours.body.includes('a page of another origin ("http://elsewhere")'),
  },
  {
    request: /^PUT \/v1\/catalog\/deregister/,
    reason: 'one empty ID does not select the whole node',
    applies: (ours) => ours.status === 400 && ours.body.includes('ServiceID is empty'),
    explicit: (request) => ({ ...request, body: String(request.body).replace(',"ServiceID":""', '') }),
  },
  {
    request: /^DELETE \/v1\/config\/.*cas=/,
    reason: 'only the servers know the kinds of later versions, so an invalid cas is reported before an unknown kind',
    applies: (ours, theirs) =>
      ours.body.includes('strconv.ParseUint') && theirs.body.includes('invalid config entry kind'),
  },
  {
    request: /^(GET|DELETE) \/v1\/connect\/intentions\/(?!(exact|match|check)\?)[^?]*\?(.*&)?ns=[^&]/,
    reason: 'a namespace is refused also where an intention is named by its ID',
    applies: (ours) => ours.status === 400 && ours.body.includes('Namespaces are a Consul Enterprise feature'),
  },
  {
    request: /^GET .*filter=.*matches/,
    reason: 'a pattern selects no row that lacks the key of the map, unless it matches the empty string',
    applies: omitsRowsWithoutKey,
  },
  {
    request: /^PUT \/v1\/agent\/force-leave\/x\?(.*&)?wan/i,
    reason: 'in the WAN pool, a server of this datacenter may be named without the datacenter',
    applies: (ours, theirs) => ours.status === 200 && theirs.body.includes('No node found'),
  },
  {
    request: /^GET \/v1\/kv\/.*[?&](recurse|keys)/,
    reason: "Consul's index of an empty prefix misses the deletion of a tree around it",
    applies: (ours, theirs) => ours.status === 404 && theirs.status === 404,
    exceptHeaders: /^X-Consul-Index: /,
  },
  {
    request: /^GET \/v1\/operator\/usage\?(.*&)?dc=/,
    reason: 'Consul counts its own datacenter, whichever is named',
    applies: (ours, theirs) => ours.body.includes('No path to datacenter') && theirs.status === 200,
  },
  {
    request: /^GET \/v1\/peering.*wait=1us/,
    reason: 'Consul fails to pass a wait below a millisecond to its peering service, because of the letter µ',
    applies: (ours, theirs) =>
      ours.status < 500 && theirs.body.includes('"max-query-time" contains value with non-printable'),
  },
  {
    request: /./,
    reason: 'Consul panics on a null and closes the connection, while Proconsul responds',
    applies: (ours, theirs, { body }) => theirs.status === 0 && ours.status > 0 && String(body).includes('null'),
  },
  {
    request: /^GET \/v1\/(health|catalog)\/.*(cached.*near|near.*cached)/,
    reason: 'Consul’s cache serves a response sorted for one node to requests near another',
    exceptHeaders: /^(X-Cache|Age): /,
  },
  {
    request: /^PUT \/v1\/coordinate\/update/,
    reason: 'Consul panics on a missing coordinate and closes the connection, while Proconsul returns an error',
    applies: (ours, theirs, { body }) => theirs.status === 0 && ours.status === 500 && !String(body).includes('Coord'),
  },
  {
    request: /^\w+ \/v1\/catalog\/node(-services)?\/sidecars$/,
    reason: 'Consul returns the sidecar definition nested in a service',
    applies: (_, theirs) => theirs.body.includes('"SidecarService"'),
  },
  {
    request: /^\w+ \/(\?x|ui\/?)?$/,
    reason: 'the web UIs differ, and Proconsul’s redirect also works behind a proxy',
    applies: (_, theirs) =>
      theirs.headers.includes('Location: /ui/') || theirs.body.includes('<title>') || theirs.status === 200,
  },
  {
    request: /^\w+ \/debug\/pprof\/(block|mutex|threadcreate|trace)/,
    reason: 'these Go profiles have no equivalent in Node',
    applies: (ours, theirs) => ours.status === 501 && theirs.status === 200,
  },
  {
    request: /^\w+ \/debug\/pprof\//,
    reason: 'profiles of different runtimes: only the status and content type are compared',
    applies: (ours, theirs) => {
      const head = ({ status, headers }: RawResponse) => [
        status,
        ...headers.filter((line) => /^(content-(type|disposition|encoding)|vary|x-(?!consul-default))/i.test(line)),
      ]
      return ours.status === 200 && head(ours).join() === head(theirs).join()
    },
  },
  {
    request: /^GET \/(v1|%76%31)\/agent\/(host|metrics)/,
    reason: 'host data and metrics change constantly; a separate test compares their shapes',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^GET \/(v1|%76%31)\/agent\/self/,
    reason: 'DebugConfig and Stats are implementation-specific; a separate test compares their names and shapes',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
]
