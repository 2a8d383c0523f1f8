/** Issues X.509 certificates, with the same extensions in the same order as Consul. */
import { createHash, KeyObject, randomBytes } from 'node:crypto'
import type { WallMs } from '../../base/text/units.ts'
import { der, encodeTime, integer, OCTETS, pem, SEQUENCE, SET } from './der.ts'
import {
  alternativeNames,
  basicConstraints,
  extension,
  generalName,
  hex,
  OID,
  objectId,
  sequenceOf,
  signatureSchemeOf,
  signed,
  spkiOf,
} from './encode.ts'
import { fieldsOf, subjectKeyIdOf } from './fields.ts'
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
  /** A common name, or the DER of a CSR's subject. Absent if the SANs are the only names. */
  subject?: string | Buffer
  serial: bigint
  notBefore: WallMs
  notAfter: WallMs
  /** The subject's key, or its SubjectPublicKeyInfo. */
  publicKey: KeyObject | Buffer
  signer: Signer
  use: CertificateRole
  purposes?: readonly ('server' | 'client')[]
  names?: readonly AlternativeName[]
  /** Name constraints of a CA: it may sign only for these domains and their subdomains. */
  permittedDomains?: readonly string[]
}

type Issuance = Pick<CertificateOptions, 'serial' | 'notBefore' | 'notAfter' | 'signer'>

/** As bit strings. All have digitalSignature. */
const KEY_USAGES: Record<CertificateRole, string> = {
  /** keyEncipherment */
  agent: '030205a0',
  /** keyEncipherment, dataEncipherment, keyAgreement */
  service: '030203b8',
  /** keyCertSign, cRLSign */
  authority: '03020186',
  'last-authority': '03020186',
}
const VERSION_3 = 'a003020102'
const EXTENSIONS = 0xa3
const KEY_IDENTIFIER = 0x80
const PERMITTED_SUBTREES = 0xa0
const UTF8_STRING = 0x0c
const PRINTABLE_STRING = 0x13
const SERIAL_BYTES = 16

/** Returns a random, unique serial number. */
export function newSerial(): bigint {
  return BigInt(`0x${randomBytes(SERIAL_BYTES).toString('hex')}`)
}

/** @returns PEM */
export async function makeCertificate(options: CertificateOptions): Promise<string> {
  const { signer, use, names = [], purposes = [], permittedDomains = [] } = options
  const subject = typeof options.subject === 'string' ? subjectOf(options.subject) : (options.subject ?? der(SEQUENCE))
  const spki = options.publicKey instanceof KeyObject ? spkiOf(options.publicKey) : options.publicKey
  const keyId = createHash('sha256').update(spki).digest()
  const issuer = signer.certificate === undefined ? { name: subject, keyId } : issuerOf(signer.certificate)
  return issue(options, issuer.name, subject, spki, [
    extension('keyUsage', hex(KEY_USAGES[use]), { critical: true }),
    ...(purposes.length > 0 ? [extension('extendedKeyUsage', sequenceOf(purposes.map(objectId)))] : []),
    use === 'last-authority' ? basicConstraints(true, 0n) : basicConstraints(use === 'authority'),
    extension('subjectKeyId', der(OCTETS, keyId)),
    ...authorityKeyId(issuer.keyId),
    // The SAN extension must be critical if the subject is empty.
    ...alternativeNames(names, options.subject === undefined),
    ...(permittedDomains.length > 0 ? [nameConstraints(permittedDomains)] : []),
  ])
}

/**
 * Reissues a CA certificate under another issuer. Subject, key and extensions are preserved, because OpenSSL finds an
 * issuer by the key identifier in the certificates it signed, and CAs compute that identifier in different ways.
 * @returns PEM
 */
export async function reissue(certificate: string, issuance: Issuance): Promise<string> {
  const { subject, publicKey, extensions } = fieldsOf(certificate)
  const issuer = issuerOf(issuance.signer.certificate ?? certificate)
  return issue(issuance, issuer.name, subject, publicKey.raw, [
    ...extensions.filter(({ oid }) => oid !== OID.authorityKeyId).map((each) => each.der),
    // An X.509 version 1 root has no extensions, but an intermediate needs Basic Constraints.
    ...(extensions.length === 0 ? [basicConstraints(true)] : []),
    ...authorityKeyId(issuer.keyId),
  ])
}

async function issue(
  { serial, notBefore, notAfter, signer }: Issuance,
  issuer: Buffer,
  subject: Buffer,
  spki: Buffer,
  extensions: Buffer[],
): Promise<string> {
  const content = sequenceOf([
    hex(VERSION_3),
    integer(serial),
    signatureSchemeOf(signer.key).algorithm,
    issuer,
    der(SEQUENCE, encodeTime(notBefore), encodeTime(notAfter)),
    subject,
    spki,
    der(EXTENSIONS, sequenceOf(extensions)),
  ])
  return pem('CERTIFICATE', await signed(content, signer.key))
}

function issuerOf(certificate: string): { name: Buffer; keyId: Buffer | undefined } {
  const fields = fieldsOf(certificate)
  return { name: fields.subject, keyId: subjectKeyIdOf(fields) }
}

function authorityKeyId(keyId: Buffer | undefined): Buffer[] {
  return keyId === undefined ? [] : [extension('authorityKeyId', der(SEQUENCE, der(KEY_IDENTIFIER, keyId)))]
}

export function subjectOf(commonName: string): Buffer {
  const tag = /^[A-Za-z\d '()+,\-./:=?]*$/.test(commonName) ? PRINTABLE_STRING : UTF8_STRING
  return der(SEQUENCE, der(SET, der(SEQUENCE, objectId('commonName'), der(tag, Buffer.from(commonName)))))
}

function nameConstraints(domains: readonly string[]): Buffer {
  const subtrees = domains.map((value) => der(SEQUENCE, generalName({ type: 'dns', value })))
  return extension('nameConstraints', der(SEQUENCE, sequenceOf(subtrees, PERMITTED_SUBTREES)), { critical: true })
}
