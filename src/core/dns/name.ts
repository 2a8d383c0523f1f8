/**
 * Parses query names: Consul's name forms under its domain, and reverse names. Purely syntactic; it does not check what
 * exists. Source of the forms: agent/dns.go and dns_ce.go of Consul.
 */
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { ipFromHex, mappedIpv4, parseIpv4, parseIpv6 } from '../../base/net/ip.ts'
import { byteKey } from '../../base/text/text.ts'
import { TYPE } from './message.ts'

/** A parsed name. `datacenter` is "" if the name has none; for services and nodes it may be a peer (`isPeer`). */
export type Form =
  /** `orTag` is the other reading of `http.port.web.service`: as the tag `http.port`. */
  | { kind: 'service'; service: string; tag: string; datacenter: string; port?: string; orTag?: string }
  | { kind: 'node'; node: string; datacenter: string }
  | { kind: 'connect' | 'ingress' | 'api-gateway' | 'query'; target: string; datacenter: string; port?: string }
  /** A virtual IP lookup, for a peer's service if `peer` is set. */
  | { kind: 'virtual'; service: string; peer: string }
  /** An empty non-terminal, such as `service.dc1.` or the domain itself. */
  | { kind: 'branch' }
  /** An `.addr` name with a hex-encoded IP; undefined if its length fits neither family. */
  | { kind: 'address'; address: number | Uint8Array | undefined }
  | { kind: 'invalid' }

export type NameScope =
  /** In the domain or the alternative domain. `below` is the rest of the name, with a dot after each label. */
  { kind: 'domain'; below: string } | { kind: 'reverse' } | { kind: 'elsewhere' }

const INVALID: Form = { kind: 'invalid' }
const BRANCH: Form = { kind: 'branch' }
/** Labels that select the lookup type. */
export const LOOKUP_LABELS = new Set(['service', 'node', 'query', 'connect', 'ingress', 'virtual', 'addr'])
const REVERSE: NameScope = { kind: 'reverse' }
const ELSEWHERE: NameScope = { kind: 'elsewhere' }

/** With the trailing dot. */
const NAME_CHARS_MAX = 254

/** Room for about 10,000 names, for SRV queries and again for all others. */
const FORMS_BYTES_MAX = 2 << 20
/** The heap cost of a form, besides the labels that it has of its name. */
const FORM_BYTES = 160
const forms = new BoundedCache<Form>({ bytesMax: FORMS_BYTES_MAX })
const srvForms = new BoundedCache<Form>({ bytesMax: FORMS_BYTES_MAX })

/**
 * @param name lower case, with trailing dot
 * @param domain with trailing dot
 * @param altDomain with trailing dot, or ""
 */
export function scopeOf(name: string, domain: string, altDomain: string): NameScope {
  const inDomain = isWithin(name, domain)
  if (altDomain !== '' && isWithin(name, altDomain) && !(inDomain && domain.length > altDomain.length)) {
    return { kind: 'domain', below: name.slice(0, -altDomain.length) }
  }
  if (inDomain) return { kind: 'domain', below: name.slice(0, -domain.length) }
  return isWithin(name, 'arpa.') ? REVERSE : ELSEWHERE
}

/**
 * Whether a message can hold the name. The catalog accepts any text as a name or address, and a single record that
 * cannot be encoded would fail the whole response.
 * @param name with trailing dot
 */
export function isEncodable(name: string): boolean {
  // An escape has at most four characters.
  if (name.length > 4 * NAME_CHARS_MAX) return false
  const bytes = byteKey(name).replace(/\\(?:\d{3}|.)/gs, 'x')
  return bytes.length <= NAME_CHARS_MAX && /^(?:\.|(?:[^.]{1,63}\.)+)$/.test(bytes)
}

/**
 * Whether resolvers accept the name as that of a host. Go's fails an SRV lookup that has any other as a target. Digits
 * and dots alone are a mistyped IP address.
 * @param name with trailing dot
 */
export function isHostName(name: string): boolean {
  return name.length <= NAME_CHARS_MAX && /^(?!-)(?:[\w-]{1,63}\.)+$/.test(name) && /[^\d.]/.test(name)
}

/** True for the domain itself and its subdomains. */
export function isWithin(name: string, domain: string): boolean {
  if (!name.endsWith(domain)) return false
  const at = name.length - domain.length - 1
  if (at < 0) return true
  if (name.charCodeAt(at) !== 0x2e) return false
  let backslashes = 0
  while (name.charCodeAt(at - 1 - backslashes) === 0x5c) backslashes += 1
  return backslashes % 2 === 0
}

/** Splits a name, with or without trailing dot, into labels. Escaped dots do not separate labels. */
export function labelsOf(name: string): string[] {
  const body = name.endsWith('.') ? name.slice(0, -1) : name
  if (body === '') return []
  if (!body.includes('\\')) return body.split('.')
  return body.match(/(?:\\.|[^.\\])+/gs) ?? []
}

/**
 * Returns the offset of the label that selects the lookup type, such as `service` in `web.service.dc1.consul.`
 * @param name lower case
 * @param domainAt offset of the domain, which is returned if there is no such label
 */
export function branchAt(name: string, domainAt: number): number {
  for (let end = domainAt - 1; end > 0;) {
    const dot = name.lastIndexOf('.', end - 1)
    // Stop at an escaped dot, which does not separate labels.
    if (name.charCodeAt(dot - 1) === 0x5c) break
    if (LOOKUP_LABELS.has(name.slice(dot + 1, end))) return dot + 1
    end = dot
  }
  return domainAt
}

/** @param below lower case, without the domain: `web.service.dc1.` */
export function parseForm(below: string, type: number): Form {
  const cache = type === TYPE.SRV ? srvForms : forms
  let form = cache.get(below)
  if (form === undefined) {
    form = formWithPort(labelsOf(below), type)
    cache.set(below, form, FORM_BYTES + 2 * below.length)
  }
  return form
}

/** Parses a name that may select a port after its lookup label: `web.service.http.port.dc1.dc`. */
function formWithPort(labels: string[], type: number): Form {
  const at = labels.findLastIndex((_, i) => isPortSuffix(labels, i, type))
  if (at === -1) return formOf(labels, type)
  const form = formOf(labels.toSpliced(at - 1, 2), type)
  if (form.kind === 'service' && form.orTag !== undefined) {
    return {
      kind: 'service',
      service: form.service,
      tag: form.orTag,
      datacenter: form.datacenter,
      port: labels[at - 1]!,
    }
  }
  return form.kind === 'service' || form.kind === 'query' ? { ...form, port: labels[at - 1]! } : form
}

function isPortSuffix(labels: string[], at: number, type: number): boolean {
  if (labels[at] !== 'port' || at < 2) return false
  // `service.service.port` is the service "service" in the datacenter "port".
  if (at === 2 && LOOKUP_LABELS.has(labels[1]!)) return false
  const before = labels[at - 2]!
  const follows = before === 'service' || before === 'query' || (type === TYPE.SRV && before.startsWith('_'))
  return follows && !labels.slice(at + 1).some((label) => LOOKUP_LABELS.has(label))
}

function formOf(labels: string[], type: number): Form {
  if (labels.length === 0) return BRANCH
  if (LOOKUP_LABELS.has(labels[0]!) && labels.findLastIndex((label) => LOOKUP_LABELS.has(label)) === 0) {
    return localityOf(labels.slice(1)) === undefined ? INVALID : BRANCH
  }
  for (let i = labels.length - 1; i >= 0; i--) {
    const label = labels[i]!
    switch (label) {
      case 'service':
        return serviceForm(labels.slice(0, i), labels, i + 1)
      case 'node':
      case 'query':
      case 'connect':
      case 'ingress':
        return targetForm(label, labels, i)
      case 'virtual':
        return virtualForm(labels, i)
      case 'addr':
        return i === 1 ? addressForm(labels[0]!) : INVALID
      default:
        // An SRV query may omit the `service` label: _web._tcp.consul
        if (type === TYPE.SRV && label.startsWith('_')) return serviceForm(labels.slice(0, i + 1), labels, i + 1)
    }
  }
  // Not among `LOOKUP_LABELS`, so that a datacenter may still have this name.
  const at = labels.lastIndexOf('api-gateway')
  if (at > 0) return targetForm('api-gateway', labels, at)
  if (at === 0 && localityOf(labels.slice(1)) !== undefined) return BRANCH
  return isPortBranch(labels, 0) || isPortBranch(labels, 1) || isLocalityBranch(labels) ? BRANCH : INVALID
}

/** `dc` and `dc1.dc` are above `web.service.dc1.dc`, and `peer` likewise. */
const isLocalityBranch = (labels: string[]) => labels.length <= 2 && ['dc', 'peer'].includes(labels.at(-1)!)

/** `port` and `grpc.port` are above `web.service.grpc.port`. */
const isPortBranch = (labels: string[], at: number) =>
  labels[at] === 'port' && localityOf(labels.slice(at + 1)) !== undefined

/** @param suffixAt index in `labels` of the optional datacenter or peer */
function serviceForm(parts: string[], labels: string[], suffixAt: number): Form {
  const datacenter = localityOf(labels.slice(suffixAt))
  if (datacenter === undefined) return INVALID
  if (parts.length === 2 && parts[0]!.startsWith('_') && parts[1]!.startsWith('_')) {
    // RFC 2782: in _name._tcp, `_tcp` is not a tag.
    const tag = parts[1]!.slice(1)
    return { kind: 'service', service: parts[0]!.slice(1), tag: tag === 'tcp' ? '' : tag, datacenter }
  }
  const service = parts[parts.length - 1]!
  const tag = parts.slice(0, -1).join('.')
  if (parts.length < 3 || parts.at(-2) !== 'port') return { kind: 'service', service, tag, datacenter }
  return { kind: 'service', service, tag: parts.slice(0, -3).join('.'), datacenter, port: parts.at(-3)!, orTag: tag }
}

function targetForm(
  kind: 'node' | 'query' | 'connect' | 'ingress' | 'api-gateway',
  labels: string[],
  at: number,
): Form {
  const joined = at === 1 ? labels[0]! : labels.slice(0, at).join('.')
  if (kind === 'query') {
    if (labels.length - at > 2) return INVALID
    // RFC 2782: _name._tcp, with any protocol.
    const isRfc2782 = at > 1 && joined.startsWith('_') && labels[at - 1]!.startsWith('_')
    const target = isRfc2782
      ? labels
          .slice(0, at - 1)
          .join('.')
          .slice(1)
      : joined
    return { kind, target, datacenter: labels[at + 1] ?? '' }
  }
  const datacenter = localityOf(labels.slice(at + 1))
  if (datacenter === undefined) return INVALID
  if (kind === 'node') return { kind, node: joined, datacenter }
  // Connect and ingress lookups are not available for peers.
  return isPeer(datacenter) ? INVALID : { kind, target: labels[at - 1]!, datacenter }
}

/** Suffix that marks a peer where a datacenter is expected: `east.peer`. */
const PEER = '.peer'

export const peerLocality = (peer: string): string => peer + PEER
export const isPeer = (datacenter: string): boolean => datacenter.endsWith(PEER)

/** Adds the RPC argument that selects a datacenter or peer. */
export function withLocality<A extends { Datacenter?: string; PeerName?: string }>(args: A, datacenter: string): A {
  if (isPeer(datacenter)) args.PeerName = datacenter.slice(0, -PEER.length)
  else args.Datacenter = datacenter
  return args
}

/**
 * Virtual IPs are local to a datacenter: a bare label after `virtual` is a peer, and `NAME.dc` is ignored, as in
 * Consul.
 */
function virtualForm(labels: string[], at: number): Form {
  const where = localityOf(labels.slice(at + 1))
  if (where === undefined) return INVALID
  const bare = labels.length === at + 2 ? where : ''
  return { kind: 'virtual', service: labels[at - 1]!, peer: isPeer(where) ? where.slice(0, -PEER.length) : bare }
}

/**
 * Parses the locality suffix: a bare datacenter, `dc1.dc` or `east.peer`, but not both a datacenter and a peer.
 * @returns the datacenter, or the peer as `east.peer`; "" for neither; undefined if invalid
 */
function localityOf(labels: string[]): string | undefined {
  if (labels.length < 2) return labels[0] ?? ''
  if (labels.length !== 2 && labels.length !== 4) return undefined
  const found = { dc: '', peer: '' }
  for (let i = 0; i < labels.length; i += 2) {
    const kind = labels[i + 1]!
    if (kind !== 'dc' && kind !== 'peer') return undefined
    found[kind] = labels[i]!
  }
  if (found.peer === '') return found.dc
  return found.dc === '' ? peerLocality(found.peer) : undefined
}

/**
 * Parses the hex-encoded IP of an `.addr` name. A label of the wrong length gives a valid name without records; non-hex
 * digits make it invalid.
 */
function addressForm(hex: string): Form {
  const half = Math.floor(hex.length / 2)
  if (half !== 4 && half !== 16) return { kind: 'address', address: undefined }
  const address = ipFromHex(hex)
  return address === undefined ? INVALID : { kind: 'address', address }
}

/**
 * Parses a reverse name (RFC 1035 section 3.5, RFC 3596 section 2.5).
 * @param name lower case, with trailing dot
 * @returns undefined unless the name encodes exactly one complete address
 */
export function addressOfReverse(name: string): number | Uint8Array | undefined {
  if (name.endsWith('.in-addr.arpa.')) {
    const labels = name.slice(0, -'.in-addr.arpa.'.length).split('.')
    const address = parseIpv4(labels.reverse().join('.'))
    return address === -1 ? undefined : address
  }
  if (!name.endsWith('.ip6.arpa.')) return undefined
  const nibbles = name.slice(0, -'.ip6.arpa.'.length).split('.')
  if (nibbles.length !== 32 || nibbles.some((nibble) => nibble.length !== 1)) return undefined
  const groups = nibbles.reverse().join('').match(/.{4}/g) ?? []
  const bytes = parseIpv6(groups.join(':'))
  if (bytes === undefined) return undefined
  const mapped = mappedIpv4(bytes)
  return mapped === -1 ? bytes : mapped
}
