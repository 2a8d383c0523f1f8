/**
 * The intended differences between our answers and Consul's to reads of the same state. `consul migrate rehearse` and
 * the differential tests accept exactly these, and `npm run docs` lists them in docs/reference/compatibility.md.
 */

export interface IntendedDifference {
  /** The three columns of the manual's table, in Markdown. */
  what: string
  consul: string
  proconsul: string
  /** A client gets the same result from both answers. */
  isOfForm?: true
  /** The URLs of the HTTP API that it concerns. */
  url?: RegExp
  /** Whether a field of a JSON body is left out of the comparison. */
  field?(name: string, value: unknown): boolean
  /** Removes the difference from two JSON bodies, and keeps all else. */
  bodies?(pair: Pair<unknown>, context: ReadContext): Pair<unknown>
  /** The same for DNS responses, in the lines of `wire/dns/describe.ts`. */
  dns?(pair: Pair<string[]>): Pair<string[]>
}

export type Pair<T> = [ours: T, theirs: T]

export interface ReadContext {
  url: string
  /** Consul is older than 1.16. */
  isEarlierVersion?: boolean
  /** The services whose `service-defaults` have a `Destination`, in lower case. */
  destinations?: ReadonlySet<string>
  /** The services that have an instance which is no proxy or gateway, in lower case. */
  services?: ReadonlySet<string>
  /** The gateways that list `*`, in lower case; undefined if any may. */
  wildcardGateways?: ReadonlySet<string>
  /** Whether Consul may have merged another token's rule for this service into one of this token's policies. */
  isMerged?(service: string): boolean
}

const isEmpty = (value: unknown) => typeof value === 'object' && value !== null && Object.keys(value).length === 0
const rowsOf = <Row>(body: unknown): Row[] => (Array.isArray(body) ? body : [])
const has = (lines: string[], pattern: RegExp) => lines.some((line) => pattern.test(line))
const without = (lines: string[], pattern: RegExp) => lines.filter((line) => !pattern.test(line))
const lastWord = (line: string) => line.slice(line.lastIndexOf(' ') + 1)
const withRcode = (lines: string[], from: number, to: number) =>
  lines.map((line, at) => (at === 0 ? line.replace(` rcode ${from} `, ` rcode ${to} `) : line))

interface Mapping {
  Service: { Name: string }
  GatewayKind: string
  FromWildcard?: boolean
}

export const INTENDED_DIFFERENCES = {
  zeroValues: {
    what: 'an empty `Port`, `LocalBindPort`, `ParsedFromCheck`, `Config` or `TaggedAddresses`',
    consul: 'omitted',
    proconsul: 'present, as in Consul 1.8',
    isOfForm: true,
    url: /./,
    field: (name, value) =>
      ((name === 'Port' || name === 'LocalBindPort') && value === 0) ||
      (name === 'Config' && (value === null || isEmpty(value))) ||
      (name === 'ParsedFromCheck' && value === false) ||
      (name.endsWith('TaggedAddresses') && isEmpty(value)),
  },
  intentionFields: {
    what: "an intention's `DefaultAddr` and `DefaultPort`, and its empty `Description` and `Meta`",
    consul: 'omitted',
    proconsul: 'present, as in Consul 1.8. Go decodes `"Meta": {}` as an empty map instead of `nil`',
    isOfForm: true,
    url: /^\/v1\/(connect\/intentions|internal\/ui\/gateway-intentions)/,
    field: (name, value) =>
      /^Default(Addr|Port)$/.test(name) || (/^(Description|Meta)$/.test(name) && (value === '' || isEmpty(value))),
  },
  laterFields: {
    what: "fields that Consul added up to 1.16, such as a check's `Interval` and a discovery chain's `Default`",
    consul: 'missing in earlier versions',
    proconsul: 'present, also if they are empty',
    isOfForm: true,
    url: /./,
    bodies([ours, theirs], { isEarlierVersion }) {
      const isAdded = (name: string, value: unknown) => !value || isEmpty(value) || name === 'Default'
      return isEarlierVersion ? [withoutFields(ours, isAdded), withoutFields(theirs, isAdded)] : [ours, theirs]
    },
  },
  destinationIntentions: {
    what: 'an intention to a service with a `Destination`, in `intention check` and `intention match -source`',
    consul: 'ignored, although the gateway enforces it',
    proconsul: 'counts',
    url: /^\/v1\/connect\/intentions\/(check|match\?(.*&)?by=source)/,
    bodies([ours, theirs], { url, destinations }) {
      const isDestination = (name: string) => destinations?.has(name.toLowerCase()) === true
      const checked = new URLSearchParams(url.split('?')[1]).get('destination')
      if (checked !== null) return [isDestination(checked) ? theirs : ours, theirs]
      const rest = (body: unknown) =>
        Object.entries(body ?? {}).map(([source, rows]) => [
          source,
          rowsOf<{ DestinationName: string }>(rows).filter((row) => !isDestination(row.DestinationName)),
        ])
      return destinations?.size ? [Object.fromEntries(rest(ours)), Object.fromEntries(rest(theirs))] : [ours, theirs]
    },
  },
  peerIntentions: {
    what: "an intention from a peer's service, in `intention match -source`",
    consul: 'listed if the local service of that name has an intention to the same destination',
    proconsul: 'not listed, since it does not apply to the local service',
    url: /^\/v1\/connect\/intentions\/match\?(.*&)?by=source/,
    bodies([ours, theirs]) {
      const local = Object.entries(theirs ?? {}).map(([source, rows]) => [
        source,
        Array.isArray(rows) ? rows.filter((row) => !row.SourcePeer) : rows,
      ])
      return [ours, theirs && Object.fromEntries(local)]
    },
  },
  apiGatewayServices: {
    what: 'the services of an API gateway in `/v1/catalog/gateway-services/`',
    consul: 'not listed',
    proconsul: 'listed, as in Consul 2.1',
    url: /^\/v1\/catalog\/gateway-services\//,
    bodies([ours, theirs]) {
      const isOfApi = (row: Mapping) => row.GatewayKind === 'api-gateway'
      return [
        rowsOf<Mapping>(theirs).some(isOfApi) ? ours : rowsOf<Mapping>(ours).filter((row) => !isOfApi(row)),
        theirs,
      ]
    },
  },
  rebuiltMappings: {
    what: "the indexes, `ServiceKind` and letter case of a gateway's services, and whether `*` covers a name that only proxies have",
    consul: 'depend on the order of past writes, which its snapshots do not hold',
    proconsul: 'rebuilt when such a snapshot is loaded, as on a Consul server that restarts',
    url: /^\/v1\/catalog\/gateway-services\//,
    bodies([ours, theirs], { services }) {
      const blank = { ServiceKind: '', CreateIndex: 0, ModifyIndex: 0 }
      const rest = (body: unknown) =>
        rowsOf<Mapping>(body)
          .map((row) => ({ ...row, ...blank, Service: { Name: row.Service.Name.toLowerCase() } }))
          .filter((row) => !row.FromWildcard || services?.has(row.Service.Name) !== false)
      return [rest(ours), rest(theirs)]
    },
  },
  nodeSpelling: {
    what: "`Node` of an instance that was registered with the node's name in another letter case",
    consul: 'as registered, which its snapshots do not hold',
    proconsul: "the node's own spelling when such a snapshot is loaded, as on a Consul server that restarts",
    url: /^\/v1\/catalog\/(service|connect)\//,
    bodies([ours, theirs]) {
      const rest = (body: unknown) =>
        body && rowsOf<{ Node: string }>(body).map((row) => ({ ...row, Node: row.Node.toLowerCase() }))
      return [rest(ours), rest(theirs)]
    },
  },
  listedService: {
    what: 'a service that a gateway lists by name, in addition to `*`',
    consul:
      'gets the settings of `*` when an instance registers, and is removed from the gateway when its last instance deregisters',
    proconsul: 'keeps its own settings, such as `CAFile`, unless a server runs Consul',
    url: /^\/v1\/catalog\/gateway-services\//,
    bodies([ours, theirs], { url, wildcardGateways }) {
      if (wildcardGateways?.has(url.split(/[/?]/)[4]!.toLowerCase()) === false) return [ours, theirs]
      const listed = (body: unknown) =>
        rowsOf<Mapping>(body).flatMap((row) => (row.FromWildcard ? [] : row.Service.Name))
      const kept = new Set(listed(ours))
      for (const name of listed(theirs)) kept.delete(name)
      const rest = (body: unknown) => rowsOf<Mapping>(body).filter((row) => !kept.has(row.Service.Name))
      return kept.size > 0 ? [rest(ours), rest(theirs)] : [ours, theirs]
    },
  },
  mergedRules: {
    what: 'two policies of a token with rules for the same service',
    consul: 'the merged rule is written into one of the policies, and then applies to every token with that policy',
    proconsul: 'the merged rule applies to this token only',
    url: /^\/v1\/internal\/acl\/authorize/,
    bodies([ours, theirs], { isMerged }) {
      const rest = (body: unknown) =>
        rowsOf<{ Resource: string; Segment?: string }>(body).filter(
          ({ Resource, Segment = '' }) => !(['service', 'intention'].includes(Resource) && isMerged?.(Segment)),
        )
      return [rest(ours), rest(theirs)]
    },
  },
  wanFirst: {
    what: '`translate_wan_addrs`: a tagged WAN address beside a LAN address, or beside a copy of the plain address in `wan_ipv4` or `wan_ipv6`',
    consul: 'may return the LAN or plain address, and ignores the ports of `wan_ipv4` and `wan_ipv6`',
    proconsul: 'returns the WAN address with its own port; DNS chooses the address of a node as Consul does',
  },
  unknownAddress: {
    what: 'DNS: reverse lookups of unknown addresses, without recursors',
    consul: 'SERVFAIL',
    proconsul: 'NXDOMAIN, as in later versions',
    dns: ([ours, theirs]) => [has(ours, /^question \S+\.arpa\. /i) ? withRcode(ours, 3, 2) : ours, theirs],
  },
  emptyNonTerminal: {
    what: 'DNS: `service.consul`, `dc1.consul`, `node.dc1.consul`, `grpc.port.consul`, `_tcp.service.consul`, the parents of tags and node names with dots, and the like, which only have names below them',
    consul: 'NXDOMAIN',
    proconsul: 'NOERROR without records, so that resolvers with QNAME minimization continue',
    dns([ours, theirs]) {
      const isBranch = has(ours, /^question ([^.]+\.)?[^.]+\. /i) || has(ours, /^question [^.]+\.(dc|peer)\.[^.]+\. /i)
      const isRfc2782 = has(ours, /^question _/) && has(ours, / rcode 0 /) && !has(ours, /^answers /)
      return [ours, isBranch || isRfc2782 ? withRcode(theirs, 3, 0) : theirs]
    },
  },
  iterativeNs: {
    what: 'DNS: NS questions below the domain, without the RD flag',
    consul: "the domain's NS records, which BIND rejects",
    proconsul: 'NOERROR without records',
  },
  txtQuestions: {
    what: 'DNS: TXT questions for a service or prepared query',
    consul: 'get addresses too',
    proconsul: 'get only TXT records',
    dns([ours, theirs]) {
      const isTxt = has(ours, /^question \S+ 16 /) && has(ours, /\.(service|query)\./i)
      if (!isTxt) return [ours, theirs]
      const rest = without(theirs, /^answers \S+ \S+ (A|AAAA) /)
      return [ours, has(ours, / truncated /) ? rest : rest.map((line) => line.replace(' truncated ', ' '))]
    },
  },
  aliasTargets: {
    what: 'DNS: the target of a CNAME record',
    consul: 'resolved without regard to the requested type: for all types within the domain, otherwise for IPv4',
    proconsul: 'resolved for the requested type',
    dns([ours, theirs]) {
      const asked = { 28: 'AAAA', 16: 'TXT' }[Number(theirs[1]?.split(' ')[2])] ?? 'A'
      const targets = new Set(theirs.filter((line) => line.includes(' CNAME ')).map(lastWord))
      const isOtherType = ([, name = '', , type]: string[]) => targets.has(name) && type !== asked && type !== 'CNAME'
      const rest = (lines: string[]) => lines.filter((line, at) => at < 2 || !isOtherType(line.split(' ')))
      return [rest(ours), rest(theirs)]
    },
  },
  invalidHost: {
    what: "DNS: a node's name or an address that is no valid host name, such as one with a space",
    consul: "is the target of an SRV or CNAME record, on which Go's resolver fails",
    proconsul: 'such a node gets a target below `addr.consul`; such an address is left out',
    dns([ours, theirs]) {
      const isInvalid = (line: string) => / (SRV|CNAME|A|AAAA) /.test(line) && /[^\w. -]/.test(line.split(' AAAA ')[0]!)
      const invalid = theirs.filter(isInvalid)
      const replacement = has(invalid, /\.node\./) ? /\.addr\./ : /^authority /
      const rest = (lines: string[]) => without(lines, replacement).filter((line) => !isInvalid(line))
      return invalid.length > 0 ? [rest(ours), rest(theirs)] : [ours, theirs]
    },
  },
  leadingZeros: {
    what: 'DNS: an address with leading zeros, such as `010.001.000.010`',
    consul: 'is a host name',
    proconsul: 'is an address, as in Consul 1.8',
    dns: ([ours, theirs]) => [has(theirs, / CNAME (\d{1,3}\.){4}$/) ? theirs : ours, theirs],
  },
  soaName: {
    what: 'DNS: the name of an SOA record',
    consul: 'the domain',
    proconsul:
      'the queried name for SOA questions; otherwise the subdomain (`service.consul`), so that BIND can forward just that zone',
    isOfForm: true,
    dns: ([ours, theirs]) => [
      ours.map((line) => line.replace(/^(authority|answers) \S+?( \d+ SOA ns\.)(\S+)/, '$1 $3$2$3')),
      theirs,
    ],
  },
  missingSoa: {
    what: 'DNS: no records of the requested type',
    consul: 'sometimes without SOA',
    proconsul: 'always with SOA',
    isOfForm: true,
    dns: ([ours, theirs]) => [has(theirs, /^(authority|answers)/) ? ours : without(ours, /^authority .* SOA /), theirs],
  },
} as const satisfies Record<string, IntendedDifference>

export const DIFFERENCE_LIST: readonly IntendedDifference[] = Object.values(INTENDED_DIFFERENCES)

/** Removes one difference from two JSON bodies. */
export function withoutDifference(
  { url, field, bodies }: IntendedDifference,
  pair: Pair<unknown>,
  context: ReadContext,
): Pair<unknown> {
  if (!url?.test(context.url)) return pair
  return field ? [withoutFields(pair[0], field), withoutFields(pair[1], field)] : (bodies?.(pair, context) ?? pair)
}

/** @param isDropped gets a field's value after the fields within it were removed */
export function withoutFields(value: unknown, isDropped: (name: string, value: unknown) => boolean): unknown {
  if (Array.isArray(value)) return value.map((each) => withoutFields(each, isDropped))
  if (typeof value !== 'object' || value === null) return value
  const fields = Object.entries(value).map(([name, each]) => [name, withoutFields(each, isDropped)] as const)
  return Object.fromEntries(fields.filter(([name, each]) => !isDropped(name, each)))
}
