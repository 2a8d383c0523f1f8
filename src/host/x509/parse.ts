/**
 * Parses the fields of an X.509 certificate that path validation needs (RFC 5280). Input is untrusted, and anything
 * that is not strict DER is refused. Node's `X509Certificate` exposes neither constraints nor critical extensions.
 */
import type { WallMs } from '../../base/text/units.ts'
import {
  BITS,
  BOOLEAN,
  bitBytesOf,
  bodyOf,
  booleanOf,
  countOf,
  DerError,
  integerBytesOf,
  membersOf,
  OCTETS,
  oidOf,
  onlyValue,
  timeOf,
  type Value,
} from './der.ts'
import { type NameConstraints, parseNameConstraints } from './name-constraints.ts'
import { type DistinguishedName, type GeneralNames, parseAlternativeNames, parseDistinguishedName } from './names.ts'
import { type PublicKey, parsePublicKey, parseSignatureAlgorithm, type Signed } from './signature.ts'

/** A parsed certificate. Its OIDs are represented as the hex of their DER content. */
export interface Certificate extends Signed, Extensions {
  der: Buffer
  version: number
  /** Two's complement, big-endian. */
  serial: Buffer
  issuer: DistinguishedName
  subject: DistinguishedName
  notBefore: WallMs
  notAfter: WallMs
  publicKey: PublicKey
}

interface Extensions {
  hasUnhandledCritical: boolean
  names: GeneralNames | undefined
  /** The DER of the SAN extension as a Latin-1 string, for comparing two certificates' SANs. */
  namesId?: string
  basicConstraints?: { isCa: boolean; pathLength: number }
  /** False if a key usage extension lacks keyCertSign. */
  maySign?: boolean
  extendedKeyUsages?: string[]
  subjectKeyId?: Buffer
  authorityKeyId?: Buffer
  nameConstraints?: NameConstraints
  policies?: string[]
  policyMappings?: [issuer: string, subject: string][]
  requireExplicitPolicy?: number
  inhibitPolicyMapping?: number
  inhibitAnyPolicy?: number
}

export interface Extension {
  critical: boolean
  value: Buffer
}

/** @throws DerError */
export function parseCertificate(der: Buffer): Certificate {
  const [tbs, outerAlgorithm, signature, ...extra] = membersOf(onlyValue(der, 'certificate'), 'certificate')
  const fields = membersOf(tbs, 'certificate')
  const version = fields[0]?.tag === 0xa0 ? countOf(onlyValue(fields.shift()!.body, 'version'), 'version') + 1 : 1
  const [serial, algorithm, issuer, validity, subject, publicKey, ...optional] = fields
  if (version > 1) for (const uniqueId of [0x81, 0x82]) if (optional[0]?.tag === uniqueId) optional.shift()
  const extensions = version === 3 && optional[0]?.tag === 0xa3 ? optional.shift() : undefined
  if (version > 3 || extra.length + optional.length > 0) throw new DerError('malformed certificate')
  if (algorithm === undefined || !outerAlgorithm?.raw.equals(algorithm.raw)) {
    throw new DerError("inner and outer signature algorithm identifiers don't match")
  }
  const [notBefore, notAfter] = membersOf(validity, 'validity')
  return {
    der,
    tbs: tbs!.raw,
    algorithm: parseSignatureAlgorithm(algorithm),
    signature: bitBytesOf(signature, 'signature'),
    version,
    serial: integerBytesOf(serial, 'serial number'),
    issuer: parseDistinguishedName(issuer, 'issuer'),
    subject: parseDistinguishedName(subject, 'subject'),
    notBefore: timeOf(notBefore),
    notAfter: timeOf(notAfter),
    publicKey: parsePublicKey(publicKey),
    ...interpret(extensions === undefined ? new Map() : parseExtensions(onlyValue(extensions.body, 'extensions'))),
  }
}

/**
 * Returns the DER of the certificate's subject as a Latin-1 string, without the cost of parsing the other fields.
 * @throws DerError
 */
export function subjectIdOf(der: Buffer): string {
  const fields = membersOf(membersOf(onlyValue(der, 'certificate'), 'certificate')[0], 'certificate')
  return fields[fields[0]?.tag === 0xa0 ? 5 : 4]?.raw.toString('latin1') ?? ''
}

/** Parses the extensions of a certificate or CSR into a map by OID. @throws DerError */
export function parseExtensions(list: Value | undefined): Map<string, Extension> {
  const found = new Map<string, Extension>()
  for (const each of membersOf(list, 'extensions')) {
    const [id, ...rest] = membersOf(each, 'extension')
    const oid = oidOf(id, 'extension')
    const critical = rest.length === 2 && booleanOf(rest.shift(), 'extension')
    if (rest.length !== 1) throw new DerError('malformed extension')
    if (found.has(oid)) throw new DerError('duplicate extension')
    found.set(oid, { critical, value: bodyOf(rest[0], OCTETS, 'extension') })
  }
  return found
}

function interpret(extensions: Map<string, Extension>): Extensions {
  const parsed: Extensions = { hasUnhandledCritical: false, names: undefined }
  for (const [oid, { critical, value }] of extensions) {
    if (critical && NEVER_CRITICAL.has(oid)) throw new DerError('extension incorrectly marked critical')
    const isHandled = READERS[oid]?.(onlyValue(value, 'extension'), parsed) ?? false
    if (critical && !isHandled) parsed.hasUnhandledCritical = true
  }
  return parsed
}

/**
 * OIDs of the extensions that must not be critical: subject key identifier, authority key identifier and authority info
 * access.
 */
const NEVER_CRITICAL = new Set(['551d0e', '551d23', '2b06010505070101'])

/** Extension parsers by OID. Each stores its result and returns whether it handled the extension completely. */
const READERS: Record<string, (value: Value, into: Extensions) => boolean> = {
  '551d0e': function subjectKeyId(value, into) {
    into.subjectKeyId = bodyOf(value, OCTETS, 'subject key identifier')
    return true
  },
  '551d0f': function keyUsage(value, into) {
    const bits = bodyOf(value, BITS, 'key usage')
    const unused = bits[0] ?? 8
    if (unused > 7 || (bits.at(-1)! & ((1 << unused) - 1)) !== 0) throw new DerError('malformed key usage')
    into.maySign = ((bits[1] ?? 0) & 0x04) !== 0
    return true
  },
  '551d11': function subjectAlternativeName(value, into) {
    into.names = parseAlternativeNames(value)
    into.namesId = value.raw.toString('latin1')
    const { dns, ip, uri, email } = into.names
    return dns.length + ip.length + uri.length + email.length > 0
  },
  '551d13': function basicConstraints(value, into) {
    const what = 'basic constraints'
    const fields = membersOf(value, what)
    const isCa = fields[0]?.tag === BOOLEAN && booleanOf(fields.shift(), what)
    into.basicConstraints = { isCa, pathLength: fields.length === 0 ? Infinity : countOf(fields[0], what) }
    return true
  },
  '551d1e': function nameConstraints(value, into) {
    into.nameConstraints = parseNameConstraints(value)
    return !into.nameConstraints.permitted.hasOthers && !into.nameConstraints.excluded.hasOthers
  },
  // Revocation is not checked, as in Go.
  '551d1f': function crlDistributionPoints(value) {
    const what = 'CRL distribution points'
    for (const point of membersOf(value, what)) {
      const [name] = membersOf(point, what)
      if (name?.tag === 0xa0) membersOf(onlyValue(name.body, what), what, 0xa0)
    }
    return true
  },
  '551d20': function certificatePolicies(value, into) {
    const what = 'certificate policies'
    into.policies = membersOf(value, what).map((policy) => oidOf(membersOf(policy, what)[0], what))
    if (new Set(into.policies).size < into.policies.length) throw new DerError(`malformed ${what}`)
    return true
  },
  '551d21': function policyMappings(value, into) {
    const what = 'policy mappings'
    into.policyMappings = membersOf(value, what).map((mapping) => {
      const [issuer, subject] = membersOf(mapping, what)
      return [oidOf(issuer, what), oidOf(subject, what)]
    })
    return true
  },
  '551d23': function authorityKeyId(value, into) {
    const [first] = membersOf(value, 'authority key identifier')
    if (first?.tag === 0x80) into.authorityKeyId = first.body
    return true
  },
  '551d24': function policyConstraints(value, into) {
    const what = 'policy constraints'
    const fields = membersOf(value, what)
    if (fields[0]?.tag === 0x80) into.requireExplicitPolicy = countOf(fields.shift(), what, 0x80)
    if (fields.length > 0) into.inhibitPolicyMapping = countOf(fields[0], what, 0x81)
    return true
  },
  '551d25': function extendedKeyUsage(value, into) {
    const what = 'extended key usage'
    into.extendedKeyUsages = membersOf(value, what).map((usage) => oidOf(usage, what))
    return true
  },
  '551d36': function inhibitAnyPolicy(value, into) {
    into.inhibitAnyPolicy = countOf(value, 'inhibit any policy')
    return true
  },
  '2b06010505070101': function authorityInfoAccess(value) {
    const what = 'authority info access'
    for (const access of membersOf(value, what)) oidOf(membersOf(access, what)[0], what)
    return true
  },
}
