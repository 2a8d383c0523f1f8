/** Where answers to tokens differ from the real one's for a reason; what differs for all is in known-differences.ts. */
import { isDeepStrictEqual } from 'node:util'
import { EXPLAINED, type Explained } from '../harness/known-differences.ts'
import type { RawAnswer } from '../harness/raw-http.ts'

const denies = ({ status, body }: RawAnswer) => status === 403 || /Permission denied|ACL not found/.test(String(body))

const OF_A_READ = /^X-Consul-(Index|Knownleader|Lastcontact|Query-Backend): /
const BARE = 'Permission denied'
const refuses = (answer: RawAnswer, text: string) => answer.status === 403 && answer.body.toString().startsWith(text)
const FILTERED = /^X-Consul-Results-Filtered-By-Acls: /

/** The IDs of the listed checks, or undefined where the body is no JSON. */
function checkIds({ body }: RawAnswer, keep = (_: { ServiceID: string }) => true): string[] | undefined {
  if (!/^[[{]/.test(String(body))) return undefined
  const services: { Checks: { CheckID: string; ServiceID: string }[] | null }[] = [JSON.parse(String(body))].flat()
  return services.flatMap(({ Checks }) => (Checks ?? []).filter(keep).map(({ CheckID }) => CheckID)).sort()
}

export const OWN_EXPLANATIONS: readonly Explained[] = [
  {
    request: /./,
    reason: 'a refusal has the headers of a read or not',
    holds: (ours) => denies(ours),
    but: OF_A_READ,
  },
  {
    request: /./,
    reason:
      'ours names the missing permission or the conflicting ID, also where the real one says only "Permission denied"',
    holds: (ours, theirs) => refuses(ours, `${BARE}: `) && theirs.status === 403 && String(theirs.body) === BARE,
  },
  {
    request: /^GET \/v1\/internal\/ui\/catalog-overview/,
    reason: 'ours says whose token it is here too',
    holds: (ours, theirs) => refuses(ours, `${BARE}: `) && refuses(theirs, `${BARE}: token with AccessorID ''`),
  },
  {
    request: /^GET \/v1\/internal\/ui\/catalog-overview/,
    reason: 'the real one counts by and by',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^PUT \/v1\/txn/,
    reason: 'of a transaction that was refused, the real one says that no leader is known',
    holds: (ours, theirs) => {
      const errors = ({ status, body }: RawAnswer) => `${status} ${body.toString().split('"Index"')[0]}`
      return denies(ours) && errors(ours) === errors(theirs)
    },
  },
  {
    request: /^GET \/v1\/operator\/usage/,
    reason: 'each has an index of its own, which is told within the body too',
    holds: (ours, theirs) => {
      const usage = ({ status, body }: RawAnswer) => `${status} ${body.toString().split('"Index"')[0]}`
      return usage(ours) === usage(theirs)
    },
  },
  {
    request: /^GET \/v1\/internal\/ui\/gateway-intentions/,
    reason: 'of intentions without ids, which are all that are kept in entries, the real one shows the first alone',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200 && ours.body.length > theirs.body.length,
  },
  {
    request: /^GET \/v1\/(agent\/(version|connect\/ca\/(roots|leaf\/.*))|operator\/autopilot\/(state|health))/,
    reason: 'each has a version and an authority of its own',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /\/v1\/(operator\/raft\/transfer-leader|peering)/,
    reason: 'the real one passes the token on in a header that takes ASCII alone',
    holds: (ours, theirs) => refuses(ours, 'ACL not found') && theirs.body.includes('non-printable ASCII'),
  },
  {
    request: /^GET \/v1\/agent\/connect\/ca\/leaf/,
    reason: 'once anyone has got the certificate of a service, the real one gives it to everyone, its key too',
    holds: (ours, theirs) => ours.status >= 400 && theirs.status === 200,
  },
  {
    request: /^GET \/v1\/snapshot/,
    reason: 'each has a state of its own',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
  },
  {
    request: /^GET \/debug\/pprof\//,
    reason: 'ours says why the profiler refuses',
    holds: (ours, theirs) => denies(ours) && theirs.status === 403 && theirs.body.length === 0,
  },
  {
    request: /^PUT \/v1\/event\/fire\//,
    reason: 'a token that is not known is no failure of the server',
    holds: (ours, theirs) => refuses(ours, 'ACL not found') && String(theirs.body) === 'ACL not found',
  },
  {
    request: /^GET \/v1\/catalog\/connect\//,
    reason: 'of a service that the token may not see, the real one says that no leader is known',
    holds: (ours, theirs) => ours.status === 200 && theirs.status === 200,
    but: OF_A_READ,
  },
  {
    request: /^GET .*([?&](filter|tag|node-meta)=|\/health\/state\/|\/execute)/,
    reason:
      'ours applies ACLs before it selects rows by content, so that the header does not reveal whether a hidden row matched',
    holds: (ours, theirs) => ours.headers.some((line) => FILTERED.test(line)) && theirs.status === ours.status,
    but: FILTERED,
  },
  {
    request: /^GET \/v1\/query\/.*\/execute/,
    reason: 'the anonymous secret counts as no token, to which ours does not reveal that results were filtered',
    holds: (ours, theirs, { headers }) =>
      headers?.['X-Consul-Token'] === 'anonymous' &&
      ours.body.toString() === theirs.body.toString().replace(/("ResultsFilteredByACLs": ?)true/, '$1false'),
  },
  {
    request: /^GET \/v1\/agent\/health\/service\//,
    reason: "ours lists the node's checks only to a token that may read the node; they still count for the status",
    holds: (ours, theirs) =>
      ours.status === theirs.status &&
      checkIds(ours) !== undefined &&
      isDeepStrictEqual(
        checkIds(ours),
        checkIds(theirs, (check) => check.ServiceID !== ''),
      ),
  },
]

export const EXPLAINED_PERMISSIONS: readonly Explained[] = [
  ...OWN_EXPLANATIONS,
  // Whoever is refused for want of a right is told so in the same words.
  ...EXPLAINED.map((each) => ({
    ...each,
    holds: (...[ours, theirs, request]: Parameters<NonNullable<Explained['holds']>>) =>
      !denies(ours) && !denies(theirs) && each.holds?.(ours, theirs, request) !== false,
  })),
]
