/**
 * Known differences between Proconsul's and Consul's responses. Each entry gives the reason and the condition under
 * which it applies.
 */
import type { RawResponse } from './raw-http.ts'
import type { Request } from './request-table.ts'

export interface KnownDifference {
  /** Matched against `METHOD url`, before placeholders are filled in. */
  request: RegExp
  reason: string
  /** The condition under which the entry applies. */
  applies?(ours: RawResponse, theirs: RawResponse, request: Request): boolean
  /** Headers that may differ or be missing; everything else must be equal. If absent, `holds` alone decides. */
  exceptHeaders?: RegExp
}

const isErrorResponse = ({ status, headers }: RawResponse) => {
  return status >= 400 && headers.includes('Content-Type: text/plain; charset=utf-8')
}

/** The indexes of a transaction's failed operations. */
const failed = ({ body }: RawResponse) => [...body.toString().matchAll(/"OpIndex": ?(\d+)/g)].map(([, at]) => at).join()

export const KNOWN_DIFFERENCES: readonly KnownDifference[] = [
  {
    request: /./,
    reason: 'errors have the same status, but their text and query metadata headers may differ',
    applies: (ours, theirs) => ours.status === theirs.status && isErrorResponse(ours) && isErrorResponse(theirs),
  },
  {
    request: /^GET \/v1\/health\/\w+\/.*(cached|index)/,
    reason: 'Consul’s streaming backend reports no known leader although there is one',
    exceptHeaders: /^X-Consul-Knownleader: /,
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
    request: /^\w+ \/v1\/acl\//,
    reason: 'the removed legacy ACL routes still report that ACLs are disabled',
    applies: (ours, theirs) => ours.status === 401 && theirs.status === 404,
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
    applies: (ours, theirs) => theirs.status === 500 && theirs.body.length === 0 && ours.status < 500,
  },
  {
    request: /^PUT \/v1\/agent\/(service|check)\/deregister\/./,
    reason: 'deregistering an unknown service or check still succeeds',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 404,
  },
  {
    request: /^(PUT|POST) /,
    reason: 'unknown fields with zero values are ignored, because newer clients send them',
    applies: (ours, theirs) =>
      ours.status < 300 && theirs.status === 400 && /unknown field|invalid config key/.test(String(theirs.body)),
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
    request: /^GET \/v1\/.*filter=.*TaggedAddresses%20is%20/,
    reason: 'Consul adds virtual IPs to the tagged addresses of instances, and Proconsul does not',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^GET \/v1\/discovery-chain\/.*cached&index=1/,
    reason: 'Consul writes config entries at startup, so index 1 is already outdated there',
    exceptHeaders: /^(X-Cache|Age): /,
  },
  {
    request: /^GET .*\(%3F%3C/,
    reason: 'this Consul binary was built with a newer Go, which accepts more regular expressions',
    applies: (ours, theirs) => ours.status === 500 && theirs.status === 200,
  },
  {
    request: /^GET \/v1\/((catalog|internal\/ui)\/gateway-services|health\/ingress|(catalog|health)\/connect)/,
    reason: 'in Consul, the "*" of a gateway matches services by mesh membership, which is not implemented yet',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200 && ours.body.length > theirs.body.length,
  },
  {
    request: /^PUT \/v1\/config/,
    reason: 'proxy-defaults under another name than "global" are accepted with a warning',
    applies: (ours, theirs) => ours.status === 200 && theirs.body.includes('only "global" is supported'),
  },
  {
    request: /./,
    reason: 'Consul panics on a null and closes the connection, while Proconsul responds',
    applies: (ours, theirs, { body }) => theirs.status === 0 && ours.status > 0 && String(body).includes('null'),
  },
  {
    request: /^GET \/v1\/(health\/(ingress|connect)|catalog\/connect)\/.*cached/,
    reason: "Consul's cache confuses Connect and ingress queries with plain service queries",
    applies: (ours, theirs) =>
      theirs.body.includes('response type not correct') ||
      (ours.status === 200 && ours.body.length < 4 && theirs.headers.includes('X-Cache: HIT')),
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
    request: /^PUT /,
    reason: 'Proconsul drains an oversized body and keeps the connection open',
    applies: (_ours, _theirs, { body }) => (body?.length ?? 0) > 512 * 1024,
    exceptHeaders: /^Connection: close$/,
  },
  {
    request: /^(PUT|POST) \/v1\//,
    reason: 'for a wrong type, Proconsul names the expected type, while Consul prints an anonymous type of its decoder',
    applies: (ours, theirs) => {
      const upTo = (response: RawResponse) => response.body.toString().split(' of type ')[0]
      return ours.status === theirs.status && theirs.body.includes('; *structs.Alias }') && upTo(ours) === upTo(theirs)
    },
  },
  {
    request: /^GET \/v1\/catalog\/datacenters/,
    reason: 'after rejecting a header or parameter, Consul still appends the datacenters',
    applies: (ours, theirs) => ours.status === 400 && theirs.body.toString().startsWith(ours.body.toString()),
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
