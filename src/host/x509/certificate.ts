/**
 * Issues X.509 certificates with @peculiar/x509, with the same extensions in the same order as Consul. The library
 * needs 25 MB and about 200 ms to load, so long-running programs use it in a child process (signer.ts).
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
import type { WallMs } from '../../base/text/units.ts'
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
import type { AlternativeName } from './names.ts'

/**
 * The role of a certificate, which determines its key usage. A `last-authority` is a CA that can sign only leaf
 * certificates.
 */
export type CertificateRole = 'agent' | 'service' | 'authority' | 'last-authority'

export interface Signer {
  key: KeyObject
  /** PEM; absent for a self-signed certificate. */
  certificate?: string
}

export interface CertificateOptions {
  /** A common name, or the subject of another certificate or a CSR. Absent if the SANs are the only names. */
  subject?: string | Name
  serial: bigint
  notBefore: WallMs
  notAfter: WallMs
  /** The subject's public key. */
  publicKey: KeyObject
  signer: Signer
  use: CertificateRole
  purposes?: readonly ('server' | 'client')[]
  names?: readonly AlternativeName[]
  /** Name constraints of a CA: it may sign only for these domains and their subdomains. */
  permittedDomains?: readonly string[]
}

const { digitalSignature, keyEncipherment, dataEncipherment, keyAgreement, keyCertSign, cRLSign } = KeyUsageFlags
const KEY_USAGES: Record<CertificateRole, number> = {
  agent: digitalSignature | keyEncipherment,
  service: digitalSignature | keyEncipherment | dataEncipherment | keyAgreement,
  authority: digitalSignature | keyCertSign | cRLSign,
  'last-authority': digitalSignature | keyCertSign | cRLSign,
}
const SERIAL_BYTES = 16

/** Returns a random, unique serial number. */
export function newSerial(): bigint {
  return BigInt(`0x${randomBytes(SERIAL_BYTES).toString('hex')}`)
}

/** @returns PEM */
export async function makeCertificate(options: CertificateOptions): Promise<string> {
  const { signer } = options
  const subject = typeof options.subject === 'string' ? subjectOf(options.subject) : options.subject
  const publicKey = derOf(options.publicKey)
  const parent = signer.certificate === undefined ? undefined : new X509Certificate(signer.certificate)
  const issued = await X509CertificateGenerator.create({
    serialNumber: evenHex(options.serial),
    subject,
    issuer: parent === undefined ? subject : parent.subjectName,
    notBefore: new Date(options.notBefore),
    notAfter: new Date(options.notAfter),
    publicKey: await webcrypto.subtle.importKey('spki', publicKey, algorithmOf(options.publicKey), true, ['verify']),
    signingKey: await signingKey(signer.key),
    signingAlgorithm: { ...algorithmOf(signer.key), hash: hashOf(signer.key) },
    extensions: extensionsOf(options, keyId(publicKey), parent),
  })
  return `${issued.toString('pem')}\n`
}

/**
 * Reissues a CA certificate under another issuer. Subject, key and extensions are preserved, because OpenSSL finds an
 * issuer by the key identifier in the certificates it signed, and CAs compute that identifier in different ways.
 * @returns PEM
 */
export async function reissue(
  certificate: string,
  { serial, notBefore, notAfter, signer }: Pick<CertificateOptions, 'serial' | 'notBefore' | 'notAfter' | 'signer'>,
): Promise<string> {
  const original = new X509Certificate(certificate)
  const parent = new X509Certificate(signer.certificate ?? certificate)
  const signerId = parent.getExtension(SubjectKeyIdentifierExtension)?.keyId
  const issued = await X509CertificateGenerator.create({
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
      // An X.509 version 1 root has no extensions, but an intermediate needs Basic Constraints.
      ...(original.extensions.length === 0 ? [new BasicConstraintsExtension(true, undefined, true)] : []),
      ...(signerId === undefined ? [] : [new AuthorityKeyIdentifierExtension(signerId)]),
    ],
  })
  return `${issued.toString('pem')}\n`
}

function extensionsOf(
  options: CertificateOptions,
  subjectKeyId: string,
  parent: X509Certificate | undefined,
): Extension[] {
  const { use, names = [], purposes = [], permittedDomains = [] } = options
  const signerId = parent === undefined ? subjectKeyId : parent.getExtension(SubjectKeyIdentifierExtension)?.keyId
  const isCa = use === 'authority' || use === 'last-authority'
  return [
    new KeyUsagesExtension(KEY_USAGES[use], true),
    ...(purposes.length > 0
      ? [new ExtendedKeyUsageExtension(purposes.map((each) => ExtendedKeyUsage[`${each}Auth`]))]
      : []),
    new BasicConstraintsExtension(isCa, use === 'last-authority' ? 0 : undefined, true),
    new SubjectKeyIdentifierExtension(subjectKeyId),
    ...(signerId === undefined ? [] : [new AuthorityKeyIdentifierExtension(signerId)]),
    // The SAN extension must be critical if the subject is empty.
    ...(names.length > 0 ? [new SubjectAlternativeNameExtension([...names], options.subject === undefined)] : []),
    ...(permittedDomains.length > 0 ? [nameConstraints(permittedDomains)] : []),
  ]
}

/** Builds the subject from typed parts, because @peculiar/x509 would interpret quotes and escapes in a plain string. */
function subjectOf(commonName: string): Name {
  const kind = Name.isPrintableString(commonName) ? 'printableString' : 'utf8String'
  return new Name([{ CN: [{ [kind]: commonName }] }])
}

function nameConstraints(domains: readonly string[]): Extension {
  const trees = domains.map((dNSName) => new GeneralSubtree({ base: new GeneralName({ dNSName }) }))
  const constraints = new NameConstraints({ permittedSubtrees: new GeneralSubtrees(trees) })
  return new Extension(id_ce_nameConstraints, true, AsnConvert.serialize(constraints))
}

/** The public key as SubjectPublicKeyInfo DER. Consul uses its hash as the key ID. */
export function derOf(key: KeyObject): Uint8Array<ArrayBuffer> {
  const publicKey = key.type === 'private' ? createPublicKey(key) : key
  return Uint8Array.from(publicKey.export({ type: 'spki', format: 'der' }))
}

export function keyId(publicKey: Uint8Array): string {
  return createHash('sha256').update(publicKey).digest('hex')
}

/** Cached, since one key signs many certificates. */
const imported = new WeakMap<KeyObject, Promise<webcrypto.CryptoKey>>()

export function signingKey(key: KeyObject): Promise<webcrypto.CryptoKey> {
  let found = imported.get(key)
  if (found === undefined) {
    const der = key.export({ type: 'pkcs8', format: 'der' })
    found = webcrypto.subtle.importKey('pkcs8', der, algorithmOf(key), true, ['sign'])
    imported.set(key, found)
  }
  return found
}

function evenHex(value: bigint): string {
  const hex = value.toString(16)
  return hex.length % 2 === 0 ? hex : `0${hex}`
}
