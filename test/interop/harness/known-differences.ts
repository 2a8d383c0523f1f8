/** Where an answer differs from the real one's for a reason. Each entry says which, and what still holds. */
import type { RawAnswer } from './raw-http.ts'
import type { Request } from './request-table.ts'

export interface Explained {
  /** Of `METHOD url`, before names are filled in. */
  request: RegExp
  reason: string
  /** What must be so for the reason to count. */
  holds?(ours: RawAnswer, theirs: RawAnswer, request: Request): boolean
  /** Headers that may differ, or be missing; all else must be equal. Without this, `holds` alone decides. */
  but?: RegExp
}

const isRefusal = ({ status, headers }: RawAnswer) => {
  return status >= 400 && headers.includes('Content-Type: text/plain; charset=utf-8')
}

/** Which operations of a transaction. */
const failed = ({ body }: RawAnswer) => [...body.toString().matchAll(/"OpIndex": ?(\d+)/g)].map(([, at]) => at).join()

export const EXPLAINED: readonly Explained[] = [
  {
    request: /./,
    reason: 'a refusal has words of its own, and the headers of a read or not; its status is the same',
    holds: (ours, theirs) => ours.status === theirs.status && isRefusal(ours) && isRefusal(theirs),
  },
  {
    request: /^GET \/v1\/health\/\w+\/.*(cached|index)/,
    reason: 'what the real one streams says that no leader is known, though one is',
    but: /^X-Consul-Knownleader: /,
  },
  {
    request: /./,
    reason: 'the endpoint comes with a later issue, and says so',
    holds: (ours) => ours.status === 501 && ours.body.includes('is not built yet in Proconsul'),
  },
  {
    request: /./,
    reason: 'a path with a character that cannot be printed is refused with that reason',
    holds: (ours, theirs) =>
      ours.body.includes('cannot be printed') && theirs.status === 400 && theirs.body.length === 0,
  },
  {
    request: /^\w+ [^?]*\/(\.|%2e){2}(\/|\?|$)/i,
    reason: 'a path whose ".." leaves its endpoint is refused, where Consul redirects it to the other endpoint',
    holds: (ours, theirs) => theirs.status === 301 && ours.status === 400,
  },
  {
    request: /^(PUT|POST|DELETE) [^?]*\/(\/|\.)/,
    reason: 'a write is taken as it is asked for, where the real one redirects it and it is lost',
    holds: (ours, theirs) => theirs.status === 301 && ours.status !== 301,
  },
  {
    request: /./,
    reason: 'the real one leaves short answers as they are, whoever would take them compressed',
    but: /^Content-Encoding: gzip$/,
  },
  {
    request: /^\w+ \/v1\/acl\//,
    reason: 'routes of the old ACLs, which are gone, still say that ACLs are off',
    holds: (ours, theirs) => ours.status === 401 && theirs.status === 404,
  },
  {
    request: /^GET \/v1\/agent\/metrics\?format=prometheus/,
    reason: 'that Prometheus is off is still said by the status too',
    holds: (ours, theirs) =>
      ours.status === 415 && theirs.headers.some((line) => line.startsWith('X-Consul-Reason: Prom')),
  },
  {
    request: /^GET \/v1\/connect\/ca\/roots/,
    reason: 'each has an authority of its own',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^\w+ [^?]*\?.*;/,
    reason: 'a semicolon still parts parameters, as it did',
    holds: (ours, theirs) => theirs.status === 500 && theirs.body.length === 0 && ours.status < 500,
  },
  {
    request: /^PUT \/v1\/agent\/(service|check)\/deregister\/./,
    reason: 'whoever ends what may not be there still succeeds',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 404,
  },
  {
    request: /^(PUT|POST) /,
    reason: 'unknown fields that say nothing are passed over: clients of later versions send them',
    holds: (ours, theirs) =>
      ours.status < 300 && theirs.status === 400 && /unknown field|invalid config key/.test(String(theirs.body)),
  },
  {
    request: /^PUT \/v1\/txn/,
    reason: 'why a transaction failed is said in words of its own',
    holds: (ours, theirs) => ours.status === 409 && theirs.status === 409 && failed(ours) === failed(theirs),
  },
  {
    request: /^GET .*cached.*dc=|^GET .*dc=.*cached/,
    reason: 'of a datacenter that is not known, the real one says so as its stream of changes does',
    holds: (ours, theirs) => ours.status === 500 && theirs.status === 503,
  },
  {
    request: /^GET \/v1\/.*filter=.*TaggedAddresses%20is%20/,
    reason:
      'virtual addresses come with the mesh: here an instance has no tagged ones of which the real one has made some',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^GET \/v1\/discovery-chain\/.*cached&index=1/,
    reason: 'the real one has written entries when it started, so that an index of 1 is old there',
    but: /^(X-Cache|Age): /,
  },
  {
    request: /^GET .*\(%3F%3C/,
    reason: 'patterns of a newer Go, with which this real one was built',
    holds: (ours, theirs) => ours.status === 500 && theirs.status === 200,
  },
  {
    request: /^GET \/v1\/((catalog|internal\/ui)\/gateway-services|health\/ingress|(catalog|health)\/connect)/,
    reason: 'the "*" of a gateway takes in services by whether they are in the mesh, which comes later',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200 && ours.body.length > theirs.body.length,
  },
  {
    request: /^PUT \/v1\/config/,
    reason: 'defaults that nobody reads are taken, and the log says so',
    holds: (ours, theirs) => ours.status === 200 && theirs.body.includes('only "global" is supported'),
  },
  {
    request: /./,
    reason: 'the real one stumbles over a null and hangs up; ours answers',
    holds: (ours, theirs, { body }) => theirs.status === 0 && ours.status > 0 && String(body).includes('null'),
  },
  {
    request: /^GET \/v1\/(health\/(ingress|connect)|catalog\/connect)\/.*cached/,
    reason: "the real one's cache takes what is asked of the mesh for the instances of a service",
    holds: (ours, theirs) =>
      theirs.body.includes('response type not correct') ||
      (ours.status === 200 && ours.body.length < 4 && theirs.headers.includes('X-Cache: HIT')),
  },
  {
    request: /^GET \/v1\/(health|catalog)\/.*(cached.*near|near.*cached)/,
    reason: 'in the cache of the real one, an answer sorted from one place serves those who asked from another',
    but: /^(X-Cache|Age): /,
  },
  {
    request: /^PUT \/v1\/coordinate\/update/,
    reason: 'the real one stumbles over a coordinate that is not there, and hangs up; ours refuses it',
    holds: (ours, theirs, { body }) => theirs.status === 0 && ours.status === 500 && !String(body).includes('Coord'),
  },
  {
    request: /^PUT /,
    reason: 'what is left of a body too long is read and thrown away, so that the connection need not be given up',
    holds: (_ours, _theirs, { body }) => (body?.length ?? 0) > 512 * 1024,
    but: /^Connection: close$/,
  },
  {
    request: /^(PUT|POST) \/v1\//,
    reason:
      'of a wrong type, ours names the type that was wanted, the real one spells out a nameless type of its decoder',
    holds: (ours, theirs) => {
      const upTo = (answer: RawAnswer) => answer.body.toString().split(' of type ')[0]
      return ours.status === theirs.status && theirs.body.includes('; *structs.Alias }') && upTo(ours) === upTo(theirs)
    },
  },
  {
    request: /^GET \/v1\/catalog\/datacenters/,
    reason: 'having refused a header or parameter, the real one goes on and sends the datacenters too',
    holds: (ours, theirs) => ours.status === 400 && theirs.body.toString().startsWith(ours.body.toString()),
  },
  {
    request: /^\w+ \/v1\/catalog\/node(-services)?\/sidecars$/,
    reason: 'the definition of a sidecar inside a service comes with the mesh',
    holds: (_, theirs) => theirs.body.includes('"SidecarService"'),
  },
  {
    request: /^\w+ \/(\?x|ui\/?)?$/,
    reason: 'each has a web UI of its own, and ours leads there in a way that holds behind a proxy too',
    holds: (_, theirs) =>
      theirs.headers.includes('Location: /ui/') || theirs.body.includes('<title>') || theirs.status === 200,
  },
  {
    request: /^\w+ \/debug\/pprof\/(block|mutex|threadcreate|trace)/,
    reason: 'profiles of what Go has and Node has not',
    holds: (ours, theirs) => ours.status === 501 && theirs.status === 200,
  },
  {
    request: /^\w+ \/debug\/pprof\//,
    reason: 'two processes, of two languages: only that there is a profile, and of which type, is alike',
    holds: (ours, theirs) => {
      const head = ({ status, headers }: RawAnswer) => [
        status,
        ...headers.filter((line) => /^(content-(type|disposition|encoding)|vary|x-(?!consul-default))/i.test(line)),
      ]
      return ours.status === 200 && head(ours).join() === head(theirs).join()
    },
  },
  {
    request: /^GET \/(v1|%76%31)\/agent\/(host|metrics)/,
    reason: 'the machine and the metrics change from moment to moment; shapes are compared in a test of their own',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^GET \/(v1|%76%31)\/agent\/self/,
    reason:
      'of DebugConfig and Stats, ours tells what it has: their names and shapes are compared in a test of their own',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
]
