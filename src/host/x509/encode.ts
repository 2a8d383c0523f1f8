/** Encodes what certificates and CSRs share: extensions, names, public keys and the signature. */
import { createPublicKey, type KeyObject, sign } from 'node:crypto'
import { promisify } from 'node:util'
import { hexOfIp, parseIp } from '../../base/net/ip.ts'
import { BITS, der, integer, OBJECT_ID, OCTETS, SEQUENCE } from './der.ts'
import type { AlternativeName } from './names.ts'

export const hex = (text: string) => Buffer.from(text, 'hex')

/** Object identifiers, as `oidOf` returns them. */
export const OID = {
  commonName: '550403',
  subjectKeyId: '551d0e',
  keyUsage: '551d0f',
  alternativeNames: '551d11',
  basicConstraints: '551d13',
  nameConstraints: '551d1e',
  authorityKeyId: '551d23',
  extendedKeyUsage: '551d25',
  extensionRequest: '2a864886f70d01090e',
  server: '2b06010505070301',
  client: '2b06010505070302',
} as const

export const NAME_TAGS: Record<AlternativeName['type'], number> = { email: 0x81, dns: 0x82, url: 0x86, ip: 0x87 }

const TRUE = hex('0101ff')
/** The uncompressed point follows it. */
const P256_SPKI_PREFIX = hex('3059301306072a8648ce3d020106082a8648ce3d030107034200')

/** By OpenSSL's name of the curve or key type. The hashes are those that Go chooses. */
const SIGNATURE_SCHEMES: Record<string, { hash: string; algorithm: Buffer }> = {
  prime256v1: { hash: 'sha256', algorithm: hex('300a06082a8648ce3d040302') },
  secp384r1: { hash: 'sha384', algorithm: hex('300a06082a8648ce3d040303') },
  secp521r1: { hash: 'sha512', algorithm: hex('300a06082a8648ce3d040304') },
  rsa: { hash: 'sha256', algorithm: hex('300d06092a864886f70d01010b0500') },
}

export const objectId = (name: keyof typeof OID) => der(OBJECT_ID, hex(OID[name]))

export const sequenceOf = (members: readonly Buffer[], tag = SEQUENCE) => der(tag, Buffer.concat(members))

export function extension(name: keyof typeof OID, value: Buffer, { critical = false } = {}): Buffer {
  return der(SEQUENCE, objectId(name), critical ? TRUE : Buffer.of(), der(OCTETS, value))
}

export function basicConstraints(isCa: boolean, pathLength?: bigint): Buffer {
  const members = isCa ? [TRUE, pathLength === undefined ? Buffer.of() : integer(pathLength)] : []
  return extension('basicConstraints', sequenceOf(members), { critical: true })
}

/** @returns the SAN extension, or none if there are no names */
export function alternativeNames(names: readonly AlternativeName[], critical: boolean): Buffer[] {
  return names.length === 0 ? [] : [extension('alternativeNames', sequenceOf(names.map(generalName)), { critical })]
}

/** @throws Error if a certificate cannot hold the name */
export function generalName({ type, value }: AlternativeName): Buffer {
  if (type !== 'ip') {
    if (/\P{ASCII}/u.test(value)) throw new Error(`x509: ${JSON.stringify(value)} cannot be encoded as an IA5String`)
    return der(NAME_TAGS[type], Buffer.from(value))
  }
  const address = parseIp(value)
  if (address === undefined) throw new Error(`x509: ${JSON.stringify(value)} is not an IP address`)
  return der(NAME_TAGS.ip, hex(hexOfIp(address)))
}

/** The SubjectPublicKeyInfo of a public or private key. */
export function spkiOf(key: KeyObject): Buffer {
  const publicKey = key.type === 'private' ? createPublicKey(key) : key
  // OpenSSL's encoder costs more than the rest of a service's CSR.
  return key.asymmetricKeyDetails?.namedCurve === 'prime256v1'
    ? Buffer.concat([P256_SPKI_PREFIX, publicKey.export({ format: 'raw-public' })])
    : publicKey.export({ type: 'spki', format: 'der' })
}

/** @throws Error if the key is of a kind that we do not sign with */
export function signatureSchemeOf(key: KeyObject): { hash: string; algorithm: Buffer } {
  const kind = key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? ''
  const scheme = SIGNATURE_SCHEMES[kind]
  if (scheme === undefined) throw new Error(`cannot sign with a key of type ${kind}: use RSA, P-256, P-384 or P-521`)
  return scheme
}

/** RSA signatures are slow and go to the thread pool. For EC keys the handoff would cost more than the signature. */
export async function signed(content: Buffer, key: KeyObject): Promise<Buffer> {
  const { hash, algorithm } = signatureSchemeOf(key)
  const signature =
    key.asymmetricKeyType === 'ec' ? sign(hash, content, key) : await promisify(sign)(hash, content, key)
  return der(SEQUENCE, content, algorithm, der(BITS, Buffer.of(0), signature))
}
