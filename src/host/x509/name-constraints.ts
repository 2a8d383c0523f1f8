/**
 * Name constraints (RFC 5280, 4.2.1.10) on DNS names, IP addresses, URIs and email addresses, interpreted as Go does.
 */
import { isIP } from 'node:net'
import { quoteGo } from '../../base/go/quote.ts'
import { DerError, membersOf, type Value } from './der.ts'
import { type GeneralNames, ipText, isDomain, parseGeneralNames, uriHostOf } from './names.ts'

export interface NameConstraints {
  permitted: GeneralNames
  excluded: GeneralNames
}

/** Maximum number of name-to-constraint comparisons for one certificate and one CA. */
const COMPARISONS_MAX = 250_000
/** An email address. Quoted local parts are not accepted, since no CA issues them. */
const MAILBOX = /^([\w!#$%&'*+/=?^`{|}~-]+(?:\.[\w!#$%&'*+/=?^`{|}~-]+)*)@(.*)$/

/** @throws DerError */
export function parseNameConstraints(value: Value): NameConstraints {
  const what = 'name constraints'
  const fields = membersOf(value, what)
  let count = 0
  const subtrees = (tag: number) => {
    const trees = fields[0]?.tag === tag ? membersOf(fields.shift(), what, tag) : []
    const bases = trees.map((tree) => membersOf(tree, what)[0])
    if (!bases.every((base) => base !== undefined)) throw new DerError(`malformed ${what}`)
    count += bases.length
    return parseGeneralNames(bases, what)
  }
  const [permitted, excluded] = [subtrees(0xa0), subtrees(0xa1)]
  if (count === 0 || fields.length > 0 || !areWellFormed(permitted) || !areWellFormed(excluded)) {
    throw new DerError(`malformed ${what}`)
  }
  return { permitted, excluded }
}

function areWellFormed({ dns, ip, uri, email }: GeneralNames): boolean {
  const isBase = (base: string) => isDomain(base.replace(/^\./, ''))
  const isRange = (range: Buffer) => {
    const mask = Array.from(range.subarray(range.length / 2), (byte) => byte.toString(2).padStart(8, '0'))
    return (range.length === 8 || range.length === 32) && !mask.join('').includes('01')
  }
  return (
    dns.every(isBase) &&
    ip.every(isRange) &&
    uri.every((base) => isIP(base) === 0 && isBase(base)) &&
    email.every((base) => (base.includes('@') ? mailboxOf(base) !== undefined : isBase(base)))
  )
}

/** @returns why a CA with these constraints may not certify these names */
export function nameConstraintError({ permitted, excluded }: NameConstraints, names: GeneralNames): string | undefined {
  if (sizeOf(names) * (sizeOf(permitted) + sizeOf(excluded)) > COMPARISONS_MAX) return 'too many names and constraints'
  for (const address of names.ip) {
    // Reject an IPv4-mapped SAN: it would be valid for the IPv4 address, but bypass the IPv4 range constraints.
    if (address.length === 16 && isIP(ipText(address)) === 4 && permitted.ip.length + excluded.ip.length > 0) {
      return `IPv4-mapped address ${quoteGo(ipText(address))} cannot be matched against constraints`
    }
    const isWithin = (range: Buffer) => isInRange(address, range)
    if (permitted.ip.length > 0 && !permitted.ip.some(isWithin)) return notPermitted('IP address', ipText(address))
    const range = excluded.ip.find(isWithin)
    if (range !== undefined) return excludedBy('IP address', ipText(address), rangeText(range))
  }
  for (const name of names.dns) {
    if (!isDomain(name)) return `cannot parse dnsName ${quoteGo(name)}`
    const error = domainError('DNS name', name, name, permitted.dns, excluded.dns)
    if (error !== undefined) return error
  }
  for (const uri of names.uri) {
    const host = uriHostOf(uri) ?? ''
    if (host === '' || host.startsWith('[') || isIP(host) !== 0) {
      return `URI ${quoteGo(uri)} has no domain to match against constraints`
    }
    const error = domainError('URI', uri, host, permitted.uri, excluded.uri)
    if (error !== undefined) return error
  }
  for (const email of names.email) {
    const mailbox = mailboxOf(email)
    if (mailbox === undefined) return `cannot parse rfc822Name ${quoteGo(email)}`
    // A constraint that names this mailbox matches like its domain; one that names another matches nothing.
    const bases = (list: string[]) =>
      list.map((base) => (mailboxOf(base)?.address === mailbox.address ? mailbox.domain : base))
    const error = domainError('email address', email, mailbox.domain, bases(permitted.email), bases(excluded.email))
    if (error !== undefined) return error
  }
  return undefined
}

function domainError(type: string, name: string, domain: string, permitted: string[], excluded: string[]) {
  if (permitted.length > 0 && !permitted.some((base) => isInDomain(domain, base))) return notPermitted(type, name)
  // A wildcard is excluded if any name that it matches is.
  const parentOf = (text: string) => text.toLowerCase().replace(/^[^.]*/, '')
  const covers = (base: string) => domain.startsWith('*') && base.includes('.') && parentOf(base) === parentOf(domain)
  const base = excluded.find((each) => isInDomain(domain, each) || covers(each))
  return base === undefined ? undefined : excludedBy(type, name, base)
}

/**
 * @param base the constraint's domain, which matches itself and its subdomains; with a leading dot, only the subdomains
 */
function isInDomain(name: string, base: string): boolean {
  const [inner, outer] = [name.toLowerCase(), base.toLowerCase()]
  return outer === '' || inner === outer || inner.endsWith(outer.startsWith('.') ? outer : `.${outer}`)
}

function isInRange(address: Buffer, range: Buffer): boolean {
  const { length } = address
  return range.length === 2 * length && address.every((byte, at) => ((byte ^ range[at]!) & range[length + at]!) === 0)
}

function rangeText(range: Buffer): string {
  const half = range.length / 2
  const bits = range.subarray(half).reduce((sum, byte) => sum + Math.clz32(~(byte << 24)), 0)
  return `${ipText(range.subarray(0, half))}/${bits}`
}

function mailboxOf(text: string): { address: string; domain: string } | undefined {
  const [, local, domain] = MAILBOX.exec(text) ?? []
  if (domain === undefined || domain.includes('@') || !isDomain(domain)) return undefined
  return { address: `${local}@${domain.toLowerCase()}`, domain }
}

function sizeOf({ dns, ip, uri, email }: GeneralNames): number {
  return dns.length + ip.length + uri.length + email.length
}

function notPermitted(type: string, name: string): string {
  return `${type} ${quoteGo(name)} is not permitted by any constraint`
}

function excludedBy(type: string, name: string, base: string): string {
  return `${type} ${quoteGo(name)} is excluded by constraint ${quoteGo(base)}`
}
