/**
 * Makes X.509 certificates by @peculiar/x509, with the extensions that Consul's own have, in their order. The library takes
 * 25 MB and some 200 ms to load: whoever runs on uses it in a process of its own (certifier.ts).
 */
import { createHash, createPublicKey, type KeyObject, randomBytes, webcrypto } from 'node:crypto'
import { AsnConvert } from '@peculiar/asn1-schema'
import {
  GeneralName,
  GeneralSubtree,
  GeneralSubtrees,
  id_ce_nameConstraints,
  NameConstraints,
} from '@peculiar/asn1-x509'
import type { WallMs } from '../../base/units.ts'
import { algorithmOf, hashOf } from './keys.ts'
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  Extension,
  KeyUsageFlags,
  KeyUsagesExtension,
  Name,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from './library.ts'

/** What a certificate is good for, beside proving who somebody is. */
export type Use = 'agent' | 'service' | 'authority' | 'last-authority'

export interface AlternativeName {
  type: 'dns' | 'ip' | 'url' | 'email'
  value: string
}

export interface Signer {
  key: KeyObject
  /** PEM; absent where it signs its own. */
  certificate?: string
}

export interface CertificateWish {
  /** A common name, or what another certificate or a request has. Nobody, where the alternative names say all. */
  subject?: string | Name
  serial: bigint
  notBefore: WallMs
  notAfter: WallMs
  /** Whose certificate it is. */
  publicKey: KeyObject
  signer: Signer
  use: Use
  purposes?: readonly ('server' | 'client')[]
  names?: readonly AlternativeName[]
  /** What an authority signs for: these domains and all below them. */
  permittedDomains?: readonly string[]
}

const { digitalSignature, keyEncipherment, dataEncipherment, keyAgreement, keyCertSign, cRLSign } = KeyUsageFlags
const USES: Record<Use, number> = {
  agent: digitalSignature | keyEncipherment,
  service: digitalSignature | keyEncipherment | dataEncipherment | keyAgreement,
  authority: digitalSignature | keyCertSign | cRLSign,
  'last-authority': digitalSignature | keyCertSign | cRLSign,
}
const SERIAL_BYTES = 16

/** A random number that no other certificate has. */
export function newSerial(): bigint {
  return BigInt(`0x${randomBytes(SERIAL_BYTES).toString('hex')}`)
}

/** @returns PEM */
export async function makeCertificate(wish: CertificateWish): Promise<string> {
  const { signer } = wish
  const subject = typeof wish.subject === 'string' ? named(wish.subject) : wish.subject
  const publicKey = derOf(wish.publicKey)
  const parent = signer.certificate === undefined ? undefined : new X509Certificate(signer.certificate)
  const made = await X509CertificateGenerator.create({
    serialNumber: evenHex(wish.serial),
    subject,
    issuer: parent === undefined ? subject : parent.subjectName,
    notBefore: new Date(wish.notBefore),
    notAfter: new Date(wish.notAfter),
    publicKey: await webcrypto.subtle.importKey('spki', publicKey, algorithmOf(wish.publicKey), true, ['verify']),
    signingKey: await signingKey(signer.key),
    signingAlgorithm: { ...algorithmOf(signer.key), hash: hashOf(signer.key) },
    extensions: extensionsOf(wish, keyId(publicKey), parent),
  })
  return `${made.toString('pem')}\n`
}

/**
 * A CA's certificate under another issuer. Its subject, key and extensions stay: OpenSSL finds an issuer by the key identifier
 * that its leaves name, however the CA computed it.
 * @returns PEM
 */
export async function reissue(
  certificate: string,
  { serial, notBefore, notAfter, signer }: Pick<CertificateWish, 'serial' | 'notBefore' | 'notAfter' | 'signer'>,
): Promise<string> {
  const original = new X509Certificate(certificate)
  const parent = new X509Certificate(signer.certificate ?? certificate)
  const signerId = parent.getExtension(SubjectKeyIdentifierExtension)?.keyId
  const made = await X509CertificateGenerator.create({
    serialNumber: evenHex(serial),
    subject: original.subjectName,
    issuer: parent.subjectName,
    notBefore: new Date(notBefore),
    notAfter: new Date(notAfter),
    publicKey: original.publicKey,
    signingKey: await signingKey(signer.key),
    signingAlgorithm: { ...algorithmOf(signer.key), hash: hashOf(signer.key) },
    extensions: [
      ...original.extensions.filter((each) => !(each instanceof AuthorityKeyIdentifierExtension)),
      // A version 1 root has no extensions, but an intermediate needs this one.
      ...(original.extensions.length === 0 ? [new BasicConstraintsExtension(true, undefined, true)] : []),
      ...(signerId === undefined ? [] : [new AuthorityKeyIdentifierExtension(signerId)]),
    ],
  })
  return `${made.toString('pem')}\n`
}

function extensionsOf(wish: CertificateWish, ownId: string, parent: X509Certificate | undefined): Extension[] {
  const { use, names = [], purposes = [], permittedDomains = [] } = wish
  const signerId = parent === undefined ? ownId : parent.getExtension(SubjectKeyIdentifierExtension)?.keyId
  const isAuthority = use === 'authority' || use === 'last-authority'
  return [
    new KeyUsagesExtension(USES[use], true),
    ...(purposes.length > 0
      ? [new ExtendedKeyUsageExtension(purposes.map((each) => ExtendedKeyUsage[`${each}Auth`]))]
      : []),
    new BasicConstraintsExtension(isAuthority, use === 'last-authority' ? 0 : undefined, true),
    new SubjectKeyIdentifierExtension(ownId),
    ...(signerId === undefined ? [] : [new AuthorityKeyIdentifierExtension(signerId)]),
    // Whoever has no other name than these must have them understood.
    ...(names.length > 0 ? [new SubjectAlternativeNameExtension([...names], wish.subject === undefined)] : []),
    ...(permittedDomains.length > 0 ? [permitting(permittedDomains)] : []),
  ]
}

/** Given as a plain string, the library would look for quotes and escapes in it. */
function named(commonName: string): Name {
  const kind = Name.isPrintableString(commonName) ? 'printableString' : 'utf8String'
  return new Name([{ CN: [{ [kind]: commonName }] }])
}

function permitting(domains: readonly string[]): Extension {
  const trees = domains.map((dNSName) => new GeneralSubtree({ base: new GeneralName({ dNSName }) }))
  const constraints = new NameConstraints({ permittedSubtrees: new GeneralSubtrees(trees) })
  return new Extension(id_ce_nameConstraints, true, AsnConvert.serialize(constraints))
}

/** Go's form of a public key, by whose hash Consul names it. */
export function derOf(key: KeyObject): Uint8Array<ArrayBuffer> {
  const publicKey = key.type === 'private' ? createPublicKey(key) : key
  return Uint8Array.from(publicKey.export({ type: 'spki', format: 'der' }))
}

export function keyId(publicKey: Uint8Array): string {
  return createHash('sha256').update(publicKey).digest('hex')
}

/** The same key signs many. */
const imported = new WeakMap<KeyObject, Promise<webcrypto.CryptoKey>>()

export function signingKey(key: KeyObject): Promise<webcrypto.CryptoKey> {
  let found = imported.get(key)
  if (found === undefined) {
    const der = key.export({ type: 'pkcs8', format: 'der' })
    found = webcrypto.subtle.importKey('pkcs8', der, algorithmOf(key), false, ['sign'])
    imported.set(key, found)
  }
  return found
}

function evenHex(value: bigint): string {
  const hex = value.toString(16)
  return hex.length % 2 === 0 ? hex : `0${hex}`
}
