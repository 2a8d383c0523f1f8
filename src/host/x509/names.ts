/** Names in certificates: distinguished names, subject alternative names (SANs), and matching a host against them. */
import { isUtf8 } from 'node:buffer'
import { isIP, SocketAddress } from 'node:net'
import { DerError, membersOf, oidOf, SET, type Value } from './der.ts'

/** A subject alternative name, as a certificate is asked to have it. */
export interface AlternativeName {
  type: 'dns' | 'ip' | 'url' | 'email'
  value: string
}

export interface DistinguishedName {
  /** The name's DER as a Latin-1 string, for matching issuers to subjects byte for byte. */
  id: string
  commonName: string
}

/** SANs, or the names in a name constraint. In a constraint, each IP address is followed by its mask. */
export interface GeneralNames {
  dns: string[]
  ip: Buffer[]
  uri: string[]
  email: string[]
  /** There are also names of other types, such as directory names. */
  hasOthers: boolean
}

const COMMON_NAME = '550403'
const TEXT_TAGS: Record<number, 'email' | 'dns' | 'uri'> = { 129: 'email', 130: 'dns', 134: 'uri' }
const IP_TAG = 0x87
const ASCII = /^[^\x80-\xff]*$/

/** @throws DerError */
export function parseDistinguishedName(value: Value | undefined, what: string): DistinguishedName {
  let commonName = ''
  for (const set of membersOf(value, what)) {
    for (const attribute of membersOf(set, what, SET)) {
      const [type, content] = membersOf(attribute, what)
      const text = content && textOf(content)
      if (text === undefined) throw new DerError(`malformed ${what}`)
      if (oidOf(type, what) === COMMON_NAME) commonName = text
    }
  }
  return { id: value!.raw.toString('latin1'), commonName }
}

function textOf({ tag, body }: Value): string | undefined {
  const matching = (pattern: RegExp, text = body.toString('latin1')) => (pattern.test(text) ? text : undefined)
  switch (tag) {
    case 0x0c: // UTF8String
      return isUtf8(body) ? body.toString() : undefined
    case 0x12: // NumericString
      return matching(/^[\d ]*$/)
    case 0x13: // PrintableString; CAs also put * and & into it
      return matching(/^[A-Za-z\d '()+,\-./:=?*&]*$/)
    case 0x14: // T61String
      return body.toString('latin1')
    case 0x16: // IA5String
      return matching(ASCII)
    case 0x1e: // BMPString
      if (body.length % 2 !== 0) return undefined
      return matching(/^[^\ud800-\udfff\ufdd0-\ufdef\ufffe\uffff]*$/, Buffer.from(body).swap16().toString('utf16le'))
    default:
      return undefined
  }
}

/** @throws DerError */
export function parseGeneralNames(values: readonly Value[], what: string): GeneralNames {
  const names: GeneralNames = { dns: [], ip: [], uri: [], email: [], hasOthers: false }
  for (const { tag, body } of values) {
    const type = TEXT_TAGS[tag]
    if (type !== undefined) {
      const text = body.toString('latin1')
      if (!ASCII.test(text)) throw new DerError(`malformed ${what}`)
      names[type].push(text)
    } else if (tag === IP_TAG) names.ip.push(body)
    else names.hasOthers = true
  }
  return names
}

/** @throws DerError */
export function parseAlternativeNames(value: Value): GeneralNames {
  const what = 'subject alternative name'
  const names = parseGeneralNames(membersOf(value, what), what)
  const isWellFormed =
    names.ip.every(({ length }) => length === 4 || length === 16) &&
    names.uri.every((uri) => uriHostOf(uri) !== undefined)
  if (!isWellFormed) throw new DerError(`malformed ${what}`)
  return names
}

/** Whether the name is printable ASCII without empty labels. The empty name is accepted. */
export function isDomain(name: string): boolean {
  return name === '' || name.split('.').every((label) => /^[!-~]+$/.test(label))
}

const AUTHORITY = /^(?:[\w\-.:~!$&'()*+,;=%@]*@)?([\w\-.~!$&'()*+,;=]*|\[[\da-f:.]+\])(?::\d*)?$/i

/** @returns the host without the port, "" if there is none, undefined for a malformed URI */
export function uriHostOf(uri: string): string | undefined {
  if (/[^ -~]/.test(uri)) return undefined
  const scheme = /^[a-z][a-z\d+.-]*:/i.exec(uri)?.[0]
  const rest = /^[^?#]*/.exec(uri.slice(scheme?.length))![0]
  const fragment = uri.includes('#') ? uri.slice(uri.indexOf('#')) : ''
  const isOpaque = scheme !== undefined && !rest.startsWith('/')
  if (/%(?![\da-f]{2})/i.test(isOpaque ? fragment : rest + fragment)) return undefined
  if (scheme === undefined && /^[^/]*:/.test(rest)) return undefined
  if (!rest.startsWith('//')) return ''
  const host = AUTHORITY.exec(rest.split('/')[2]!)?.[1]
  if (host?.startsWith('[')) return isIP(host.slice(1, -1)) === 6 ? host : undefined
  return host !== undefined && isDomain(host) ? host : undefined
}

/** Canonical text of 4 or 16 bytes; an IPv4-mapped address is written as IPv4. */
export function ipText(bytes: Buffer): string {
  if (bytes.length === 4) return bytes.join('.')
  return canonicalIp(bytes.toString('hex').match(/.{4}/g)!.join(':'))
}

function canonicalIp(address: string): string {
  if (isIP(address) === 4) return address
  return new SocketAddress({ address, family: 'ipv6' }).address.replace(/^::ffff:(?=\d+\.)/, '')
}

const LABEL = /^\w[\w-]*$/
const lowerAscii = (text: string) => text.replace(/[A-Z]/g, (letter) => letter.toLowerCase())

/** Only SANs count, never the Common Name. @returns why the certificate is not valid for the host, in Go's wording */
export function hostnameError(
  { subject, names }: { subject: DistinguishedName; names: GeneralNames | undefined },
  host: string,
): string | undefined {
  if (names === undefined && matchesHost(subject.commonName, host)) {
    return 'x509: certificate relies on legacy Common Name field, use SANs instead'
  }
  const address = host.replace(/^\[(.+)\]$/, '$1')
  if (isIP(address) !== 0) {
    const addresses = names?.ip.map(ipText) ?? []
    if (addresses.includes(canonicalIp(address))) return undefined
    return addresses.length === 0
      ? `x509: cannot validate certificate for ${address} because it doesn't contain any IP SANs`
      : `x509: certificate is valid for ${addresses.join(', ')}, not ${address}`
  }
  if (names?.dns.some((pattern) => matchesHost(pattern, host))) return undefined
  return names?.dns.length
    ? `x509: certificate is valid for ${names.dns.join(', ')}, not ${host}`
    : `x509: certificate is not valid for any names, but wanted to match ${host}`
}

/**
 * A wildcard must be the entire first label and matches one label. Names that are not valid hostnames must match
 * exactly.
 */
function matchesHost(pattern: string, host: string): boolean {
  const [wanted, offered] = [lowerAscii(host), lowerAscii(pattern)]
  if (wanted === offered) return wanted !== '' && wanted !== '.'
  const labels = wanted.replace(/\.$/, '').split('.')
  if (!labels.every((label) => LABEL.test(label))) return false
  return offered === labels.join('.') || (labels.length > 1 && offered === `*.${labels.slice(1).join('.')}`)
}
