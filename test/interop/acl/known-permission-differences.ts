/**
 * Known differences from Consul that depend on the token, with their reasons. Those that apply to all tokens are in
 * known-differences.ts.
 */
import { isDeepStrictEqual } from 'node:util'
import { KNOWN_DIFFERENCES, type KnownDifference } from '../harness/known-differences.ts'
import type { RawResponse } from '../harness/raw-http.ts'

const denies = ({ status, body }: RawResponse) => status === 403 || /Permission denied|ACL not found/.test(String(body))

const READ_HEADERS = /^X-Consul-(Index|Knownleader|Lastcontact|Query-Backend): /
const BARE = 'Permission denied'
const isForbidden = (response: RawResponse, text: string) =>
  response.status === 403 && response.body.toString().startsWith(text)
const FILTERED = /^X-Consul-Results-Filtered-By-Acls: /

/** The IDs of the listed checks, or undefined if the body is not JSON. */
function checkIds({ body }: RawResponse, keep = (_: { ServiceID: string }) => true): string[] | undefined {
  if (!/^[[{]/.test(String(body))) return undefined
  const services: { Checks: { CheckID: string; ServiceID: string }[] | null }[] = [JSON.parse(String(body))].flat()
  return services.flatMap(({ Checks }) => (Checks ?? []).filter(keep).map(({ CheckID }) => CheckID)).sort()
}

/** The JSON body without the maintenance check of the instance that the requests rename, and with its checks sorted. */
function withoutRenamedCheck({ body }: RawResponse): unknown {
  if (!/^[[{]/.test(String(body))) return String(body)
  return JSON.parse(String(body), (key, value) => {
    if (value?.CheckID === '_service_maintenance:own-a') return undefined
    return key === 'Checks' ? new Set(value?.filter(Boolean)) : value
  })
}

export const OWN_EXPLANATIONS: readonly KnownDifference[] = [
  {
    request: /^GET \/v1\/agent\/(checks|health\/service\/)/,
    reason: 'a check follows the new name of its service, and so do the permissions to read it',
    applies: (ours, theirs) =>
      ours.status === theirs.status &&
      !ours.body.equals(theirs.body) &&
      isDeepStrictEqual(withoutRenamedCheck(ours), withoutRenamedCheck(theirs)),
  },
  {
    request: /./,
    reason: 'a denial may or may not carry the query metadata headers',
    applies: (ours) => denies(ours),
    exceptHeaders: READ_HEADERS,
  },
  {
    request: /./,
    reason:
      'Proconsul names the missing permission or the conflicting ID, even where Consul says only "Permission denied"',
    applies: (ours, theirs) => isForbidden(ours, `${BARE}: `) && theirs.status === 403 && String(theirs.body) === BARE,
  },
  {
    request: /^GET \/v1\/internal\/ui\/catalog-overview/,
    reason: 'Proconsul names the token here too',
    applies: (ours, theirs) =>
      isForbidden(ours, `${BARE}: `) && isForbidden(theirs, `${BARE}: token with AccessorID ''`),
  },
  {
    request: /^GET \/v1\/internal\/ui\/catalog-overview/,
    reason: 'Consul computes the overview periodically',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^PUT \/v1\/txn/,
    reason: 'for a denied transaction, Consul reports no known leader',
    applies: (ours, theirs) => {
      const errors = ({ status, body }: RawResponse) => `${status} ${body.toString().split('"Index"')[0]}`
      return denies(ours) && errors(ours) === errors(theirs)
    },
  },
  {
    request: /^GET \/v1\/internal\/ui\/gateway-intentions/,
    reason: 'Consul returns only the first of the intentions without IDs, which are those in config entries',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200 && ours.body.length > theirs.body.length,
  },
  {
    request: /^GET \/v1\/(agent\/(version|connect\/ca\/(roots|leaf\/.*))|operator\/autopilot\/(state|health))/,
    reason: 'the versions and the CAs differ',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /\/v1\/(operator\/raft\/transfer-leader|peering)/,
    reason: 'Consul forwards the token in a gRPC header, which allows only ASCII',
    applies: (ours, theirs) => isForbidden(ours, 'ACL not found') && theirs.body.includes('non-printable ASCII'),
  },
  {
    request: /^GET \/v1\/agent\/connect\/ca\/leaf/,
    reason: 'once a leaf certificate is cached, Consul returns it with its key to any token',
    applies: (ours, theirs) => ours.status >= 400 && theirs.status === 200,
  },
  {
    request: /^GET \/v1\/snapshot/,
    reason: 'the snapshot contents differ',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^GET \/debug\/pprof\//,
    reason: 'Proconsul says why the profiler request is denied',
    applies: (ours, theirs) => denies(ours) && theirs.status === 403 && theirs.body.length === 0,
  },
  {
    request: /^PUT \/v1\/event\/fire\//,
    reason: 'an unknown token is a 403, not a server error',
    applies: (ours, theirs) => isForbidden(ours, 'ACL not found') && String(theirs.body) === 'ACL not found',
  },
  {
    request: /^GET \/v1\/catalog\/connect\//,
    reason: 'for a service that the token may not read, Consul reports no known leader',
    applies: (ours, theirs) => ours.status === 200 && theirs.status === 200,
    exceptHeaders: READ_HEADERS,
  },
  {
    request: /^GET .*([?&](filter|tag|node-meta)=|\/health\/state\/|\/execute)/,
    reason:
      'Proconsul applies ACLs before it selects rows by content, so that the header does not reveal whether a hidden row matched',
    applies: (ours, theirs) => ours.headers.some((line) => FILTERED.test(line)) && theirs.status === ours.status,
    exceptHeaders: FILTERED,
  },
  {
    request: /^GET \/v1\/query\/.*\/execute/,
    reason: 'the anonymous secret counts as no token, to which Proconsul does not reveal that results were filtered',
    applies: (ours, theirs, { headers }) =>
      headers?.['X-Consul-Token'] === 'anonymous' &&
      ours.body.toString() === theirs.body.toString().replace(/("ResultsFilteredByACLs": ?)true/, '$1false'),
  },
  {
    request: /^GET \/v1\/agent\/health\/service\//,
    reason: "Proconsul lists the node's checks only to a token that may read the node; they still count for the status",
    applies: (ours, theirs) =>
      ours.status === theirs.status &&
      checkIds(ours) !== undefined &&
      isDeepStrictEqual(
        checkIds(ours),
        checkIds(theirs, (check) => check.ServiceID !== ''),
      ),
  },
]

export const EXPLAINED_PERMISSIONS: readonly KnownDifference[] = [
  ...OWN_EXPLANATIONS,
  // The general differences never excuse a permission error: those must match exactly.
  ...KNOWN_DIFFERENCES.map((each) => ({
    ...each,
    applies: (...[ours, theirs, request]: Parameters<NonNullable<KnownDifference['applies']>>) =>
      !denies(ours) && !denies(theirs) && each.applies?.(ours, theirs, request) !== false,
  })),
]
