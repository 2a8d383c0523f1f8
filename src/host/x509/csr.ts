/** Creates and parses certificate signing requests (CSRs, PKCS #10). */
import { createPublicKey, type KeyObject, webcrypto } from 'node:crypto'
import { derOf, signingKey } from './certificate.ts'
import { algorithmOf, hashOf } from './keys.ts'
import {
  BasicConstraintsExtension,
  type Name,
  Pkcs10CertificateRequest,
  Pkcs10CertificateRequestGenerator,
  SubjectAlternativeNameExtension,
} from './library.ts'
import type { AlternativeName } from './names.ts'
import { CSR_CHARS_MAX } from './types.ts'

const SUBJECT_ALTERNATIVE_NAME = '2.5.29.17'
const EXTENSION_REQUEST = '1.2.840.113549.1.9.14'
const KINDS = new Set(['dns', 'ip', 'url', 'email'])

export interface CsrOptions {
  key: KeyObject
  names: readonly AlternativeName[]
  /** Request a CA certificate. */
  authority: boolean
}

export interface CertificateRequest {
  subject: Name
  publicKey: KeyObject
  names: AlternativeName[]
}

/** @returns PEM */
export async function makeCsr({ key, names, authority }: CsrOptions): Promise<string> {
  const publicKey = await webcrypto.subtle.importKey('spki', derOf(key), algorithmOf(key), true, ['verify'])
  const csr = await Pkcs10CertificateRequestGenerator.create({
    keys: { privateKey: await signingKey(key), publicKey },
    signingAlgorithm: { ...algorithmOf(key), hash: hashOf(key) },
    extensions: [
      ...(authority ? [new BasicConstraintsExtension(true, undefined, true)] : []),
      new SubjectAlternativeNameExtension([...names], true),
    ],
  })
  return `${csr.toString('pem')}\n`
}

/** @throws Error if the CSR is malformed or its signature is invalid */
export async function readCsr(pem: string): Promise<CertificateRequest> {
  if (pem.length > CSR_CHARS_MAX) throw new Error(`the CSR is longer than ${CSR_CHARS_MAX} characters`)
  const type = /-----BEGIN ([^-\r\n]+)-----/.exec(pem)?.[1]
  if (type === undefined) throw new Error('no PEM-encoded data found')
  if (type !== 'CERTIFICATE REQUEST') throw new Error('first PEM-block should be CERTIFICATE REQUEST type')
  const request = new Pkcs10CertificateRequest(pem)
  if (!(await request.verify())) throw new Error('invalid CSR signature')
  // Reject duplicate extension lists: only the first is authorized, but an external CA might sign the names in the
  // second.
  if (request.getAttributes(EXTENSION_REQUEST).flatMap(({ values }) => values).length > 1) {
    throw new Error('the certificate request lists its extensions more than once')
  }
  if (request.getExtensions(SUBJECT_ALTERNATIVE_NAME).length > 1) {
    throw new Error('the certificate request lists its alternative names more than once')
  }
  const found = request.getExtension(SUBJECT_ALTERNATIVE_NAME)
  const { items } = found === null ? { items: [] } : new SubjectAlternativeNameExtension(found.rawData).names
  return {
    subject: request.subjectName,
    publicKey: createPublicKey({ key: Buffer.from(request.publicKey.rawData), format: 'der', type: 'spki' }),
    names: items.flatMap(({ type, value }) =>
      KINDS.has(type) ? { type: type as AlternativeName['type'], value } : [],
    ),
  }
}
